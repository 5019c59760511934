//! Sends a snapshot straight from a *view*: a read-only image of the applied state at one moment.
//! The leader does this when openraft finds a follower too far behind for entries. A view takes
//! memory for each key that changes while it exists. Start at `send_snapshot`.
//!
//! Several chunks are in flight while their responses are quick. After a failed call, the leader
//! asks the receiver where to continue. The view keeps obsolete data from being freed, so the
//! leader abandons a transfer if it stalls, if the disk fills up, or if the view takes too much
//! memory. openraft then starts another.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use identity::ReplicaId;
use os::{Throttle, lock};
use storage::SnapshotSource;
use tokio::time::{Instant, sleep};

use crate::feature_levels::LEVEL_4;
use crate::message::{Call, Reply, SnapshotChunk, SnapshotReply};
use crate::state_machine::catch_up_limits::CatchUpLimits;
use crate::state_machine::state::State;
use crate::storage::compaction::Retention;
use crate::storage::log::CHUNK_BYTES;
use crate::storage::machine_adapter::SnapshotRows;
use crate::storage::snapshot::Snapshots;
use crate::storage::worker::Worker;
use crate::types::{LogId, SendError, SnapshotMeta, Vote, unreachable};

/// A snapshot is split into at least this many chunks, so that small simulated ones have several.
const MIN_CHUNKS: u64 = 4;
/// The most chunks in flight.
const MAX_WINDOW: usize = 8;
/// The window grows while a chunk takes less than this, and shrinks otherwise.
const QUICK: Duration = Duration::from_millis(500);
/// How long a chunk may take.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the last chunk may take. Its response comes only after the snapshot is installed.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a transfer is retried without progress. `RETRY_AFTER` is the pause between attempts.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How often the memory of the view is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The error for a view that has taken too much memory.
const OUTGROWN: &str = "too many keys have changed during the transfer; write less until the \
                        replica has caught up, or raise the memory budget";

type Failure = SendError;
type Caller<'a> = dyn Fn(Call, Duration) -> BoxFuture<'a, Result<Reply, Failure>> + Sync + 'a;

/// The parts of the leader that a snapshot transfer to replica `to` uses.
pub struct Sender<'a> {
    pub to: ReplicaId,
    pub state: &'a State,
    pub snapshots: &'a Snapshots,
    pub retention: &'a Retention,
    pub snapshot_log: &'a Throttle,
    pub call: &'a Caller<'a>,
}

struct Transfer<'a> {
    sender: Sender<'a>,
    vote: Vote,
    meta: SnapshotMeta,
    /// Encodes the view as snapshot bytes. It is `None` once the view has taken too much memory.
    source: Arc<Mutex<Option<SnapshotSource>>>,
    /// Runs the blocking reads of `source`.
    worker: Worker,
    total_bytes: u64,
    /// How many bytes the receiver has confirmed, and when that number last grew.
    confirmed: (u64, Instant),
    /// Whether the leader's disk was full at the start. Only a disk that fills later aborts the
    /// transfer, since aborting would not help otherwise.
    was_full: bool,
}

/// Why a round of chunks ended without a result.
enum Interruption {
    /// A call or a chunk was lost, so the transfer may resume. `Failed` ends the transfer.
    Lost(Failure),
    Failed(String),
}

/// Sends the current state, which is at least as new as `meta`. Returns the receiver's vote, and
/// the last entry of that state.
pub async fn send_snapshot(
    sender: Sender<'_>,
    vote: Vote,
    meta: SnapshotMeta,
    snapshot: SnapshotRows,
) -> Result<(Vote, Option<LogId>), Failure> {
    // Keep the entries after `meta`: openraft resumes there, even if the state sent is newer.
    let upto = meta.last_log_id.map_or(0, |id| id.index);
    let _sending = sender.retention.note_sending(sender.to, upto);
    // Call the member first, so that no view is taken for one that is unreachable.
    (sender.call)(Call::Identify, CHUNK_TIMEOUT).await?;
    let (meta, source, worker) =
        open(&sender, snapshot).await.map_err(|it| unreachable(&it.to_string()))?;
    let (total_bytes, source) = (source.total_bytes(), Arc::new(Mutex::new(Some(source))));
    let (confirmed, was_full) = ((0, Instant::now()), sender.state.is_disk_full());
    let mut limiting = std::pin::pin!(limit_memory(sender.state, source.clone()));
    let mut transfer =
        Transfer { sender, vote, meta, source, worker, total_bytes, confirmed, was_full };
    loop {
        let Sender { to, state, snapshot_log, .. } = transfer.sender;
        let result = tokio::select! {
            biased;
            result = transfer.send_rest() => result,
            never = &mut limiting => never,
        };
        match result {
            Ok(vote) => return Ok((vote, transfer.meta.last_log_id)),
            Err(Interruption::Failed(why)) => {
                if snapshot_log.is_due("") {
                    log::warn!("cannot send a snapshot to replica {to}: {why}; retrying");
                }
                return Err(unreachable(&why));
            }
            Err(Interruption::Lost(error)) => {
                let (bytes, at) = transfer.confirmed;
                if bytes == 0 || at.elapsed() > STALL_TIMEOUT || state.is_disk_full() {
                    return Err(error);
                }
            }
        }
        sleep(RETRY_AFTER).await;
    }
}

/// Drops the source once its view takes too much memory. A transfer that has sent its last chunk
/// still succeeds.
async fn limit_memory(state: &State, source: Arc<Mutex<Option<SnapshotSource>>>) -> ! {
    let max_bytes = state.catch_up_limits().max_noted_bytes(state.row_count() as u64);
    loop {
        match state.catch_up_limits() {
            CatchUpLimits::UNLIMITED => std::future::pending().await,
            _ => sleep(CHECK_INTERVAL).await,
        }
        // Do not wait for the lock, which a read holds while it waits for the disk.
        if let Ok(mut source) = source.try_lock() {
            source.take_if(|source| source.noted_bytes() as u64 > max_bytes);
        }
    }
}

