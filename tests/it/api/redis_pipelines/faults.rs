//! Counters, rate limiters and a lock share connections, while nodes are killed, paused, cut off
//! and restarted.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::Client;
use crate::api::redis::{listener, operate, prepare};
use crate::support::campaign::rounds;
use crate::support::{Cluster, freeze, wait_until};

const COUNTERS: usize = 6;
/// Releases the lock if this client took it in this round or an earlier one. So a release that lands
/// late is harmless, and a lock that was taken late is freed.
const RELEASE: &str = "EVAL \"local who, round = (redis.call('get', KEYS[1]) or ''):match('(%d+):(%d+)') \
    return who == ARGV[1] and round + 0 <= ARGV[2] + 0 and redis.call('del', KEYS[1])\" 1 lock";

struct Increment {
    sent: Instant,
    /// When it was acknowledged, and with which value.
    done: Option<(Instant, u64)>,
}

#[derive(Default)]
struct History {
    /// By counter, without those that certainly failed.
    increments: BTreeMap<usize, Vec<Increment>>,
    /// The keys that were written together with a TTL.
    expiring: Vec<String>,
    holds: usize,
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    holders: AtomicUsize,
    acknowledged: [AtomicUsize; 3],
}

/// Ends the clients even if the test fails.
struct Ending<'a>(&'a Shared);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, SeqCst);
    }
}

fn work(id: usize, address: &str, shared: &Shared) -> History {
    let (mut history, mut random) = (History::default(), SmallRng::seed_from_u64(id as u64));
    let (mut connection, mut is_holding) = (None, false);
    for round in (1..).take_while(|_| !shared.is_over.load(SeqCst)) {
        thread::sleep(Duration::from_millis(20));
        connection = connection.or_else(|| Client::connect(address).ok());
        let Some(client) = &mut connection else { continue };
        let counters = [(); 8].map(|()| random.random_range(0..COUNTERS));
        let (rate, lease) = (format!("rate:{id}:{round}"), format!("lease:{id}:{round}"));
        let mut commands = Vec::from_iter(counters.map(|counter| format!("INCR n{counter}")));
        commands.extend([format!("INCR {rate}"), format!("EXPIRE {rate} 6000")]);
        commands.extend([format!("SETNX {lease} me"), format!("PEXPIRE {lease} 6000000")]);
        commands.push(match round % 2 {
            0 => format!("{RELEASE} {id} {round}"),
            _ => format!("SET lock {id}:{round} NX PX 6000000"),
        });
        history.expiring.extend([rate, lease]);
        if std::mem::take(&mut is_holding) {
            shared.holders.fetch_sub(1, SeqCst);
        }

        let (sent, mut latest) = (Instant::now(), [0; COUNTERS]);
        client.send(&commands);
        let replies = Vec::from_iter(commands.iter().map(|_| (client.read(), Instant::now())));
        for (counter, (reply, at)) in counters.into_iter().zip(&replies) {
            let value = match reply.as_deref() {
                Some(failed) if failed.starts_with("-TRYAGAIN") => continue,
                Some(done) if !done.starts_with("-UNKNOWN") => Some(done[1..].parse().expect(done)),
                _ => None,
            };
            if let Some(value) = value {
                assert!(
                    value > latest[counter],
                    "n{counter} is out of order: {commands:?} {replies:?}"
                );
                latest[counter] = value;
                shared.acknowledged[id % 3].fetch_add(1, SeqCst);
            }
            let done = value.map(|value| (*at, value));
            history.increments.entry(counter).or_default().push(Increment { sent, done });
        }
        match replies.last().unwrap().0.as_deref() {
            Some("+OK") => {
                assert_eq!(shared.holders.fetch_add(1, SeqCst), 0, "the lock has two holders");
                (is_holding, history.holds) = (true, history.holds + 1);
            }
            Some(_) => {}
            None => connection = None,
        }
    }
    history
}

/// The acknowledged values give the only possible order. It must follow real time, and each gap in
/// it needs an increment of unknown outcome that was sent early enough.
fn assert_linearizable(increments: &[&Increment], last_value: u64) {
    let mut done = Vec::from_iter(
        increments.iter().filter_map(|it| it.done.map(|(at, value)| (value, it.sent, at))),
    );
    let mut unknown =
        Vec::from_iter(increments.iter().filter(|it| it.done.is_none()).map(|it| it.sent));
    done.push((last_value + 1, Instant::now(), Instant::now()));
    done.sort();
    unknown.sort();
    let (mut unknown, mut before, mut latest_start) = (unknown.into_iter(), 0, None);
    for (value, sent, acknowledged) in done {
        assert!(value > before, "the value {value} was returned twice");
        for _ in before + 1..value {
            latest_start =
                latest_start.max(Some(unknown.next().expect("an increment counted twice")));
        }
        assert!(
            latest_start <= Some(acknowledged),
            "{value} follows an increment that was sent later"
        );
        (before, latest_start) = (value, latest_start.max(Some(sent)));
    }
}

