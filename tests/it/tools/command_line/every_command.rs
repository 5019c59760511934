//! Every command that connects, with a hung first node, a wrong login, and nodes of two clusters.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;
use std::sync::{Arc, Mutex};
use std::{fs, thread};

use serde_json::Value;

use super::{command, shell};
use crate::support::fake::{Behaviour, Fake};
use crate::support::redis_server::RedisServer;
use crate::support::{Cluster, Protocol, directory, file_at, own_address, program, wait_until};

/// A command line, its exit code with a hung node, and that with two clusters. `None` marks a
/// command that addresses only one node.
type Row = (&'static str, i32, Option<i32>);

/// Rows that run in turn on one cluster of their own, each after the commands that prepare it.
struct Group {
    protocol: Protocol,
    /// Whether its commands need a cluster file.
    has_file: bool,
    preparation: &'static [&'static str],
    rows: &'static [Row],
}

const fn raft(preparation: &'static [&'static str], rows: &'static [Row]) -> Group {
    Group { protocol: Protocol::Raft, has_file: false, preparation, rows }
}

const fn caspaxos(rows: &'static [Row]) -> Group {
    Group { protocol: Protocol::Caspaxos, has_file: true, preparation: &[], rows }
}

const GROUPS: &[Group] = &[
    raft(
        &["put k 1", "put d/k 1"],
        &[
            ("get k", 0, Some(1)),
            ("put k 2", 0, Some(1)),
            ("cas k 1 2", 0, Some(1)),
            ("incr k", 0, Some(1)),
            ("del k", 0, Some(1)),
            ("del d --recursive --yes", 0, Some(1)),
            ("ls", 0, Some(1)),
            ("watch k --initial --count 1", 0, Some(1)),
            ("lock l -- true", 0, Some(1)),
            ("elect e me -- true", 0, Some(1)),
        ],
    ),
    raft(
        &["v3 put k 1"],
        &[
            ("v3 get k", 0, Some(1)),
            ("v3 put k 2", 0, Some(1)),
            ("v3 del k", 0, Some(1)),
            ("v3 del k --prefix --yes", 0, Some(1)),
            ("v3 ls", 0, Some(1)),
            ("v3 watch k --rev 2 --count 1", 0, Some(1)),
            ("v3 lock l -- true", 0, Some(1)),
            ("v3 elect e me -- true", 0, Some(1)),
            ("v3 compact current", 0, Some(1)),
        ],
    ),
    raft(
        &["v3 put k old", "v3 put k new"],
        &[
            ("history k", 0, Some(1)),
            ("v3 history k", 0, Some(1)),
            ("revert k --to 2 --yes", 0, Some(1)),
            ("v3 revert k --to 2 --yes", 0, Some(1)),
            ("status", 1, Some(1)),
            ("top --count 1 --every 10ms", 1, Some(3)),
            ("du", 0, Some(1)),
            ("clients", 1, Some(3)),
            ("scrub", 1, Some(3)),
            ("upgrade status", 1, Some(3)),
            ("upgrade finish", 1, Some(3)),
        ],
    ),
    raft(
        &["v3 put k 1", "put k 1", "backup earlier"],
        &[
            ("backup saved", 0, Some(3)),
            ("export-etcd saved.db", 0, Some(3)),
            ("restore earlier --merge replace", 0, Some(3)),
            ("abort-restore", 0, Some(3)),
            ("import REDIS", 0, Some(3)),
            ("import-etcd OTHER --merge keep", 0, Some(3)),
        ],
    ),
    raft(&["v3 put k 1", "export-etcd saved.db"], &[("compare saved.db NODES", 0, Some(2))]),
    caspaxos(&[
        ("acceptors dump", 0, Some(3)),
        ("acceptors ls a2", 0, Some(3)),
        ("acceptors rescan", 0, Some(3)),
        ("acceptors shrink a3", 0, Some(3)),
        ("acceptors wipe a3", 0, Some(3)),
        ("acceptors replace a2 a3", 0, Some(3)),
    ]),
    caspaxos(&[
        ("acceptors grow a3", 0, Some(3)),
        ("acceptors add-accept all a3 2", 0, Some(3)),
        ("acceptors add-prepare all a3 2", 0, Some(3)),
        ("acceptors rm-prepare all a3 2", 0, Some(3)),
        ("acceptors rescan", 0, Some(3)),
        ("acceptors rm-accept all a3 2", 0, Some(3)),
        ("debug all", 0, Some(1)),
        ("debug key k", 1, Some(1)),
    ]),
    caspaxos(&[
        ("backup saved", 0, Some(3)),
        ("top --count 1 --every 10ms", 1, Some(3)),
        ("chaos get", 0, Some(3)),
        ("chaos upload matrix", 1, Some(3)),
        ("chaos edit p2 p3 0", 1, Some(3)),
        ("chaos partition p1,p2 / p3", 1, Some(3)),
        ("chaos isolate p3", 1, Some(3)),
        ("chaos heal", 1, Some(3)),
        ("chaos kill p3", 0, None),
        ("chaos revive p3", 0, None),
    ]),
];

