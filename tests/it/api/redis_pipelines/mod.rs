//! Clients that send many commands over one Redis connection.

mod deadlines_and_clocks;
mod faults;
mod outages;
mod renewals;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::api::redis::{listener, prepare};
use crate::support::{Cluster, TIMEOUT, deadlines, freeze, get, wait_until};

const RELEASE: &str =
    "EVAL \"return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])\" 1";

/// Sends inline commands, and reads replies that are not arrays.
struct Client(BufReader<TcpStream>);

impl Client {
    fn connect(address: &str) -> std::io::Result<Client> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Client(BufReader::new(stream)))
    }

    fn to(cluster: &Cluster, node: usize) -> Client {
        Client::connect(&listener(cluster, node)).unwrap()
    }

    /// In one packet.
    fn send(&mut self, commands: &[impl AsRef<str>]) -> bool {
        let text = String::from_iter(commands.iter().flat_map(|it| [it.as_ref(), "\r\n"]));
        self.0.get_ref().write_all(text.as_bytes()).is_ok()
    }

    /// `None` if the connection has ended.
    fn read(&mut self) -> Option<String> {
        let mut lines = self.0.by_ref().lines().map_while(Result::ok);
        lines.next().and_then(|line| {
            if line.starts_with('$') && line != "$-1" { lines.next() } else { Some(line) }
        })
    }

    fn ask(&mut self, commands: &[impl AsRef<str>]) -> Vec<String> {
        assert!(self.send(commands));
        commands.iter().map(|_| self.read().unwrap()).collect()
    }
}

fn start(nodes: usize, order: &str) -> Cluster {
    deadlines::lengthen();
    prepare(nodes, &[], |file, _| file["redis_order"] = order.into()).started()
}

