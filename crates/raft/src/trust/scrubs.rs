//! Tracks the *scrubs* of a replica's store, which check all of its checksums, and which follower
//! may therefore be repaired from it. `permits.rs` has the rules.

use std::sync::{Arc, Mutex};

use identity::ReplicaId;
use os::lock;
use tokio::sync::Notify;

use super::permits::{Denial, RepairPermit, Scrubs};
use crate::core::Core;
use crate::types::reports::{KnownMembership, Reports};

/// The status of this store's scrubs. The node runs them.
pub struct ScrubStatus {
    core: Arc<Core>,
    scrubs: Mutex<Scrubs>,
    scrub_due: Notify,
    /// Lock order: this comes before `scrubs`.
    turn: Mutex<RepairPermit>,
}

impl ScrubStatus {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        ScrubStatus {
            core,
            scrubs: Mutex::default(),
            scrub_due: Notify::new(),
            turn: Mutex::default(),
        }
    }

    /// Records the status of the store's scrub, which is reported to the other members.
    pub(crate) fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        lock(&self.scrubs).note(self.core.started.elapsed(), is_running, has_found_damage);
        self.scrub_due.notify_one();
    }

    /// Records another member's request for a scrub of this store.
    pub(crate) fn request_scrub(&self, member: ReplicaId) {
        lock(&self.scrubs).request(member);
        self.scrub_due.notify_one();
    }

    /// Resolves when another member waits for a scrub of this one's store.
    pub(crate) async fn scrub_wanted(&self) {
        while !lock(&self.scrubs).is_due() {
            self.scrub_due.notified().await;
        }
    }

    pub(crate) fn has_found_damage(&self) -> bool {
        lock(&self.scrubs).has_found_damage()
    }

    /// Whether a scrub has found corruption, or may be about to.
    pub(crate) fn is_suspect(&self) -> bool {
        lock(&self.scrubs).is_suspect()
    }

    /// Grants or extends a follower's permission to be repaired. After a readmission, that member's
    /// next repair needs a new scrub of this store.
    pub(crate) fn give_turn(
        &self,
        member: ReplicaId,
        is_admission: bool,
        member_list: &KnownMembership,
        reports: &Reports,
    ) -> Result<(), Denial> {
        assert_ne!(member, self.core.id, "a leader is not repaired");
        let (turn, scrubs) = (&mut *lock(&self.turn), &mut *lock(&self.scrubs));
        let given =
            turn.request(member, self.core.started.elapsed(), (member_list, reports), scrubs);
        match given {
            Ok(()) if is_admission => scrubs.forget(member),
            Err(Denial::Verifying) => self.scrub_due.notify_one(),
            Ok(()) | Err(_) => {}
        }
        given
    }
}