/// The commands that connect to no node.
const OFFLINE: [&str; 8] =
    ["certs", "check", "completions", "deploy", "log dump", "log verify", "recover", "user"];

/// The commands below `parent` that have no subcommands, as the help lists them.
fn commands(parent: &str) -> Vec<String> {
    let help = shell(Path::new("."), &format!("gryadkactl {parent} --help"), 0).0;
    let Some((_, list)) = help.split_once("SUBCOMMANDS:\n") else { return vec![parent.into()] };
    let lines = list.lines().take_while(|line| !line.is_empty());
    let names = lines.filter_map(|line| line.strip_prefix("    ")?.split(' ').next());
    let names = names.filter(|name| !["", "help"].contains(name));
    names.flat_map(|name| commands(format!("{parent} {name}").trim())).collect()
}

#[test]
fn no_command_is_left_out_of_the_table() {
    let rows = GROUPS.iter().flat_map(|group| group.rows).map(|row| row.0);
    let lines = Vec::from_iter(rows.chain(OFFLINE).map(|line| format!("{line} ")));
    let all = BTreeSet::from_iter(commands(""));
    assert!(all.contains("v3 get") && all.contains("acceptors wipe"), "{all:?}");
    for name in all {
        assert!(
            lines.iter().any(|line| line.starts_with(&format!("{name} "))),
            "{name} has no row"
        );
    }
}

#[test]
fn every_command_passes_a_hung_node_and_rejects_a_wrong_login_and_a_second_cluster() {
    let users = directory();
    let token = shell(users.path(), "gryadkactl user ann users.json --role admin", 0).0;
    let token = token.lines().last().unwrap();
    let (other, redis) = (Cluster::start(Protocol::Raft, 1), RedisServer::start(&[]));
    let other = Other {
        host: other.host(0),
        admin: other.admin_url(0)["http://".len()..].into(),
        redis: redis.lock().unwrap().address().to_string(),
    };
    // The groups spend their time waiting for the hung node.
    thread::scope(|scope| {
        for group in GROUPS {
            scope.spawn(|| Target::start(group, users.path(), token, &other).check());
        }
    });
}

/// The addresses of an unrelated cluster, and of an empty Redis server.
struct Other {
    host: String,
    admin: String,
    redis: String,
}

struct Target<'a> {
    group: &'a Group,
    cluster: Cluster,
    file: Value,
    token: &'a str,
    other: &'a Other,
}

