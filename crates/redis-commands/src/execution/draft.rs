//! The copy of a key that commands work on, and the one write that stores their changes.
//!
//! A batch of Redis requests starts a `Draft` from the key's stored `State`, runs on it, and turns
//! it into one `Write`. Keys often serve as locks, so `Draft::effect_of` classifies each request's
//! change as an `Effect`. The connection's rules (`pipeline/rules.rs`) use that to cancel a late
//! request, which could release another client's lock.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::time::Duration;

use bytes::Bytes;
use identity::is_planted;
use xxhash_rust::xxh3::xxh3_64;

use crate::execution::origin::Origin;

/// The stored state of a key: its value, its indices and its TTL.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct State {
    /// The key's value, or `None` if the key is absent.
    pub value: Option<Bytes>,
    /// The modified index, which changes with every write. No two values of the key share one.
    pub index: u64,
    /// The index of the latest write that was not a [`Write::Renew`]: a lock's fencing token.
    pub written_index: u64,
    /// The time that the key has left, if it expires.
    pub ttl_ms: Option<u64>,
}

/// What `WATCH` compares: whether the key exists, and its index. The index alone is not enough: an
/// absent key reports a lower bound set by garbage collection, which its next value may share.
pub(crate) type Version = (bool, u64);

impl State {
    pub(crate) fn is_permanent(&self) -> bool {
        self.value.is_some() && self.ttl_ms.is_none()
    }

    pub(crate) fn version(&self) -> Version {
        (self.value.is_some(), self.index)
    }
}

/// When a written key expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Lifetime {
    /// The key never expires.
    #[default]
    Permanent,
    /// The key expires after this many milliseconds, at least 1.
    Millis(u64),
    /// The key keeps its current TTL. Writing back the remaining time would be wrong: each node
    /// counts from when it first sees a TTL, so a busy key would hardly age.
    Keep,
}

/// The flag bit that makes a [`Write`]'s milliseconds an absolute deadline. No TTL is that long.
const DEADLINE: u64 = 1 << 63;

/// Decodes the milliseconds of a [`Write`] as a Unix time, or returns `None` if they are a TTL.
/// Only a session that was [given the time](crate::Session::set_time) writes deadlines.
pub fn deadline_of(ms: u64) -> Option<u64> {
    (ms & DEADLINE != 0).then_some(ms & !DEADLINE)
}

/// The expiry that a command sets on its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Expiry {
    #[default]
    Never,
    /// After this many milliseconds.
    After(u64),
    /// At a deadline, which was `left_ms` away when the command arrived.
    At { unix_ms: u64, left_ms: u64 },
    /// At a deadline that has passed, but may have been in the future when it was sent.
    Missed,
    /// The key keeps its current TTL, if it has one.
    Keep,
}

impl Expiry {
    /// A time that has passed. A command that would set it deletes the key.
    pub(crate) const PAST: Expiry = Expiry::After(0);

    /// Whether this expiry is in the past, so that setting it deletes the key.
    pub(crate) fn has_passed(self) -> bool {
        matches!(self, Expiry::PAST | Expiry::Missed)
    }

    /// Whether this is an absolute deadline that arrived before the node knew the current time.
    /// Such a node uses 0 as the time, so the time left equals the deadline.
    fn is_at_unknown_distance(self) -> bool {
        matches!(self, Expiry::At { unix_ms, left_ms } if left_ms == unix_ms)
    }

    fn lifetime(self) -> Lifetime {
        match self {
            Expiry::Never => Lifetime::Permanent,
            Expiry::After(ms) => Lifetime::Millis(ms),
            Expiry::Missed => Lifetime::Millis(0),
            Expiry::At { unix_ms, .. } => Lifetime::Millis(unix_ms | DEADLINE),
            Expiry::Keep => Lifetime::Keep,
        }
    }
}

