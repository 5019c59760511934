//! The steps of the original program, with its scripts, on Redis acceptors and on four
//! hosts, one of which is cut off; those of its control node; its counter clients on a
//! cluster of ours; and its data.

use std::path::Path;
use std::process::{Command, Output};

use lab::faults::{Direction, Host};
use serde_json::{Value, json};

use crate::support::hosts::with_hosts;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Answer, Cluster, Process, Protocol, checkout, file_at, form_request, get, move_to_redis,
    own_address, program, request, require, start, use_programs, wait_for_end, wait_until,
};

fn script(dir: &Path, name: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(dir.join("bin").join(name));
    command.current_dir(dir).args(arguments);
    use_programs(&mut command);
    command
}

fn run(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    assert!(status.success(), "{command:?}: {}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).unwrap()
}

fn rows(output: &str) -> Vec<Vec<u64>> {
    let lines = output.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split('\t').map(|cell| cell.parse().expect(line)).collect()).collect()
}

#[test]
fn three_redis_acceptors_three_proposers_and_one_redis_killed() {
    let (dir, address) = (checkout(), own_address());
    let dir = dir.path();
    let acceptor =
        |port: u16| json!({ "storage": { "host": address, "port": port }, "isTransient": false });
    let proposer = |id: u16| {
        json!({
            "id": id, "host": address, "port": 2381 + id,
            "acceptors": ["a1", "a2", "a3"], "quorum": { "read": 2, "write": 2 },
        })
    };
    let cluster = json!({
        "acceptors": { "a1": acceptor(6381), "a2": acceptor(6382), "a3": acceptor(6383) },
        "proposers": { "p1": proposer(0), "p2": proposer(1), "p3": proposer(2) },
    });
    std::fs::write(dir.join("cluster.json"), cluster.to_string()).unwrap();
    for name in ["a1", "a2", "a3"] {
        run(&mut script(dir, "init-redis.sh", &[name, "cluster.json"]));
    }
    for name in ["p1", "p2", "p3"] {
        run(&mut script(dir, "init-proposer.sh", &[name, "cluster.json"]));
    }
    let mut redis = ["a1", "a2", "a3"].map(|name| {
        let mut command = Command::new(require("redis-server"));
        command.current_dir(dir).arg(format!("deployment/{name}/redis.conf"));
        start(command, &dir.join(format!("{name}.log")))
    });
    let _nodes = ["p1", "p2", "p3"].map(|name| {
        let command = script(dir, "gryadka", &[&format!("deployment/{name}.json")]);
        start(command, &dir.join(format!("{name}.log")))
    });
    for port in 2381..2384 {
        let url = format!("http://{address}:{port}/readyz");
        wait_until(&format!("{url} is ready"), || {
            crate::support::request("GET", &url, None).is_ok_and(|answer| answer.status == 200)
        });
    }
    let mut load = start(script(dir, "test.sh", &["cluster.json"]), &dir.join("load.log"));
    wait_for_a_row(&load, [true; 3]);
    redis[1].kill();
    wait_for_a_row(&load, [true; 3]);
    load.signal("INT");
    assert!(wait_for_end(&mut load).success());
    println!("{}", load.log());
}

/// Waits for a second that begins from now on, in which just these nodes have increments.
fn wait_for_a_row(load: &Process, serves: [bool; 3]) {
    let whole_rows = || {
        let log = load.log();
        rows(log.rfind('\n').map_or("", |end| &log[..end]))
    };
    // The second that is under way began earlier.
    let before = whole_rows().len() + 1;
    wait_until(&format!("the nodes serve: {serves:?}"), || {
        // Second, increments of the cluster, and of each node.
        let is_so = |row: &Vec<u64>| row[2..].iter().map(|count| *count > 0).eq(serves);
        whole_rows().iter().skip(before).any(is_so)
    });
}

#[test]
fn one_host_of_redis_acceptors_is_cut_off() {
    require("redis-server");
    with_hosts("guides::original_steps::one_host_of_redis_acceptors_is_cut_off", |hosts| {
        let acceptor = |host: &Host| json!({ "storage": { "host": host.address, "port": 6379 } });
        let proposer = |host: &Host, id: usize| {
            json!({
                "id": id, "host": host.address, "port": 2379,
                "acceptors": ["a1", "a2", "a3"], "quorum": { "read": 2, "write": 2 },
            })
        };
        let mut cluster = json!({ "insecure": true, "acceptors": {}, "proposers": {} });
        for (index, host) in hosts.iter().enumerate() {
            cluster["acceptors"][format!("a{}", index + 1)] = acceptor(host);
            cluster["proposers"][format!("p{}", index + 1)] = proposer(host, index);
        }
        cut_a_host_off(&hosts, &cluster, true);
    });
}

