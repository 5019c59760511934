//! Receives the leader's snapshot, on a member that needs entries which the leader has purged.

use identity::is_planted;
use os::lock;

use super::Follower;
use crate::message::{AppendResponse, SnapshotChunk, SnapshotReply};
use crate::storage::incoming::Received;
use crate::storage::job::Job;
use crate::storage::machine_adapter::SnapshotRows;
use crate::types::{AppendRequest, SnapshotMeta, Vote};

impl Follower {
    /// Accepts a chunk of a snapshot, and installs the snapshot after the last chunk.
    pub(crate) async fn receive_snapshot(
        &self,
        chunk: SnapshotChunk,
    ) -> Result<SnapshotReply, String> {
        let known = lock(&self.core.log).vote;
        if let Some(vote) = known.filter(|vote| *vote > chunk.vote) {
            return Ok(SnapshotReply::HigherVote { vote });
        }
        let (vote, meta) = (chunk.vote, chunk.meta.clone());
        let has_bug = is_planted!(SnapshotOverNewerState);
        // A leader that asks where to continue may have missed the response to the last chunk.
        let is_question = chunk.offset > 0 && chunk.data.is_empty();
        if is_question
            && vote.leader_id.voted_for != self.core.id
            && self.core.state.summary().applied.last >= meta.last_log_id
            && !has_bug
            && let Some(reply) = self.commit_upto(vote, &meta).await?
        {
            return Ok(reply);
        }
        let (is_first, megabytes) = (chunk.offset == 0, chunk.total_bytes.div_ceil(1_000_000));
        let received = self.incoming.take(chunk).await.map_err(|error| {
            if self.snapshot_warning.is_due("") {
                log::warn!(
                    "replica {}: cannot receive the leader's snapshot: {error}. This replica \
                     stays behind until it can; the leader will retry",
                    self.core.id
                );
            }
            error.to_string()
        })?;
        if is_first {
            log::info!("replica {}: receiving a snapshot of {megabytes} MB", self.core.id);
        }
        let snapshot = match received {
            Received::Next(next_offset) => return Ok(SnapshotReply::Taken { next_offset }),
            Received::Whole(snapshot) => snapshot,
        };
        if has_bug && meta.last_log_id < self.core.state.summary().applied.last {
            let (meta, snapshot) = (meta.clone(), snapshot.clone());
            let install = self.core.jobs.run(|done| Job::Install(meta, snapshot, done)).await;
            install.map_err(|error| error.to_string())?;
        }
        if let Some(reply) = self.commit_upto(vote, &meta).await? {
            return Ok(reply);
        }
        let installed =
            self.core.consensus.install_snapshot(vote, meta, SnapshotRows::Received(snapshot));
        let vote = installed.await.map_err(|error| error.to_string())?;
        Ok(SnapshotReply::Installed { vote })
    }

    /// Commits up to the snapshot's last entry, with a synthetic heartbeat, if the log already has
    /// that entry. Returns the reply for the leader, or `None` if the snapshot must be installed.
    async fn commit_upto(
        &self,
        vote: Vote,
        meta: &SnapshotMeta,
    ) -> Result<Option<SnapshotReply>, String> {
        let commit = AppendRequest {
            vote,
            prev_log_id: meta.last_log_id.filter(|_| !is_planted!(SkipsSnapshot)),
            entries: Vec::new(),
            leader_commit: meta.last_log_id,
        };
        Ok(
            match self
                .core
                .consensus
                .append_entries(commit)
                .await
                .map_err(|error| error.to_string())?
            {
                AppendResponse::Success | AppendResponse::PartialSuccess(_) => {
                    Some(SnapshotReply::Installed { vote })
                }
                AppendResponse::HigherVote(vote) => Some(SnapshotReply::HigherVote { vote }),
                AppendResponse::Conflict => None,
            },
        )
    }
}
