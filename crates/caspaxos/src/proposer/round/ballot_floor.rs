//! Keeps ballots rising across a restore of all acceptors from copies.
//!
//! Copies that were taken within one [generation](identity::generation) are not detected as stale.
//! The latest of them may hold a value under a ballot that the others have never promised. A write
//! that a quorum of those others acknowledges after the restore must get a higher ballot, or that
//! old value would replace it.
//!
//! So a starting proposer skips far beyond the highest counter that a quorum knows. It sends its
//! counter to the acceptors then, and whenever it advances their stores' generations after a write.
//!
//! The counter travels in `Fence::floor`, with an age (garbage collection number) of zero. That
//! rejects no proposer and frees no tombstone: only a new age does
//! ([watermarks](crate::proposer::garbage_collection)).
//!
//! An undetected copy thus never overwrites a write that was acknowledged after the restore,
//! provided that all proposers were restarted, no node was starting while the copies were taken,
//! and the `collection` intervals are not below their defaults.

use crate::fence::{Fence, TombstoneFloor};
use crate::message::{MembershipRequest, Request};
use crate::proposer::Proposer;
use crate::proposer::context::Context;

/// How far a watermark is set above the highest ballot counter seen, to cover unseen ballots too.
pub const WATERMARK_LEAP: u64 = 1 << 22;
/// How far a starting proposer advances its counter. It exceeds the counter's growth, by rounds and
/// watermarks, between any two copies that both pass as current.
const SKIPPED_BALLOTS: u64 = 4 * WATERMARK_LEAP;

impl Proposer {
    /// Makes the proposer jump its ballot counter far ahead once it knows its cluster.
    pub fn skip_ballots(&mut self) {
        self.context.skips_ballots = true;
    }
}

impl Context {
    /// Skips past the counter in `known`, the newest fence that the acceptors have reported.
    pub(crate) fn skip_ballots(&mut self, known: &Fence) {
        if self.skips_ballots {
            self.pass(known.floor.counter.saturating_add(SKIPPED_BALLOTS));
            self.publish_counter();
        }
    }

    pub(crate) fn publish_counter(&mut self) {
        if self.skips_ballots {
            let floor = TombstoneFloor { counter: self.last.counter, index: 0 };
            let fence = Fence { epoch: self.configuration.epoch, floor, ..Fence::default() };
            let raise = Request::Membership(MembershipRequest::RaiseFence { fence });
            // Skip full acceptors, which would have to use their reserved space for this write.
            let with_space = self.configuration.acceptors().filter(|id| !self.full.contains(id));
            Vec::from_iter(with_space.cloned()).iter().for_each(|id| self.tell(id, raise.clone()));
        }
    }
}