impl<'a> Target<'a> {
    fn start(group: &'a Group, users: &Path, token: &'a str, other: &'a Other) -> Target<'a> {
        let address = own_address();
        let mut file = file_at(&address, group.protocol, if group.has_file { 3 } else { 1 });
        file["users"] = users.join("users.json").to_str().into();
        for node in file["nodes"].as_object_mut().unwrap().values_mut() {
            node["chaos"] = true.into();
        }
        let cluster = Cluster::of_file(group.protocol, &file, address);
        fs::write(cluster.dir.path().join("matrix"), "0 0 0\n0 0 0\n0 0 0\n").unwrap();
        Target { group, cluster, file, token, other }
    }

    /// `first` is the client and admin address that the command takes for its first node.
    fn run(&self, line: &str, token: &str, first: Option<[&str; 2]>) -> (Output, String) {
        let dir = self.cluster.dir.path();
        let mut command = command(&program("gryadkactl"), dir);
        command
            .env("GRYADKA_TOKEN", token)
            .env("GRYADKA_TIMEOUT", "100s")
            .env("XDG_STATE_HOME", dir);
        let nodes = first.map_or_default(|[client, _]| format!("{client},"));
        let nodes = nodes + &self.cluster.host(0);
        if self.group.has_file {
            let mut file = self.file.clone();
            if let Some([client, admin]) = first {
                file["nodes"]["p1"]["listen"]["client"] = client.into();
                file["nodes"]["p1"]["listen"]["admin"] = admin.into();
            }
            fs::write(dir.join("seen.json"), file.to_string()).unwrap();
            command.env("GRYADKA_CLUSTER", "seen.json");
        } else {
            command.env("GRYADKA_ENDPOINTS", &nodes);
        }
        let line = line.replace("REDIS", &self.other.redis).replace("OTHER", &self.other.host);
        let line = line.replace("NODES", &nodes);
        let output = command.args(line.split(' ')).output().unwrap();
        let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into();
        (output, text)
    }

    fn prepare(&self) {
        for line in self.group.preparation {
            let (output, text) = self.run(line, self.token, None);
            assert!(output.status.success(), "{line}: {text}");
        }
    }

    /// A slow machine can make any node look hung, so each check is repeated until it holds.
    fn check(&self) {
        for (line, hung_code, mismatch_code) in self.group.rows {
            self.prepare();
            for (token, message) in [("wrong", "the login is wrong"), ("", "a login is needed")] {
                wait_until(&format!("`{line}` says that {message}"), || {
                    let (output, text) = self.run(line, token, None);
                    // Readiness needs no login.
                    let has_failed = !output.status.success() || *line == "status";
                    reported(has_failed && text.contains(message), line, &text)
                });
            }
            if mismatch_code.is_some() {
                wait_until(&format!("`{line}` rejects two clusters"), || {
                    let first = [self.other.host.as_str(), &self.other.admin];
                    let (output, text) = self.run(line, self.token, Some(first));
                    let is_rejected = text.contains("cluster ID mismatch");
                    reported(is_rejected && output.status.code() == *mismatch_code, line, &text)
                });
            }
            wait_until(&format!("`{line}` passes a hung node"), || {
                self.passes_hung_node(line, *hung_code)
            });
        }
    }

    /// Each request to the hung node costs a timeout, unless it is the handle's background check.
    fn passes_hung_node(&self, line: &str, code: i32) -> bool {
        self.prepare();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let [client, admin] = [requests.clone(), requests.clone()].map(|requests| {
            Fake::on_a_thread(move |request| {
                if !request.starts_with("GET /livez") {
                    requests.lock().unwrap().push(request.to_owned());
                }
                Behaviour::NeverAnswer
            })
        });
        let first = [&client, &admin].map(|fake| &fake.url()["http://".len()..]);
        let (output, text) = self.run(line, self.token, Some(first));
        // These send their requests at once.
        let most = match line.split(' ').next() {
            Some("status") => 6,
            Some("backup") if self.group.has_file => 2,
            _ => 1,
        };
        let requests = requests.lock().unwrap();
        let holds = output.status.code() == Some(code) && requests.len() <= most;
        reported(holds, line, &format!("{}, after {requests:?}: {text}", output.status))
    }
}

fn reported(holds: bool, line: &str, text: &str) -> bool {
    if !holds {
        eprintln!("{line}: {text}");
    }
    holds
}