async fn open(
    sender: &Sender<'_>,
    rows: SnapshotRows,
) -> io::Result<(SnapshotMeta, SnapshotSource, Worker)> {
    let SnapshotRows::State(builder) = rows else {
        return Err(io::Error::other("only the state can be sent"));
    };
    let (view, summary) = builder.moment().await?;
    let (meta, snapshots) = (summary.snapshot_meta(), sender.snapshots.clone());
    let worker = Worker::start("snapshot", snapshots.blocking)?;
    let source = worker.run(move || snapshots.source(view, &summary)).await?;
    Ok((meta, source, worker))
}

impl<'a> Transfer<'a> {
    /// Asks the receiver where to continue, by sending an empty chunk at the snapshot's end. Then
    /// sends from there until a chunk is not accepted. `next` is the next offset to send, once
    /// known.
    async fn send_rest(&mut self) -> Result<Vote, Interruption> {
        // Below feature level 4, send one chunk at a time: the receiver may run an earlier release,
        // which drops a chunk that overtakes another.
        let max_window = if self.sender.state.feature_level() >= LEVEL_4 { MAX_WINDOW } else { 1 };
        let window_bytes =
            self.sender.state.disk().shared_account().buffer_bytes(max_window * CHUNK_BYTES);
        let chunk_bytes =
            self.total_bytes.div_ceil(MIN_CHUNKS).min((window_bytes / max_window) as u64);
        let (mut in_flight, mut window, mut next) = (FuturesOrdered::new(), 0, None);
        in_flight.push_back(self.send(self.total_bytes, Bytes::new()));
        while let Some((end, took, reply)) = in_flight.next().await {
            let taken = match reply.map_err(Interruption::Lost)? {
                Reply::Snapshot(SnapshotReply::Taken { next_offset }) => next_offset,
                Reply::Snapshot(
                    SnapshotReply::Installed { vote } | SnapshotReply::HigherVote { vote },
                ) => return Ok(vote),
                Reply::Refused(why) => return Err(Interruption::Failed(why)),
                other => return Err(Interruption::Failed(format!("it responded {other:?}"))),
            };
            let next = match &mut next {
                None if taken < self.confirmed.0 => {
                    return Err(Interruption::Failed("it has lost the earlier pieces".into()));
                }
                None => next.insert(taken),
                // The receiver did not accept this chunk, so the caller asks again where to go on.
                Some(_) if taken < end => break,
                Some(next) => next,
            };
            if self.sender.state.is_disk_full() && !self.was_full {
                return Err(Interruption::Failed("this replica's disk has filled up".into()));
            }
            if taken > self.confirmed.0 {
                self.confirmed = (taken, Instant::now());
            }
            window = if took < QUICK { window + 1 } else { window / 2 }.clamp(1, max_window);
            // The last chunk goes alone, because it takes as long as the installation.
            while *next < self.total_bytes
                && in_flight.len() < if *next + chunk_bytes < self.total_bytes { window } else { 1 }
            {
                let (source, offset) = (self.source.clone(), *next);
                let read = move || {
                    let mut source = lock(&source);
                    let source = source.as_mut().ok_or_else(|| io::Error::other(OUTGROWN))?;
                    source.read_at(offset, chunk_bytes as usize).map_err(io::Error::other)
                };
                let data = self.worker.run(read).await;
                let data = data.map_err(|error| Interruption::Failed(error.to_string()))?;
                *next += data.len() as u64;
                in_flight.push_back(self.send(offset, data));
            }
        }
        Err(Interruption::Lost(unreachable("a piece of the snapshot was not taken")))
    }

    /// Sends a chunk. Resolves to its end offset, its latency, and the response.
    fn send(
        &self,
        offset: u64,
        data: Bytes,
    ) -> impl Future<Output = (u64, Duration, Result<Reply, Failure>)> + use<'a> {
        let Transfer { vote, total_bytes, .. } = *self;
        let (end, began) = (offset + data.len() as u64, Instant::now());
        let is_last = !data.is_empty() && end == total_bytes;
        let chunk = SnapshotChunk { vote, meta: self.meta.clone(), offset, data, total_bytes };
        let timeout = if is_last { INSTALL_TIMEOUT } else { CHUNK_TIMEOUT };
        let reply = (self.sender.call)(Call::Snapshot(chunk), timeout);
        async move {
            let reply = reply.await;
            (end, began.elapsed(), reply)
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::{Disk, Durability, SimulatedDirectory, Space, Writes};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_view_ends_once_too_many_different_keys_have_changed() {
        let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
        let state = State::new(disk.clone(), Default::default());
        let mut writes = Writes::default();
        writes.put(Space::Meta, "earlier", "value");
        disk.commit(writes, Durability::Later).unwrap();
        let source = SnapshotSource::new(disk.view(), Space::Meta, b"");
        let change = |keys: u8| {
            let mut writes = Writes::default();
            (0..keys).for_each(|key| writes.put(Space::Meta, [key], "value"));
            disk.commit(writes, Durability::Later).unwrap();
        };
        change(10);
        // A view may note half of the budget.
        state.set_memory_budget(2 * source.noted_bytes() as u64);
        let source = Arc::new(Mutex::new(Some(source)));
        for (keys, is_kept) in [(10, true), (11, false)] {
            change(keys);
            let limiting = limit_memory(&state, source.clone());
            let _ = tokio::time::timeout(2 * CHECK_INTERVAL, limiting).await;
            assert_eq!(lock(&source).is_some(), is_kept);
        }
    }
}
