//! Bugs that the simulator plants to show that it finds them. They have no effect without the
//! `planted-bugs` feature, which only tests enable.

/// A way to break the guarantees of watches and leases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// Installing a snapshot rewinds a watcher that was ahead of its member (etcd issue 15271).
    SnapshotRewindsWatchers,
    /// Events that a slow stream has not yet received are dropped (etcd issue 17529).
    SlowStreamLosesEvents,
    /// A restart derives the revision from the versions that compaction left (etcd issue 17780).
    RestartLowersRevision,
    /// Compaction drops the deletes at the compacted revision (etcd issues 18089 and 19179).
    CompactionDropsDeletes,
    /// A progress request is answered before earlier events have been sent (etcd issue 15220).
    EarlyProgress,
    /// A renewal is acknowledged, but the previous countdown continues.
    RenewalKeepsDeadline,
    /// Leases are counted down while there is no quorum to renew them.
    OutagesCountAgainstLeases,
    /// Every new leader delays the expiry of all leases for a while, however overdue they are.
    ElectionsKeepLeases,
    /// A response with old events has the newest revision in its header, as in etcd.
    HeaderOvertakesBacklog,
    /// A failed Lock call deletes its lock key only if it knows that its put was applied.
    ForgetsUnknownLockPut,
    /// A failed Lock call deletes the lock key through which an earlier call holds the lock.
    WithdrawsHeldLock,
    /// The second attempt of a renewal is answered from the member's own state.
    RetriesRenewalLocally,
}

pub fn is_planted(planted: Option<Bug>, bug: Bug) -> bool {
    cfg!(feature = "planted-bugs") && planted == Some(bug)
}
