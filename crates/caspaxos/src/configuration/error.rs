//! The error for an unsafe configuration or configuration step.

use super::{AcceptorId, Epoch, MAX_ACCEPTORS};

/// Why a configuration is not safe.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsafeConfiguration {
    /// A list names an acceptor twice.
    #[error("acceptor {0} is listed twice; list it once")]
    Twice(AcceptorId),
    /// A list is too long.
    #[error("the {phase} list has {count} acceptors; use at most {MAX_ACCEPTORS}")]
    TooMany {
        /// The phase whose list is too long: `prepare` or `accept`.
        phase: &'static str,
        /// How many acceptors it lists.
        count: usize,
    },
    /// A quorum is zero or larger than its list.
    #[error("the {phase} quorum is {size} of {count} acceptors; it must be between 1 and {count}")]
    Size {
        /// The phase whose quorum is invalid: `prepare` or `accept`.
        phase: &'static str,
        /// The requested quorum size.
        size: usize,
        /// How many acceptors it lists.
        count: usize,
    },
    /// The step is based on a configuration other than the active one.
    #[error("the configuration is at version {}, not {}; read it and try again", .found.0, .expected.0)]
    Mismatch {
        /// The configuration version on which the step is based.
        expected: Epoch,
        /// The active version.
        found: Epoch,
    },
    /// A new prepare quorum could miss values that were accepted under an earlier configuration.
    #[error(
        "a prepare quorum of {prepare} could miss values that are held by {held} acceptors of an \
         earlier configuration; rescan every key first, or change one acceptor at a time"
    )]
    Hidden {
        /// The size of the new prepare quorum.
        prepare: usize,
        /// The size of the earlier accept quorum.
        held: usize,
    },
    /// A proposer that has not learned of the step could miss values that are accepted after it.
    #[error(
        "proposers that still use the old prepare quorum of {prepare} could miss keys written \
         with the new accept quorum of {accept}; change the prepare quorum first, in a separate \
         step"
    )]
    Missed {
        /// The size of the current prepare quorum.
        prepare: usize,
        /// The size of the new accept quorum.
        accept: usize,
    },
    /// A prepare quorum and an accept quorum could miss each other.
    #[error(
        "a prepare quorum of {prepare} and an accept quorum of {accept} might not overlap among \
         {count} acceptors; their sum must be greater than {count}"
    )]
    NeedNotMeet {
        /// The size of the prepare quorum.
        prepare: usize,
        /// The size of the accept quorum.
        accept: usize,
        /// How many distinct acceptors there are.
        count: usize,
    },
}
