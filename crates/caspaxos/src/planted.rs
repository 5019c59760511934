//! Bugs that the simulator plants to show that it finds them. Without the
//! feature `planted-bugs`, which only tests turn on, nothing can plant one.

use super::Lease;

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
    /// Registers are removed though no age was raised.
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
    /// An admission names no store, so a late duplicate admits an acceptor that lost its disk.
    AdmitsAnyStore,
    /// TTLs are timed without a margin for clock drift.
    IgnoresDrift,
    /// Expiry compares only the index, which a value that was never chosen may share.
    ExpiresByIndex,
    /// Expiry leaves a tombstone without an index, so the key's indices start over.
    ExpiryResetsIndex,
    /// Watched keys are not read again after a gap in a feed.
    IgnoresFeedGaps,
    /// A client's write is checked against the restore hold only when its node receives it.
    #[cfg(feature = "planted-bugs")]
    ChecksHoldOnReceipt,
    /// A batch is checked against the identity of its restore only when its node receives it.
    #[cfg(feature = "planted-bugs")]
    ChecksBatchOnReceipt,
    /// Expiry applies only to the version that was timed, not to those that kept its countdown.
    #[cfg(feature = "planted-bugs")]
    KeptWriteDefeatsExpiry,
    /// Expiry takes any lease with the same TTL for the one that was timed, even a renewal.
    #[cfg(feature = "planted-bugs")]
    RenewalKeepsCountdown,
    /// A sweep removes what each acceptor holds, although they disagree.
    #[cfg(feature = "planted-bugs")]
    SweepsWithoutAgreement,
    /// A sweep removes a tombstone whose index is above the floor.
    #[cfg(feature = "planted-bugs")]
    SweepsAnyIndex,
    /// An attempt that has outlived two watermarks is still settled as excluded.
    #[cfg(feature = "planted-bugs")]
    TrustsSweptLineage,
    /// A command takes a key for overdue without a margin for clock drift.
    #[cfg(feature = "planted-bugs")]
    OverdueIgnoresDrift,
    /// A peer's countdown is applied to whichever lease the key has by now.
    #[cfg(feature = "planted-bugs")]
    LearnsCountdownByKey,
    /// The wall clock that is furthest ahead decides whether a deadline has passed.
    #[cfg(feature = "planted-bugs")]
    TrustsOneClock,
    /// A withdrawn command is reported as failed, although an accept for it was sent.
    #[cfg(feature = "planted-bugs")]
    WithdrawalHidesAttempts,
    /// A repair begins while another is unfinished.
    #[cfg(feature = "planted-bugs")]
    RepairsTwoAtOnce,
    /// A corrupt store is wiped although the other acceptors are not a quorum.
    #[cfg(feature = "planted-bugs")]
    DiscardsLastCopy,
    /// A value counts whose tombstone was collected between the copies.
    #[cfg(feature = "planted-bugs")]
    RevivesCollectedKeys,
    /// An acceptor is confirmed by a witness that it knows to be a stale copy.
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
    /// An acceptor leaves for its repair although the others need a corrupt one for their quorum.
    #[cfg(feature = "planted-bugs")]
    CountsOnSuspects,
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

    /// Whether a round skips the check of the restore mark, for a batch or for another write.
    pub fn skips_restore_check(self, is_batch: bool) -> bool {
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
    pub fn expires(self, timed: Lease, current: Lease) -> bool {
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
