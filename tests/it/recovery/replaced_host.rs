//! The steps of docs/gryadka/operations.md: a host is replaced, and later a backup is restored.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    Process, Protocol, directory, file_at, get, own_address, program, require, start,
    wait_for_value, wait_until, with_long_timeouts,
};

on_both_protocols! {
    the_updated_files_serve_a_restart_a_repair_and_a_restore
    a_restore_that_waits_for_a_replaced_host_names_the_cluster_file
}

struct Hosts {
    protocol: Protocol,
    address: String,
    dir: TempDir,
}

impl Hosts {
    fn new(protocol: Protocol) -> Hosts {
        let hosts = Hosts { protocol, address: own_address(), dir: directory() };
        hosts.deploy(&hosts.describe(&[1, 2, 3], [1, 2, 3]), "");
        hosts
    }

    /// A cluster file with these nodes, whose proposers have the `listed` acceptors.
    fn describe(&self, nodes: &[u8], listed: [u8; 3]) -> Value {
        let mut file = file_at(&self.address, self.protocol, 4);
        for section in file.as_object_mut().unwrap().values_mut().filter_map(Value::as_object_mut) {
            section.retain(|name, _| nodes.contains(&name[1..].parse().unwrap()));
            for (name, node) in section.iter_mut().filter(|(_, it)| it["listen"].is_object()) {
                if self.protocol == Protocol::Caspaxos {
                    node["listen"]["redis"] = format!("{}:638{}", self.address, &name[1..]).into();
                }
            }
            for proposer in section.values_mut().filter(|it| it["quorum"].is_object()) {
                proposer["acceptors"] = json!(listed.map(|number| format!("a{number}")));
                proposer["quorum"] = json!({ "read": 2, "write": 2 });
            }
        }
        with_long_timeouts(file)
    }

    fn deploy(&self, file: &Value, node: &str) {
        fs::write(self.dir.path().join("cluster.json"), file.to_string()).unwrap();
        self.run(&format!("deploy cluster.json {node} --out ."));
    }

    fn start(&self, number: u8, flags: &[&str]) -> Process {
        let mut node = Command::new(program("gryadka"));
        node.args(flags).arg(format!("p{number}.json")).current_dir(&self.dir);
        start(node, &self.dir.path().join(format!("p{number}.log")))
    }

    fn try_run(&self, line: &str) -> Output {
        let mut tool = Command::new(program("gryadkactl"));
        tool.env("GRYADKA_CLUSTER", "cluster.json").env("GRYADKA_TIMEOUT", "2m");
        tool.args(line.split_whitespace()).current_dir(&self.dir).output().unwrap()
    }

