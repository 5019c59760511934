//! A proposer's settings and metrics.

use std::time::Duration;

use crate::configuration::AcceptorId;

/// The proposer's timeouts and limits.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How long a round waits for a quorum. It doubles, at most twice, with each round on the key
    /// that times out, because resending does not speed up a slow link.
    pub round_timeout: Duration,
    /// The time added to the round timeout per byte of the values that are sent or queued.
    pub time_per_byte: Duration,
    /// How long a read waits for the other acceptors after a quorum has returned different values.
    pub read_timeout: Duration,
    /// The lower bound of the round-trip estimate. Back-offs are multiples of that estimate.
    pub round_trip: Duration,
    /// The longest back-off on a key without contention. A proposer that loses a key to its rivals
    /// for this long takes a ticket for a turn, and looks at the line at this interval.
    pub longest_backoff: Duration,
    /// How many commands one round applies at most.
    pub commands_per_round: usize,
    /// The size in bytes of the cache of values and promises that lets a write skip its prepare.
    pub cached_bytes: usize,
    /// The acceptor to ask first in rounds that ask only a quorum. The following acceptors in the
    /// list complete that quorum. With `None`, rounds ask all acceptors.
    pub nearest: Option<AcceptorId>,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            round_timeout: Duration::from_millis(500),
            time_per_byte: Duration::from_micros(1),
            read_timeout: Duration::from_millis(5),
            round_trip: Duration::from_millis(1),
            longest_backoff: Duration::from_millis(100),
            commands_per_round: 256,
            cached_bytes: 64 << 20,
            nearest: None,
        }
    }
}

/// A proposer's current load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Load {
    /// The number of keys with a cached value and promise, whose next write can skip its prepare.
    pub cached: usize,
    /// The approximate size of that cache, in bytes.
    pub cached_bytes: usize,
    /// The number of keys with pending commands.
    pub keys: usize,
    /// The number of pending commands.
    pub commands: usize,
    /// The number of keys that are backing off.
    pub backing_off: usize,
    /// The smoothed latency of a quorum.
    pub round_trip: Duration,
    /// The counters since the proposer started.
    pub counts: Counts,
}

/// A proposer's counters since it started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Read, prepare and accept phases, each counted once however many acceptors were asked.
    pub phases: u64,
    /// Reads on which a quorum agreed, so that nothing was written.
    pub reads: u64,
    /// Values that a quorum accepted.
    pub accepts: u64,
    /// The accepts that took one round trip, using a cached promise (CASPaxos §2.2.1).
    pub one_round_accepts: u64,
    /// Rejections because of another proposer's higher ballot.
    pub conflicts: u64,
    /// Rounds that were given up.
    pub given_up: u64,
}