/// A change to a register.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Write {
    /// Stores a value.
    Set(Bytes, Lifetime),
    /// Keeps the value, and starts a TTL of this many milliseconds.
    Renew(u64),
    /// Removes the key. If the key is already absent, the batch has created and then deleted it.
    /// Its index should then still change, so that `WATCH` notices.
    Delete,
}

/// The effect of a request on the current state of its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// No existing key is deleted, gets its first TTL, or has its TTL shortened.
    Harmless,
    /// A key with a TTL gets one that is at least as long, and nothing else changes.
    Lengthens {
        /// For an absolute deadline, how long after the request's arrival this is still true.
        within: Option<Duration>,
    },
    /// A key without a TTL gets one, even a deadline that just passed. Its value is not replaced.
    AddsTtl,
    /// The key gets its first TTL, but another client may have stored the value since the request
    /// was sent.
    AddsTtlToNewer,
    /// The key may expire sooner than it would have.
    Shortens,
    Deletes,
    /// The key is deleted and then set again, as by a release and a new acquisition.
    Recreates,
}

impl Effect {
    /// Whether this effect may release a lock.
    pub(crate) fn is_release(self) -> bool {
        !matches!(self, Effect::Harmless | Effect::Lengthens { .. } | Effect::AddsTtl)
    }
}

/// A key with the changes that are not committed yet.
#[derive(Clone, Default)]
pub(crate) struct Draft {
    value: Option<Bytes>,
    /// The hash of `value`, once it is known. A batch may ask for it thousands of times.
    hash: Option<u64>,
    /// The stored value's fencing token. It is stale once the draft has changed.
    pub written_index: u64,
    /// Whether the value has ever differed from the stored one.
    is_rewritten: bool,
    expiry: Expiry,
    /// The remaining TTL that [`Expiry::Keep`] preserves.
    kept_ms: Option<u64>,
    /// The version of the stored key, for `WATCH`. It is `None` once the draft has been changed.
    version: Option<Version>,
    /// How many times the value or the expiry was set.
    pub writes: u64,
    /// How many times the expiry was set.
    expiries: u64,
    deletions: u64,
    /// How many times `SET` has stored a different value.
    replacements: u64,
    /// Whether the latest deletion was due to an absolute deadline.
    has_expired: bool,
    /// The request that stored the value or last changed its expiry, if known. An increment
    /// replaces this only if it is `None`.
    pub origin: Option<Origin>,
    /// The request that is running, which becomes the `origin` if it stores a value or an expiry.
    pub writer: Option<Origin>,
}

impl Draft {
    pub fn new(state: &State) -> Draft {
        let kept_ms = state.ttl_ms.filter(|_| state.value.is_some());
        let expiry = if kept_ms.is_some() { Expiry::Keep } else { Expiry::Never };
        let (value, version) = (state.value.clone(), Some(state.version()));
        let written_index = state.written_index;
        Draft { value, written_index, expiry, kept_ms, version, ..Draft::default() }
    }

    pub fn value(&self) -> Option<&Bytes> {
        self.value.as_ref()
    }

    /// The XXH3 hash of the value, or `None` if the key is absent.
    pub(crate) fn hash(&mut self) -> Option<u64> {
        let value = self.value.as_ref()?;
        Some(*self.hash.get_or_insert_with(|| xxh3_64(value)))
    }

    /// Whether the draft has changes to commit.
    pub(crate) fn is_changed(&self) -> bool {
        self.version.is_none()
    }

    /// Whether nothing has changed the key since it had this version.
    pub(crate) fn is_at(&self, version: Version) -> bool {
        self.version == Some(version)
    }

    pub fn ttl_ms(&self) -> Option<u64> {
        match self.expiry {
            Expiry::Never => None,
            Expiry::After(ms) | Expiry::At { left_ms: ms, .. } => Some(ms),
            Expiry::Missed => Some(0),
            Expiry::Keep => self.kept_ms,
        }
    }

    /// Returns the absolute deadline if it was set while the current time was unknown.
    pub(crate) fn unjudged_deadline(&self) -> Option<u64> {
        match self.expiry {
            Expiry::At { unix_ms, .. } if self.expiry.is_at_unknown_distance() => Some(unix_ms),
            _ => None,
        }
    }

