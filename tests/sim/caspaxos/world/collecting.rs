//! Collectors, which remove the registers of deleted keys at random moments.

use std::time::Duration;

use caspaxos::TombstoneFloor;
use kv::Key;
use rand::RngExt;
use seeds::pick;

use super::{Happening, World};

impl World {
    pub(super) fn plan_collection(&mut self) {
        if let Some(span) = self.parameters.collection {
            let after = span.draw(&mut self.random);
            self.plan(after, Happening::Collects);
        }
    }

    /// Some proposer collects what some acceptor shows as dead.
    pub(super) fn on_collects(&mut self) -> Result<(), String> {
        if self.is_settling {
            return Ok(());
        }
        self.plan_collection();
        let acceptor = self.random.random_range(0..self.acceptors.len());
        let Some(proposer) = self.any_proposer() else { return Ok(()) };
        let keys = self.acceptors[acceptor].dead_keys();
        if keys.is_empty() || self.acceptors[acceptor].is_down() {
            return Ok(());
        }
        let id = self.operator.next_id();
        let timeout = Duration::from_micros(self.random.random_range(5_000..100_000));
        // Mostly one node collects.
        let proposer = if self.random.random_ratio(1, 8) { proposer } else { 0 };
        self.sweep(proposer, id, keys, timeout)
    }

    /// Raises a watermark or sweeps. Safety must not depend on the floor or the retention.
    fn sweep(
        &mut self,
        proposer: usize,
        id: u64,
        keys: Vec<(Key, u64)>,
        timeout: Duration,
    ) -> Result<(), String> {
        let (host, mut effects) = (&mut self.proposers[proposer], Vec::new());
        if host.is_down || self.now < host.sleeps_until {
            return Ok(());
        }
        let now = host.local_time(Duration::from_micros(self.now));
        if host.core().due_floor().is_none() || self.random.random() {
            let index = keys.iter().map(|(_, index)| *index).max().unwrap_or(0);
            let floor = TombstoneFloor {
                counter: host.core().last_ballot().counter + pick(&mut self.random, &[0, 1_000]),
                index: *pick(&mut self.random, &[0, index, index]),
            };
            let timeout = self.parameters.network.delay.1 + self.parameters.fsync.1;
            let timeout = Duration::from_micros(timeout * 8);
            host.core().raise_watermark(now, id, floor, Duration::ZERO, timeout, &mut effects);
        } else {
            let keys = keys.into_iter().map(|(key, _)| key).collect();
            host.core().sweep(now, id, keys, timeout, &mut effects);
        }
        self.note(|_| format!("p{proposer} collects: {effects:?}"));
        self.notify_watchers(proposer)?;
        effects.into_iter().try_for_each(|effect| self.run_effect(proposer, effect))
    }
}
