//! The bugs that a world can have planted, and what shows them.

use super::parameters::Focus;
use crate::bugs::Bug;

/// What is wrong in the world.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flaw {
    Nothing,
    /// A bug of the proposer.
    Proposer(Bug),
    /// A bug of the acceptors.
    Acceptor(Bug),
    /// Proposers restart with the same incarnation and count from zero.
    ReusesBallots,
    /// Both of the above.
    AcceptorAndReusesBallots(Bug),
    /// Acceptors serve whatever generation their store is of.
    IgnoresGenerations,
    /// An acceptor that crashed comes back without its registers, and is taken
    /// for the one that it was.
    ComesBackEmpty,
    /// The operator says that every key was rescanned, and rescans none.
    RescansNothing,
    /// The operator rescans one key of all.
    RescansOneKey,
    /// A bug of the Redis API.
    Redis(Bug),
    /// A bug of self-repair.
    Repairer(Bug),
    /// A repaired acceptor promises without a rescan.
    VotesBeforeFetching,
    /// A bug of the acceptors, amid repairs.
    DuringRepairs(Bug),
}

impl Flaw {
    /// All of them.
    pub const ALL: [Flaw; 52] = [
        Flaw::Repairer(Bug::RepairsTwoAtOnce),
        Flaw::Repairer(Bug::DiscardsLastCopy),
        Flaw::VotesBeforeFetching,
        Flaw::DuringRepairs(Bug::IgnoresEpochs),
        Flaw::Proposer(Bug::CachedPromiseSurvivesTimeout),
        Flaw::Proposer(Bug::ReadsFromOne),
        Flaw::Proposer(Bug::ReappliesUnknown),
        Flaw::Proposer(Bug::ForgetsRequests),
        Flaw::Proposer(Bug::CachedPromiseSurvivesConfiguration),
        Flaw::Proposer(Bug::CollectsWithoutAges),
        Flaw::Proposer(Bug::ForgetsPromises),
        Flaw::Proposer(Bug::SweepsWithoutAgreement),
        Flaw::Proposer(Bug::SweepsAnyIndex),
        Flaw::Proposer(Bug::TrustsSweptLineage),
        Flaw::Proposer(Bug::HidesValues),
        Flaw::Proposer(Bug::AdmitsAnyStore),
        Flaw::Proposer(Bug::IgnoresDrift),
        Flaw::Proposer(Bug::ExpiresByIndex),
        Flaw::Proposer(Bug::ExpiryResetsIndex),
        Flaw::Proposer(Bug::KeptWriteDefeatsExpiry),
        Flaw::Proposer(Bug::RenewalKeepsCountdown),
        Flaw::Proposer(Bug::OverdueIgnoresDrift),
        Flaw::Proposer(Bug::LearnsCountdownByKey),
        Flaw::Proposer(Bug::IgnoresFeedGaps),
        Flaw::Proposer(Bug::GuessesWatcherIsCurrent),
        Flaw::Proposer(Bug::ChecksHoldOnReceipt),
        Flaw::Proposer(Bug::ChecksBatchOnReceipt),
        Flaw::Nothing,
        Flaw::Acceptor(Bug::PromiseNotDurable),
        Flaw::Acceptor(Bug::GrantsEqual),
        Flaw::ReusesBallots,
        Flaw::AcceptorAndReusesBallots(Bug::GrantsEqual),
        Flaw::Acceptor(Bug::IgnoresEpochs),
        Flaw::Acceptor(Bug::IgnoresClusters),
        Flaw::IgnoresGenerations,
        Flaw::Acceptor(Bug::StrangersRaiseFence),
        Flaw::ComesBackEmpty,
        Flaw::RescansNothing,
        Flaw::RescansOneKey,
        Flaw::Redis(Bug::HidesUnknownCommits),
        Flaw::Redis(Bug::ForgetsEvaluations),
        Flaw::Redis(Bug::IgnoresWatch),
        Flaw::Redis(Bug::DropsFirstTtl),
        Flaw::Redis(Bug::ReleasesAfterUnknown),
        Flaw::Redis(Bug::PassesWithAnyEffect),
        Flaw::Redis(Bug::ForgetsDeadlines),
        Flaw::Redis(Bug::ExtendsAnyLock),
        Flaw::Redis(Bug::GivesFirstTtlToAnyValue),
        Flaw::Redis(Bug::TokenIgnoresEarlierWrites),
        Flaw::Redis(Bug::ReacquisitionKeepsToken),
        Flaw::Proposer(Bug::TrustsOneClock),
        Flaw::Proposer(Bug::WithdrawalHidesAttempts),
    ];