    fn run(&self, line: &str) -> String {
        let output = self.try_run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs `etcdctl member` until the list of members shows that it has taken effect.
    fn change_members(&self, line: &str, count: usize) {
        let member = |line: &str| {
            let mut tool = Command::new(require("etcdctl"));
            tool.env("ETCDCTL_API", "3").env("ETCDCTL_ENDPOINTS", format!("{}:8001", self.address));
            tool.args(["--command-timeout=2m", "member"]).args(line.split(' '));
            String::from_utf8(tool.output().unwrap().stdout).unwrap()
        };
        wait_until(line, || {
            member(line);
            member("list").lines().count() == count
        });
    }

    /// Puts node 4 in the place of the dead node 3.
    fn replace(&self) -> Process {
        if self.protocol == Protocol::Raft {
            self.change_members("remove 3", 2);
            self.change_members(&format!("add p4 --peer-urls=http://{}:8104", self.address), 3);
            let mut file = self.describe(&[1, 2, 4], [1, 2, 4]);
            file["replicas"]["p4"]["join"] = true.into();
            self.deploy(&file, "p4");
            let node = self.start(4, &[]);
            // Its file may lose `join` only once it has joined.
            self.run("status --wait 2m");
            return node;
        }
        self.deploy(&self.describe(&[1, 2, 3, 4], [1, 2, 3]), "p4");
        let node = self.start(4, &[]);
        wait_until("a3 is replaced", || self.try_run("acceptors replace a3 a4").status.success());
        node
    }
}

fn the_updated_files_serve_a_restart_a_repair_and_a_restore(protocol: Protocol) {
    let hosts = Hosts::new(protocol);
    let data = hosts.dir.path().join("data");
    let mut nodes = [1, 2, 3].map(|number| hosts.start(number, &[]));
    hosts.run("status --wait 2m");
    hosts.run("put color green");
    nodes[2].kill();
    nodes[2] = hosts.replace();
    hosts.deploy(&hosts.describe(&[1, 2, 4], [1, 2, 4]), "");
    hosts.run("status --wait 2m");

    nodes[0].kill();
    fs::remove_dir_all(data.join("p1")).unwrap();
    nodes[0].start().unwrap();
    hosts.run("status --wait 2m");
    drop(nodes);
    let nodes = [1, 2, 4].map(|number| hosts.start(number, &[]));
    hosts.run("status --wait 2m");
    hosts.run("backup monday.backup");

    drop(nodes);
    fs::remove_dir_all(data).unwrap();
    let _nodes = [1, 2, 4].map(|number| hosts.start(number, &["--await-restore"]));
    hosts.run("restore monday.backup --command-timeout 2m");
    assert_eq!(hosts.run("get color").trim_end(), "green");
}

#[test]
fn running_nodes_learn_of_the_new_node_and_forget_the_old_one() {
    let hosts = Hosts::new(Protocol::Caspaxos);
    let mut nodes = [1, 2, 3].map(|number| hosts.start(number, &[]));
    hosts.run("status --wait 2m");
    let sentinels = |number: u16| {
        let client = redis::Client::open((hosts.address.as_str(), 6380 + number)).unwrap();
        let listed = redis::cmd("SENTINEL").arg(&["SENTINELS", "mymaster"]).clone();
        let listed: Vec<BTreeMap<String, String>> =
            listed.query(&mut crate::api::redis::open(&client)).unwrap();
        Vec::from_iter(listed.into_iter().map(|it| format!("{} {}", it["name"], it["port"])))
    };
    wait_for_value(["p2 6382", "p3 6383"], || sentinels(1));
    nodes[2].kill();
    nodes[2] = hosts.replace();
    wait_for_value(["p2 6382", "p4 6384"], || sentinels(1));
    wait_for_value(["p1 6381", "p4 6384"], || sentinels(2));
    wait_for_value(["p1 6381", "p2 6382"], || sentinels(4));
    let url = |number| format!("http://{}:800{number}", hosts.address);
    let machines = || get(&format!("{}/v2/machines", url(1))).text().to_owned();
    assert_eq!(machines(), [1, 2, 4].map(url).join(", "));
    let mut status = Command::new(program("gryadkactl"));
    status.args(["status", "--endpoints", &url(1)]);
    wait_until("the report covers the new node", || {
        let output = status.output().unwrap();
        output.status.success() && String::from_utf8_lossy(&output.stdout).contains("p4")
    });

    nodes[2].kill();
    wait_until("the report misses the new node", || !status.output().unwrap().status.success());
    assert_eq!(sentinels(1), ["p2 6382", "p4 6384"], "silence is not a removal");
}

fn a_restore_that_waits_for_a_replaced_host_names_the_cluster_file(protocol: Protocol) {
    let hosts = Hosts::new(protocol);
    let nodes = [1, 2].map(|number| hosts.start(number, &["--await-restore"]));
    fs::write(hosts.dir.path().join("lines"), r#"{"key":"color","value":"green"}"#).unwrap();
    wait_until("the error names the remedy", || {
        let output = hosts.try_run("restore --lines lines --command-timeout 1s");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("in the cluster file and deploy it again")
    });
    drop(nodes);
    hosts.deploy(&hosts.describe(&[1, 2, 4], [1, 2, 4]), "");
    let _nodes = [1, 2, 4].map(|number| hosts.start(number, &["--await-restore"]));
    hosts.run("restore --lines lines --command-timeout 2m");
}
