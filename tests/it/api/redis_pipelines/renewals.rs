//! With the default order, a renewal passes a burst of writes, and nothing else does.

use super::{Client, RELEASE, metric, start};
use crate::support::wait_until;

/// As python-redis-lock's, this script declares a second key, and does not touch it.
const RENEW: &str = "EVAL \"return redis.call('get', KEYS[1]) == ARGV[1] and \
                     redis.call('expire', KEYS[1], ARGV[2])\" 2";

fn seconds_left(client: &mut Client, key: &str) -> i64 {
    client.ask(&[format!("TTL {key}")])[0][1..].parse().unwrap()
}

#[test]
fn only_renewals_pass_a_burst() {
    let mut cluster = start(1, "connection");
    let (mut client, mut observer) = (Client::to(&cluster, 0), Client::to(&cluster, 0));
    let kept = ["shortened", "released", "deleted", "replaced"];
    for key in ["plain", "scripted"].iter().chain(&kept) {
        client.ask(&[format!("SET {key} me EX 5000")]);
    }
    client.ask(&["SET permanent me"]);

    // The burst takes minutes, and is more than one read of the socket.
    let slow = cluster.inject_into_syncs(0, "delay_enter=100000");
    client.send(&Vec::from_iter((0..2000).map(|key| format!("SET n{key} 1"))));
    // Replies do not wait for the end of the burst.
    assert!((0..10).all(|_| client.read().unwrap() == "+OK"));
    client.send(&[
        "EXPIRE shortened 100",
        &format!("{RELEASE} released me"),
        "DEL deleted",
        "SET replaced you XX EX 9000",
        "EXPIRE permanent 9000",
        "EXPIRE plain 9000",
        &format!("{RENEW} scripted signal me 9000"),
    ]);
    for key in ["plain", "scripted"] {
        wait_until("the renewal has passed", || seconds_left(&mut observer, key) > 8000);
    }
    for key in kept {
        assert!((4000..=5000).contains(&seconds_left(&mut observer, key)), "{key}");
    }
    assert_eq!(observer.ask(&["TTL permanent", "GET n1999"]), [":-1", "$-1"]);

    drop(slow);
    assert!((10..2000).all(|_| client.read().unwrap() == "+OK"));
    let replies = [(); 7].map(|()| client.read().unwrap());
    assert_eq!(replies, [":1", ":1", ":1", "+OK", ":1", ":1", ":1"]);
    assert_eq!(
        observer.ask(&["GET released", "GET deleted", "GET replaced"]),
        ["$-1", "$-1", "you"]
    );
}

#[test]
fn a_renewal_that_passes_takes_effect_once() {
    let cluster = start(1, "connection");
    let mut client = Client::to(&cluster, 0);
    client.ask(&["SET lock me EX 5000"]);
    let add =
        "EVAL \"return redis.call('expire', KEYS[1], redis.call('ttl', KEYS[1]) + 5000)\" 1 lock";
    let before = metric(&cluster, "gryadka_accepts_total");
    client.ask(&["SET a 1", "SET b 1", add, "SET c 1", add]);
    assert_eq!(metric(&cluster, "gryadka_accepts_total") - before, 5);
    assert!((14_000..=15_002).contains(&seconds_left(&mut client, "lock")));
}