#[test]
fn one_host_of_embedded_acceptors_is_cut_off() {
    with_hosts("guides::original_steps::one_host_of_embedded_acceptors_is_cut_off", |hosts| {
        let mut cluster =
            json!({ "insecure": true, "nodes": {}, "acceptors": {}, "proposers": {} });
        for (index, Host { address, .. }) in hosts.iter().enumerate() {
            let (node, acceptor) = (format!("p{}", index + 1), format!("a{}", index + 1));
            cluster["nodes"][&node] = json!({ "listen": {
                "client": format!("{address}:2379"), "peer": format!("{address}:2380"),
            }});
            cluster["acceptors"][&acceptor] =
                json!({ "node": node, "storage": { "embedded": {} } });
            cluster["proposers"][&node] = json!({
                "node": node, "acceptors": ["a1", "a2", "a3"], "quorum": { "read": 2, "write": 2 },
            });
        }
        cut_a_host_off(&hosts, &cluster, false);
    });
}

/// The load comes from a fourth host, this one. The first is cut off from the two others
/// as the original's scripts do it: they go on, and so does the first when it is back.
fn cut_a_host_off(hosts: &[Host; 3], cluster: &Value, is_on_redis: bool) {
    let dir = checkout();
    let dir = dir.path();
    std::fs::write(dir.join("cluster.json"), cluster.to_string()).unwrap();
    let on = |host: usize, command: &[&str]| {
        let mut there = hosts[host].command(command[0]);
        there.current_dir(dir).args(&command[1..]);
        use_programs(&mut there);
        there
    };
    let mut running = Vec::new();
    for host in 0..3 {
        let (acceptor, node) = (format!("a{}", host + 1), format!("p{}", host + 1));
        if is_on_redis {
            run(&mut on(host, &["bin/init-redis.sh", &acceptor, "cluster.json"]));
            let settings = format!("deployment/{acceptor}/redis.conf");
            let redis = on(host, &["redis-server", &settings]);
            running.push(start(redis, &dir.join(format!("{acceptor}.log"))));
        }
        run(&mut on(host, &["bin/init-proposer.sh", &node, "cluster.json"]));
        let gryadka = on(host, &["bin/gryadka", &format!("deployment/{node}.json")]);
        running.push(start(gryadka, &dir.join(format!("{node}.log"))));
    }
    let log = dir.join("load.log");
    let mut load = start(script(dir, "test.sh", &["cluster.json"]), &log);
    wait_for_a_row(&load, [true; 3]);
    hosts[0].cut_off(&hosts[1..], Direction::Both).expect("root may do that");
    wait_for_a_row(&load, [false, true, true]);
    hosts[0].heal().expect("root may do that");
    wait_for_a_row(&load, [true; 3]);
    load.signal("INT");
    assert!(wait_for_end(&mut load).success());
    println!("{}", load.log());
}

/// A row of the counters: per client read attempts, reads, writes, errors.
fn counters(line: &str) -> Vec<[u64; 4]> {
    let cells = line.split('\t').skip(1).map(|cell| {
        let inner = cell.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).expect(line);
        let numbers: Vec<u64> =
            inner.split(['-', ' ']).map(|number| number.parse().expect(line)).collect();
        numbers.try_into().expect(line)
    });
    cells.collect()
}

#[test]
fn three_clients_on_nine_keys_and_random_proposers_see_no_failure() {
    crate::support::deadlines::lengthen();
    let cluster = Cluster::start(Protocol::Caspaxos, 3);
    let nodes: Vec<String> =
        (0..3).map(|i| format!("{}={}", cluster.name(i), cluster.url(i))).collect();
    let mut perseus = Command::new(program("perseus"));
    perseus.args(["run", "--format", "counters", "--clients", "3", "--keys", "9"]);
    perseus.args(["--duration", "8s", "--endpoints", &nodes.join(",")]);
    // A machine that stands still for a second is no failure of the cluster.
    perseus.args(["--timeout", "30s"]);
    let text = run(&mut perseus);
    assert!(text.starts_with("# proposers: 3\n# keys: 9\n# clients: 3\n0\t[0-0-0 0]"), "{text}");
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(lines.len() >= 8, "{text}");
    for line in &lines {
        for [attempts, reads, writes, errors] in counters(line) {
            assert!(attempts == reads && reads == writes && errors == 0, "{text}");
        }
    }
    let writes_of = |client: usize| lines.iter().map(|line| counters(line)[client][2]).sum::<u64>();
    assert!((0..3).all(|client| writes_of(client) > 0), "{text}");
    println!("{text}");
}