    fn set_value(&mut self, value: Option<Bytes>) {
        if self.value != value {
            (self.value, self.hash, self.is_rewritten) = (value, None, true);
        }
    }

    /// Stores the result of an increment. The key keeps its TTL.
    pub(crate) fn set_count(&mut self, count: i64) {
        self.set_value(Some(count.to_string().into()));
        self.origin = self.origin.or(self.writer).map(|it| Origin { is_counter: true, ..it });
        self.set_expiry(Expiry::Keep);
    }

    pub(crate) fn replace(&mut self, value: Bytes, expiry: Expiry) {
        self.replacements += u64::from(self.value.as_ref() != Some(&value));
        self.origin = self.writer;
        self.set_value(Some(value));
        self.set_expiry(expiry);
    }

    /// Sets when the key expires. An expiry that has passed deletes the key.
    pub(crate) fn set_expiry(&mut self, expiry: Expiry) {
        if expiry.has_passed() {
            self.delete();
            self.has_expired = expiry == Expiry::Missed;
        } else if expiry != Expiry::Keep {
            self.expiry = expiry;
            self.expiries += 1;
            self.origin = self.writer;
        }
        self.version = None;
        self.writes += 1;
    }

    /// Deletes the key, and returns its value. Changes nothing if the key is absent.
    pub(crate) fn delete(&mut self) -> Option<Bytes> {
        let value = self.value.clone()?;
        self.set_value(None);
        self.deletions += 1;
        self.has_expired = false;
        self.set_expiry(Expiry::Never);
        self.origin = None;
        Some(value)
    }

    /// Classifies the change from this draft to `next`.
    pub(crate) fn effect_of(&self, next: &Draft) -> Effect {
        let is_kept = next.replacements == self.replacements;
        // A deadline that passed in transit deletes the key, but was meant to give it a TTL.
        let has_only_expired =
            next.has_expired && next.value.is_none() && next.deletions == self.deletions + 1;
        match (self.ttl_ms(), next.ttl_ms()) {
            _ if self.value.is_none() => Effect::Harmless,
            (None, _) if is_kept && has_only_expired => Effect::AddsTtl,
            _ if next.value.is_none() => Effect::Deletes,
            _ if next.deletions > self.deletions => Effect::Recreates,
            (None, Some(_)) if is_kept => Effect::AddsTtl,
            (None, Some(_)) => Effect::Shortens,
            (Some(before), Some(after)) if after < before => Effect::Shortens,
            // The new deadline cannot be compared with the time left, so assume the worst.
            (Some(_), Some(_))
                if next.expiry != self.expiry && next.expiry.is_at_unknown_distance() =>
            {
                Effect::Shortens
            }
            (Some(before), Some(after)) if is_kept && self.is_renewed_in(next) => {
                let is_deadline = matches!(next.expiry, Expiry::At { .. });
                Effect::Lengthens {
                    within: is_deadline.then(|| Duration::from_millis(after - before)),
                }
            }
            _ => Effect::Harmless,
        }
    }

    /// Whether `next` has the same value, and its expiry was set again.
    fn is_renewed_in(&self, next: &Draft) -> bool {
        next.expiries > self.expiries && next.value == self.value
    }

    /// Returns the write that stores the draft's changes to `before`, or `None` if there are none.
    pub(crate) fn into_write(self, before: &State) -> Option<Write> {
        // A lock that was released and acquired again needs a new token, even with the same value.
        let is_same_holder = self.value == before.value
            && (!self.is_rewritten || is_planted!(ReacquisitionKeepsToken));
        match (self.value, self.expiry.lifetime()) {
            _ if self.version.is_some() => None,
            (None, _) => Some(Write::Delete),
            (_, Lifetime::Millis(ms)) if is_same_holder => Some(Write::Renew(ms)),
            (Some(value), lifetime) => Some(Write::Set(value, lifetime)),
        }
    }
}
