//! `QuorumCheck` holds the findings of the periodic check of this replica's quorum and disk.
//! `leadership/check_quorum.rs` writes them. The transport reads them to withhold a leader's
//! heartbeats, and the election timer to delay a campaign.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use identity::ReplicaId;

use super::lag::AppendTimes;
use super::reachability::Reachability;

/// After this many election timeouts, an unresponsive member counts as unreachable, and a disk
/// with a pending write counts as hung.
pub const UNREACHED_ELECTIONS: u32 = 4;

/// The findings of the periodic check in `leadership/check_quorum.rs`, shared with other tasks.
pub struct QuorumCheck {
    /// The results of probing the other voters.
    pub reachability: Reachability,
    /// How many times this replica has seen the leader change.
    pub leader_changes: AtomicU64,
    /// When this leader appended the entries that some member still lacks.
    pub(crate) append_times: Mutex<AppendTimes>,
    is_lost: AtomicBool,
    is_silent: AtomicBool,
    may_campaign: AtomicBool,
}

impl QuorumCheck {
    /// Creates the state for replica `own`, whose longest election timeout is `election`.
    pub fn new(own: ReplicaId, election: Duration) -> Self {
        QuorumCheck {
            reachability: Reachability::new(own, UNREACHED_ELECTIONS * election),
            leader_changes: AtomicU64::new(0),
            append_times: Mutex::default(),
            is_lost: AtomicBool::new(false),
            is_silent: AtomicBool::new(false),
            may_campaign: AtomicBool::new(true),
        }
    }

    /// Whether this leader has not heard from a quorum for an election timeout, or its disk hangs.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Whether this leader withholds heartbeats and entries, so that followers can elect another.
    pub fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// False while this replica lets healthier voters campaign first, because its disk or memory is
    /// full, or no quorum can call it.
    pub fn may_campaign(&self) -> bool {
        self.may_campaign.load(Ordering::Relaxed)
    }

    /// Sets whether this replica may campaign without deferring to others ([`Self::may_campaign`]).
    pub fn allow_campaigns(&self, is_allowed: bool) {
        self.may_campaign.store(is_allowed, Ordering::Relaxed);
    }

    /// Records whether the quorum is lost and heartbeats are withheld. Returns the old `is_silent`.
    pub fn set(&self, is_lost: bool, is_silent: bool) -> bool {
        self.is_lost.store(is_lost, Ordering::Relaxed);
        self.is_silent.swap(is_silent, Ordering::Relaxed)
    }
}
