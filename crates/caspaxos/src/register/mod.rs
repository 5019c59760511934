//! The register of a key, as an acceptor keeps it. The files in this folder define what its value
//! carries besides the key's record, and the functions that change it.

pub(crate) mod annotation;
pub(crate) mod change_function;
pub(crate) mod lineage;

use identity::FeatureLevel;
use kv::{ByteSize, Record, RequestTable};
use serde::{Deserialize, Serialize};

use crate::ballot::Ballot;
use crate::register::lineage::Lineage;

/// A register's value: the client's record and its recent history.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RegisterValue {
    /// The part that clients see.
    pub record: Record,
    /// The latest changes that the value descends from, which show whether an accept took effect.
    pub lineage: Lineage,
    /// The IDs and outcomes of recent requests, so that a retried request is not applied twice.
    pub requests: RequestTable,
}

impl RegisterValue {
    /// The lowest feature level at which it may be stored or sent.
    pub fn feature_level(&self) -> FeatureLevel {
        self.lineage.annotation().map_or(FeatureLevel::BASE, |_| FeatureLevel::new(2))
    }

    /// The size in bytes of the parts that grow with clients' data: the value and the requests.
    pub fn size_bytes(&self) -> usize {
        self.record.size_bytes() + self.requests.size_bytes()
    }
}

/// An acceptor's state for one key.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Register {
    /// The promised ballot. A prepare must exceed it, and an accept must not be below it.
    pub promise: Ballot,
    /// The ballot of the value; zero when nothing was accepted.
    pub accepted: Ballot,
    /// The accepted value.
    pub value: RegisterValue,
}

impl Register {
    /// The highest ballot that the register has promised or accepted.
    pub fn seen(&self) -> Ballot {
        self.promise.max(self.accepted)
    }

    /// True when nothing was ever promised or accepted.
    pub fn is_new(&self) -> bool {
        self.seen().is_zero()
    }

    /// Whether the register can be garbage-collected: it is a tombstone, or holds only a promise.
    pub fn is_dead(&self) -> bool {
        !self.is_new() && !self.value.record.is_live()
    }
}

impl ByteSize for Register {
    fn size_bytes(&self) -> usize {
        self.value.size_bytes()
    }
}
