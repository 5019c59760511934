//! What the v3 keyspace needs from a replica: commands, quorum contact and physical compaction.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use kv::RequestError;
use kv::v2::Indexed;
use mvcc::Proposal;
use tokio::time::{Instant, sleep};

use super::peer_calls::unexpected;
use crate::replica::Replica;
use crate::storage::job::Job;
use crate::transport::reachability::is_quorum;
use crate::types::command::{LogCommand, Output};
use crate::types::elapsed_since;

/// How often an idle replica looks for versions to reclaim.
const RECLAIM_INTERVAL: Duration = Duration::from_millis(100);

/// The outer error means that no outcome is known. The inner one is the state machine's rejection.
type Executed = Result<Result<mvcc::Output, mvcc::Error>, RequestError>;

impl Replica {
    /// Validates and runs a command, if it can be done before the deadline.
    pub fn execute_v3(
        &self,
        command: &mvcc::Command,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Executed> {
        let proposal = match Proposal::new(command) {
            Ok(proposal) => proposal,
            Err(error) => return Box::pin(async { Ok(Err(error)) }),
        };
        Box::pin(
            async move { to_v3_output(self.execute(LogCommand::V3(proposal), deadline).await?) },
        )
    }

    /// On a leader, the time since a quorum acknowledged it. On a follower, the time since it heard
    /// from the leader, whose heartbeats stop without a quorum. `None` while no leader is known.
    pub(crate) fn since_quorum(&self) -> Option<Duration> {
        let me = self.settings.id;
        if self.leader()? != me {
            return Some(self.leader_contact.silence());
        }
        self.consensus.with_metrics(|metrics| {
            match is_quorum(&[me].into(), metrics.membership_config.membership()) {
                true => Some(Duration::ZERO),
                false => metrics.last_quorum_acked.map(elapsed_since),
            }
        })
    }

    /// Calls a function on the storage thread, unless that has stopped.
    pub async fn run_on_storage_thread(&self, work: fn()) {
        let _ = self.jobs.send(Job::Look(Box::new(work))).await;
    }

    /// Removes compacted versions step by step, using at most half of the storage thread's time.
    pub(crate) async fn reclaim(self) {
        loop {
            let (status, began) = (self.state.v3_status(), Instant::now());
            // Check the disk space too, because removals are writes that take space at first.
            let is_due = status.reclaimed < status.compacted
                && self.state.disk().has_space_for_deletes(0)
                && (!self.state.is_disk_full() || self.state.has_space_for(0));
            let has_worked = is_due && self.jobs.run(Job::Reclaim).await.unwrap_or(false);
            match has_worked {
                true => sleep(began.elapsed().min(RECLAIM_INTERVAL)).await,
                false => self.tick(RECLAIM_INTERVAL).await,
            }
        }
    }
}

/// Extracts the result of a v3 command from the output of the state machine.
pub fn to_v3_output(executed: Indexed<Output>) -> Executed {
    match executed.value {
        Output::V3(result) => Ok(result),
        other => Err(unexpected(&other)),
    }
}