/// POST of JSON, as the original's clients and its control node send it.
fn post(url: &str, body: &Value) -> Answer {
    request("POST", url, Some(("application/json", body.to_string().as_bytes()))).unwrap()
}

/// Nodes on as many Redis acceptors, from port 6381 on.
fn on_redis(address: &str, nodes: usize) -> Cluster {
    let mut file = file_at(address, Protocol::Caspaxos, nodes);
    move_to_redis(&mut file, address, 6381);
    Cluster::of_file(Protocol::Caspaxos, &file, address.to_owned())
}

/// What the original's control node does with `accept` and with `prepare`: at each
/// proposer it reads the configuration, adds the node by its address and posts all
/// that it has read.
#[test]
fn the_steps_of_the_originals_control_node_add_an_acceptor() {
    let address = own_address();
    let _servers = [6381, 6382, 6383, 6384].map(|port| RedisServer::at(&address, port, &[]));
    let cluster = on_redis(&address, 3);
    let fourth = json!({ "host": address, "port": 6384 });
    let configuration =
        |node: usize| get(&format!("{}/configuration", cluster.admin_url(node))).json();
    let has_fourth = |configuration: &Value, list: &str| {
        let nodes = configuration[list]["nodes"].as_array().unwrap();
        nodes.iter().any(|node| node["host"] == fourth["host"] && node["port"] == fourth["port"])
    };
    for node in 0..3 {
        assert_eq!(configuration(node)["proposerId"], format!("p{}", node + 1));
    }
    let mut old = configuration(0);
    old["configVersion"] = 7.into();
    old["accept"]["nodes"].as_array_mut().unwrap().push(fourth.clone());
    let refused = post(&format!("{}/configuration", cluster.admin_url(0)), &old);
    assert_eq!((refused.status, &refused.json()["code"]), (400, &"ConfigVersionMismatch".into()));
    for list in ["accept", "prepare"] {
        for node in 0..3 {
            let mut read = configuration(node);
            if !has_fourth(&read, list) {
                assert_eq!((node, &read[list]["quorum"]), (0, &2.into()), "{list}");
                read[list]["quorum"] = 3.into();
                read[list]["nodes"].as_array_mut().unwrap().push(fourth.clone());
                let posted = post(&format!("{}/configuration", cluster.admin_url(node)), &read);
                assert_eq!(posted.status, 200, "{list}: {}", posted.text());
            }
            let is_known = || {
                // The others learn it from the acceptors.
                form_request(
                    "PUT",
                    &format!("{}/v2/keys/k", cluster.url((node + 1) % 3)),
                    "value=1",
                );
                has_fourth(&configuration((node + 1) % 3), list)
            };
            wait_until("the next proposer has followed", is_known);
        }
    }
    let settled = configuration(2);
    let name = format!("{address}:6384");
    assert_eq!(settled["prepare"]["nodes"][3]["id"], name, "{settled}");
    assert_eq!(settled["accept"]["nodes"][3]["id"], name, "{settled}");
}

/// As in the original's example, from one acceptor to three. Its control node finds no
/// keys to rescan in servers of ours, so the node rescans them before the step that
/// would hide what the first acceptor alone holds.
#[test]
fn the_originals_steps_from_one_acceptor_to_three_lose_nothing() {
    let address = own_address();
    let mut servers = [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &[]));
    let cluster = on_redis(&address, 1);
    let key = |number: usize| format!("{}/v2/keys/k{number}", cluster.url(0));
    for number in 0..50 {
        assert_eq!(form_request("PUT", &key(number), &format!("value={number}")).status, 201);
    }
    let url = format!("{}/configuration", cluster.admin_url(0));
    for (list, port, quorum) in
        [("accept", 6382, 2), ("prepare", 6382, 2), ("accept", 6383, 2), ("prepare", 6383, 2)]
    {
        let mut next = get(&url).json();
        next[list]["quorum"] = quorum.into();
        let node = json!({ "host": address, "port": port });
        next[list]["nodes"].as_array_mut().unwrap().push(node);
        if (list, port) == ("prepare", 6383) {
            let mut unsafe_step = next.clone();
            unsafe_step["rescanned"] = false.into();
            let refused = post(&url, &unsafe_step);
            assert_eq!(
                (refused.status, &refused.json()["code"]),
                (400, &"UnsafeConfiguration".into())
            );
        }
        let posted = post(&url, &next);
        assert_eq!(posted.status, 200, "{list} {port}: {}", posted.text());
    }
    servers[0].kill();
    for number in 0..50 {
        assert_eq!(get(&key(number)).json()["node"]["value"], number.to_string());
    }
}

