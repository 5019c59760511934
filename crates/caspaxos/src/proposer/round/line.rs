//! The tickets of the *rivals* (other proposers) that wait for their turn on a key, as this
//! proposer has seen them arrive at its node's acceptor.
//!
//! A proposer that keeps losing a key takes a numbered *ticket*, and the others pause while a lower
//! ticket is out (`turns.rs`). A ticket is a `Ballot` whose counter is the ticket's number. A rival
//! returns its ticket by sending one with the number `DONE` or `GAVE_UP`.

use std::time::Duration;

use kv::{ByteSize, Cache, Key};

use crate::ballot::Ballot;
use crate::proposer::event::Instant;

/// The ticket number of a proposer that has left the line without using its turn.
pub const GAVE_UP: u64 = 0;
/// The ticket number of a proposer that has had its turn.
pub const DONE: u64 = 1;
/// The ticket number for commands that cannot wait. All other tickets are higher.
pub const URGENT: u64 = 2;

const MEMORY_BYTES: usize = 1 << 20;
/// How many pauses a rival may cause without completing a turn. By default they add up to 2 s,
/// which is four of the longest round trips that are supported.
const MAX_PAUSES: u32 = 20;
/// How long the tickets of a rival that has caused more pauses are ignored.
const IGNORED_FOR: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Default)]
struct Rival {
    ticket: Ballot,
    /// When the rival counts as dead, unless it repeats the ticket.
    expires_at: Instant,
    /// How often this proposer has paused for it since its last complete turn.
    pauses: u32,
    ignored_until: Instant,
}

#[derive(Clone, Default)]
struct Line {
    rivals: Vec<Rival>,
    /// The highest number so far. A lower one could overtake rivals whose tickets have not arrived.
    last_number: u64,
}

impl ByteSize for Line {
    fn size_bytes(&self) -> usize {
        size_of_val(&self.rivals[..])
    }
}

/// The lines of the keys that were used most recently.
#[derive(Clone)]
pub struct Lines(Cache<Line>);

impl Lines {
    pub fn new() -> Lines {
        Lines(Cache::new(MEMORY_BYTES))
    }

    /// A key's valid tickets, including those that were returned lately.
    pub fn tickets(&mut self, key: &Key, now: Instant) -> Vec<Ballot> {
        let is_forgotten = |it: &Rival| it.expires_at.max(it.ignored_until) <= now;
        self.0.evict_expired(|line| line.rivals.iter().all(is_forgotten));
        if self.0.is_empty() {
            return Vec::new();
        }
        let rivals = self.0.get(key).into_iter().flat_map(|line| &line.rivals);
        let valid = rivals.filter(|it| (it.ignored_until..it.expires_at).contains(&now));
        valid.map(|it| it.ticket).collect()
    }

    /// Records a rival's ticket in place of its previous one. Returns the time between the two.
    pub fn note(&mut self, key: &Key, ticket: Ballot, expires_at: Instant) -> Duration {
        self.update(key, |line| {
            let known = line.rivals.extract_if(.., |it| it.ticket.same_author(&ticket)).next();
            let previous = known.unwrap_or(Rival { expires_at, ..Rival::default() });
            let pauses = if ticket.counter == DONE { 0 } else { previous.pauses };
            line.rivals.push(Rival { ticket, expires_at, pauses, ..previous });
            line.last_number = line.last_number.max(ticket.counter);
            expires_at.saturating_sub(previous.expires_at)
        })
    }

    /// Records a pause for the ticket that is first in line. This keeps a rival on a broken link,
    /// which repeats its ticket but never gets a round through, from blocking the key.
    pub fn note_pause(&mut self, key: &Key, ticket: Ballot, now: Instant) {
        self.update(key, |line| {
            let Some(rival) = line.rivals.iter_mut().find(|it| it.ticket == ticket) else { return };
            rival.pauses += 1;
            if rival.pauses > MAX_PAUSES {
                (rival.pauses, rival.ignored_until) = (0, now + IGNORED_FOR);
            }
        });
    }

    /// Returns a ticket number above all that the key's line has had.
    pub fn next_number(&mut self, key: &Key) -> u64 {
        self.update(key, |line| {
            line.last_number = line.last_number.max(URGENT).saturating_add(1);
            line.last_number
        })
    }

    fn update<T>(&mut self, key: &Key, change: impl FnOnce(&mut Line) -> T) -> T {
        let mut line = self.0.take(key).unwrap_or_default();
        let result = change(&mut line);
        self.0.insert(key.clone(), line);
        result
    }
}
