//! Acceptors whose store has discarded a *torn tail*: an incomplete last write.
//!
//! A write that a power cut interrupted was never acknowledged. But an acknowledged write whose
//! sector the disk has lost looks the same, and a quorum that includes this acceptor may then miss
//! a chosen value. So the acceptor is not confirmed again until its store is readmitted:
//!
//! - If the others are an intact quorum, they [repair](crate::repair) it.
//! - Otherwise the cluster [resumes](crate::resumption) once all acceptors respond, because each
//!   chosen value is still on one of them. If all that held it have lost it, waiting does not help.
//!
//! An operator who cannot wait accepts the risk by starting the acceptor without self-repair.

use crate::{AcceptorId, AcceptorStatus, Epoch, Membership, StoreVersion};

/// The entry of [`Membership::known`] that marks such a store. It holds the store's version, so it
/// no longer applies once the store has been admitted in a later epoch.
const ENTRY: &str = "#torn";

impl Membership {
    /// Records what opening the store has found. Without `self_repair`, the store is trusted again.
    /// So is a sole acceptor's, because no other acceptor can have what it lost.
    pub fn note_tail(&mut self, is_torn: bool, self_repair: bool) {
        let configuration = self.fence.configuration.as_ref().filter(|_| self.cluster.is_some());
        let has_peers = configuration.is_some_and(|it| it.acceptors().count() > 1);
        if self_repair && has_peers && (is_torn || self.is_torn()) {
            self.known.insert(ENTRY.into(), self.claim().store_version());
        } else {
            self.known.remove(&ENTRY.into());
        }
    }

    /// Whether the store may lack its last writes.
    pub fn is_torn(&self) -> bool {
        self.cluster.is_some() && is_marked(self.known.get(&ENTRY.into()), self.admitted)
    }
}

impl AcceptorStatus {
    /// Whether the store may lack its last writes.
    pub fn is_torn(&self) -> bool {
        !self.is_confirmed && is_marked(self.known.get(&ENTRY.into()), self.claim.epoch)
    }
}

fn is_marked(entry: Option<&StoreVersion>, admitted: Epoch) -> bool {
    entry.is_some_and(|it| it.epoch == admitted)
}

/// Says why the `torn` acceptors do not serve, and how to continue without what they wait for.
pub(crate) fn explain_wait(torn: &[AcceptorId], why: &str) -> String {
    format!(
        "the stores of acceptors {torn:?} may lack their last writes, so they wait for all others: \
         {why}. If that cannot be mended, restart their nodes with --self-repair=false, which \
         loses those writes even if they were acknowledged (docs/run/disasters.md#after-a-power-cut)"
    )
}
