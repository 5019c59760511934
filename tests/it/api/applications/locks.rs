//! `gryadkactl lock` and `elect`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use config::Token;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::time::timeout;

use super::proxies::impatient;
use super::{command, output, run, spawn};
use crate::support::fake::Fake;
use crate::support::{
    Cluster, Process, Protocol, TIMEOUT, file_at, freeze, get, own_address, put, request_with,
    require, start, wait_for_end, wait_for_log, wait_until,
};

on_all_servers! {
    holders_take_turns_with_growing_tokens
    a_revoked_lock_stops_the_command_and_spares_the_new_value
    lost_responses_are_settled
    a_standby_succeeds_the_leader
}

on_both_protocols! {
    a_lock_outlives_a_node
}

const LOST: Option<i32> = Some(75);

/// Ignores SIGTERM, starts a daemon, and prints the PIDs of the guard, itself and the daemon.
const STUBBORN: &str = "trap '' TERM; daemon=$(setsid sleep 300 >/dev/null & echo $!); \
                        echo $PPID $$ $daemon started; exec sleep 300";

struct Holder {
    gryadkactl: Process,
    guard: i32,
    workers: [i32; 2],
}

impl Holder {
    /// On a slow machine a short lease can end before the command starts, so this retries.
    fn start(cluster: &Cluster, arguments: &str) -> Holder {
        let line = format!("lock {arguments} -- {STUBBORN}");
        let mut gryadkactl = spawn(cluster, &line);
        wait_until("the command starts", || {
            if gryadkactl.ended().is_some() {
                gryadkactl = spawn(cluster, &line);
            }
            gryadkactl.log().contains("started")
        });
        let log = gryadkactl.log();
        let line = log.lines().find(|line| line.ends_with("started")).unwrap();
        let pids: Vec<i32> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
        Holder { gryadkactl, guard: pids[0], workers: [pids[1], pids[2]] }
    }

    fn is_working(&self) -> bool {
        self.workers.iter().any(|pid| Path::new(&format!("/proc/{pid}")).exists())
    }

    fn exit_code(&mut self) -> Option<i32> {
        let status = wait_for_end(&mut self.gryadkactl);
        assert!(!self.is_working(), "{}", self.gryadkactl.log());
        status.code()
    }
}

