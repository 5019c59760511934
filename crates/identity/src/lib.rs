//! The identity of a cluster and of its members' stores, shared by both protocols.
//!
//! `ClusterId` distinguishes clusters, and `generation` detects stale copies of a store. Each
//! protocol decides when a store begins its next generation. `FeatureLevel` and `RestoreMark` are
//! cluster-wide numbers that only rise. Start reading at `cluster.rs`.
//!
//! [`planted`] is here because every crate with planted bugs can depend on this one.

pub mod bootstrap_evidence;
mod cluster;
mod feature_level;
pub mod generation;
pub mod planted;
mod raise;
mod restore;
pub mod start;

pub use cluster::{BadClusterId, ClusterId, ClusterIdBuilder, Nonce, OwnCluster};
pub use feature_level::{FeatureLevel, LevelTooLow};
pub use raise::Raise;

/// The name of a replica, unique in its cluster for all time: the id of a
/// member that was removed is never used again.
pub type ReplicaId = u64;
pub use restore::mark::RestoreMark;
pub use restore::step::RestoreStep;
