//! What is true of Redis only.

use std::assert_matches;
use std::os::unix::thread::JoinHandleExt;
use std::process::Command;
use std::time::{Duration, Instant};

use acceptor_store::{AcceptorStore, RedisError, RedisStore};
use caspaxos::{Ballot, MembershipRequest, Reply, Request};
use nix::sys::pthread::pthread_kill;
use nix::sys::signal::Signal;
use tokio::signal::unix::{SignalKind, signal};

use super::subject::*;
use crate::redis_server::{PATIENCE, RedisServer, wait_until};

#[test]
fn flushed_scripts_are_loaded_again_and_nothing_is_served_twice() {
    let server = RedisServer::start(&[]);
    let mut subject = RedisSubject::new(server.clone());
    subject.ask(put("k", 1, "a"));
    for counter in 2..20 {
        server.lock().unwrap().command("SCRIPT FLUSH");
        // A prepare that ran twice would be refused by its own promise.
        let replies = subject.serve(&[
            prepare("k", ballot(counter)),
            put("k", counter, "a"),
            prepare("l", ballot(counter)),
        ]);
        assert_matches!(replies[0], Reply::Prepared { .. }, "{replies:?}");
        assert_eq!(replies[1], Reply::Accepted);
        assert_matches!(replies[2], Reply::Prepared { .. }, "{replies:?}");
    }
}

#[test]
fn scripts_that_are_flushed_during_batches_change_nothing() {
    let server = RedisServer::start(&[]);
    let mut subject = RedisSubject::new(server.clone());
    let is_done = std::sync::atomic::AtomicBool::new(false);
    let flushes = std::sync::atomic::AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let flusher = scope.spawn(|| {
            let deadline = Instant::now() + PATIENCE;
            // The deadline ends it when the test fails.
            while Instant::now() < deadline && !is_done.load(std::sync::atomic::Ordering::Relaxed) {
                server.lock().unwrap().command("SCRIPT FLUSH");
                flushes.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            }
        });
        let has_flushed = || flushes.load(std::sync::atomic::Ordering::Relaxed) > 10;
        for counter in (1..).take_while(|counter| *counter < 100 || !has_flushed()) {
            assert!(!flusher.is_finished(), "the scripts are no longer flushed");
            let calls: Vec<_> =
                (0..50).map(|number| prepare(&format!("k{number}"), ballot(counter))).collect();
            for reply in subject.serve(&calls) {
                assert_matches!(reply, Reply::Prepared { .. });
            }
        }
        is_done.store(true, std::sync::atomic::Ordering::Relaxed);
    });
}

#[tokio::test]
async fn a_signal_does_not_fail_a_batch() {
    // Only a signal with a handler interrupts a read.
    let _handler = signal(SignalKind::window_change()).unwrap();
    let server = RedisServer::start(&[]);
    let address = server.lock().unwrap().address();
    let serving = std::thread::spawn(move || {
        let mut store = admitted(redis_store(address, "demo", &"a1".into(), false));
        for counter in 1..50 {
            store.check().unwrap();
            store.check_format().unwrap();
            let replies = store.serve(&[prepare("k", ballot(counter))]).unwrap();
            assert_matches!(replies[..], [Reply::Prepared { .. }], "{replies:?}");
        }
    });
    // Bounded, because a read that is restarted after each signal never times out.
    for _ in (0..1_000_000).take_while(|_| !serving.is_finished()) {
        // It fails once the thread has ended.
        let _ = pthread_kill(serving.as_pthread_t(), Signal::SIGWINCH);
        std::thread::yield_now();
    }
    serving.join().unwrap();
}

#[test]
fn a_register_is_a_hash_that_people_can_read() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    let mut store = admitted(redis_store(server.address(), "demo", &"a1".into(), false));
    let calls =
        [accept("d/k", ballot(3), value("text", ballot(3)), ballot(4)), prepare("d/l", ballot(1))];
    store.serve(&calls).unwrap();
    let field = |key: &str, field: &str| {
        let reply = server.command(&format!("HGET gryadka:{{demo}}:r:{key} {field}"));
        ::redis::from_redis_value::<Option<Vec<u8>>>(reply).unwrap()
    };
    assert_eq!(field("d/k", "promise"), Some(ballot(4).to_sortable().into()));
    assert_eq!(field("d/k", "accepted"), Some(ballot(3).to_sortable().into()));
    assert_eq!(field("d/k", "value").unwrap()[0], 3);
    assert_eq!(field("d/l", "promise"), Some(ballot(1).to_sortable().into()));
    assert_eq!((field("d/l", "accepted"), field("d/l", "value")), (None, None));
}

