//! Store versions, which reveal that an acceptor runs on a stale copy of its store.

use identity::generation::{Claim, Generation};
use serde::{Deserialize, Serialize};

use crate::configuration::Epoch;

/// Identifies an acceptor's store and its generation. Several stores may use one acceptor name in
/// succession, and each may have stale copies.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
pub struct StoreVersion {
    /// The epoch in which the store was admitted to the cluster.
    pub epoch: Epoch,
    /// The generation of the store.
    pub generation: Generation,
}

/// An acceptor's report about its store, for the other acceptors to record.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct StoreClaim {
    /// The epoch in which the acceptor was admitted.
    pub epoch: Epoch,
    /// The store's generation, and the tags of its earlier attempts to begin that generation.
    pub claim: Claim,
}

/// Builds the report of a serving store, which has no earlier attempts at its generation to list.
impl From<StoreVersion> for StoreClaim {
    fn from(StoreVersion { epoch, generation }: StoreVersion) -> Self {
        StoreClaim { epoch, claim: Claim { generation, tried: Vec::new() } }
    }
}

impl StoreVersion {
    /// An upper bound on its size in a message.
    pub const MAX_BYTES: usize = 32;
}

impl StoreClaim {
    /// An upper bound on the encoded size of the report's list of tags, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        self.claim.tried.len() * 10
    }

    /// The version that the other acceptors record.
    pub fn store_version(&self) -> StoreVersion {
        StoreVersion { epoch: self.epoch, generation: self.claim.generation }
    }

    /// Whether the store has everything that the acceptor had promised and accepted at the version
    /// `known`. If not, it is a stale copy, or it predates the acceptor's removal and readmission.
    pub fn continues(&self, known: StoreVersion) -> bool {
        let is_same = self.epoch == known.epoch;
        self.epoch > known.epoch || (is_same && self.claim.continues(known.generation))
    }
}
