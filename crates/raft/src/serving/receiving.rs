//! Taking the leader's snapshot, on a member that lacks more than the log still has.

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};

use crate::machine::state_machine::SnapshotRows;
use crate::message::{SnapshotChunk, SnapshotReply};
use crate::planted::{Bug, is_planted};
use crate::replica::Replica;
use crate::storage::job::Job;
use crate::storage::snapshot::SnapshotHeader;
use crate::support::lock::lock;
use crate::types::{SnapshotMeta, Vote};
use disk::{Received, SnapshotFile, SnapshotReader};

impl Replica {
    /// Takes a piece of a snapshot, and installs it with the last one.
    pub(crate) async fn take(&self, chunk: SnapshotChunk) -> Result<SnapshotReply, String> {
        let known = lock(&self.log).vote;
        if let Some(vote) = known.filter(|vote| *vote > chunk.vote) {
            return Ok(SnapshotReply::HigherVote { vote });
        }
        let (vote, meta) = (chunk.vote, chunk.meta.clone());
        let received = self.receive(chunk).await.inspect_err(|error| {
            if self.told_of_snapshot.is_due("") {
                log::warn!(
                    "replica {}: cannot receive the leader's snapshot: {error}. This replica \
                     stays behind until it can; the leader will retry",
                    self.settings.id
                );
            }
        })?;
        let snapshot = match received {
            Received::Next(next_offset) => return Ok(SnapshotReply::Taken { next_offset }),
            Received::Whole(file) => file,
        };
        let installed = self.install(vote, meta, snapshot.clone()).await;
        // What was promised to it is free for others.
        self.state.has_space_for(0);
        let installed = installed?;
        self.snapshots.discard(&snapshot);
        Ok(installed)
    }

    /// Takes a piece if the log has space for the state that is made of the file: records take
    /// less than twice as much as the rows of the file.
    async fn receive(&self, chunk: SnapshotChunk) -> Result<Received, String> {
        let no_space = || Err("the data directory's disk has no space for it".to_owned());
        if chunk.offset == 0 {
            let is_one_disk = self.state.shares_disk_with(self.snapshots.directory());
            let needed_bytes = chunk.total_bytes.saturating_mul(2 + u64::from(is_one_disk));
            if !self.state.has_space_for(needed_bytes) {
                return no_space();
            }
        }
        match self.snapshots.receive(chunk).await.map_err(|error| error.to_string())? {
            Received::Whole(file) if !self.state.has_space_for(2 * file.size_bytes) => {
                self.snapshots.discard(&file);
                no_space()
            }
            // A header that this release cannot read must not reach the storage thread, which would exit.
            Received::Whole(file) => match SnapshotReader::new(&file)
                .and_then(|reader| SnapshotHeader::of(&reader, &file.path))
            {
                Ok(_) => Ok(Received::Whole(file)),
                Err(error) => {
                    self.snapshots.discard(&file);
                    Err(error.to_string())
                }
            },
            received @ Received::Next(_) => Ok(received),
        }
    }

    async fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<SnapshotReply, String> {
        if is_planted(self.settings.bug, Bug::SnapshotOverNewerState) {
            let (meta, snapshot) = (meta.clone(), snapshot.clone());
            let install = self.jobs.run(|done| Job::Install(meta, snapshot, done)).await;
            install.map_err(|error| error.to_string())?;
        }
        // Where the log goes so far already, the snapshot only tells that it is
        // committed; openraft must not be given one behind its log.
        let commit = AppendEntriesRequest {
            vote,
            prev_log_id: meta.last_log_id,
            entries: Vec::new(),
            leader_commit: meta.last_log_id,
        };
        match self.raft.append_entries(commit).await.map_err(|error| error.to_string())? {
            AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_) => {
                return Ok(SnapshotReply::Installed { vote });
            }
            AppendEntriesResponse::HigherVote(vote) => {
                return Ok(SnapshotReply::HigherVote { vote });
            }
            AppendEntriesResponse::Conflict => {}
        }
        let snapshot = openraft::storage::Snapshot { meta, snapshot: SnapshotRows::File(snapshot) };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed
            .map(|response| SnapshotReply::Installed { vote: response.vote })
            .map_err(|error| error.to_string())
    }
}
