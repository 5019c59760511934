//! The tickets of the rivals that wait for their turn on a key, as one proposer has overheard them.

use std::time::Duration;

use kv::{ByteSize, Cache, Key};

use crate::ballot::Ballot;
use crate::proposer::event::Instant;

const MEMORY_BYTES: usize = 1 << 20;

#[derive(Clone, Copy)]
struct Ticket {
    ballot: Ballot,
    /// When the rival counts as dead, unless it repeats the ticket.
    expires_at: Instant,
}

#[derive(Clone, Default)]
struct Line {
    /// The latest ticket of each rival.
    tickets: Vec<Ticket>,
    /// The highest number so far. Reusing a lower one would pass rivals that are not heard yet.
    last_number: u64,
}

impl ByteSize for Line {
    fn size_bytes(&self) -> usize {
        size_of_val(&self.tickets[..])
    }
}

/// The lines of the keys that were used most recently.
#[derive(Clone)]
pub struct Lines(Cache<Line>);

impl Lines {
    pub fn new() -> Lines {
        Lines(Cache::new(MEMORY_BYTES))
    }

    /// A key's tickets that have not expired, including those that were returned lately.
    pub fn tickets(&mut self, key: &Key, now: Instant) -> Vec<Ballot> {
        self.0.evict_expired(|line| line.tickets.iter().all(|it| it.expires_at <= now));
        if self.0.is_empty() {
            return Vec::new();
        }
        let tickets = self.0.get(key).into_iter().flat_map(|line| &line.tickets);
        tickets.filter(|it| now < it.expires_at).map(|it| it.ballot).collect()
    }

    /// Records a rival's ticket in place of its previous one. Returns the time between the two.
    pub fn note(&mut self, key: &Key, ballot: Ballot, expires_at: Instant) -> Duration {
        let mut line = self.0.take(key).unwrap_or_default();
        let previous = line.tickets.extract_if(.., |it| it.ballot.same_author(&ballot)).next();
        line.tickets.push(Ticket { ballot, expires_at });
        line.last_number = line.last_number.max(ballot.counter);
        self.0.insert(key.clone(), line);
        previous.map_or_default(|it| expires_at.saturating_sub(it.expires_at))
    }

    /// Draws a number above `least` and above all that the key's line has had.
    pub fn next_number(&mut self, key: &Key, least: u64) -> u64 {
        let mut line = self.0.take(key).unwrap_or_default();
        let number = line.last_number.max(least).saturating_add(1);
        line.last_number = number;
        self.0.insert(key.clone(), line);
        number
    }
}
