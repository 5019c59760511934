//! One key under an open load, before, in and after an outage. `tests/sim/timing.rs`
//! has the same for a proposer by itself, on virtual time.

use std::collections::VecDeque;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::support::campaign::judge;
use crate::support::{Cluster, Protocol, TIMEOUT, freeze, request};

on_both_protocols! {
    a_hot_key_of_a_cluster_recovers_from_an_outage
}

/// About 100 writes a second through one node, whose peers stop for 4 s.
fn a_hot_key_of_a_cluster_recovers_from_an_outage(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let mut load = OpenLoad::of(format!("{}/hot", cluster.url(0)));
    load.run_until("it works before", |load| load.works_since(0));
    (1..3).for_each(|peer| freeze(cluster.node(peer)));
    let (stopped, first) = (Instant::now(), load.begun());
    load.run_until("the outage is over", |_| stopped.elapsed() >= Duration::from_secs(4));
    (1..3).for_each(|peer| cluster.node(peer).signal("CONT"));
    let last = load.begun();
    load.run_until("it works after", |load| load.works_since(last));
    let outage = &load.statuses[first..last];
    assert!(outage.iter().any(|status| *status != 204), "there was an outage: {outage:?}");
    let answers = [UNANSWERED, 204, 503, 504];
    assert!(load.statuses.iter().all(|status| answers.contains(status)), "{:?}", load.statuses);
    let unanswered = load.statuses.iter().filter(|status| **status == UNANSWERED).count();
    judge("writes of a hot key through an outage: unanswered", unanswered, 0);
}

/// In the place of a status: a machine that is busy hangs up on clients.
const UNANSWERED: u16 = 0;

/// Writes of one key that wait for nothing, only for their own pace of 10 ms.
struct OpenLoad {
    url: String,
    /// Of those that were begun first.
    statuses: Vec<u16>,
    /// Those that were begun after them.
    writes: VecDeque<JoinHandle<u16>>,
}

impl OpenLoad {
    fn of(url: String) -> Self {
        OpenLoad { url, statuses: Vec::new(), writes: VecDeque::new() }
    }

    /// Goes on until a condition holds.
    fn run_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let (started, first) = (Instant::now(), self.begun());
        while !condition(self) {
            let last = &self.statuses[self.statuses.len().saturating_sub(200)..];
            assert!(started.elapsed() < TIMEOUT, "{what}: not in {TIMEOUT:?}, {last:?}");
            let (url, number) = (self.url.clone(), self.begun() - first);
            let at = Duration::from_millis(10) * number as u32;
            std::thread::sleep(at.saturating_sub(started.elapsed()));
            self.writes.push_back(std::thread::spawn(move || {
                let body = Some(("application/octet-stream", &b"a value"[..]));
                request("PUT", &url, body).map_or(UNANSWERED, |answer| answer.status)
            }));
            while self.writes.front().is_some_and(JoinHandle::is_finished) {
                let write = self.writes.pop_front().expect("the one that is finished");
                self.statuses.push(write.join().expect("an answer"));
            }
        }
    }

    fn begun(&self) -> usize {
        self.statuses.len() + self.writes.len()
    }

    /// Whether the last 100 of those that were begun from the `first` on are done.
    fn works_since(&self, first: usize) -> bool {
        let known = self.statuses.get(first..).unwrap_or_default();
        known.len() >= 100 && known[known.len() - 100..].iter().all(|status| *status == 204)
    }
}
