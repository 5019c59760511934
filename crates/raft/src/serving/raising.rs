//! How a leader raises a cluster-wide number: by a committed entry.

use tokio::time::Instant;

use crate::message::{ChangeError, Changed, NotLeader};
use crate::replica::Replica;
use crate::types::Request;
use identity::Raise;

/// The highest index floor. Half of the integers that JSON clients read exactly stay free.
pub const MAX_INDEX_FLOOR: u64 = 1 << 52;

impl Replica {
    /// Appends the entry, unless the number is high enough already.
    pub(crate) async fn append_raise(
        &self,
        raise: Raise,
        deadline: Instant,
    ) -> Result<Result<Changed, ChangeError>, NotLeader> {
        if let Err(why) = raise.check(MAX_INDEX_FLOOR) {
            return Ok(Err(ChangeError::Conflict(why)));
        }
        let summary = self.state.summary();
        if summary.level >= raise.level()
            && summary.applied.changes >= raise.index_floor()
            && summary.restore >= raise.restore_mark()
        {
            return Ok(Ok(Changed::Done));
        }
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        let written = self.consensus.propose(Request::Raise(raise), deadline).await?;
        Ok(written.map(|_| Changed::Done).map_err(ChangeError::from))
    }
}
