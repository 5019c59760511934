//! Lets a snapshot replace the applied state when memory cannot hold both at the same time.
//!
//! The old rows are dropped first, so reads fail or wait. The summary, users and alarms remain.

use std::sync::RwLockReadGuard;
use std::time::Duration;

use kv::RequestError;
use os::lock;
use storage::{SnapshotError, SnapshotSink};

use super::{State, Visible};
use crate::state_machine::catch_up_limits::CatchUpLimits;
use crate::state_machine::v3_rows::SnapshotView;

/// The polling interval at which the storage thread and blocked readers wait for each other.
pub const POLL: Duration = Duration::from_millis(10);
/// A replacement drops the TTL timers if there are more than this. They restart from stored times.
const MAX_KEPT_TIMERS: usize = 10_000;

impl State {
    /// Bounds the memory for catching up, given the node's budget for requests.
    pub fn set_memory_budget(&self, budget_bytes: u64) {
        self.write().catch_up_limits = CatchUpLimits { budget_bytes };
    }

    pub(crate) fn catch_up_limits(&self) -> CatchUpLimits {
        self.read().catch_up_limits
    }

    /// Begins to receive a snapshot. Unless its rows fit in memory alongside the old state, it is
    /// stored as received ("packed"), and its rows are loaded only when it is installed.
    pub(crate) fn snapshot_sink(&self, total_bytes: u64) -> Result<SnapshotSink, SnapshotError> {
        let state_bytes = self.data_memory().data_bytes();
        let budget_bytes = self.catch_up_limits().budget_bytes;
        let fits = self.disk.account().fits_second_state(state_bytes, budget_bytes);
        match fits && !self.is_being_replaced() {
            true => SnapshotSink::new(&self.disk, total_bytes),
            false => SnapshotSink::packed(&self.disk, total_bytes),
        }
    }

    /// Admits no more readers until the next [`State::advance`].
    pub(crate) fn begin_replacement(&self) {
        lock(&self.captured).take();
        let mut visible = self.write();
        visible.is_being_replaced = true;
        if visible.expiry.timers.count() > MAX_KEPT_TIMERS {
            visible.expiry.timers = Default::default();
        }
        visible.summary.v3 = visible.summary.v3.without_index();
    }

    /// Whether the old rows have been dropped for a snapshot that is not yet installed.
    pub fn is_being_replaced(&self) -> bool {
        self.read().is_being_replaced
    }

    /// Takes the read lock in order to read rows. Fails while a snapshot replaces them.
    pub(super) fn read_rows(&self) -> Result<RwLockReadGuard<'_, Visible>, RequestError> {
        let why = "this replica is installing a snapshot; try again, or use another one";
        let visible = self.read();
        if visible.is_being_replaced { Err(RequestError::Failed(why.into())) } else { Ok(visible) }
    }

    /// The v3 keyspace as it is now. The reader holds a view of the disk: drop it soon.
    /// The call blocks while a snapshot replaces a large state.
    pub fn v3(&self) -> mvcc::Reader {
        loop {
            match self.try_v3() {
                Ok(reader) => return reader,
                Err(_) => std::thread::sleep(POLL),
            }
        }
    }

    /// As [`State::v3`], but fails instead of blocking. Event loops use this.
    pub fn try_v3(&self) -> Result<mvcc::Reader, RequestError> {
        let visible = self.read_rows()?;
        let rows = SnapshotView(self.rows_of(&visible), visible.summary.state_number);
        Ok(mvcc::Reader::new(visible.summary.v3.clone(), rows))
    }
}