#[test]
fn the_checker_rejects_bad_histories() {
    let start = Instant::now() - Duration::from_secs(1);
    let at = |ms| start + Duration::from_millis(ms);
    let done = |ms, value| Increment { sent: at(ms), done: Some((at(ms + 1), value)) };
    let unknown = |ms| Increment { sent: at(ms), done: None };
    let passes = |history: [Increment; 2], last_value| {
        std::panic::catch_unwind(|| assert_linearizable(&history.each_ref(), last_value)).is_ok()
    };
    assert!(passes([done(0, 1), done(5, 2)], 2));
    assert!(passes([unknown(0), done(5, 2)], 2));
    assert!(!passes([done(0, 1), done(5, 1)], 1), "one value twice");
    assert!(!passes([done(0, 1), done(5, 2)], 1), "a lost increment");
    assert!(!passes([done(0, 1), done(5, 3)], 3), "a doubled increment");
    assert!(!passes([done(0, 2), done(5, 1)], 2), "against real time");
    assert!(!passes([done(0, 2), unknown(5)], 2), "an effect before its request");
}

fn inject_faults(cluster: &mut Cluster, shared: &Shared) {
    let progress = |nodes: &[usize]| {
        let goals = Vec::from_iter(
            nodes.iter().map(|node| (node, shared.acknowledged[*node].load(SeqCst) + 40)),
        );
        wait_until("clients are served", || {
            goals.iter().all(|(node, goal)| shared.acknowledged[**node].load(SeqCst) >= *goal)
        });
    };
    for round in 0..rounds(4, 100) {
        let (node, others) = (round % 3, [(round + 1) % 3, (round + 2) % 3]);
        progress(&[0, 1, 2]);
        match round % 4 {
            0 => cluster.kill(node),
            1 => cluster.stop(node),
            2 => freeze(cluster.node(node)),
            _ => drop(operate(
                cluster,
                &format!("chaos isolate p{} --cluster cluster.json", node + 1),
            )),
        }
        progress(&others);
        match round % 4 {
            0 | 1 => cluster.launch(node),
            2 => {
                // Long enough to count as a pause.
                thread::sleep(Duration::from_millis(1200));
                cluster.node(node).signal("CONT");
            }
            _ => drop(operate(cluster, "chaos heal --cluster cluster.json")),
        }
    }
    progress(&[0, 1, 2]);
}

fn survive_faults(order: &str) {
    let edit = |file: &mut serde_json::Value, _: &str| {
        file["redis_order"] = order.into();
        (1..=3).for_each(|node| file["nodes"][format!("p{node}")]["chaos"] = true.into());
    };
    let (mut cluster, shared) = (prepare(3, &[], edit).started(), &Shared::default());
    let addresses = &[0, 1, 2].map(|node| listener(&cluster, node));
    let histories = thread::scope(|scope| {
        let clients = Vec::from_iter(
            (0..6).map(|id| scope.spawn(move || work(id, &addresses[id % 3], shared))),
        );
        let ending = Ending(shared);
        inject_faults(&mut cluster, shared);
        drop(ending);
        Vec::from_iter(clients.into_iter().map(|client| client.join().unwrap()))
    });
    let read = |commands: &[String]| {
        let mut replies = Vec::new();
        wait_until("the keys are read", || {
            replies = Client::to(&cluster, 0).ask(commands);
            !replies.iter().any(|reply| reply.starts_with('-'))
        });
        replies
    };
    for counter in 0..COUNTERS {
        let all =
            Vec::from_iter(histories.iter().flat_map(|it| it.increments.get(&counter)).flatten());
        assert_linearizable(&all, read(&[format!("GET n{counter}")])[0].parse().unwrap());
    }
    let ttls = Vec::from_iter(
        histories.iter().flat_map(|it| &it.expiring).map(|key| format!("TTL {key}")),
    );
    for commands in ttls.chunks(200) {
        assert!(!read(commands).contains(&":-1".to_owned()), "a key has no TTL: {commands:?}");
    }
    let holds: usize = histories.iter().map(|history| history.holds).sum();
    let acknowledged: usize = shared.acknowledged.iter().map(|count| count.load(SeqCst)).sum();
    println!(
        "{acknowledged} increments, {} keys with a TTL, {holds} holds of the lock",
        ttls.len()
    );
    assert!(holds > 0);
}

#[test]
fn in_key_order() {
    survive_faults("key");
}

#[test]
fn in_connection_order() {
    survive_faults("connection");
}
