//! Cluster IDs, which are derived when a cluster is bootstrapped.
//!
//! People choose and reuse cluster names, but an ID is unique. It is a hash of the settings that
//! the initial members share (the [`ClusterIdBuilder`]) and of each member's [`Nonce`], a random
//! number generated with its store. So every member that knows all nonces computes the same ID,
//! with no need for consensus. A member whose store was wiped has a new nonce and computes a
//! different ID, which the other members reject.
//!
//! Bootstrapping needs all initial members. If a majority were enough, two empty members could
//! bootstrap a second cluster while a third still holds the data of the first.

use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::Xxh3;

/// The id of a cluster, written as 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{_0:016x}")]
pub struct ClusterId(NonZeroU64);

/// A random number that a member generates when its store is created.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Nonce(pub u64);

/// Computes a cluster ID from the initial members' shared settings and their nonces.
pub struct ClusterIdBuilder(Xxh3);

impl ClusterIdBuilder {
    /// Starts the hash. `agreed` is a digest of the settings that all initial members must share:
    /// the list of members and the quorum sizes.
    pub fn new(agreed: u64) -> Self {
        let mut hash = Xxh3::new();
        hash.update(&agreed.to_be_bytes());
        ClusterIdBuilder(hash)
    }

    /// Adds the next initial member's nonce. All members must use the same order.
    pub fn add(&mut self, nonce: Nonce) {
        self.0.update(&nonce.0.to_be_bytes());
    }

    /// The resulting cluster ID.
    pub fn id(&self) -> ClusterId {
        ClusterId(NonZeroU64::new(self.0.digest()).unwrap_or(NonZeroU64::MIN))
    }
}

impl ClusterId {
    /// The ID with this number, or `None` for 0, which is not a valid ID.
    pub const fn new(number: u64) -> Option<ClusterId> {
        match NonZeroU64::new(number) {
            Some(number) => Some(ClusterId(number)),
            None => None,
        }
    }

    /// The ID as a number, which is never 0.
    pub const fn number(self) -> u64 {
        self.0.get()
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A node's cluster ID, which is set once. Clones share it, and any thread can read it.
#[derive(Clone, Debug, Default)]
pub struct OwnCluster(Arc<OnceLock<ClusterId>>);

impl OwnCluster {
    /// Creates the cell, with the ID if that is already known.
    pub fn new(cluster: Option<ClusterId>) -> Self {
        let own = OwnCluster::default();
        cluster.into_iter().for_each(|cluster| own.set(cluster));
        own
    }

    /// The id, once it is known.
    pub fn get(&self) -> Option<ClusterId> {
        self.0.get().copied()
    }

    /// Sets the ID.
    ///
    /// # Panics
    ///
    /// If a different ID was set before, because a node never changes clusters.
    pub fn set(&self, cluster: ClusterId) {
        let known = *self.0.get_or_init(|| cluster);
        assert_eq!(known, cluster, "a node belongs to one cluster");
    }
}

/// The error for a string that is not a cluster ID.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0:?} is not a cluster id; expected 16 hexadecimal digits")]
pub struct BadClusterId(String);

impl FromStr for ClusterId {
    type Err = BadClusterId;

    fn from_str(text: &str) -> Result<Self, BadClusterId> {
        let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u64::from_str_radix(text, 16).ok().filter(|_| is_hex);
        number.and_then(ClusterId::new).ok_or_else(|| BadClusterId(text.into()))
    }
}

/// An ID is hexadecimal text in human-readable formats, and a number in binary formats.
impl Serialize for ClusterId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match serializer.is_human_readable() {
            true => serializer.collect_str(self),
            false => self.0.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for ClusterId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return String::deserialize(deserializer)?.parse().map_err(D::Error::custom);
        }
        NonZeroU64::deserialize(deserializer).map(ClusterId)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(agreed: u64, nonces: &[u64]) -> ClusterId {
        let mut founding = ClusterIdBuilder::new(agreed);
        nonces.iter().for_each(|nonce| founding.add(Nonce(*nonce)));
        founding.id()
    }

    #[test]
    fn an_id_depends_on_all_that_the_founders_bring() {
        let first = id(7, &[1, 2, 3]);
        assert_eq!(first, id(7, &[1, 2, 3]));
        let others = [id(8, &[1, 2, 3]), id(7, &[1, 2, 4]), id(7, &[1, 3, 2]), id(7, &[1, 2])];
        assert!(others.iter().all(|other| *other != first));
    }

    #[test]
    fn an_id_is_read_as_it_is_written() {
        let id = ClusterId::new(0xab).unwrap();
        assert_eq!(id.to_string(), "00000000000000ab");
        assert_eq!("00000000000000ab".parse(), Ok(id));
        assert_eq!(serde_json::to_string(&id).unwrap(), r#""00000000000000ab""#);
        assert_eq!(serde_json::from_str::<ClusterId>(r#""00000000000000ab""#).unwrap(), id);
        assert_eq!(postcard::from_bytes::<ClusterId>(&[0xab, 1]).unwrap(), id);
        assert!(postcard::from_bytes::<ClusterId>(&[0]).is_err());
        for bad in ["", "ab", "0000000000000000", "+0000000000000ab", "00000000000000abc"] {
            assert!(bad.parse::<ClusterId>().is_err(), "{bad}");
        }
    }
}
