//! The interface through which the v2 API reads, writes and watches on either protocol.

use futures::future::LocalBoxFuture;
use identity::RestoreMark;
use kv::v2::{Error, Event, Failure, Indexed, Listing, Node, Page, PageRequest, Watch, Write};
use kv::{Consistency, Key, KeyListing, RequestError, Scope};

use crate::limits::admission::Admission;
use crate::v2::subscription::Sink;

/// The eventual result of a request. A write whose future is dropped may still take effect.
pub type Reply<'a, T> = LocalBoxFuture<'a, Result<Indexed<T>, Failure>>;

/// Counts of keys with a time to live.
#[derive(Clone, Copy, Default)]
pub struct TtlCounts {
    /// Keys and directories whose TTL this node tracks.
    pub tracked: u64,
    /// Expiries that this node has applied (Raft) or proposed successfully (CASPaxos).
    pub expired: u64,
}

/// The keys of a cluster, with TTLs, directories and watches.
pub trait Keyspace: Send + Sync {
    /// Whether this node knows that the cluster's feature level permits this interface. Until then,
    /// only requests that one `kv::Command` can express are served. Called for every request.
    fn is_enabled(&self) -> bool;

    /// Applies a write, and returns the v2 event that describes the change.
    fn write(&self, write: Write, admission: Admission) -> Reply<'_, Event>;

    /// Applies a restore's writes to distinct keys, and returns the error of each, if it has one.
    /// After an unknown outcome, any of them may have been applied. `run` identifies the restore;
    /// writes are applied only while it is still the current restore state of the cluster.
    fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
        admission: Admission,
    ) -> Reply<'_, Vec<Option<Error>>>;

    /// Like `load`, for an import or a merge into the v3 keyspace. Returns the written key count.
    fn import(
        &self,
        run: RestoreMark,
        import: mvcc::Proposal,
        admission: Admission,
    ) -> Reply<'_, u64>;

    /// The cluster's restore state as this node knows it. Called for every request.
    fn restore_mark(&self) -> RestoreMark;

    /// Reads the key `key`, or the stored directory of that name if there is no such key.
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

    /// Lists the live records under a prefix, without directories or TTLs. It works at every
    /// feature level.
    fn list_records(
        &self,
        prefix: String,
        scope: Scope,
        consistency: Consistency,
        admission: Admission,
    ) -> LocalBoxFuture<'_, Result<KeyListing, RequestError>>;

    /// Lists part of a directory. It works at every feature level.
    fn page(
        &self,
        request: PageRequest,
        consistency: Consistency,
        admission: Admission,
    ) -> Reply<'_, Page>;

    /// Starts a watch, and resolves once no later change can be missed.
    fn watch(&self, watch: Watch, sink: Sink) -> Reply<'_, ()>;

    /// Counts for the metrics. Must not block.
    fn ttl_counts(&self) -> TtlCounts;
}
