//! Bugs that the simulator plants to show that it finds them. Without the
//! feature `planted-bugs`, which only tests turn on, none has any effect.

use std::cell::Cell;

/// A way to break the invariants of this crate, each taken from a real system.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A vote is granted before it is durable. After a crash, the voter votes twice in one term.
    VoteNotDurable,
    /// The last leader serves reads without confirming that it still leads.
    ReadWithoutReadIndex,
    /// The applied index is written separately from the data: a crash between the two applies
    /// entries twice.
    AppliedIndexApart,
    /// A snapshot is installed on arrival, even over a newer applied state.
    SnapshotOverNewerState,
    /// A retried request is applied again, although it is in the key's request table.
    ForgetsRequests,
    /// A leader keeps sending heartbeats although no quorum receives them, so the followers that do
    /// receive them elect no other leader (openraft before its `quorum_loss_probe_interval`).
    HeartbeatsWithoutQuorum,
    /// A leader keeps leading although its followers cannot call it.
    LeadsUnreachable,
    /// A replica participates although its data is an older copy.
    OldCopyIsLetIn,
    /// A replica participates although its data is gone.
    EmptiedMemberIsLetIn,
    /// A replica serves members of another cluster.
    OtherClusterIsServed,
    /// A full replica rejects all entries, even the first of a new leader, which reads wait for.
    FullDisksEndReads,
    /// A replica that restarts treats the TTLs on its disk as elapsed.
    RestartEndsTtls,
    /// A refresh is acknowledged, but the previous countdown continues.
    RefreshKeepsDeadline,
    /// The index falls back when a key expires, as if it were derived from the live keys.
    ExpiryFreesIndices,
    /// Watchers are not notified that a snapshot has skipped changes.
    SnapshotBypassesWatchers,
    /// A bug in etcd v3's store, watches or leases.
    V3(mvcc::Bug),
    /// Only the member that receives a client's write checks whether a restore blocks it.
    #[cfg(feature = "planted-bugs")]
    ChecksHoldOnReceipt,
    /// Only the member that receives a restore's batch checks that the restore is still running.
    #[cfg(feature = "planted-bugs")]
    ChecksBatchOnReceipt,
    /// A bug in what a follower concludes from a reply of the leader.
    #[cfg(feature = "planted-bugs")]
    Reply(ReplyBug),
}

/// A bug in how the leader's reply to a follower stands in for a heartbeat (see `lib.rs`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplyBug {
    /// The leader and any follower count as a quorum for that follower's reads.
    AnyFollowerIsQuorum,
    /// A read index counts as committed, even the first entry of a new term.
    CommitsReadIndex,
    /// A follower commits entries that came from an earlier leader. openraft rejects that too.
    CommitsEarlierLog,
    /// A follower commits by position although its log now comes from a later term's leader.
    CommitsLaterLog,
}