#[test]
fn clusters_on_one_server_do_not_meet() {
    let server = RedisServer::start(&[]);
    let address = server.lock().unwrap().address();
    let mut first = admitted(redis_store(address.clone(), "first", &"a1".into(), false));
    let mut second = admitted(redis_store(address, "second", &"a1".into(), false));
    let raise = in_epoch(9, Request::Membership(MembershipRequest::RaiseFence { fence: fence(9) }));
    first.serve(&[put("k", 1, "a"), raise]).unwrap();
    let nothing = [was_read(Ballot::ZERO, Default::default())];
    assert_eq!(second.serve(&[read("k")]).unwrap(), nothing);
    assert!(page(second.serve(&[list("", None, 100)]).unwrap().remove(0)).entries.is_empty());
}

#[test]
fn a_server_with_data_of_the_original_is_refused_before_anything_is_written() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    // Among much else.
    server.command("EVAL for\ti=1,5000\tdo\tredis.call('SET',i,i)end 0");
    let put_original = |ballot: &str| {
        server.command(&format!("MSET dir/k/promise {ballot} dir/k/ballot {ballot}"));
        server.command(r#"SET dir/k/value {"value":{"ver":3,"val":7}}"#);
    };
    for (ballot, is_transient) in [("9,p1/4", false), ("9,p1/4", true), ("9,2,1", false)] {
        put_original(ballot);
        let mut store = redis_store(server.address(), "demo", &"a1".into(), is_transient);
        let error = store.check().unwrap_err();
        assert_matches!(&error, RedisError::Original { key, .. } if key == "dir/k", "{error}");
        let port = server.address().port;
        for told in ["bin/import-gryadka.sh", &format!("redis-cli -h 127.0.0.1 -p {port} flushall")]
        {
            assert!(error.to_string().contains(told), "{error}");
        }
        assert!(store.serve(&[status()]).unwrap_err().to_string().contains("original Gryadka"));
    }
    assert_eq!(server.command("DBSIZE"), ::redis::Value::Int(5003), "nothing was written");
    server.command("FLUSHALL");
    // Names alone do not make it the original's; ours may have them.
    server.command("MSET a/promise never a/value 1");
    let mut store = admitted(redis_store(server.address(), "demo", &"a1".into(), false));
    store.serve(&[put("k/promise", 1, "a"), put("k/ballot", 1, "a")]).unwrap();
    redis_store(server.address(), "other", &"a1".into(), false).check().unwrap();
    // One that is ours is not searched.
    put_original("9,p1/4");
    redis_store(server.address(), "demo", &"a1".into(), false).check().unwrap();
}

/// As a node whose disk is full: what is rare and small is written yet.
#[test]
fn a_server_without_memory_refuses_changes_alone() {
    let server = RedisServer::start(&["--maxmemory", "1"]);
    let allow = |bytes: &str| {
        server.lock().unwrap().command(&format!("CONFIG SET maxmemory {bytes}"));
    };
    let mut subject = RedisSubject::new(server.clone());
    assert_eq!(subject.ask(put("k", 1, "a")), Reply::Full);
    allow("0");
    assert_eq!(subject.ask(put("k", 1, "a")), Reply::Accepted);
    allow("1");
    let replies = subject.serve(&[read("k"), put("l", 1, "b"), prepare("l", ballot(2)), read("k")]);
    let found = was_read(ballot(1), value("a", ballot(1)));
    assert_eq!(replies, [found.clone(), Reply::Full, Reply::Full, found.clone()]);
    raise(&mut subject, fence(3));
    assert_eq!(subject.ask(in_epoch(3, put("\0c", 1, "own").request)), Reply::Accepted);
    subject.crash();
    assert_eq!(subject.ask(in_epoch(3, read("k").request)), found);
}