fn holders_take_turns_with_growing_tokens(cluster: Cluster) {
    let line = "lock l --ttl 300 -- mkdir busy && echo $GRYADKA_FENCING_TOKEN >>tokens && \
                sync tokens && rmdir busy";
    for mut contender in [(); 6].map(|()| spawn(&cluster, line)) {
        assert!(wait_for_end(&mut contender).success(), "{}", contender.log());
    }
    let tokens = fs::read_to_string(cluster.dir.path().join("tokens")).unwrap();
    let tokens: Vec<u64> = tokens.lines().map(|token| token.parse().unwrap()).collect();
    assert!(tokens.len() == 6 && tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
}

fn a_revoked_lock_stops_the_command_and_spares_the_new_value(cluster: Cluster) {
    let mut holder = Holder::start(&cluster, "l --ttl 300");
    assert_eq!(output(&cluster, "lock l --wait 0s -- true").status.code(), Some(4));
    run(&cluster, "put l other");
    assert_eq!(holder.exit_code(), LOST);
    assert_eq!(run(&cluster, "get l"), "other\n");
}

fn lost_responses_are_settled(cluster: Cluster) {
    let proxy = Fake::before(cluster.host(0), |response| {
        let response = String::from_utf8_lossy(response);
        !response.contains("\"create\"") && !response.contains("\"compareAndDelete\"")
    });
    let line = format!("lock l --ttl 300 --endpoints {} -- echo ran", proxy.url());
    assert_eq!(run(&cluster, &line), "ran\n");
    assert!(proxy.lost() >= 2);
    assert_eq!(output(&cluster, "get l").status.code(), Some(3));
}

#[test]
fn only_a_raft_endpoint_without_grpc_warns_that_it_takes_one_lock() {
    for protocol in [Protocol::Raft, Protocol::Caspaxos] {
        let cluster = Cluster::start(protocol, 1);
        let proxy = Fake::before(cluster.host(0), |_| true);
        let (proxied, direct) = (proxy.url().to_owned(), cluster.url(0));
        for endpoints in [&proxied, &direct, &format!("{proxied},{direct}")] {
            let ran = output(&cluster, &format!("lock l --ttl 300 --endpoints {endpoints} -- env"));
            assert!(ran.status.success(), "{ran:?}");
            let has_v3 = String::from_utf8_lossy(&ran.stdout).contains("ETCD_LOCK_KEY=l/");
            let warns = String::from_utf8_lossy(&ran.stderr).contains("only the v2 lock");
            let (is_raft, has_grpc) = (protocol == Protocol::Raft, *endpoints != proxied);
            assert_eq!((has_v3, warns), (is_raft && has_grpc, is_raft && !has_grpc), "{ran:?}");
        }
    }
}

/// The limit to `shop` allows any spelling of a v2 key, but only two of a v3 key.
#[test]
fn a_user_who_may_write_only_the_v2_key_takes_the_v2_lock() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Raft, 1);
    file["users"] = "users.json".into();
    let mut cluster = Cluster::prepare(Protocol::Raft, &file, address);
    let users = json!({ "ann": { "role": "write", "keys": "shop", "token": Token::of("tulip") } });
    fs::write(cluster.dir.path().join("users.json"), users.to_string()).unwrap();
    cluster.launch(0);
    wait_until("it is ready", || {
        request_with("GET", &format!("{}/readyz", cluster.url(0)), &[], None)
            .is_ok_and(|it| it.status == 200)
    });
    let ann = format!("--user ann:tulip --endpoints {}", cluster.url(0));
    let observer = spawn(&cluster, &format!("elect ./shop/l --observe {ann}"));
    let leader = spawn(&cluster, &format!("elect ./shop/l me --ttl 300 {ann}"));
    wait_for_log(&leader, "only the v2 lock");
    wait_for_log(&observer, "\tme\n");
    for (name, code) in [("shop/l", 4), ("other", 2)] {
        let rival = output(&cluster, &format!("lock {name} --wait 0s {ann} -- true"));
        assert_eq!(rival.status.code(), Some(code), "{rival:?}");
    }
}

fn a_standby_succeeds_the_leader(cluster: Cluster) {
    let observer = spawn(&cluster, "elect e --observe");
    wait_for_log(&observer, "none\n");
    let mut leader = spawn(&cluster, "elect e a --ttl 300");
    wait_for_log(&observer, "\ta\n");
    wait_for_log(&leader, "\n");
    let standby = spawn(&cluster, "elect e b --ttl 300");
    leader.signal("TERM");
    assert!(wait_for_end(&mut leader).success(), "{}", leader.log());
    wait_for_log(&standby, "\n");
    wait_for_log(&observer, &format!("{}\tb\n", standby.log().trim()));
}

fn a_lock_outlives_a_node(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let script = "trap 'exit 7' USR1; echo started; sleep 300 & wait";
    let mut holder = spawn(&cluster, &format!("lock l --ttl 300 -- {script}"));
    wait_for_log(&holder, "started");
    let mut waiter = spawn(&cluster, "lock l --ttl 300 -- true");
    cluster.kill(0);
    let mut first = None;
    wait_until("the lock is renewed", || {
        let node = get(&format!("{}/v2/keys/l", cluster.url(1))).json()["node"].take();
        node["modifiedIndex"].as_u64().is_some_and(|index| index > *first.get_or_insert(index))
    });
    assert_eq!(waiter.ended(), None, "{}", waiter.log());
    holder.signal("USR1");
    assert_eq!(wait_for_end(&mut holder).code(), Some(7), "{}", holder.log());
    assert!(wait_for_end(&mut waiter).success(), "{}", waiter.log());
}

