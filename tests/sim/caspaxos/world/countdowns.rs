//! Proposers that learn the countdowns of their peers, over a network that may delay them.

use std::time::Duration;

use caspaxos::Countdown;
use rand::RngExt;

use super::{Happening, World};

impl World {
    /// A node asks after a restart, and again until it succeeds. So any moment is possible.
    pub(super) fn plan_countdowns(&mut self) {
        let after = self.random.random_range(0..100_000);
        self.plan(after, Happening::CountdownsAreAsked);
    }

    pub(super) fn on_countdowns_asked(&mut self) -> Result<(), String> {
        if self.is_settling {
            return Ok(());
        }
        self.plan_countdowns();
        let [from, to] = [(); 2].map(|()| self.random.random_range(0..self.proposers.len()));
        let host = &mut self.proposers[from];
        if from != to && !host.is_down {
            let now = host.local_time(Duration::from_micros(self.now));
            let (page, _) = host.core().countdowns(now, None);
            let longest = *seeds::pick(&mut self.random, &[1_000, 100_000]);
            let delay = self.random.random_range(0..longest);
            self.plan(delay, Happening::CountdownsArrive(to, page));
        }
        Ok(())
    }

    pub(super) fn on_countdowns(&mut self, to: usize, page: Vec<Countdown>) -> Result<(), String> {
        if self.proposers[to].is_down || self.now < self.proposers[to].sleeps_until {
            return Ok(());
        }
        self.note(|_| format!("p{to} learns {page:?}"));
        self.statistics.countdowns_learned += page.len() as u64;
        let (host, mut effects) = (&mut self.proposers[to], Vec::new());
        let now = host.local_time(Duration::from_micros(self.now));
        host.core().learn_countdowns(now, page, &mut effects);
        self.notify_watchers(to)?;
        effects.into_iter().try_for_each(|effect| self.run_effect(to, effect))
    }
}