#[test]
fn one_server_is_not_two_acceptors() {
    let server = RedisServer::start(&[]);
    let address = server.lock().unwrap().address();
    let mut a1 = redis_store(address.clone(), "demo", &"a1".into(), false);
    let mut a2 = redis_store(address, "demo", &"a2".into(), false);
    // A proposer that founds the cluster sees it by the nonce.
    let nonce = |store: &mut RedisStore| match &store.serve(&[status()]).unwrap()[..] {
        [Reply::Status(status)] => status.nonce,
        other => panic!("{other:?}"),
    };
    assert_eq!(nonce(&mut a1), nonce(&mut a2));
    assert_eq!(nonce(&mut a1), nonce(&mut a1));
    let mut a1 = admitted(a1);
    a1.serve(&[put("k", 1, "a")]).unwrap();
    for call in [
        read("k"),
        put("k", 2, "b"),
        in_epoch(0, Request::Membership(MembershipRequest::Wipe)),
        status(),
    ] {
        let error = a2.serve(&[call]).unwrap_err().to_string();
        assert!(error.contains("registers of acceptor a1"), "{error}");
    }
    assert_eq!(a1.serve(&[read("k")]).unwrap(), [was_read(ballot(1), value("a", ballot(1)))]);
}

#[test]
fn a_server_that_was_emptied_belongs_to_nobody() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    let mut store = admitted(redis_store(server.address(), "demo", &"a1".into(), false));
    store.serve(&[put("k", 1, "a")]).unwrap();
    server.command("FLUSHALL");
    let calls = [read("k"), prepare("k", ballot(2)), put("k", 2, "b")];
    assert_eq!(store.serve(&calls).unwrap(), [const { Reply::NotAMember }; 3]);
    assert_eq!(server.command("DBSIZE"), ::redis::Value::Int(0));
}

#[test]
fn a_server_that_is_down_is_found_again() {
    let server = RedisServer::start(&[]);
    let mut subject = RedisSubject::new(server.clone());
    subject.ask(put("k", 1, "a"));
    server.lock().unwrap().kill();
    for _ in 0..1000 {
        assert!(is_unreachable(&subject.store().serve(&[read("k")])));
    }
    server.lock().unwrap().restart();
    wait_until("the store finds the server", || subject.store().serve(&[read("k")]).is_ok());
    confirm(subject.store());
    assert_eq!(subject.ask(read("k")), was_read(ballot(1), value("a", ballot(1))));
}

#[test]
fn a_server_that_hangs_is_given_up_and_late_answers_go_to_nobody() {
    let server = RedisServer::start(&[]);
    let mut subject = RedisSubject::new(server.clone());
    subject.serve(&[put("k", 1, "a"), put("l", 1, "b")]);
    let process_id = server.lock().unwrap().process_id().to_string();
    let signal = |name: &str| {
        assert!(
            Command::new(crate::require("kill"))
                .args([name, &process_id])
                .status()
                .unwrap()
                .success()
        );
    };
    subject.store.set_timeout(Duration::from_secs(1));
    wait_until("the store reconnects", || subject.store.check().is_ok());
    signal("-STOP");
    // It is given up while the server hangs, or this would hang too.
    let result = subject.store().serve(&[read("k")]);
    signal("-CONT");
    assert!(is_unreachable(&result), "{result:?}");
    assert!(result.unwrap_err().to_string().ends_with("no response within 1s"));
    subject.store.set_timeout(PATIENCE);
    wait_until("the store finds the server", || subject.store().serve(&[]).is_ok());
    assert_eq!(subject.ask(read("l")), was_read(ballot(1), value("b", ballot(1))));
}

#[test]
fn damaged_registers_are_not_served() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    let mut store = admitted(redis_store(server.address(), "demo", &"a1".into(), false));
    store.serve(&[put("k", 1, "a")]).unwrap();
    for damage in ["accepted 7", "value x", "promise 0"] {
        server.command(&format!("HSET gryadka:{{demo}}:r:k {damage}"));
        let result = store.serve(&[prepare("k", ballot(9))]);
        assert!(is_unreachable(&result), "{damage}: {result:?}");
    }
}

