//! A restore into a cluster that has keys is ordinary writes.

use std::fs;

use super::{command, contents, exits, has, keys, put, run};
use crate::api::redis::{ask, connect, prepare};
use crate::recovery::clock_floor;
use crate::support::{Cluster, Protocol, get, start, wait_for_end};

#[test]
fn a_merge_keeps_the_history_and_the_watches_and_uses_no_revision_twice() {
    let [cluster, other] = [1; 2].map(|size| Cluster::start(Protocol::Raft, size));
    put(&cluster, "a", "saved", 0);
    put(&cluster, "b", "saved", 0);
    run(&cluster, "put tree saved");
    run(&cluster, "backup own");
    let newer = put(&cluster, "a", "newer", 0);
    run(&cluster, "v3 del b");
    let log = cluster.dir.path().join("watch.log");
    let mut watch = start(command(&cluster, "v3 watch --prefix  --rev 5 --count 5"), &log);
    let index =
        get(&format!("{}/v2/keys/tree", cluster.url(0))).json()["node"]["modifiedIndex"].as_u64();

    has(&run(&cluster, "restore own --merge keep"), "1 keys written");
    has(&run(&cluster, "restore own --merge replace"), "3 keys written");
    assert!(keys(&cluster, 0).iter().all(|pair| pair.mod_revision == 7));
    put(&other, "c", "foreign", 0);
    run(&other, "backup foreign");
    fs::copy(other.dir.path().join("foreign"), cluster.dir.path().join("foreign")).unwrap();
    let floor = clock_floor();
    has(&run(&cluster, "restore foreign --merge keep"), "1 keys written");

    assert_eq!(contents(&cluster), "a=saved b=saved c=foreign");
    assert!((floor..clock_floor()).contains(&keys(&cluster, 0)[2].mod_revision.unsigned_abs()));
    assert_eq!(keys(&cluster, newer)[0].value, "newer");
    assert!(wait_for_end(&mut watch).success());
    let events = "delete b|set b saved|set a saved|set b saved|set c foreign|";
    assert_eq!(watch.log().replace('\t', " ").replace('\n', "|"), events);

    // The history also outlasts the deletion of all keys.
    run(&other, "v3 del c");
    run(&other, "restore foreign --merge keep");
    assert_eq!([2, 4].map(|revision| keys(&other, revision)[0].mod_revision), [2, 4]);

    // A v2 watch goes on across the index floor. One from a lost history must start again.
    let wait = |index| get(&format!("{}/v2/keys/tree?wait=true&waitIndex={index}", cluster.url(0)));
    let event = wait(index.unwrap() + 1).json();
    assert!(event["node"]["modifiedIndex"].as_u64() > Some(1_000_000_000), "{event}");
    assert_eq!(wait(5000).json()["errorCode"], 401);
}

#[test]
fn a_merge_of_a_prefix_is_previewed_and_leaves_keys_with_a_ttl_alone() {
    let line = |key| format!("{{\"key\":\"{key}\",\"value\":\"saved\"}}\n");
    let lines = ["shop/gone", "shop/lock", "shop/price", "other"].map(line).concat();
    let ours = [Protocol::Raft, Protocol::Caspaxos].map(|it| Cluster::start(it, 1));
    for cluster in ours.into_iter().chain([Cluster::etcd(1)]) {
        fs::write(cluster.dir.path().join("lines"), &lines).unwrap();
        for write in ["shop/lock held --ttl 1h", "shop/price bad", "other newer"] {
            run(&cluster, &format!("put {write}"));
        }
        let values = || {
            ["shop/lock", "shop/price", "other"]
                .map(|it| run(&cluster, &format!("get {it}")))
                .concat()
        };
        let merge = "restore --lines lines --merge replace --prefix shop/";
        let preview =
            "create\tv2\tshop/gone\nhas TTL\tv2\tshop/lock\nchange\tv2\tshop/price\nwould";
        has(&run(&cluster, &format!("{merge} --dry-run")), preview);
        assert_eq!(values(), "held\nbad\nnewer\n");
        has(&run(&cluster, merge), "2 keys written\nnote: 1 keys were left alone");
        assert_eq!(values(), "held\nsaved\nnewer\n");
        run(&cluster, &format!("{merge} --replace-expiring"));
        assert_eq!(values(), "saved\nsaved\nnewer\n");
        has(&exits(&cluster, &format!("{merge}x"), 2), "no key in the backup matches");
    }
}

#[test]
fn a_merge_selects_redis_keys_by_their_own_names_and_leaves_their_locks_alone() {
    let cluster = prepare(1, &[], |_, _| {}).started();
    let mut client = connect(&cluster, 0);
    for (value, then) in [("A", "backup saved"), ("B", "restore saved --merge replace --prefix a/")]
    {
        for key in ["a/1 _", "b _", "a/lock _ EX 3600"] {
            assert_eq!(ask(&mut client, &format!("SET {}", key.replace('_', value))), "OK");
        }
        run(&cluster, then);
    }
    assert_eq!(["GET a/1", "GET b", "GET a/lock"].map(|it| ask(&mut client, it)), ["A", "B", "B"]);
}