/// Further planted bugs, mostly in repair, failover and the departures from openraft. [`Bug`]
/// cannot be extended, so these are planted in all replicas of a thread.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShortcutBug {
    /// A follower reports a snapshot as installed without checking that its log covers it.
    SkipsSnapshot,
    /// The conflict of a message that overtook its predecessor is reported to openraft.
    ReportsEarlyConflicts,
    /// A waiting message without entries is still sent, although newer messages have replaced it.
    SendsOlderMessage,
    /// A member with a new store participates before a leader has readmitted it.
    VotesBeforeAdmission,
    /// A leader admits a member by relying on the vote of that member's previous incarnation.
    CountsOldVote,
    /// Members with new stores count towards the quorum that admits them.
    RepairsTwoAtOnce,
    /// A store is set aside although no quorum of the others has confirmed that it is intact.
    DiscardsLastCopy,
    /// A member participates immediately after truncating an incomplete write from its log.
    TrustsTornTail,
    /// An empty member bootstraps although a cluster calls it.
    IgnoresCallers,
    /// A member compares only indices with its leader, and no histories with its peers.
    IgnoresForks,
    /// A member does not check who responds at its registered URL.
    TrustsDirectory,
    /// A leader admits a member without verifying the store that it will copy.
    CopiesUnverifiedStore,
    /// A follower forwards a write again before its log shows that the first attempt is lost.
    ResendsEarly,
    /// A follower mistakes other followers' write IDs in an entry for its own.
    ClaimsOthersWrites,
    /// A follower considers a write lost although a snapshot may cover it.
    OverlooksSnapshots,
    /// A follower grants a pre-vote without checking that its leader is gone.
    TrustsOneWitness,
    /// A member campaigns although it has just granted a pre-vote to a lower ID.
    CampaignsBesideRival,
    /// A leader keeps the size and the deadline of its messages, however often they time out.
    IgnoresBandwidth,
    /// A distant leader confirms a read with the first reply, even one that names a later term.
    CountsAnyReply,
    /// An empty member follows any cluster that lists its URL.
    TrustsAnyCaller,
    /// A member that is to become a voter is ready before it votes.
    IsReadyBeforeVoting,
    /// A leader hands over to a member that fewer members can reach.
    IgnoresReach,
    /// A member's priority takes effect without backoff after a failure.
    ForgetsFailures,
    /// A leader reports that it has revoked the IDs of writes, but still appends them.
    IgnoresRevocations,
    /// A leader expires leases although no member can call it to renew them.
    ExpiresUncalled,
    /// A leader expires leases if one voter can call it, although no quorum can.
    TrustsOneCaller,
    /// A leader that no quorum can call appends the expiries that a follower proposes.
    TrustsForwardedExpiries,
    /// A leader starts a transfer however far its successor lags, and never gives it up.
    TransfersBlindly,
    /// A leader stays although another voter could serve members that are partitioned from it.
    StrandsFollowers,
    /// A leader keeps leading however often it has lost and regained its quorum.
    AlwaysResumes,
    /// A stale store is deleted after its repair, like a corrupt one.
    DeletesStaleStores,
    /// A stale member resumes from copies although that overwrites entries which only it holds.
    ResumesOverOwnEntries,
    /// No disk space is reserved for deletes, and no delete is ever delayed for lack of space.
    DeletesAreFree,
    /// A response counts against its own memory limit, but not against the shared pool.
    SkipsPool,
    /// The compaction mode `fit` discards history when other programs cause a shortage on one host.
    FitsAlone,
    /// A leader that keeps losing its quorum stays silent for eight election timeouts, whether or
    /// not another member can be elected.
    FallsSilentForNobody,
}

thread_local! {
    static SHORTCUT_BUG: Cell<Option<ShortcutBug>> = const { Cell::new(None) };
}

impl ShortcutBug {
    /// Replaces the bug of this thread.
    pub fn plant(bug: Option<Self>) {
        SHORTCUT_BUG.set(bug);
    }

    /// Whether this bug is active on this thread.
    pub fn is_planted(self) -> bool {
        cfg!(feature = "planted-bugs") && SHORTCUT_BUG.get() == Some(self)
    }
}

impl Bug {
    /// The bug to plant in the v3 components.
    pub fn v3(self) -> Option<mvcc::Bug> {
        if let Bug::V3(bug) = self { Some(bug) } else { None }
    }
}

/// Whether a test has planted this bug.
pub fn is_planted(planted: Option<Bug>, bug: Bug) -> bool {
    cfg!(feature = "planted-bugs") && planted == Some(bug)
}

/// Like [`is_planted`], for a `ReplyBug`.
pub fn has_reply_bug(planted: Option<Bug>, bug: ReplyBug) -> bool {
    #[cfg(feature = "planted-bugs")]
    return planted == Some(Bug::Reply(bug));
    #[cfg(not(feature = "planted-bugs"))]
    {
        let _ = (planted, bug);
        false
    }
}

/// Whether a replica skips the check of the restore mark, for a batch or for another write.
pub fn skips_restore_check(planted: Option<Bug>, is_batch: bool) -> bool {
    #[cfg(feature = "planted-bugs")]
    return planted
        == Some(if is_batch { Bug::ChecksBatchOnReceipt } else { Bug::ChecksHoldOnReceipt });
    #[cfg(not(feature = "planted-bugs"))]
    {
        let _ = (planted, is_batch);
        false
    }
}