#[test]
fn unsafe_settings_are_refused_by_name_unless_transient() {
    let cases: [(&[&str], &str, &str); 7] = [
        (&["--appendonly", "no"], "appendonly is \"no\"", "config set appendonly yes"),
        (
            &["--appendfsync", "everysec"],
            "appendfsync is \"everysec\"",
            "config set appendfsync always",
        ),
        (
            &["--no-appendfsync-on-rewrite", "yes"],
            "no-appendfsync-on-rewrite is \"yes\"",
            "config set no-appendfsync-on-rewrite no",
        ),
        (
            &["--maxmemory-policy", "allkeys-lru"],
            "maxmemory-policy is \"allkeys-lru\"",
            "config set maxmemory-policy noeviction",
        ),
        (&["--replicaof", "127.0.0.1 1"], "its role is \"slave\"", "replicaof no one"),
        (&["--rename-command", "CONFIG", ""], "CONFIG GET is refused", "permit CONFIG GET"),
        (&["--rename-command", "INFO", ""], "INFO is refused", "permit INFO"),
    ];
    for (arguments, found, remedy) in cases {
        let server = RedisServer::start(arguments);
        let address = server.lock().unwrap().address();
        let error = redis_store(address.clone(), "demo", &"a1".into(), false).check().unwrap_err();
        assert_matches!(error, RedisError::Unsafe { .. });
        let (message, port) = (error.to_string(), address.port.to_string());
        for part in [found, remedy, &port] {
            assert!(message.contains(part), "{message:?} lacks {part:?}");
        }
        let mut store = redis_store(address.clone(), "demo", &"a1".into(), false);
        assert!(is_unreachable(&store.serve(&[read("k")])), "{arguments:?}");
        let transient = redis_store(address, "demo", &"a1".into(), true).check();
        let is_usable = !arguments.contains(&"--replicaof") && !arguments.contains(&"INFO");
        assert_eq!(transient.is_ok(), is_usable, "{transient:?}");
        assert_eq!(message.contains("isTransient"), is_usable, "advice must help: {message}");
    }
}

#[test]
fn what_a_server_says_to_whom_it_turns_away_is_told() {
    let server = RedisServer::start(&["--maxclients", "1"]);
    let address = server.lock().unwrap().address();
    let mut store = redis_store(address.clone(), "demo", &"a1".into(), false);
    wait_until("the store has the only connection", || store.check().is_ok());
    let error = redis_store(address, "demo", &"a2".into(), false).check().unwrap_err();
    assert_matches!(error, RedisError::Unreachable { .. });
    assert!(error.to_string().contains("max number of clients reached"), "{error}");
}

#[test]
fn a_server_that_cannot_be_reached_is_not_called_unsafe() {
    let server = RedisServer::start(&[]);
    server.lock().unwrap().kill();
    let address = server.lock().unwrap().address();
    let mut store = redis_store(address, "demo", &"a1".into(), false);
    assert_matches!(store.check(), Err(RedisError::Unreachable { .. }));
    server.lock().unwrap().restart();
    store.check().unwrap();
}

/// Background saves take minutes per key, so they last until the test ends them.
const SLOW_SAVES: [&str; 2] = ["--rdb-key-save-delay", "600000000"];

fn store_on(server: &RedisServer) -> RedisStore {
    redis_store(server.address(), "demo", &"a1".into(), false)
}

