//! Change feeds: bounded lists of what an acceptor accepted recently.
//!
//! An accepted value may never be chosen, so a feed holds only hints. A feed need not survive a
//! restart: a reader that finds a gap scans the registers. Nothing is recorded without readers.

use std::collections::VecDeque;

use crate::message::observe::{FeedPosition, Hint, Observed};

/// A feed in memory. `crates/acceptor-store/src/redis/lua/feed.lua` is the same for Redis.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Feed {
    /// Identifies the feed to its readers. It is assigned at the first read.
    id: Option<u64>,
    hints: VecDeque<Hint>,
    end: u64,
    /// Recording stops at this sequence number, where unread hints would start to be dropped.
    stops_at: Option<u64>,
}

impl Feed {
    pub fn record(&mut self, hint: impl FnOnce() -> Hint) {
        let Some(stops_at) = self.stops_at else { return };
        self.end += 1;
        if self.end > stops_at {
            (self.hints, self.stops_at) = (VecDeque::new(), None);
            return;
        }
        if self.hints.len() as u64 == FeedPosition::CAPACITY {
            self.hints.pop_front();
        }
        self.hints.push_back(hint());
    }

    /// Returns a page of hints, or a gap. The first read makes `fresh_id` the feed's ID, so the
    /// caller must pass a different one after each restart.
    pub fn read(&mut self, from: Option<FeedPosition>, fresh_id: u64) -> Observed {
        let id = *self.id.get_or_insert(fresh_id);
        self.stops_at = Some(self.end + FeedPosition::CAPACITY);
        let start = self.end - self.hints.len() as u64;
        match from {
            Some(from) if from.feed == id && (start..=self.end).contains(&from.sequence) => {
                let unread = self.hints.range((from.sequence - start) as usize..);
                let hints: Vec<Hint> = unread.take(FeedPosition::PAGE_HINTS).cloned().collect();
                let next = FeedPosition::new(id, from.sequence + hints.len() as u64);
                Observed::Hints(hints, next)
            }
            Some(_) | None => Observed::Gap(FeedPosition::new(id, self.end)),
        }
    }
}