fn metric(cluster: &Cluster, name: &str) -> u64 {
    let metrics = get(&format!("{}/metrics", cluster.url(0)));
    let samples = metrics.text().lines().filter(|line| line.starts_with(name));
    samples.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[test]
fn neighbours_on_one_key_commit_together() {
    for order in ["connection", "key"] {
        let cluster = start(1, order);
        let (mut client, before) =
            (Client::to(&cluster, 0), metric(&cluster, "gryadka_accepts_total"));
        // Some pairs lie across the end of a read.
        let pairs =
            (0..200).flat_map(|key| [format!("INCR n{key}"), format!("EXPIRE n{key} 6000")]);
        assert!(client.ask(&Vec::from_iter(pairs)).iter().all(|reply| reply == ":1"));
        assert_eq!(metric(&cluster, "gryadka_accepts_total") - before, 200, "{order}");
    }
}

#[test]
fn writes_whose_keys_are_prepared_early_take_effect_in_order() {
    const KEYS: usize = 200;
    let cluster = start(3, "connection");
    let (mut writer, mut reader) = (Client::to(&cluster, 0), Client::to(&cluster, 1));
    assert_eq!(writer.ask(&["SET first 1"]), ["+OK"]);
    let before = metric(&cluster, "gryadka_one_round_accepts_total");
    assert!(writer.send(&Vec::from_iter((0..KEYS).map(|key| format!("SET k{key} 1")))));
    // The reader goes backwards, so once it has seen a key, it must see all earlier ones.
    let reads = Vec::from_iter((0..KEYS).step_by(5).rev().map(|key| format!("EXISTS k{key}")));
    wait_until("all writes are visible", || {
        let seen = Vec::from_iter(reads.iter().flat_map(|read| reader.ask(&[read])));
        assert!(seen.is_sorted(), "{seen:?}");
        seen[0] == ":1"
    });
    assert!((0..KEYS).all(|_| writer.read().unwrap() == "+OK"));
    assert!(metric(&cluster, "gryadka_one_round_accepts_total") - before > KEYS as u64 / 2);
}

#[test]
fn replies_keep_their_order_whatever_lies_between_the_commands() {
    let script = "return redis.call('incr', KEYS[1])";
    let digest = ::redis::Script::new(script);
    let (load, again) =
        (format!("EVAL \"{script}\" 1 b"), format!("EVALSHA {} 1 a", digest.get_hash()));
    let (commands, expected): (Vec<_>, Vec<_>) = [
        ("INCR a", ":1"),
        ("PING", "+PONG"),
        ("INCR a", ":2"),
        (&*load, ":1"),
        (&*again, ":3"),
        ("SET b text", "+OK"),
        ("INCR b", "-ERR value is not an integer or out of range"),
        ("GET b", "text"),
        ("SELECT 1", "+OK"),
        ("GET b", "$-1"),
        ("SELECT 0", "+OK"),
        ("DEL a", ":1"),
        ("WATCH b", "+OK"),
        ("SET b other", "+OK"),
        ("MULTI", "+OK"),
        ("DEL b", "+QUEUED"),
        ("EXEC", "*-1"),
        ("GET a", "$-1"),
        ("QUIT", "+OK"),
    ]
    .into_iter()
    .unzip();
    for order in ["connection", "key"] {
        let cluster = start(1, order);
        assert_eq!(Client::to(&cluster, 0).ask(&commands), expected, "{order}");
    }
}

#[test]
fn keys_commit_concurrently_up_to_a_bound() {
    let mut cluster = start(3, "key");
    let mut client = Client::to(&cluster, 0);
    client.ask(&["INCR first"]);
    [1, 2].into_iter().for_each(|node| freeze(cluster.node(node)));
    client.send(&Vec::from_iter((0..1500).map(|key| format!("INCR n{key}"))));
    let in_flight = |cluster: &Cluster| metric(cluster, "gryadka_commands_under_way");
    wait_until("many are in flight", || in_flight(&cluster) >= 1000);
    assert!(in_flight(&cluster) <= 1030);
    [1, 2].into_iter().for_each(|node| cluster.node(node).signal("CONT"));
    assert!((0..1500).all(|_| client.read().unwrap() == ":1"));
}

#[test]
fn few_commands_start_at_once_if_each_moves_a_large_value() {
    let mut cluster = start(3, "key");
    let mut client = Client::to(&cluster, 0);
    let set = |key| format!("EVAL \"redis.call('set', KEYS[1], ('x'):rep(4e5))\" 1 k{key}");
    (0..30).for_each(|key| assert_eq!(client.ask(&[set(key)]), ["$-1"]));
    assert_eq!(client.ask(&["EXPIRE k0 6000"]), [":1"]);
    [1, 2].into_iter().for_each(|node| freeze(cluster.node(node)));
    client.send(&Vec::from_iter((0..30).map(|key| format!("EXPIRE k{key} 7000"))));
    let in_flight = |cluster: &Cluster| metric(cluster, "gryadka_commands_under_way");
    wait_until("some are in flight", || in_flight(&cluster) >= 8);
    assert!(in_flight(&cluster) <= 14);
    [1, 2].into_iter().for_each(|node| cluster.node(node).signal("CONT"));
    assert!((0..30).all(|_| client.read().unwrap() == ":1"));
}

#[test]
fn watch_notices_a_key_that_was_created_and_deleted_in_one_commit() {
    let cluster = start(1, "key");
    let (mut watcher, mut other) = (Client::to(&cluster, 0), Client::to(&cluster, 0));
    let script = "EVAL \"redis.call('set', KEYS[1], 1) redis.call('del', KEYS[1])\" 1 job";
    for commands in [&["SET job other NX PX 30000", "DEL job"][..], &[script]] {
        watcher.ask(&["WATCH job"]);
        other.ask(commands);
        assert_eq!(watcher.ask(&["MULTI", "SET job mine", "EXEC", "GET job"])[2..], ["*-1", "$-1"]);
    }
}

#[test]
fn a_release_waits_for_the_writes_before_it() {
    let cluster = start(1, "key");
    let (mut holder, mut rival) = (Client::to(&cluster, 0), Client::to(&cluster, 0));
    for (round, release) in
        ["DEL lock".into(), format!("{RELEASE} lock me")].iter().cycle().take(6).enumerate()
    {
        holder.ask(&["SET lock me"]);
        let slow =
            format!("EVAL \"for i = 1, 500000 do end redis.call('set', KEYS[1], {round})\" 1 data");
        holder.send(&[&slow, release, "GET lock"]);
        while rival.ask(&["GET lock"]) == ["me"] {}
        assert_eq!(rival.ask(&["GET data"]), [round.to_string()], "{release}");
        assert_eq!([(); 3].map(|()| holder.read().unwrap()), ["$-1", ":1", "$-1"]);
    }
}

#[test]
fn large_replies_that_exceed_the_memory_budget_arrive_in_turn() {
    deadlines::lengthen();
    let edit = |file: &mut serde_json::Value, _: &str| {
        (file["redis_order"], file["memory_budget_mib"]) = ("key".into(), 64.into());
    };
    let cluster = prepare(1, &[], edit).started();
    let mut client = Client::to(&cluster, 0);
    let set =
        |key| format!("EVAL \"redis.call('set', KEYS[1], ('{}'):rep(1e6))\" 1 k{key}", key % 10);
    (0..30).for_each(|key| assert_eq!(client.ask(&[set(key)]), ["$-1"]));
    client.send(&Vec::from_iter((0..60).map(|number| format!("GET k{}", number % 30))));
    for number in 0..60 {
        let value = client.read().unwrap();
        assert!(value == (number % 10).to_string().repeat(1_000_000), "{value:.100}");
    }
    // The replies to the reads must leave room for that of the write, which cannot be repeated.
    // A new connection starts many of them at once, because it does not know their size yet.
    let mut client = Client::to(&cluster, 0);
    let command = |key| if key == 0 { "GETDEL k0".into() } else { format!("GET k{key}") };
    client.send(&Vec::from_iter((0..30).map(command)));
    for key in 0..30 {
        let value = client.read().unwrap();
        assert!(value == (key % 10).to_string().repeat(1_000_000), "{value:.100}");
    }
}

#[test]
fn a_connection_that_falls_behind_is_logged() {
    let mut cluster = start(1, "connection");
    let (mut client, _slow) =
        (Client::to(&cluster, 0), cluster.inject_into_syncs(0, "delay_enter=20000"));
    let commands = Vec::from_iter((0..100).map(|key| format!("INCR n{key}")));
    wait_until("the log names the remedy", || {
        client.ask(&commands);
        cluster.log(0).contains("spread them over several connections")
    });
}

#[test]
fn a_client_that_has_closed_loses_only_what_could_do_harm() {
    let cluster = start(1, "connection");
    let (redis, http) = (listener(&cluster, 0), cluster.host(0));
    let v2 = |method, query| {
        format!("{method} /v2/keys/redis/lock?{query} HTTP/1.1\r\nHost: localhost\r\n")
    };
    Client::to(&cluster, 0).ask(&["SET lock me PX 3600000"]);
    let cases = [
        (&redis, "INCR jobs".into(), ":1"),
        (&redis, "SETNX new me\r\nPEXPIRE new 3600000".into(), ":1"),
        (&redis, "INCR a\r\nINCR b\r\nEXPIRE a 6000\r\nEXPIRE b 6000".into(), ":1"),
        (&redis, "DEL lock\r\nSET lock you NX".into(), "-TRYAGAIN"),
        (&redis, "EXPIRE jobs 6000".into(), ":1"),
        (&redis, "PEXPIRE lock 7200000".into(), ":1"),
        (&redis, "PEXPIRE lock 1".into(), "-TRYAGAIN"),
        (&redis, format!("{RELEASE} lock me"), "-TRYAGAIN"),
        (&http, v2("PUT", "value=me&ttl=1"), "HTTP/1.1 503"),
        (&http, v2("DELETE", "prevValue=me"), "HTTP/1.1 503"),
        (&http, v2("PUT", "value=kept"), "HTTP/1.1 200"),
        (&redis, "PEXPIRE lock 1".into(), "-TRYAGAIN"),
    ];
    let mut clients = Vec::from_iter(cases.iter().map(|case| Client::connect(case.0).unwrap()));
    for (client, (address, ..)) in clients.iter_mut().zip(&cases) {
        let is_http = *address == &http;
        client.send(&[if is_http {
            "GET /livez HTTP/1.1\r\nHost: localhost\r\n"
        } else {
            "ECHO ok"
        }]);
        while client.read().unwrap() != "ok" {}
    }
    // Only a connection of some age counts as abandoned, and asking over it would renew it.
    std::thread::sleep(Duration::from_millis(400));
    for (client, (_, request, expected)) in clients.iter_mut().zip(&cases) {
        // The request and the end of the stream leave in one packet.
        socket2::SockRef::from(client.0.get_ref()).set_tcp_cork(true).unwrap();
        client.send(&[request]);
        client.0.get_ref().shutdown(Shutdown::Write).unwrap();
        let reply = client.read().unwrap();
        assert!(reply.starts_with(expected), "{request}: {reply}");
        while client.read().is_some() {}
    }
    assert_eq!(
        Client::to(&cluster, 0).ask(&[
            "GET lock",
            "PERSIST new",
            "PERSIST a",
            "PERSIST b",
            "PERSIST jobs"
        ]),
        ["kept", ":1", ":1", ":1", ":1"]
    );
}

#[test]
fn wait_follows_the_earlier_writes_and_counts_their_other_copies() {
    let cluster = start(3, "key");
    let mut client = Client::to(&cluster, 0);
    assert_eq!(
        client.ask(&["SET a 1", "INCR b", "WAIT 1 0", "WAIT 5 0", "MULTI", "WAIT 1 0", "EXEC"]),
        ["+OK", ":1", ":1", ":1", "+OK", "+QUEUED", "*1"]
    );
    assert_eq!(client.read().unwrap(), ":1");
}
