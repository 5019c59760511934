//! Translates Redis's writes into CASPaxos's commands. No I/O and no clock.
//!
//! Each write becomes a `Command` and a `Lifetime`, which sets the key's expiry. A renewal
//! (`Write::Renew`) changes only the expiry. Its command carries an empty placeholder value,
//! because a refreshing `Lifetime` makes the proposer keep the key's current value.

use std::time::Duration;

use bytes::Bytes;
use caspaxos::Lifetime;
use identity::is_planted;
use kv::{Command, Compare};
use redis_commands::Write;

/// The current time and the cluster's capabilities, which determine how an expiry is stored.
#[derive(Clone, Copy)]
pub(super) struct Translation {
    /// The time in milliseconds since 1970, from which an absolute deadline is counted down.
    pub now_ms: u64,
    /// Whether all nodes can read a stored TTL that has an absolute deadline.
    pub stores_deadlines: bool,
}

impl Translation {
    /// The unconditional command for a write that was computed from the key's current state.
    pub fn change(self, write: Write, exists: bool) -> (Command, Lifetime) {
        let lifetime = self.lifetime(&write);
        match write {
            Write::Set(value, _) => (Command::Set(value), lifetime),
            Write::Renew(_) => (Command::Update(Bytes::new()), lifetime),
            Write::Delete if exists => (Command::Delete, lifetime),
            // The batch created the absent key and deleted it again. `Transient` writes a new
            // tombstone for that, so the key still gets a new index.
            Write::Delete => (Command::Delete, Lifetime::Transient),
        }
    }

    /// The command for a write that applies only if the key has the index `expected`, or is absent
    /// if that is `None`.
    pub fn swap(self, write: Write, expected: Option<u64>) -> (Command, Lifetime) {
        let lifetime = self.lifetime(&write);
        let compare = Compare { value: None, index: expected };
        let command = match (write, expected) {
            (Write::Set(value, _), None) => Command::Create(value),
            (Write::Set(value, _), Some(_)) => Command::CompareAndSwap(compare, value),
            (Write::Renew(_), _) if is_planted!(ExtendsAnyLock) => Command::Update(Bytes::new()),
            (Write::Renew(_), Some(_)) => Command::CompareAndSwap(compare, Bytes::new()),
            (Write::Delete, Some(_)) => Command::CompareAndDelete(compare),
            // Neither a renewal nor a delete changes an absent key.
            (Write::Renew(_) | Write::Delete, None) => return (Command::Get, Lifetime::Permanent),
        };
        (command, lifetime)
    }

    /// The expiry that a write sets. A write's `ms` is a duration, or a Unix time if its top bit is
    /// set. Such a deadline becomes the remaining TTL, and is also stored if `stores_deadlines`.
    fn lifetime(self, write: &Write) -> Lifetime {
        let (ms, is_refresh) = match *write {
            Write::Set(_, redis_commands::Lifetime::Permanent) | Write::Delete => {
                return Lifetime::Permanent;
            }
            Write::Set(_, redis_commands::Lifetime::Keep) => return Lifetime::Keep,
            Write::Set(_, redis_commands::Lifetime::Millis(ms)) => (ms, false),
            Write::Renew(ms) => (ms, true),
        };
        let deadline = redis_commands::deadline_of(ms);
        let remaining_ms = deadline.map_or(ms, |at| at.saturating_sub(self.now_ms).max(1));
        let ttl = Duration::from_millis(remaining_ms);
        match deadline.filter(|_| self.stores_deadlines && !is_planted!(ForgetsDeadlines)) {
            Some(unix_ms) => Lifetime::Deadline { ttl, unix_ms, is_refresh },
            None if is_refresh => Lifetime::Refresh(ttl),
            None => Lifetime::Ttl(ttl),
        }
    }
}
