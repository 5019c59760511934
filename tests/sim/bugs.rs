//! Every bug that a test can plant. The product's code asks for one with `is_planted!(Name)`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use identity::planted::{Planted, plant};

macro_rules! bugs {
    ($($(#[$description:meta])* $name:ident,)*) => {
        /// A deliberate mistake, which shows that the tests would find a real one.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Bug {
            $($(#[$description])* $name,)*
        }

        const NAMES: &[(Bug, &str)] = &[$((Bug::$name, stringify!($name))),*];
    };
}

impl Bug {
    /// Plants the bug in all nodes of this thread, until the result is dropped.
    pub fn plant(self) -> Planted {
        plant(NAMES[self as usize].1)
    }
}

bugs! {
    // These bugs exist in both protocols. No run has both.

    /// A retried request is applied again, although the request table has it.
    ForgetsRequests,
    /// A client's write is checked for an unfinished restore only by the node that receives it.
    ChecksHoldOnReceipt,
    /// A restore's batch is checked for belonging to the current restore only on arrival.
    ChecksBatchOnReceipt,
    /// On CASPaxos, a repair begins while another is unfinished. On Raft, members with new stores
    /// count towards the quorum that admits them.
    RepairsTwoAtOnce,
    /// A corrupt store is discarded although the intact other members are not a quorum.
    DiscardsLastCopy,

    // These bugs are in CASPaxos.

    /// Against rule 7: a cached ballot is reused for another value after a round timed out.
    CachedPromiseSurvivesTimeout,
    /// Against rule 10: the first reply to a read is treated as the newest value.
    ReadsFromOne,
    /// Against rule 8: a command is applied again though an earlier attempt
    /// of it may have taken effect.
    ReappliesUnknown,
    /// A proposer in a key's line waits for later tickets too, so rivals wait for each other.
    WaitsForLaterTickets,
    /// The promise that a rival's accept carries counts as a ticket, although it may never be used.
    WaitsForCachedPromise,
    /// Cached promises survive a change of the configuration.
    CachedPromiseSurvivesConfiguration,
    /// Garbage collection removes registers without first fencing off older requests.
    CollectsWithoutAges,
    /// Registers are removed whatever they have promised.
    ForgetsPromises,
    /// A removed acceptor is wiped before the others have rescanned without it.
    WipesBeforeRescan,
    /// A removed acceptor is admitted again with the registers that it had.
    ReadmitsWithRegisters,
    /// An absent acceptor is retired while another one is.
    RetiresTwoAtOnce,
    /// A proposer retires an acceptor that it cannot reach, although another node collects.
    RetiresUnreached,
    /// A node that does not respond is no longer offered to clients.
    ForgetsSilentNodes,
    /// Another cluster's node is offered to clients, because it has taken over a peer address.
    ListsStrangers,
    /// Configuration steps that hide chosen values are allowed.
    HidesValues,
    /// Against rule 1: an acceptor grants the ballot that it has promised already.
    GrantsEqual,
    /// Against rule 3: a prepare is answered before the promise is durable.
    PromiseNotDurable,
    /// An acceptor serves callers of any epoch.
    IgnoresEpochs,
    /// An acceptor serves callers of any cluster.
    IgnoresClusters,
    /// Rejected callers raise the acceptor's epoch.
    StrangersRaiseFence,
    /// An admission omits the store's nonce, so a late duplicate admits an acceptor's new disk.
    AdmitsAnyStore,
    /// TTLs are timed without a margin for clock drift.
    IgnoresDrift,
    /// Expiry compares only the index, which a value that was never chosen may share.
    ExpiresByIndex,
    /// Expiry leaves a tombstone without an index, so the key's indices start over.
    ExpiryResetsIndex,
    /// Watched keys are not read again after a gap in a feed.
    IgnoresFeedGaps,
    /// Expiry spares a key that was rewritten with `Lifetime::Keep` after its timer started.
    KeptWriteDefeatsExpiry,
    /// Expiry deletes a key whose lease was renewed, if the new lease has the same TTL.
    RenewalKeepsCountdown,
    /// Garbage collection removes a key from each acceptor, although they hold different values.
    SweepsWithoutAgreement,
    /// Garbage collection removes a tombstone whose index is above the `TombstoneFloor`.
    SweepsAnyIndex,
    /// A write is applied again although garbage collection may have erased its earlier attempt.
    TrustsSweptLineage,
    /// A client's command expires its key without allowing a margin for clock drift.
    OverdueIgnoresDrift,
    /// A peer's report of a remaining TTL is applied even if the key now has a different lease.
    LearnsCountdownByKey,
    /// The wall clock that is furthest ahead decides whether a deadline has passed.
    TrustsOneClock,
    /// A command whose client has gone is reported as not applied, although its accept was sent.
    WithdrawalHidesAttempts,
    /// A restart from old copies revives a deleted key whose tombstone the newer copies collected.
    RevivesCollectedKeys,
    /// A peer that is known to be a stale copy counts towards confirming an acceptor's store.
    TrustsOldWitness,
    /// The cluster resumes from copies although an acceptor has kept running with newer data.
    ResumesBesideRunningAcceptor,
    /// Self-repair overwrites a store without a safety copy.
    OverwritesWithoutCopy,
    /// Any peer that cannot call a node's acceptor keeps that node unready.
    AnyPeerVetoesReadiness,
    /// An acceptor leaves to be repaired although the remaining quorum includes a corrupt one.
    CountsOnSuspects,
    /// An acceptor serves although its store has discarded a torn tail.
    TrustsTornStore,
    /// A prefix watch counts as current if it waits just above the highest index of the keys.
    GuessesWatcherIsCurrent,
    /// A store opens although another acceptor has written it.
    AcceptorTrustsDirectory,

    // These bugs are in Raft.

    /// A vote is granted before it is durable. After a crash, the voter votes twice in one term.
    VoteNotDurable,
    /// The last leader serves reads without confirming that it still leads.
    ReadWithoutReadIndex,
    /// The applied index is written separately from the data: a crash between the two applies
    /// entries twice.
    AppliedIndexApart,
    /// A snapshot is installed on arrival, even over a newer applied state.
    SnapshotOverNewerState,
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
    /// The leader and any follower count as a quorum for that follower's reads.
    AnyFollowerIsQuorum,
    /// A read index counts as committed, even the first entry of a new term.
    CommitsReadIndex,
    /// A follower commits entries that came from an earlier leader. openraft rejects that too.
    CommitsEarlierLog,
    /// A follower commits by position although its log now comes from a later term's leader.
    CommitsLaterLog,
    /// A follower reports a snapshot as installed without checking that its log covers it.
    SkipsSnapshot,
    /// The conflict of a message that overtook its predecessor is reported to openraft.
    ReportsEarlyConflicts,
    /// A waiting message without entries is still sent, although newer messages have replaced it.
    /// A unit test of `raft` finds this bug.
    SendsOlderMessage,
    /// A member with a new store participates before a leader has readmitted it.
    VotesBeforeAdmission,
    /// A leader admits a member by relying on the vote of that member's previous incarnation.
    CountsOldVote,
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

    // These bugs are in v3's keyspace, watches and leases.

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

    // These bugs are in the Redis API.

    /// A script's new TTL applies even if the key has changed since the script compared its token.
    ExtendsAnyLock,
    /// An absolute deadline is stored as a plain TTL.
    ForgetsDeadlines,
    /// A command whose outcome is unknown is reported as failed.
    HidesUnknownCommits,
    /// A batch is evaluated again for its replies, although a request has been canceled since.
    ForgetsEvaluations,
    /// A transaction commits even if its watched key has changed.
    IgnoresWatch,
    /// A late write is canceled even if it gives its key the first TTL, so the key never expires.
    DropsFirstTtl,
    /// A late write that gives a key its first TTL applies even to another client's newer value.
    GivesFirstTtlToAnyValue,
    /// A lock is released although an earlier write of the connection has an unknown outcome.
    ReleasesAfterUnknown,
    /// A command that might have been a renewal passes earlier writes, whatever it turns out to do.
    PassesWithAnyEffect,
    /// A fencing token is read in the batch that acquires the lock, before that write has an index.
    TokenIgnoresEarlierWrites,
    /// A release and an acquisition with the same value in one batch are stored as a renewal.
    ReacquisitionKeepsToken,

    // These bugs are in the storage engine. Its own simulated tests find them.

    /// A frame is synced before it is written.
    SyncBeforeWrite,
    /// The next frame is written before this one is durable.
    NextFrameTooEarly,
    /// A segment is removed before what was moved out of it is durable.
    RemovedTooEarly,
    /// An index file is completed before the changes that replaced its omitted puts are durable.
    IndexedTooEarly,
    /// A recycled file becomes a new segment before the zeros written over it are durable.
    SpareNotSynced,
    /// The directory is not synced when a segment is made.
    DirectoryNotSynced,
    /// A frame that lacks sectors is treated as corrupt, and a corrupt frame as a torn write.
    TornRuleInverted,
    /// Startup does not rewrite the last frame, although that frame's sync may have failed.
    LastFrameNotWrittenAgain,
    /// Recovery does not check that a frame follows the previous one by number and checksum.
    ChainNotChecked,
    /// A segment's deletes are dropped although older segments remain.
    DeletesDropped,
    /// A segment is removed before the name of its deletes file is durable.
    DeletesNotSynced,
    /// Startup rewrites the only intact slot of the manifest.
    IntactSlotRewritten,
    /// The bytes that a record refers to are not verified.
    ReferenceNotChecked,
}

/// The names that the code below a directory passes to `is_planted!`.
fn names_in(directory: &Path) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            names.extend(names_in(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            let calls = source.split("is_planted!(").skip(1);
            names.extend(calls.map(|call| call.split(')').next().unwrap().trim().to_owned()));
        }
    }
    names
}

#[test]
fn the_source_and_the_list_name_the_same_bugs() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let used = &names_in(&root.join("crates")) | &names_in(&root.join("src"));
    let listed = BTreeSet::from_iter(NAMES.iter().map(|(_, name)| name.to_string()));
    assert_eq!(&used - &listed, BTreeSet::new(), "these bugs are not listed");
    assert_eq!(&listed - &used, BTreeSet::new(), "no code asks for these bugs");
}

#[test]
fn a_bug_is_gone_after_a_run_that_panics() {
    let ran = std::panic::catch_unwind(|| {
        let _planted = Bug::ReadsFromOne.plant();
        assert!(!identity::is_planted!(ReadsFromOne), "the run trips over its bug");
    });
    assert!(ran.is_err() && !identity::is_planted!(ReadsFromOne));
}
