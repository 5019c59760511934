//! The messages about a store that may have lost data. `repair/mod.rs` explains how they are used.
//!
//! A member that distrusts its store stops voting, and collects the others' `Report`s. It then asks
//! the leader to `Confirm` a repair, and to `Admit` it again. A *nonce* is a store's random ID. A
//! store's *generation* is a counter that the other members record, to detect an older copy of it.
//! A *scrub* checks all checksums of a store.

use std::collections::{BTreeMap, BTreeSet};

use identity::start::Mode;
use identity::{Nonce, ReplicaId};
use serde::{Deserialize, Serialize};

/// The term and index of an entry. A log that ends at a higher position is more complete.
pub type Position = (u64, u64);

/// The policy for a store that may have lost data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SelfRepair {
    /// The replica stops.
    #[default]
    Off,
    /// The replica stops, unless the whole cluster has been restored from copies.
    Copies,
    /// The replica returns to the cluster automatically.
    On,
}

/// Why a member's store cannot be trusted. The encoding depends on the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DistrustReason {
    /// The store may lack its last writes, for example because the end of its log was truncated.
    Torn,
    /// The store is new, and replaces a store that was lost or set aside.
    Emptied,
    /// The store is an older copy.
    Stale,
    /// The store is unusable. The replica runs on an in-memory placeholder.
    Damaged,
}

impl DistrustReason {
    /// The reason, if any, to distrust the store of a replica that was started in this mode.
    pub fn in_mode(mode: Mode) -> Option<DistrustReason> {
        match mode {
            Mode::StandIn => Some(DistrustReason::Damaged),
            Mode::Rejoin => Some(DistrustReason::Emptied),
            Mode::Resume | Mode::AskPeers => None,
        }
    }

    /// The text that follows "its store" in a message.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            DistrustReason::Torn => "may lack its last writes",
            DistrustReason::Emptied => "is new",
            DistrustReason::Stale => "is an older copy",
            DistrustReason::Damaged => "is damaged",
        }
    }
}

/// A call about a repair. The encoding depends on the order of the variants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RepairCall {
    /// For any member: requests its `Report`.
    Report,
    /// For the leader: asks whether there is a quorum without this member, and it may be repaired.
    Confirm(ReplicaId),
    /// For the leader, which logs it: readmits a member, unless its nonce (store ID) has changed.
    Admit {
        /// The ID of the member to readmit.
        id: ReplicaId,
        /// The nonce that [`RepairCall::Confirm`] returned.
        replaces: Option<Nonce>,
        /// The nonce of the member's current store.
        nonce: Nonce,
    },
    /// A log entry at which each member computes a digest of its state.
    Compare,
    /// For any member: requests a scrub of its store, because a repair is about to read that.
    Scrub,
    /// For any member: requests the IDs of the removed members.
    Retired,
}

/// The response to a [`RepairCall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RepairReply {
    /// The receiver's description of its store and log, in response to [`RepairCall::Report`].
    Report(Box<Report>),
    /// The member's nonce (store ID) and its store's generation count, as the leader knows them.
    Confirmed(Option<Nonce>, u64),
    /// Whether an `Admit`, `Compare` or `Scrub` call took effect.
    Applied(bool),
    /// The IDs of the removed members, in response to [`RepairCall::Retired`].
    Retired(BTreeSet<ReplicaId>),
}

/// The newest membership that a replica knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMembership {
    /// The log entry that established this membership.
    pub(crate) since: Option<Position>,
    /// The voters. There are two sets during a membership change.
    pub(crate) voters: Vec<BTreeSet<ReplicaId>>,
    pub(crate) urls: BTreeMap<ReplicaId, String>,
}

impl KnownMembership {
    pub(crate) fn all_voters(&self) -> BTreeSet<ReplicaId> {
        self.voters.iter().flatten().copied().collect()
    }

    pub(crate) fn is_quorum(&self, counts: impl Fn(&ReplicaId) -> bool) -> bool {
        let has_majority =
            |voters: &BTreeSet<_>| 2 * voters.iter().filter(|id| counts(id)).count() > voters.len();
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }
}

/// A member's description of its store and its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Why the member distrusts its own store, if it does.
    pub(crate) doubt: Option<DistrustReason>,
    /// Whether a quorum has confirmed the member's store, so that it may acknowledge entries.
    pub(crate) takes_part: bool,
    /// Whether a scrub (a check of all checksums) has found corruption, or may be about to.
    pub(crate) is_suspect: bool,
    /// The run ID: a random number that identifies this run of the member's process.
    pub(crate) life: u64,
    /// Whether the member's log has changed since its process started.
    pub(crate) has_served: bool,
    pub(crate) term: u64,
    pub(crate) last: Option<Position>,
    pub(crate) applied: Option<Position>,
    /// The last entry of each recent term in its log, oldest first. The first element is the oldest
    /// entry whose term it knows.
    pub(crate) term_ends: Vec<Position>,
    #[serde(rename = "roster")]
    pub(crate) member_list: KnownMembership,
    /// The highest generation count of the caller's store that this member knows.
    pub(crate) known_count: u64,
    /// The run IDs (`life`) of the members with which this one restarted from copies of their data.
    pub(crate) resumed_with: BTreeSet<u64>,
    /// The log index of the member's latest state comparison, and the hash of its state there.
    pub(crate) digest: Option<(u64, u64)>,
}

impl Report {
    pub(crate) fn is_intact(&self) -> bool {
        self.doubt.is_none() && !self.is_suspect
    }
}

/// The report of each member.
pub type Reports = BTreeMap<ReplicaId, Report>;
