//! How clients and load balancers find a node that serves.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::support::{freeze, uninterrupted};

/// What `PING`, `INFO` and `ROLE` say.
fn checks(cluster: &Cluster, node: usize) -> Vec<String> {
    let (mut stream, mut replies) = (raw(cluster, node), String::new());
    stream.write_all(b"PING\r\nINFO replication\r\nROLE\r\nQUIT\r\n").unwrap();
    stream.read_to_string(&mut replies).unwrap();
    let words = replies.lines().filter_map(|line| line.split(' ').next()).enumerate();
    let is_verdict = |word: &str| matches!(word.trim_start_matches("role:"), "master" | "slave");
    words.filter(|(at, word)| *at == 0 || is_verdict(word)).map(|(_, word)| word.into()).collect()
}

#[test]
fn only_a_node_with_a_quorum_names_itself_and_keeps_its_clients() {
    let mut cluster = prepare(3, &[], |_, _| {}).started();
    // A busy machine can look like an outage, which closes the connection.
    let wait_for_master = |cluster: &Cluster, node, is_named: bool| {
        let own = (cluster.address.clone(), FIRST_PORT + node);
        wait_until("discovery follows the quorum", || {
            query(&mut connect(cluster, node), MASTER) == Ok(is_named.then(|| own.clone()))
        });
    };
    for node in 0..3 {
        assert_eq!(ask(&mut connect(&cluster, node), "INCR n"), (node + 1).to_string());
    }
    (0..3).for_each(|node| wait_for_master(&cluster, node, true));
    let mut idle = raw(&cluster, 0);
    wait_for_master(&cluster, 0, true);
    wait_until("the others are known", || {
        let listed = query(&mut connect(&cluster, 0), "SENTINEL SENTINELS mymaster");
        listed.is_ok_and(|it: Vec<BTreeMap<String, String>>| it.len() == 2)
    });

    [1, 2].into_iter().for_each(|node| freeze(cluster.node(node)));
    wait_for_master(&cluster, 0, false);
    assert_eq!(uninterrupted(|| idle.read(&mut [0])).unwrap(), 0);
    assert_eq!(checks(&cluster, 0), ["-MASTERDOWN", "role:slave", "slave"]);
    let mut ports = BTreeSet::new();
    wait_until("retries are sent to the others", || {
        let named: Option<(String, usize)> = query(&mut connect(&cluster, 0), MASTER).unwrap();
        ports.extend(named.map(|(_, port)| port));
        ports == [FIRST_PORT + 1, FIRST_PORT + 2].into()
    });
    let (mut stream, mut replies) = (raw(&cluster, 0), String::new());
    stream.write_all(b"INCR n\r\nINCR n\r\nSENTINEL MASTERS\r\n").unwrap();
    stream.read_to_string(&mut replies).unwrap();
    let codes: Vec<_> = replies.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_matches!(codes[..], ["-UNKNOWN" | "-TRYAGAIN", "-TRYAGAIN", "*0"], "{replies}");

    cluster.node(1).signal("CONT");
    wait_for_master(&cluster, 0, true);
    wait_until("the checks pass", || checks(&cluster, 0) == ["+PONG", "role:master", "master"]);
    wait_until("the counter is readable", || {
        let count = ask(&mut connect(&cluster, 1), "GET n");
        count == "3" || count == "4" && codes[0] == "-UNKNOWN"
    });
    cluster.node(2).signal("CONT");
}

#[test]
fn nodes_list_each_other_and_announce_one_that_is_down() {
    let mut cluster = prepare(3, &[], |_, _| {}).started();
    let address = cluster.address.clone();
    let others = |cluster: &Cluster| {
        let listed: Vec<BTreeMap<String, String>> =
            query(&mut connect(cluster, 0), "SENTINEL SENTINELS mymaster").unwrap_or_default();
        Vec::from_iter(listed.iter().map(|it| format!("{}:{}", it["ip"], it["port"])))
    };
    let expected = [1, 2].map(|node| listener(&cluster, node));
    wait_until("the others are known", || others(&cluster) == expected);
    let (mut sentinel, mut replies) = (raw(&cluster, 0), String::new());
    sentinel.write_all(b"SENTINEL MASTER shop\r\nINFO server\r\nQUIT\r\n").unwrap();
    sentinel.read_to_string(&mut replies).unwrap();
    assert!(replies.contains("redis_mode:sentinel"), "{replies}");
    assert!(ask(&mut connect(&cluster, 0), "INFO server").contains("redis_mode:standalone"));

    let mut subscriber = raw(&cluster, 0);
    subscriber.write_all(b"SUBSCRIBE +switch-master\r\n").unwrap();
    let mut lines = BufReader::new(subscriber).lines().map(Result::unwrap);
    assert!(lines.any(|line| line == ":1"));
    cluster.kill(2);
    let switch = format!("shop {address} {} {address} {FIRST_PORT}", FIRST_PORT + 2);
    assert!(lines.any(|line| line == switch));
    assert_eq!(others(&cluster), expected);
}

#[test]
fn a_pool_beyond_the_cap_of_http_stays_open() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let cluster = prepare(1, &[], |_, _| {}).started();
    let echo = |stream: &mut TcpStream| {
        stream.write_all(b"ECHO a\r\n").unwrap();
        stream.read_exact(&mut [0; b"$1\r\na\r\n".len()]).unwrap();
    };
    let open = |_| {
        let mut stream = raw(&cluster, 0);
        echo(&mut stream);
        stream
    };
    let mut pool = Vec::from_iter((0..gryadka::http::Connections::MOST + 50).map(open));
    pool.iter_mut().for_each(echo);
    let expected = format!("connected_clients:{}\r", pool.len() + 1);
    assert!(ask(&mut connect(&cluster, 0), "INFO clients").contains(&expected));
}

#[test]
fn a_node_whose_directory_is_gone_serves_through_the_others() {
    let cluster = prepare(3, &[], |_, _| {}).started();
    assert_eq!(ask(&mut connect(&cluster, 0), "INCR n"), "1");
    std::fs::rename(cluster.dir.path().join("data/p1"), cluster.dir.path().join("aside")).unwrap();
    cluster.wait_for_log(0, "put the directory back");
    let own = Some((cluster.address.clone(), FIRST_PORT));
    wait_until("it names itself", || query(&mut connect(&cluster, 0), MASTER) == Ok(own.clone()));
    let mut connection = connect(&cluster, 0);
    for count in 2..20 {
        assert_eq!(ask(&mut connection, "INCR n"), count.to_string());
        assert_eq!(ask(&mut connection, "SET lock 1 NX PX 600000"), "OK");
        assert_eq!(ask(&mut connection, "DEL lock"), "1");
    }
    assert_eq!(ask(&mut connect(&cluster, 1), "GET n"), "19");
}
