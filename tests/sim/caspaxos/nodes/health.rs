//! A node's health agrees with what happens to writes through it.

use caspaxos::Lifetime;
use health::Facts;
use kv::Command;

use super::{SECOND, World, name};

/// They may differ while the cluster changes, but not this many times in a row.
const ROUNDS: usize = 10;

impl World {
    /// Fails if a running node stays healthy while its writes fail, or unhealthy while they succeed.
    /// `facts` are those that do not depend on its proposer.
    pub(super) fn check_health(&mut self, node: usize, facts: &Facts) -> Result<(), String> {
        let (key, mut last) = (format!("health-{node}"), None);
        for _ in 0..ROUNDS {
            if self.processes[node].is_none() {
                return Ok(());
            }
            let mut ask =
                |command| self.request(node, &key, command, Lifetime::Permanent).is_some();
            let (has_written, has_read) = (ask(Command::Add(1)), ask(Command::Get));
            let Some(process) = &self.processes[node] else { return Ok(()) };
            let read_error = (!has_read).then(|| "the read failed".into());
            let is_cluster_full = process.proposer.is_quorum_full();
            let health =
                last.insert(Facts { read_error, is_cluster_full, ..facts.clone() }.assess());
            if health.serves_writes == (has_written && has_read) {
                return Ok(());
            }
            self.wait(SECOND / 10);
        }
        Err(format!("the writes through {} contradict its health: {last:?}", name(node)))
    }
}
