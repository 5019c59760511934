//! `Configuration`: which acceptors a proposer asks, and how many of them must agree.
//! `configuration/step.rs` has the rules for changing it.

pub(crate) mod age;
mod error;
mod numbers;
pub mod plan;
pub(crate) mod repair_target;
pub(crate) mod resumption;
mod step;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use derive_more::{Display, From};
pub use error::UnsafeConfiguration;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
pub use step::ConfigurationStep;

/// The entry of [`Configuration::addresses`] that names torn stores (`acceptor/torn_tail.rs`).
pub(crate) const TORN_ENTRY: &str = "#torn";

/// The name of an acceptor in the deployment.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, From, Serialize, Deserialize)]
#[from(&str)]
pub struct AcceptorId(pub SmolStr);

impl fmt::Debug for AcceptorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The version of a configuration. Acceptors store the newest epoch that they have seen, and
/// reject requests that carry an older one.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The epoch of a newly bootstrapped cluster.
    pub const FOUNDING: Epoch = Epoch(1);

    /// The following epoch.
    pub fn next(self) -> Epoch {
        Epoch(self.0 + 1)
    }
}

/// An acceptor's address, in a format that the transport defines. The protocol passes it on with
/// the configuration and never parses it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AcceptorAddress(pub Arc<str>);

/// A list of acceptors and how many of them make a quorum.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quorum {
    /// The acceptors that are asked.
    pub acceptors: Vec<AcceptorId>,
    /// How many of them must agree.
    pub size: usize,
}

impl Quorum {
    /// True when `agreed` holds enough acceptors of the list; others in
    /// `agreed` do not count.
    pub fn is_met_by(&self, agreed: &[AcceptorId]) -> bool {
        self.acceptors.iter().filter(|id| agreed.contains(id)).count() >= self.size
    }

    /// Whether any set that satisfies this quorum intersects any set that satisfies the other.
    /// That holds if the two sizes add up to more than the union of the lists.
    pub(crate) fn meets(&self, other: &Quorum) -> bool {
        let of_other = other.acceptors.iter().filter(|id| !self.acceptors.contains(id));
        self.size + other.size > self.acceptors.len() + of_other.count()
    }

    /// True when the quorum can no longer be met once `lost` will not agree.
    pub fn is_out_of_reach_without(&self, lost: &[AcceptorId]) -> bool {
        self.acceptors.iter().filter(|id| !lost.contains(id)).count() < self.size
    }
}

/// The maximum length of an acceptor list. It is far above any practical cluster size, and small
/// enough for quadratic comparisons.
pub const MAX_ACCEPTORS: usize = 100;

/// A proposer's view of its acceptors (CASPaxos §2.3: the prepare and the
/// accept phase may have lists and quorums of their own).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Configuration {
    /// The version of this configuration.
    pub epoch: Epoch,
    /// The acceptors and quorum size for prepares and reads.
    pub prepare: Quorum,
    /// The acceptors and quorum size for accepts.
    pub accept: Quorum,
    /// The accept quorums of earlier configurations, which may be the only holders of a value. A
    /// *rescan*, which rewrites every key under the current configuration, empties this list.
    pub held: Vec<Quorum>,
    /// The acceptors' addresses. Entries whose names begin with `#` hold cluster-wide state
    /// instead, such as the [feature level](Self::feature_level) and the
    /// [index floor](Self::index_floor).
    pub addresses: BTreeMap<AcceptorId, AcceptorAddress>,
}

impl Configuration {
    /// Builds a configuration with one list for both phases. The two quorums must intersect.
    ///
    /// ```
    /// use caspaxos::{AcceptorId, Configuration, Epoch};
    ///
    /// let ids = ["a1", "a2", "a3", "a4"].map(AcceptorId::from);
    /// let of = |prepare, accept| Configuration::uniform(Epoch::FOUNDING, &ids, prepare, accept);
    /// assert!(of(3, 2).validate().is_ok());
    /// assert!(of(2, 2).validate().is_err());
    /// ```
    pub fn uniform(epoch: Epoch, acceptors: &[AcceptorId], prepare: usize, accept: usize) -> Self {
        let quorum = |size| Quorum { acceptors: acceptors.to_vec(), size };
        let (prepare, accept) = (quorum(prepare), quorum(accept));
        Configuration { epoch, prepare, accept, held: Vec::new(), addresses: BTreeMap::new() }
    }

    /// Checks rule 11: every prepare quorum intersects every accept quorum.
    ///
    /// For lists P, A and quorum sizes p, a, the smallest overlap of two quorums
    /// is p + a - |P ∪ A|, so that sum must be at least one.
    pub fn validate(&self) -> Result<(), UnsafeConfiguration> {
        for (phase, quorum) in [("prepare", &self.prepare), ("accept", &self.accept)] {
            let count = quorum.acceptors.len();
            if count > MAX_ACCEPTORS {
                return Err(UnsafeConfiguration::TooMany { phase, count });
            }
            for (index, id) in quorum.acceptors.iter().enumerate() {
                if quorum.acceptors[..index].contains(id) {
                    return Err(UnsafeConfiguration::Twice(id.clone()));
                }
            }
            if quorum.size == 0 || quorum.size > count {
                return Err(UnsafeConfiguration::Size { phase, size: quorum.size, count });
            }
        }
        if !self.prepare.meets(&self.accept) {
            return Err(UnsafeConfiguration::NeedNotMeet {
                prepare: self.prepare.size,
                accept: self.accept.size,
                count: self.acceptors().count(),
            });
        }
        Ok(())
    }

    /// Whether these acceptors are enough for both phases.
    pub fn is_quorum<'a>(&self, acceptors: impl IntoIterator<Item = &'a AcceptorId>) -> bool {
        let acceptors = Vec::from_iter(acceptors.into_iter().cloned());
        self.prepare.is_met_by(&acceptors) && self.accept.is_met_by(&acceptors)
    }

    /// Whether no membership change is in progress.
    pub fn is_settled(&self) -> bool {
        let (prepare, accept) = (&self.prepare.acceptors, &self.accept.acceptors);
        let is_same = prepare.len() == accept.len() && prepare.iter().all(|id| accept.contains(id));
        is_same && self.held.is_empty()
    }

    /// A hash of the acceptors and quorum sizes. It is the XXH3 of the postcard encoding of the
    /// sorted IDs and the quorum size, first for the prepare phase and then for the accept phase.
    /// List order, the epoch, the addresses and `held` do not affect it. Acceptors store it, so
    /// its definition must never change.
    pub fn digest(&self) -> u64 {
        let canonical = [&self.prepare, &self.accept].map(|quorum| {
            let mut ids: Vec<&str> = quorum.acceptors.iter().map(|id| &*id.0).collect();
            ids.sort_unstable();
            (ids, quorum.size as u64)
        });
        let bytes = postcard::to_vec(&canonical).expect("encoding into memory cannot fail");
        xxhash_rust::xxh3::xxh3_64(&bytes)
    }

    /// Every acceptor of either list, once.
    pub fn acceptors(&self) -> impl Iterator<Item = &AcceptorId> {
        let only_accept =
            self.accept.acceptors.iter().filter(|id| !self.prepare.acceptors.contains(id));
        self.prepare.acceptors.iter().chain(only_accept)
    }

    pub(crate) fn has(&self, acceptor: &AcceptorId) -> bool {
        self.acceptors().any(|id| id == acceptor)
    }
}
