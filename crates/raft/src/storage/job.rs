//! What a replica wants done by the thread that writes, and the way to that thread.

use std::io;
use std::ops::Range;

use tokio::sync::{mpsc, oneshot};

use super::log::Belonging;
use crate::membership::generations::KnownGenerations;
use crate::types::{Entry, Flushed, LogId, Responder, SnapshotMeta, Vote};
use disk::SnapshotFile;
use identity::ReplicaId;
use identity::generation::Generation;

/// A committed entry, and the way back to its client if it is on this replica.
pub type Committed = (Entry, Option<Responder>);

/// What is to be done, in order.
pub enum Job {
    /// Write entries at the end of the log. They are in the tail already.
    Append(Vec<Entry>, Flushed),
    /// Remember the cluster that this replica belongs to.
    Belong(Belonging, oneshot::Sender<()>),
    /// Note generations of other members, except those of older copies; answers what
    /// is known of all of them then.
    Note(Vec<(ReplicaId, Generation)>, oneshot::Sender<KnownGenerations>),
    /// Remember whom this replica voted for.
    SaveVote(Vote, oneshot::Sender<()>),
    /// Remove the entries after one.
    Truncate(Option<LogId>, oneshot::Sender<()>),
    /// Remove the entries up to one, which a snapshot covers.
    Purge(LogId, oneshot::Sender<()>),
    /// Read entries: no more bytes than this, but one entry at least.
    Read(Range<u64>, usize, oneshot::Sender<Vec<Entry>>),
    /// Apply committed entries.
    Apply(Vec<Committed>, oneshot::Sender<()>),
    /// Look at the state between two applications, when all of it is of one moment.
    Look(Box<dyn FnOnce() + Send>),
    /// Replace all records by those of a snapshot.
    Install(SnapshotMeta, SnapshotFile, oneshot::Sender<()>),
    /// Remove some compacted v3 versions; responds whether there was anything to do.
    Reclaim(oneshot::Sender<bool>),
}

/// The way to the thread that writes.
#[derive(Clone)]
pub struct Jobs(mpsc::Sender<Job>);

impl Jobs {
    /// How many jobs may wait; who has more waits too.
    const CAPACITY: usize = 1024;

    /// A queue of jobs. The thread ends when all of its senders are gone.
    pub fn queue() -> (Jobs, mpsc::Receiver<Job>) {
        let (sender, receiver) = mpsc::channel(Self::CAPACITY);
        (Jobs(sender), receiver)
    }

    /// Queues a job.
    pub async fn send(&self, job: Job) -> io::Result<()> {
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
