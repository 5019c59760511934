//! The adapter through which openraft applies entries and handles snapshots.
//!
//! All changes run as jobs on the storage thread. There are no snapshot files: the applied state on
//! disk, which consists of *rows* (key-value pairs), serves as the snapshot. A received snapshot is
//! `Staged` alongside the current state until it is installed. A `Summary` is a state's metadata,
//! such as its last applied entry.

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftSnapshotBuilder};
use storage::{DiskView, Staged};
use tokio::sync::oneshot;

use super::job::{Job, Jobs};
use super::log::CHUNK_BYTES;
use super::snapshot::{Snapshots, stage};
use crate::message::entry_bytes;
use crate::state_machine::state::{State, Summary};
use crate::types::{LogId, SnapshotMeta, StoredMembership, Types};

/// Applies entries, builds snapshots and installs them.
pub struct StateMachine {
    state: State,
    jobs: Jobs,
    snapshots: Snapshots,
}

impl StateMachine {
    /// The maximum number of entries in one job for the storage thread.
    const MAX_ENTRIES: usize = 1024;

    /// Creates the adapter. It reads `state`, and sends changes to the storage thread as `jobs`.
    pub fn new(state: State, jobs: Jobs, snapshots: Snapshots) -> Self {
        StateMachine { state, jobs, snapshots }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotRows;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let Summary { applied, members, .. } = self.state.summary();
        Ok((applied.last, members.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut some, mut bytes) = (Vec::new(), 0);
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            bytes += entry_bytes(&entry);
            some.push((entry, responder));
            if some.len() >= Self::MAX_ENTRIES || bytes >= CHUNK_BYTES {
                let entries = std::mem::take(&mut some);
                bytes = 0;
                self.jobs.run(|done| Job::Apply(entries, done)).await?;
            }
        }
        if some.is_empty() {
            return Ok(());
        }
        self.jobs.run(|done| Job::Apply(some, done)).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let StateMachine { state, jobs, snapshots } = self;
        SnapshotBuilder { state: state.clone(), jobs: jobs.clone(), snapshots: snapshots.clone() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotRows,
    ) -> io::Result<()> {
        let (meta, staged) = match snapshot {
            SnapshotRows::Received(staged) => (meta.clone(), staged),
            // Only openraft's test suite hands a replica the state of another one.
            SnapshotRows::State(builder) => {
                let (view, summary) = builder.moment().await?;
                let staged = stage(builder.snapshots.source(view, &summary)?, &self.state);
                (summary.snapshot_meta(), Arc::new(staged.map_err(io::Error::other)?))
            }
        };
        self.jobs.run(|done| Job::Install(meta.clone(), staged, done)).await?;
        self.snapshots.note(meta);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<Types, SnapshotRows>>> {
        let Some(meta) = self.snapshots.newest() else { return Ok(None) };
        let snapshot = SnapshotRows::State(self.get_snapshot_builder().await);
        Ok(Some(Snapshot { meta, snapshot }))
    }
}

/// Where the rows of a snapshot are.
pub enum SnapshotRows {
    /// In a replica's live state, so the receiver also gets the changes applied since the snapshot.
    State(SnapshotBuilder),
    /// In a new state that was received from another replica.
    Received(Arc<Staged>),
}

/// Makes snapshots of a replica's state.
#[derive(Clone)]
pub struct SnapshotBuilder {
    state: State,
    jobs: Jobs,
    snapshots: Snapshots,
}

impl SnapshotBuilder {
    /// Returns a view of the applied state, and the summary that matches it exactly.
    pub(crate) async fn moment(&self) -> io::Result<(DiskView, Summary)> {
        let (moment, is_there) = oneshot::channel();
        let state = self.state.clone();
        // On the storage thread, no entry can be applied between taking the view and the summary.
        let look = move || drop(moment.send(state.view()));
        self.jobs.send(Job::Look(Box::new(look))).await?;
        is_there.await.map_err(io::Error::other)
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotRows;

    /// Only records the metadata, because the applied state serves as the snapshot. Writes become
    /// durable in order, so that state is durable before the entries that it covers are purged.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, SnapshotRows>> {
        let meta = self.state.summary().snapshot_meta();
        self.snapshots.note(meta.clone());
        Ok(Snapshot { meta, snapshot: SnapshotRows::State(self.clone()) })
    }
}
