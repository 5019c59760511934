//! The jobs for the storage thread, and their queue.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use identity::ReplicaId;
use identity::generation::Generation;
use storage::Staged;
use tokio::sync::{mpsc, oneshot};

use super::log::ClusterRecord;
use crate::types::generations::KnownGenerations;
use crate::types::{Entry, Flushed, LogId, Responder, SnapshotMeta, Vote};

/// A committed entry, and its responder if it was proposed on this replica.
pub type Committed = (Entry, Option<Responder>);

/// A job for the storage thread. Jobs run in order.
pub enum Job {
    /// Append entries to the log. They are already in the in-memory tail.
    Append(Vec<Entry>, Flushed),
    /// Record the cluster that this replica belongs to.
    Belong(ClusterRecord, oneshot::Sender<()>),
    /// Record the generations (counters that expose a stale copy of a store) that other members
    /// announced, ignoring those of stale copies. Respond with all known generations.
    Note(Vec<(ReplicaId, Generation)>, oneshot::Sender<KnownGenerations>),
    /// Record this replica's vote.
    SaveVote(Vote, oneshot::Sender<()>),
    /// Remove the entries after this one.
    Truncate(Option<LogId>, oneshot::Sender<()>),
    /// Remove the entries up to this one, which a snapshot covers.
    Purge(LogId, oneshot::Sender<()>),
    /// Read a range of entries, up to this many bytes but at least one entry.
    Read(Range<u64>, usize, oneshot::Sender<Vec<Entry>>),
    /// Apply committed entries.
    Apply(Vec<Committed>, oneshot::Sender<()>),
    /// Run a function between two batches of applied entries, when the state is consistent.
    Look(Box<dyn FnOnce() + Send>),
    /// Replace all records with a snapshot's records.
    Install(SnapshotMeta, Arc<Staged>, oneshot::Sender<()>),
    /// Remove some compacted v3 versions; responds whether there was anything to do.
    Reclaim(oneshot::Sender<bool>),
}

/// The sending end of the storage thread's queue.
#[derive(Clone)]
pub struct Jobs(mpsc::Sender<Job>);

impl Jobs {
    /// The number of jobs that may be queued. Further senders wait.
    const CAPACITY: usize = 1024;

    /// Creates a queue. The storage thread ends when all senders have been dropped.
    pub fn queue() -> (Jobs, mpsc::Receiver<Job>) {
        let (sender, receiver) = mpsc::channel(Self::CAPACITY);
        (Jobs(sender), receiver)
    }

    /// Queues a job, and waits while the queue is full. Fails if the storage thread has ended.
    pub(crate) async fn send(&self, job: Job) -> io::Result<()> {
        self.0.send(job).await.map_err(|_| stopped())
    }

    /// Queues a job and waits until it is done.
    pub async fn run<T>(&self, job: impl FnOnce(oneshot::Sender<T>) -> Job) -> io::Result<T> {
        let (done, is_done) = oneshot::channel();
        self.send(job(done)).await?;
        is_done.await.map_err(|_| stopped())
    }
}

fn stopped() -> io::Error {
    io::Error::other("the storage of the replica has stopped")
}
