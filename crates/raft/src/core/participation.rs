//! Whether a replica serves requests, and if not, why.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use identity::ReplicaId;
use os::{Throttle, lock};

/// The status that a replica reports to clients and operators while it cannot serve.
pub struct Participation {
    id: ReplicaId,
    reason: Mutex<String>,
    warning: Throttle,
    has_caught_up: AtomicBool,
}

impl Participation {
    pub fn new(id: ReplicaId) -> Participation {
        Participation {
            id,
            reason: Mutex::new("no cluster yet: contacting the other members".into()),
            warning: Throttle::default(),
            has_caught_up: AtomicBool::new(false),
        }
    }

    /// Why the replica does not participate.
    pub fn reason(&self) -> String {
        lock(&self.reason).clone()
    }

    pub fn set_reason(&self, reason: String) {
        *lock(&self.reason) = reason;
    }

    /// Sets the reason, and logs it at a limited rate.
    pub fn warn(&self, reason: String) {
        if self.warning.is_due(&reason) {
            log::warn!("replica {}: {reason}", self.id);
        }
        self.set_reason(reason);
    }

    /// Whether the state has caught up with the cluster since the start, as stale reads require.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Relaxed)
    }

    pub fn set_caught_up(&self, has_caught_up: bool) {
        self.has_caught_up.store(has_caught_up, Ordering::Relaxed);
    }
}
