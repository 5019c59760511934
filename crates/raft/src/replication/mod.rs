//! How a follower accepts entries and snapshots, and learns that entries are committed.

pub mod append;
mod commit_notice;
mod install_snapshot;

use std::sync::Arc;

use os::Throttle;

use crate::capacity::Capacity;
use crate::core::Core;
use crate::storage::incoming::Incoming;

/// A follower's side of the replication.
pub struct Follower {
    core: Arc<Core>,
    capacity: Arc<Capacity>,
    incoming: Arc<Incoming>,
    snapshot_warning: Throttle,
}

impl Follower {
    pub(crate) fn new(core: Arc<Core>, capacity: Arc<Capacity>, incoming: Arc<Incoming>) -> Self {
        Follower { core, capacity, incoming, snapshot_warning: Throttle::default() }
    }
}
