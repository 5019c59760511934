//! How a leader raises the feature level or the index floor: by a committed entry.

use tokio::time::Instant;

use super::message::{ChangeError, Changed, NotLeader};
use super::replica::Replica;
use super::types::Request;
use identity::Raise;

/// The highest index floor. Half of the integers that JSON clients read exactly stay free.
pub const MAX_INDEX_FLOOR: u64 = 1 << 52;

impl Replica {
    /// Appends the entry, unless the number is high enough already.
    pub(super) async fn append_raise(
        &self,
        raise: Raise,
        deadline: Instant,
    ) -> Result<Result<Changed, ChangeError>, NotLeader> {
        if let Err(why) = raise.check(MAX_INDEX_FLOOR) {
            return Ok(Err(ChangeError::Conflict(why)));
        }
        let summary = self.state.summary();
        if summary.level >= raise.level() && summary.applied.changes >= raise.index_floor() {
            return Ok(Ok(Changed::Done));
        }
        let written = self.commit(self.raft.client_write(Request::Raise(raise)), deadline).await?;
        Ok(written.map(|_| Changed::Done).map_err(ChangeError::from))
    }
}
