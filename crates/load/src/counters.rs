//! The contended workload: a few clients increment a few keys, each time on a random node.
//!
//! An iteration reads a random key on a random node, treating an absent key as 0. It then writes
//! the next value by compare-and-swap, or creates the key. Clients race for the keys. A lost race
//! still got a response, so it counts as a write.
//!
//! After a network error, a node is avoided for a while, as long as others are available.

use std::time::Duration;

use kv::VersionedJson;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use serde_json::Value;
use tokio::time::Instant;

use super::iteration::count_up;
use super::tally::repeat;
use super::{Failure, Iteration, SharedTally, increments};
use crate::driver::Client;

/// How long a node is avoided after a network error.
pub const DOWN_TIME: Duration = Duration::from_secs(10);

/// One client, with a connection to each node.
pub struct CounterClient {
    nodes: Vec<Client>,
    down: DownNodes,
    keys: usize,
    rng: SmallRng,
}

/// The time until which a client considers each node down.
struct DownNodes {
    down_until: Vec<Option<Instant>>,
}

impl DownNodes {
    /// Picks a random node that is not down, or any node if all are down.
    fn choose(&self, now: Instant, rng: &mut SmallRng) -> usize {
        let is_up = |node: &usize| self.down_until[*node].is_none_or(|until| until <= now);
        let up: Vec<usize> = (0..self.down_until.len()).filter(is_up).collect();
        match up.choose(rng) {
            Some(node) => *node,
            None => rng.random_range(0..self.down_until.len()),
        }
    }

    fn failed(&mut self, node: usize, now: Instant) {
        self.down_until[node] = Some(now + DOWN_TIME);
    }
}

impl CounterClient {
    /// Creates a client for the keys `key1` to `key{keys}`. Panics without nodes or keys.
    pub fn new(nodes: Vec<Client>, keys: usize, rng: SmallRng) -> CounterClient {
        assert!(!nodes.is_empty() && keys > 0, "a client needs a node and a key");
        let down = DownNodes { down_until: vec![None; nodes.len()] };
        CounterClient { nodes, down, keys, rng }
    }

    /// Runs until the future is dropped, and records the results in `row` of the tally.
    pub async fn run(mut self, tally: SharedTally, row: usize) {
        repeat(tally, row, async || self.iterate().await).await
    }

    /// Reads a random key on a random node, and tries to write its next value.
    pub async fn iterate(&mut self) -> Iteration {
        let node = self.down.choose(Instant::now(), &mut self.rng);
        let key = increments::key_of(self.rng.random_range(1..=self.keys));
        // "1" is the value with which an absent key is created.
        let iteration = count_up(&mut self.nodes[node], &key, "1", next_value).await;
        if iteration.as_ref().is_err_and(Failure::is_network) {
            self.down.failed(node, Instant::now());
        }
        iteration
    }
}

/// The next value of a decimal integer, or of a `{"ver", "val"}` pair. Clients of Gryadka JS, the
/// CASPaxos store whose API gryadka serves, write such pairs.
fn next_value(stored: &str) -> Option<String> {
    if let Some(next) = increments::next_value(stored) {
        return Some(next);
    }
    let ver = VersionedJson::stored_version(stored.as_bytes())?;
    let pair: Value = serde_json::from_str(stored).ok()?;
    let val = pair["val"].as_i64()?.checked_add(1)?.to_string();
    let next = VersionedJson { ver, val }.next()?;
    String::from_utf8(next.into()).ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn integers_and_pairs_count_up() {
        assert_eq!(next_value("41").as_deref(), Some("42"));
        let pair = next_value(r#"{"ver":3,"val":41}"#);
        assert_eq!(pair.as_deref(), Some(r#"{"ver":4,"val":42}"#));
        assert_eq!(next_value(r#"{"ver":3,"val":"x"}"#), None);
        assert_eq!(next_value("x"), None);
    }

    #[test]
    fn a_node_that_is_down_is_avoided_while_another_is_up() {
        let start = Instant::now();
        let mut rng = SmallRng::seed_from_u64(1);
        let mut nodes = DownNodes { down_until: vec![None; 3] };
        let mut chosen = |nodes: &DownNodes, now| -> BTreeSet<usize> {
            (0..100).map(|_| nodes.choose(now, &mut rng)).collect()
        };
        assert_eq!(chosen(&nodes, start), BTreeSet::from([0, 1, 2]));
        nodes.failed(1, start);
        assert_eq!(chosen(&nodes, start), BTreeSet::from([0, 2]));
        assert_eq!(chosen(&nodes, start + DOWN_TIME), BTreeSet::from([0, 1, 2]));
        nodes.failed(0, start);
        nodes.failed(2, start);
        assert_eq!(chosen(&nodes, start), BTreeSet::from([0, 1, 2]));
    }
}
