//! The register of a key, as an acceptor keeps it.

use serde::{Deserialize, Serialize};

use super::{Ballot, Lineage};
use identity::FeatureLevel;
use kv::{Record, RequestTable, Weighed};

/// What a register holds: the client's record, and how it came about.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RegisterValue {
    /// What clients see.
    pub record: Record,
    /// The changes that led to it.
    pub lineage: Lineage,
    /// The requests that led to it.
    pub requests: RequestTable,
}

impl RegisterValue {
    /// The lowest feature level at which it may be stored or sent.
    pub fn feature_level(&self) -> FeatureLevel {
        self.lineage.annotation().map_or(FeatureLevel::BASE, |_| FeatureLevel::new(2))
    }

    /// What grows with what clients store: the value and the requests, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.record.size_bytes() + self.requests.size_bytes()
    }
}

/// What an acceptor keeps per key.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Register {
    /// No ballot up to this one is prepared again, none below it accepted.
    pub promise: Ballot,
    /// The ballot of the value; zero when nothing was accepted.
    pub accepted: Ballot,
    /// The accepted value.
    pub value: RegisterValue,
}

impl Register {
    /// The highest ballot that the register has met.
    pub fn seen(&self) -> Ballot {
        self.promise.max(self.accepted)
    }

    /// True when nothing was ever promised or accepted.
    pub fn is_new(&self) -> bool {
        self.seen().is_zero()
    }

    /// True when there is something to collect: a tombstone, or a promise
    /// that nothing came of.
    pub fn is_dead(&self) -> bool {
        !self.is_new() && !self.value.record.is_live()
    }
}

impl Weighed for Register {
    fn size_bytes(&self) -> usize {
        self.value.size_bytes()
    }
}
