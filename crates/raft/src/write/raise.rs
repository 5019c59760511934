//! Raises a cluster-wide number that never falls, by committing an entry. That is the feature
//! level, the *index floor* (a minimum for the v2 index), or the status of the latest restore.

use identity::Raise;
use tokio::time::Instant;

use super::leader::Appender;
use crate::message::{ChangeError, Changed, NotLeader};
use crate::types::{MAX_INDEX_FLOOR, Request};

impl Appender {
    /// Appends the entry, unless the number is high enough already.
    pub(crate) async fn append_raise(
        &self,
        raise: Raise,
        deadline: Instant,
    ) -> Result<Result<Changed, ChangeError>, NotLeader> {
        if let Err(why) = raise.check(MAX_INDEX_FLOOR) {
            return Ok(Err(ChangeError::Conflict(why)));
        }
        let summary = self.core.state.summary();
        if summary.level >= raise.level()
            && summary.applied.changes >= raise.index_floor()
            && summary.restore >= raise.restore_mark()
        {
            return Ok(Ok(Changed::Done));
        }
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        let written = self.core.consensus.propose(Request::Raise(raise), deadline).await?;
        Ok(written.map(|_| Changed::Done).map_err(ChangeError::from))
    }
}
