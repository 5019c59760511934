//! Bugs that the simulator plants to show that it finds them. Without the
//! feature `planted-bugs`, which only tests turn on, nothing can plant one.

use crate::register::annotation::Lease;

/// A known way to get a proposer or an acceptor wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// Against rule 7: a cached ballot is reused for another value after a round timed out.
    CachedPromiseSurvivesTimeout,
    /// Against rule 10: the first reply to a read is treated as the newest value.
    ReadsFromOne,
    /// Against rule 8: a command is applied again though an earlier attempt
    /// of it may have taken effect.
    ReappliesUnknown,
    /// A retried request is applied again, although the request table has it.
    ForgetsRequests,
    /// Cached promises survive a change of the configuration.
    CachedPromiseSurvivesConfiguration,
    /// Garbage collection removes registers without first fencing off older requests.
    CollectsWithoutAges,
    /// Registers are removed whatever they have promised.
    ForgetsPromises,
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
    /// A client's write is checked for an unfinished restore only on arrival, not in its round.
    #[cfg(feature = "planted-bugs")]
    ChecksHoldOnReceipt,
    /// A restore's batch is checked for belonging to the current restore only on arrival.
    #[cfg(feature = "planted-bugs")]
    ChecksBatchOnReceipt,
    /// Expiry spares a key that was rewritten with `Lifetime::Keep` after its timer started.
    #[cfg(feature = "planted-bugs")]
    KeptWriteDefeatsExpiry,
    /// Expiry deletes a key whose lease was renewed, if the new lease has the same TTL.
    #[cfg(feature = "planted-bugs")]
    RenewalKeepsCountdown,
    /// Garbage collection removes a key from each acceptor, although they hold different values.
    #[cfg(feature = "planted-bugs")]
    SweepsWithoutAgreement,
    /// Garbage collection removes a tombstone whose index is above the `TombstoneFloor`.
    #[cfg(feature = "planted-bugs")]
    SweepsAnyIndex,
    /// A write is applied again although garbage collection may have erased its earlier attempt.
    #[cfg(feature = "planted-bugs")]
    TrustsSweptLineage,
    /// A client's command expires its key without allowing a margin for clock drift.
    #[cfg(feature = "planted-bugs")]
    OverdueIgnoresDrift,
    /// A peer's report of a remaining TTL is applied even if the key now has a different lease.
    #[cfg(feature = "planted-bugs")]
    LearnsCountdownByKey,
    /// The wall clock that is furthest ahead decides whether a deadline has passed.
    #[cfg(feature = "planted-bugs")]
    TrustsOneClock,
    /// A command whose client has gone is reported as not applied, although its accept was sent.
    #[cfg(feature = "planted-bugs")]
    WithdrawalHidesAttempts,
    /// A repair begins while another is unfinished.
    #[cfg(feature = "planted-bugs")]
    RepairsTwoAtOnce,
    /// A corrupt store is wiped although the other acceptors are not a quorum.
    #[cfg(feature = "planted-bugs")]
    DiscardsLastCopy,
    /// A restart from old copies revives a deleted key whose tombstone the newer copies collected.
    #[cfg(feature = "planted-bugs")]
    RevivesCollectedKeys,
    /// A peer that is known to be a stale copy counts towards confirming an acceptor's store.
    #[cfg(feature = "planted-bugs")]
    TrustsOldWitness,
    /// The cluster resumes from copies although an acceptor has kept running with newer data.
    #[cfg(feature = "planted-bugs")]
    ResumesBesideRunningAcceptor,
    /// Self-repair overwrites a store without a safety copy.
    #[cfg(feature = "planted-bugs")]
    OverwritesWithoutCopy,
    /// Any peer that cannot call a node's acceptor keeps that node unready.
    #[cfg(feature = "planted-bugs")]
    AnyPeerVetoesReadiness,
    /// An acceptor leaves to be repaired although the remaining quorum includes a corrupt one.
    #[cfg(feature = "planted-bugs")]
    CountsOnSuspects,
    /// An acceptor serves although its store has discarded a torn tail.
    #[cfg(feature = "planted-bugs")]
    TrustsTornStore,
    /// A prefix watch counts as current if it waits just above the highest index of the keys.
    #[cfg(feature = "planted-bugs")]
    GuessesWatcherIsCurrent,
}

/// Whether a bug is planted. It is for variants that exist only with the `planted-bugs` feature.
macro_rules! is_planted {
    ($planted:expr, $bug:ident) => {{
        #[cfg(feature = "planted-bugs")]
        let bug = Some($crate::Bug::$bug);
        #[cfg(not(feature = "planted-bugs"))]
        let bug = None;
        bug.is_some_and(|bug| $planted.is(bug))
    }};
}
pub(crate) use is_planted;

/// The bug that is planted in a proposer or an acceptor, if one is.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Planted {
    #[cfg(feature = "planted-bugs")]
    bug: Option<Bug>,
}

impl Planted {
    /// Whether this bug is planted.
    pub fn is(self, bug: Bug) -> bool {
        #[cfg(feature = "planted-bugs")]
        return self.bug == Some(bug);
        #[cfg(not(feature = "planted-bugs"))]
        {
            let _ = bug;
            false
        }
    }

    /// Whether a round skips the check for an unfinished restore. `is_batch` is true if the write
    /// comes from the restore itself.
    pub(crate) fn skips_restore_check(self, is_batch: bool) -> bool {
        #[cfg(feature = "planted-bugs")]
        return self.is(if is_batch {
            Bug::ChecksBatchOnReceipt
        } else {
            Bug::ChecksHoldOnReceipt
        });
        #[cfg(not(feature = "planted-bugs"))]
        {
            let _ = is_batch;
            false
        }
    }

    /// Whether the timer of the lease `timed` may delete a key that has the lease `current`.
    pub(crate) fn expires(self, timed: Lease, current: Lease) -> bool {
        #[cfg(feature = "planted-bugs")]
        match self.bug {
            Some(Bug::KeptWriteDefeatsExpiry) => return timed == current,
            Some(Bug::RenewalKeepsCountdown) => return timed.ttl() == current.ttl(),
            _ => {}
        }
        timed.countdown() == current.countdown()
    }

    /// Plants a bug.
    #[cfg(feature = "planted-bugs")]
    pub fn plant(&mut self, bug: Bug) {
        self.bug = Some(bug);
    }
}