    /// The bug that it plants in the product's code.
    pub fn bug(self) -> Option<Bug> {
        match self {
            Flaw::Proposer(bug)
            | Flaw::Acceptor(bug)
            | Flaw::AcceptorAndReusesBallots(bug)
            | Flaw::Redis(bug)
            | Flaw::Repairer(bug)
            | Flaw::DuringRepairs(bug) => Some(bug),
            _ => None,
        }
    }

    pub fn reuses_ballots(self) -> bool {
        matches!(self, Flaw::ReusesBallots | Flaw::AcceptorAndReusesBallots(_))
    }

    /// What seeds must be about, to show it.
    pub fn focus(self) -> Focus {
        match self {
            Flaw::ReusesBallots | Flaw::AcceptorAndReusesBallots(_) => Focus::BallotsComeAgain,
            Flaw::Acceptor(Bug::IgnoresEpochs) | Flaw::RescansNothing | Flaw::RescansOneKey => {
                Focus::Changes
            }
            Flaw::Proposer(Bug::CachedPromiseSurvivesConfiguration) => Focus::UnevenQuorums,
            Flaw::Proposer(Bug::ExpiresByIndex) => Focus::OnlyLocks,
            Flaw::Proposer(Bug::GuessesWatcherIsCurrent) => Focus::IndexWatchers,
            Flaw::Proposer(Bug::AdmitsAnyStore) => Focus::DiskLoss,
            Flaw::Proposer(
                Bug::IgnoresDrift
                | Bug::ExpiryResetsIndex
                | Bug::KeptWriteDefeatsExpiry
                | Bug::RenewalKeepsCountdown
                | Bug::OverdueIgnoresDrift
                | Bug::LearnsCountdownByKey
                | Bug::IgnoresFeedGaps,
            ) => Focus::Coordination,
            Flaw::Redis(
                Bug::HidesUnknownCommits
                | Bug::ForgetsEvaluations
                | Bug::IgnoresWatch
                | Bug::ExtendsAnyLock
                | Bug::TokenIgnoresEarlierWrites
                | Bug::ReacquisitionKeepsToken,
            ) => Focus::Coordination,
            Flaw::Redis(_) | Flaw::Proposer(Bug::TrustsOneClock) => Focus::RedisConnections,
            Flaw::Proposer(Bug::ChecksHoldOnReceipt | Bug::ChecksBatchOnReceipt) => Focus::Restores,
            Flaw::Repairer(_) | Flaw::VotesBeforeFetching | Flaw::DuringRepairs(_) => {
                Focus::Repairs
            }
            Flaw::Proposer(Bug::HidesValues) => Focus::FromFiveToThree,
            Flaw::Proposer(Bug::CollectsWithoutAges | Bug::ForgetsPromises) => Focus::Collections,
            Flaw::Proposer(
                Bug::SweepsWithoutAgreement | Bug::SweepsAnyIndex | Bug::TrustsSweptLineage,
            ) => Focus::Sweeps,
            Flaw::Nothing
            | Flaw::Proposer(_)
            | Flaw::Acceptor(_)
            | Flaw::IgnoresGenerations
            | Flaw::ComesBackEmpty => Focus::Anything,
        }
    }
}