/// Kills the child process that saves in the background.
fn kill_background_save(server: &RedisServer) {
    let parent = server.process_id().to_string();
    assert!(
        Command::new(crate::require("pkill"))
            .args(["-KILL", "-P", &parent])
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn a_server_is_not_trusted_before_its_first_aof_exists() {
    // During BGSAVE the rewrite is only scheduled.
    for before in ["PING", "BGSAVE"] {
        let server = RedisServer::start(&[SLOW_SAVES, ["--appendonly", "no"]].concat());
        let mut server = server.lock().unwrap();
        for command in ["SET other 1", before, "CONFIG SET appendonly yes"] {
            server.command(command);
        }
        let mut store = store_on(&server);
        let checked = store.check();
        server.command("CONFIG SET rdb-key-save-delay 0");
        kill_background_save(&server);
        assert_matches!(checked, Err(RedisError::Unreachable { why, .. }) if why.contains("AOF"));
        wait_until("the AOF exists", || store.check().is_ok());
        assert_eq!(admitted(store).serve(&[put("k", 1, "a")]).unwrap(), [Reply::Accepted]);
        server.kill();
        let directory = server.directory().to_str().unwrap();
        let restarted = RedisServer::start(&["--dir", directory]);
        let replies = confirmed(store_on(&restarted.lock().unwrap())).serve(&[read("k")]);
        assert_eq!(replies.unwrap(), [was_read(ballot(1), value("a", ballot(1)))]);
    }
}

#[test]
fn nothing_is_acknowledged_once_a_connected_server_becomes_unsafe() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    let mut store = admitted(store_on(&server));
    for (command, bad, good) in [
        ("CONFIG SET appendfsync", "everysec", "always"),
        ("CONFIG SET appendonly", "no", "yes"),
        ("CONFIG SET no-appendfsync-on-rewrite", "yes", "no"),
        ("CONFIG SET maxmemory-policy", "allkeys-lru", "noeviction"),
        ("REPLICAOF", "127.0.0.1 1", "NO ONE"),
    ] {
        server.command(&format!("{command} {bad}"));
        let error = store.serve(&[put("k", 1, "a")]).unwrap_err().to_string();
        assert!(error.contains("is unsafe"), "{command}: {error}");
        server.command(&format!("{command} {good}"));
        wait_until("the server is used again", || store.serve(&[read("k")]).is_ok());
    }
}

#[test]
fn a_server_that_has_evicted_keys_stays_unsafe_under_a_safe_policy() {
    let server = RedisServer::start(&[]);
    let server = server.lock().unwrap();
    let mut store = admitted(store_on(&server));
    store.serve(&[put("k", 1, "a")]).unwrap();
    server.command("CONFIG SET maxmemory-policy allkeys-lru");
    server.command("CONFIG SET maxmemory 1");
    server.command("CONFIG SET maxmemory 0");
    server.command("CONFIG SET maxmemory-policy noeviction");
    let error = store.serve(&[read("k")]).unwrap_err().to_string();
    assert!(error.contains("has evicted") && error.contains("config resetstat"), "{error}");
    assert_matches!(store_on(&server).check(), Err(RedisError::Unsafe { .. }));
    server.command("FLUSHDB");
    server.command("CONFIG RESETSTAT");
    wait_until("the server is used again", || store_on(&server).check().is_ok());
}

#[test]
fn restarting_the_aof_between_two_batches_is_detected() {
    for after in ["PING", "CONFIG RESETSTAT"] {
        let server = RedisServer::start(&SLOW_SAVES);
        let server = server.lock().unwrap();
        let mut store = admitted(store_on(&server));
        for command in ["CONFIG SET appendonly no", "CONFIG SET appendonly yes", after] {
            server.command(command);
        }
        let (served, checked) = (store.serve(&[put("k", 1, "a")]), store_on(&server).check());
        server.command("CONFIG SET appendonly no");
        assert!(served.unwrap_err().to_string().contains("AOF"));
        assert!(checked.unwrap_err().to_string().contains("AOF"));
    }
}

#[test]
fn an_ordinary_aof_rewrite_causes_no_outage() {
    let server = RedisServer::start(&SLOW_SAVES);
    let server = server.lock().unwrap();
    let mut store = admitted(store_on(&server));
    server.command("BGREWRITEAOF");
    let connected = store_on(&server).check();
    let served = [1, 2, 3].map(|counter| {
        server.command("CONFIG SET maxclients 100");
        store.serve(&[put("k", counter, "a")])
    });
    let reconnected = store.check();
    kill_background_save(&server);
    connected.and(reconnected).unwrap();
    assert_eq!(
        served.map(Result::unwrap),
        [[Reply::Accepted], [Reply::Accepted], [Reply::Accepted]]
    );
}