#[actix::test]
async fn a_lock_is_acquired_and_renewed_although_ordinary_writes_time_out() {
    const TTL: Duration = Duration::from_secs(300);
    const SYNC: Duration = Duration::from_millis(3100);
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let _strace = cluster.inject_into_syncs(0, &format!("delay_exit={}", SYNC.as_micros()));
    let url = cluster.url(0);
    wait_until("a write times out", || put(&format!("{url}/k"), b"v").status == 504);
    let mut lock = impatient(&url).lock("l", "v", TTL);
    let first = timeout(TIMEOUT, lock.acquire()).await.unwrap().unwrap();
    let renewed = timeout(TIMEOUT, lock.renewed()).await.unwrap().unwrap();
    assert!(renewed.token == first.token && renewed.valid_until > first.valid_until);
    // The time that the renewal took does not count.
    assert!(renewed.valid_until.into_std() <= Instant::now() - SYNC + TTL / 10 * 9);
}

#[test]
fn the_command_stops_whichever_process_fails() {
    let mut cluster = Cluster::start(Protocol::Caspaxos, 1);
    // This TTL exceeds the test's timeout, so the command stops while the lock is held.
    let mut killed = Holder::start(&cluster, "killed --ttl 300");
    killed.gryadkactl.signal("KILL");

    let mut unguarded = Holder::start(&cluster, "unguarded --ttl 300");
    kill_process(Pid::from_raw(unguarded.guard).unwrap(), Signal::KILL).unwrap();
    assert_eq!(unguarded.exit_code(), Some(1));

    let mut frozen = Holder::start(&cluster, "frozen --ttl 3");
    freeze(&frozen.gryadkactl);
    wait_until("the commands stop", || !frozen.is_working() && !killed.is_working());
    frozen.gryadkactl.signal("CONT");
    assert_eq!((frozen.exit_code(), killed.exit_code()), (LOST, None));

    let mut isolated = Holder::start(&cluster, "isolated --ttl 3");
    cluster.kill(0);
    assert_eq!(isolated.exit_code(), LOST);
    assert!(isolated.gryadkactl.log().contains("could not be renewed"));
}

#[test]
fn arguments_signals_and_the_terminal_pass_through() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let lock = command(&cluster, "lock l --ttl 300 --");
    require("pgrep");
    let mut python = Command::new(require("python3"));
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/api/applications/transparency.py"));
    python.arg(lock.get_program()).args(lock.get_args()).current_dir(cluster.dir.path());
    python.envs(lock.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut python = start(python, &cluster.dir.path().join("transparency.log"));
    assert!(wait_for_end(&mut python).success(), "{}", python.log());
    assert_eq!(run(&cluster, "ls"), "");
}

#[test]
fn every_exit_releases_the_lock() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    for (line, code) in [
        ("lock l --ttl 300 -- exit 42", 42),
        ("lock l --ttl 300 -- kill -9 $$", 137),
        ("lock l --ttl 300 -- sleep 300 & test $GRYADKA_LOCK_KEY = l", 0),
        ("lock l --ttl 0 -- true", 2),
        ("lock / -- true", 2),
        ("elect l", 2),
        ("elect l v --observe", 2),
        ("put l v --ttl 1500ms", 2),
        ("put l v --ttl 100years", 2),
    ] {
        let mut process = spawn(&cluster, line);
        assert_eq!(wait_for_end(&mut process).code(), Some(code), "{line}: {}", process.log());
        assert_eq!(run(&cluster, "ls"), "", "{line}");
    }
    let missing = command(&cluster, "lock l --ttl 300 --").arg("./missing").output().unwrap();
    assert_eq!(missing.status.code(), Some(127), "{missing:?}");
    assert_eq!(run(&cluster, "ls"), "");
}
