//! Which acceptors a proposer asks, and how many of them must agree.

mod error;
mod numbers;
mod step;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub use error::UnsafeConfiguration;
pub use step::ConfigurationStep;

/// The name of an acceptor in the deployment.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AcceptorId(pub SmolStr);

impl From<&str> for AcceptorId {
    fn from(name: &str) -> Self {
        AcceptorId(name.into())
    }
}

impl fmt::Display for AcceptorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for AcceptorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The version of a configuration. Acceptors keep the newest one they have
/// met and refuse requests that carry an older one.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

impl Epoch {
    /// That of the configuration that a cluster starts with.
    pub const FOUNDING: Epoch = Epoch(1);

    /// The one after this.
    pub fn next(self) -> Epoch {
        Epoch(self.0 + 1)
    }
}

/// Where an acceptor is, as the program understands it that connects to it. The
/// protocol passes it on with the configuration and never reads it.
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

    /// True when every pick of this quorum has an acceptor in common with
    /// every pick of the other: their sum is greater than the union.
    pub fn meets(&self, other: &Quorum) -> bool {
        let of_other = other.acceptors.iter().filter(|id| !self.acceptors.contains(id));
        self.size + other.size > self.acceptors.len() + of_other.count()
    }

    /// True when the quorum can no longer be met once `lost` will not agree.
    pub fn is_out_of_reach_without(&self, lost: &[AcceptorId]) -> bool {
        self.acceptors.iter().filter(|id| !lost.contains(id)).count() < self.size
    }
}

/// The most acceptors of a list: far more than a quorum of them could still be fast,
/// and few enough to compare each with each.
pub const MAX_ACCEPTORS: usize = 100;

/// What a proposer knows of its acceptors (CASPaxos §2.3: the prepare and the
/// accept phase may have lists and quorums of their own).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Configuration {
    /// The version of this configuration.
    pub epoch: Epoch,
    /// Who is asked to promise, and read.
    pub prepare: Quorum,
    /// Who is asked to accept.
    pub accept: Quorum,
    /// Accept quorums of earlier configurations that may be all that holds a
    /// value, until every key was rescanned.
    pub held: Vec<Quorum>,
    /// Where the acceptors are. Names that begin with `#` are not acceptors: they hold the
    /// [feature level](Self::feature_level) and the [index floor](Self::index_floor).
    pub addresses: BTreeMap<AcceptorId, AcceptorAddress>,
}

impl Configuration {
    /// One list for both phases, whose quorums must meet.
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

    /// Checks rule 11: every prepare quorum meets every accept quorum.
    ///
    /// For lists P, A and quorums p, a, the smallest overlap of the two picks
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
    #[doc(hidden)]
    pub fn is_quorum<'a>(&self, acceptors: impl IntoIterator<Item = &'a AcceptorId>) -> bool {
        let acceptors = Vec::from_iter(acceptors.into_iter().cloned());
        self.prepare.is_met_by(&acceptors) && self.accept.is_met_by(&acceptors)
    }

    /// True when no change of acceptors is under way.
    pub fn is_settled(&self) -> bool {
        let (prepare, accept) = (&self.prepare.acceptors, &self.accept.acceptors);
        let is_same = prepare.len() == accept.len() && prepare.iter().all(|id| accept.contains(id));
        is_same && self.held.is_empty()
    }

    /// A number by which configurations of the same acceptors and quorums are
    /// told from others: the XXH3 of, for the prepare and then the accept
    /// phase, the ids in ascending order and the size of the quorum, as
    /// postcard encodes them. The order of a list, the epoch, the addresses and
    /// the quorums that are held do not count. Acceptors store it, so it must
    /// never change.
    pub fn digest(&self) -> u64 {
        let canonical = [&self.prepare, &self.accept].map(|quorum| {
            let mut ids: Vec<&str> = quorum.acceptors.iter().map(|id| &*id.0).collect();
            ids.sort_unstable();
            (ids, quorum.size as u64)
        });
        let bytes = postcard::to_stdvec(&canonical).expect("encoding into memory cannot fail");
        xxhash_rust::xxh3::xxh3_64(&bytes)
    }

    /// Every acceptor of either list, once.
    pub fn acceptors(&self) -> impl Iterator<Item = &AcceptorId> {
        let only_accept =
            self.accept.acceptors.iter().filter(|id| !self.prepare.acceptors.contains(id));
        self.prepare.acceptors.iter().chain(only_accept)
    }
}

#[cfg(test)]
mod tests;
