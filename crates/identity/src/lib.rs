//! What tells a member of this cluster from all others: the id of the cluster, and
//! the generation of the member's store. When a store begins its next generation, each
//! protocol says for itself. Also the numbers that all members share, such as the feature level.

mod cluster;
mod feature_level;
pub mod generation;
mod raise;
#[doc(hidden)]
pub mod reasons;
mod restore_mark;
mod restore_step;
#[doc(hidden)]
pub mod signs;
#[doc(hidden)]
pub mod start;

pub use cluster::{BadClusterId, ClusterId, Founding, Nonce, OwnCluster};
pub use feature_level::{FeatureLevel, LevelTooLow};
pub use raise::Raise;

/// The name of a replica, unique in its cluster for all time: the id of a
/// member that was removed is never used again.
pub type ReplicaId = u64;
pub use restore_mark::RestoreMark;
pub use restore_step::RestoreStep;
