//! `Age`, which numbers the garbage collections within and across epochs.

use serde::{Deserialize, Serialize};

use crate::configuration::Epoch;

/// The sequence number of a garbage collection of deleted registers.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
pub struct Age(pub u64);

impl Age {
    /// The age of the next collection in this epoch. It exceeds all ages of earlier epochs,
    /// because an acceptor that has left may have reached an age that the others never saw.
    pub fn next_in(self, epoch: Epoch) -> Age {
        Age(self.0.max(Age::before(epoch).0).saturating_add(1))
    }

    /// The age just before an epoch's first collection.
    pub(crate) fn before(epoch: Epoch) -> Age {
        Age(epoch.0.saturating_sub(1).saturating_mul(1 << 32))
    }
}
