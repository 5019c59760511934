//! The copy of a key that commands work on, and the one write that stores their changes.

use bytes::Bytes;

/// A key as its register holds it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct State {
    /// `None` if the key is absent.
    pub value: Option<Bytes>,
    /// Changes with every write. No two values of the key share one.
    pub index: u64,
    /// The time that the key has left, if it expires.
    pub ttl_ms: Option<u64>,
}

/// What `WATCH` compares: whether the key exists, and its index. The index alone would not do,
/// because an absent key reports the floor of collected keys, which its next value may share.
pub(crate) type Version = (bool, u64);

impl State {
    pub(crate) fn version(&self) -> Version {
        (self.value.is_some(), self.index)
    }
}

/// When a written key expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Lifetime {
    /// Never.
    #[default]
    Permanent,
    /// After this many milliseconds, at least 1.
    Millis(u64),
    /// When its running countdown ends. Writing back the remaining time would not do: each node
    /// counts from when it first sees a TTL, so a busy key would hardly age.
    Keep,
}

/// A change to a register.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Write {
    /// Stores a value.
    Set(Bytes, Lifetime),
    /// Keeps the value, and starts a TTL of this many milliseconds.
    Renew(u64),
    /// Removes the key.
    Delete,
}

/// What a request does to the key that it finds.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// None of the others.
    Harmless,
    /// A key without a TTL gets one.
    AddsTtl,
    /// A key with a TTL may expire sooner than it would have.
    Shortens,
    Deletes,
    /// The key is deleted and then set again, as by a release and a new acquisition.
    Recreates,
}

/// A key with the changes that are not committed yet.
#[derive(Clone, Default)]
pub(crate) struct Draft {
    value: Option<Bytes>,
    lifetime: Lifetime,
    /// What [`Lifetime::Keep`] stands for.
    kept_ms: Option<u64>,
    /// `None` once the draft is changed.
    version: Option<Version>,
    deletions: u64,
}

impl Draft {
    pub fn new(state: &State) -> Draft {
        let kept_ms = state.ttl_ms.filter(|_| state.value.is_some());
        let lifetime = if kept_ms.is_some() { Lifetime::Keep } else { Lifetime::Permanent };
        Draft {
            value: state.value.clone(),
            lifetime,
            kept_ms,
            version: Some(state.version()),
            deletions: 0,
        }
    }

    pub fn value(&self) -> Option<&Bytes> {
        self.value.as_ref()
    }

    /// Whether nothing has changed the key since it had this version.
    pub fn is_at(&self, version: Version) -> bool {
        self.version == Some(version)
    }

    pub fn ttl_ms(&self) -> Option<u64> {
        match self.lifetime {
            Lifetime::Permanent => None,
            Lifetime::Millis(ms) => Some(ms),
            Lifetime::Keep => self.kept_ms,
        }
    }

    pub fn set(&mut self, value: Bytes, lifetime: Lifetime) {
        self.value = Some(value);
        self.set_lifetime(lifetime);
    }

    pub fn set_lifetime(&mut self, lifetime: Lifetime) {
        if lifetime != Lifetime::Keep {
            self.lifetime = lifetime;
        }
        self.version = None;
    }

    /// Returns the deleted value.
    pub fn delete(&mut self) -> Option<Bytes> {
        let value = self.value.take()?;
        self.deletions += 1;
        self.set_lifetime(Lifetime::Permanent);
        Some(value)
    }

    /// What a change from this draft to `next` does to the key.
    pub fn effect_of(&self, next: &Draft) -> Effect {
        match (self.ttl_ms(), next.ttl_ms()) {
            _ if self.value.is_none() => Effect::Harmless,
            _ if next.value.is_none() => Effect::Deletes,
            _ if next.deletions > self.deletions => Effect::Recreates,
            (None, Some(_)) => Effect::AddsTtl,
            (Some(before), Some(after)) if after < before => Effect::Shortens,
            _ => Effect::Harmless,
        }
    }

    /// The write that turns `before`, which the draft began with, into the draft.
    pub fn into_write(self, before: &State) -> Option<Write> {
        match (self.value, self.lifetime) {
            _ if self.version.is_some() => None,
            (None, _) => before.value.is_some().then_some(Write::Delete),
            (value, Lifetime::Millis(ms)) if value == before.value => Some(Write::Renew(ms)),
            (Some(value), lifetime) => Some(Write::Set(value, lifetime)),
        }
    }
}
