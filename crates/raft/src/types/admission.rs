//! How a member was added, and the membership changes that only etcd's API makes.

use identity::{Nonce, ReplicaId};
use serde::{Deserialize, Serialize};

/// The most members that may wait for a promotion. The leader sends its log to each.
pub const MAX_LEARNERS: usize = 32;

/// Reserved values of `Member::nonce` that encode an `Admission`, so that one entry commits both a
/// new member and its admission. The field is free: only initial members store a real nonce in it.
const VOTER: Nonce = Nonce(u64::from_be_bytes(*b"\0\0\0voter"));
const LEARNER: Nonce = Nonce(u64::from_be_bytes(*b"\0learner"));

/// When a new member becomes a voter. Every new member first has to catch up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// The member votes once it has caught up. Until then it is listed as a learner.
    Automatic,
    /// The member votes once it has caught up. It is listed as a voter from the start, as etcd's
    /// tools expect, unless a voter is removed meanwhile.
    Voter,
    /// The member stays a learner until an operator promotes it.
    Learner,
}

impl Admission {
    pub(crate) fn to_nonce(self) -> Option<Nonce> {
        match self {
            Admission::Automatic => None,
            Admission::Voter => Some(VOTER),
            Admission::Learner => Some(LEARNER),
        }
    }

    pub(crate) fn from_nonce(nonce: Option<Nonce>) -> Admission {
        match nonce {
            Some(VOTER) => Admission::Voter,
            Some(LEARNER) => Admission::Learner,
            _ => Admission::Automatic,
        }
    }
}

/// A membership change. Variants are sent by position: add new ones at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberRequest {
    /// Adds a member, without waiting for it to start.
    Add {
        /// The member's ID, which must never have been used.
        id: ReplicaId,
        /// The base URL of its peer listener.
        peer_url: String,
        /// Whether the member becomes a voter automatically, and how it is listed until then.
        admission: Admission,
    },
    /// Makes a learner a voter, if it is running and has caught up.
    Promote {
        /// The learner's ID.
        id: ReplicaId,
    },
}