/// A register of the original.
fn put_original(server: &RedisServer, key: &str, ballot: &str, value: &str) {
    server
        .command(&format!("MSET {key}/promise 99,p9/1 {key}/ballot {ballot} {key}/value {value}"));
}

#[test]
fn keys_of_the_original_are_imported_once_and_no_node_starts_beside_them() {
    let address = own_address();
    let mut servers = [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &[]));
    for (server, ballots) in
        servers.iter().zip([["9,p1/1", "0,"], ["10,p1/1", "0,"], ["8,p2/1", "0,"]])
    {
        let [newer, zero] = ballots;
        let ver = newer.split(',').next().unwrap();
        put_original(server, "key1", newer, &format!(r#"{{"value":{{"ver":{ver},"val":[7]}}}}"#));
        put_original(
            server,
            "dir/like-etcd",
            newer,
            r#"{"value":{"created":0,"modified":4,"value":"text"}}"#,
        );
        put_original(server, "null", newer, r#"{"value":null}"#);
        put_original(server, "//odd", newer, r#"{"value":1}"#);
        put_original(server, "promised", zero, "-");
        server.command("MSET prepare 1 accept 2");
    }
    servers[2].kill();
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let dir = checkout();
    let config = cluster.dir.path().join("cluster.json");
    let import = |options: &[&str], status: i32| {
        let all = [6381, 6382, 6383].map(|port| format!("{address}:{port}"));
        let mut import = script(dir.path(), "import-gryadka.sh", &[config.to_str().unwrap()]);
        let output = import.args(all).args(options).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{said}{complaint}");
        said + &complaint
    };
    let change = |body: Value| post(&format!("{}/change", cluster.url(0)), &body).json();
    let read = json!({ "name": "read", "key": "key1" });
    assert!(import(&["--dry-run"], 3).contains("5 keys: 2 to import, 0 there already, 3 skipped"));
    assert_eq!(change(read.clone()), json!({ "value": { "ver": 0, "val": 0 } }), "nothing yet");
    let said = import(&[], 3);
    for line in [
        format!("{address}:6381: 5 keys"),
        format!("{address}:6383 is left out: "),
        r#"skipped "//odd": invalid key name"#.to_owned(),
        r#"skipped "null": its value is null"#.to_owned(),
        r#"skipped "promised": no value was ever accepted for it"#.to_owned(),
        "5 keys: 2 imported, 0 there already, 3 skipped".to_owned(),
        "1 source keys are missing from the cluster".to_owned(),
    ] {
        assert!(said.contains(&line), "{line}: {said}");
    }
    assert_eq!(change(read.clone()), json!({ "value": { "ver": 10, "val": [7] } }));
    let like_etcd = get(&format!("{}/v2/keys/dir/like-etcd", cluster.url(0))).json();
    assert_eq!(like_etcd["node"]["value"], "text");
    // The version goes on from where it was; what is newer here is not overwritten.
    let write = json!({ "name": "write", "key": "key1", "params": { "ver": 10, "val": 8 } });
    let written = json!({ "value": { "ver": 11, "val": 8 } });
    assert_eq!(change(write), written);
    let said = import(&[], 3);
    assert!(said.contains("5 keys: 0 imported, 1 there already, 4 skipped"), "{said}");
    assert!(said.contains(r#"skipped "key1": the key exists with a different value"#), "{said}");
    assert_eq!(change(read), written);
    servers[1].kill();
    assert!(import(&[], 1).contains("1 of 3 acceptors responded, but 2 are required"));

    // And a node whose acceptor is to be one of those servers does not start.
    let mut file = json!({ "cluster": "new", "nodes": { "p1": { "listen": {
        "client": format!("{address}:8001"), "admin": format!("{address}:8201"),
    }}}});
    file["acceptors"] = json!({ "a1": { "storage": { "host": address, "port": 6381 } } });
    file["proposers"] = json!({ "p1": {
        "node": "p1", "acceptors": ["a1"], "quorum": { "read": 1, "write": 1 },
    }});
    let mut refused = Cluster::prepare(Protocol::Caspaxos, &file, address);
    refused.launch(0);
    assert!(!wait_for_end(refused.node(0)).success());
    assert!(refused.node(0).log().contains("holds data of the original Gryadka"));
}
