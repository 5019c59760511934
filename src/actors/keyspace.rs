//! The interface through which the v2 API reads, writes and watches on either protocol.

use std::time::Duration;

use futures::future::LocalBoxFuture;

use super::permit::Permit;
use super::registers::RegisterOperation;
use super::subscription::Sink;
use crate::caspaxos::Leases;
use crate::identity::{FeatureLevel, RestoreMark};
use crate::kv::v2::{
    Error, Event, Failure, Indexed, Listing, Node, Page, PageRequest, Watch, Write,
};
use crate::kv::{Consistency, Key, Outcome, Refusal};

/// The eventual result of a request. A write whose future is dropped may still take effect.
pub(crate) type Reply<'a, T> = LocalBoxFuture<'a, Result<Indexed<T>, Failure>>;

/// What an admitted request may use.
pub(crate) struct Admission {
    /// How long the client waits.
    pub timeout: Duration,
    /// Held until the work is done.
    pub permit: Permit,
    /// As in [`Watch::connection`]; set for listings only.
    pub connection: u64,
}

/// Counts of keys with a time to live.
#[derive(Clone, Copy, Default)]
pub(crate) struct TtlCounts {
    /// Keys and directories whose TTL this node tracks.
    pub tracked: u64,
    /// Expiries that this node has applied (Raft) or proposed successfully (CASPaxos).
    pub expired: u64,
}

/// The keys of a cluster, with TTLs, directories and watches.
pub(crate) trait Keyspace: Send + Sync {
    /// Whether this node knows that the cluster's feature level permits all this. Until then
    /// plain requests run as commands on single keys. Called for every request.
    fn is_enabled(&self) -> bool;

    /// Applies a write.
    fn write(&self, write: Write, admission: Admission) -> Reply<'_, Event>;

    /// Applies writes to distinct keys, and returns the errors of those that were rejected. If it
    /// fails with an unknown outcome, any of them may have been applied. None is applied once
    /// the restore mark has risen above `run`.
    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Error>>;

    /// Likewise for an import or a merge into the v3 keyspace. Returns the number of written keys.
    fn import(
        &self,
        run: RestoreMark,
        import: mvcc::Proposal,
        admission: Admission,
    ) -> Reply<'_, u64>;

    /// The restore mark as this node knows it. Called for every request.
    fn restore_mark(&self) -> RestoreMark;

    /// Reads the key of this name, or else the stored directory.
    fn get(
        &self,
        key: Key,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Option<Node>>;

    /// Lists a directory. Unless `recursive`, the contents of stored subdirectories may be
    /// omitted.
    fn list(
        &self,
        name: String,
        recursive: bool,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Listing>;

    /// Lists part of a directory. It works at every feature level.
    fn page(
        &self,
        request: PageRequest,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Page>;

    /// Starts a watch, and resolves once no later change can be missed.
    fn watch(&self, watch: Watch, sink: Sink) -> Reply<'_, ()>;

    /// Counts for the metrics. Must not wait.
    fn ttl_counts(&self) -> TtlCounts;

    /// The same keys as registers; `None` on Raft.
    fn registers(&self) -> Option<&dyn Registers> {
        None
    }
}

/// The registers of a cluster, through the proposers of this node.
pub(crate) trait Registers {
    /// The feature level as this node knows it. Called for every request.
    fn feature_level(&self) -> FeatureLevel;

    /// The time in milliseconds since 1970 that a majority's clocks have reached, if known.
    fn unix_ms(&self) -> Option<i64>;

    /// Reads from a quorum without a permit, and so learns the feature level and the restore mark.
    fn catch_up(&self) -> LocalBoxFuture<'_, Result<(), Refusal>>;

    /// Runs an operation. It may take effect even if the future is dropped.
    fn run(
        &self,
        key: Key,
        operation: RegisterOperation,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<(Outcome, Leases), Refusal>>;
}
