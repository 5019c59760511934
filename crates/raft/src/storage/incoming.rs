//! The snapshot that a replica is receiving. Its rows go straight to disk, beside the current
//! state.
//!
//! Several chunks are in flight, and may overtake one another. Each waits for those before it.
//!
//! If the old state is too large to keep in memory beside the new one, the replica first stores the
//! snapshot in blocks. It then commits to the snapshot with one durable write, drops the old state,
//! and loads the new one. Reads wait during that last step.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use storage::{SnapshotSink, Staged};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::snapshot::{Blocking, SnapshotHeader};
use crate::message::SnapshotChunk;
use crate::state_machine::state::State;
use crate::support::watch;
use crate::types::{SnapshotMeta, Vote};

/// How long a chunk waits for those before it.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a partial snapshot is kept after its latest chunk: longer than a leader retries.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// The result of receiving a chunk.
#[derive(Debug)]
pub enum Received {
    /// The snapshot is incomplete. The next chunk must start at this byte offset.
    Next(u64),
    /// The snapshot is complete and verified.
    Whole(Arc<Staged>),
}

/// Receives the chunks of one snapshot at a time. A first chunk replaces the previous snapshot.
pub struct Incoming {
    state: State,
    blocking: Blocking,
    transfer: Arc<Mutex<Option<Transfer>>>,
    /// The bytes received so far, and the snapshot's length.
    progress: watch::Sender<(u64, u64)>,
}

struct Transfer {
    /// Identifies the snapshot by its sender's vote, its metadata and its length.
    of: (Vote, SnapshotMeta, u64),
    sink: SnapshotSink,
    used: Instant,
}

impl Incoming {
    pub fn new(state: State, blocking: Blocking) -> Self {
        Incoming { state, blocking, transfer: Arc::default(), progress: watch::Sender::new((0, 0)) }
    }

    /// The bytes received of the current snapshot and its total length, or zeros if there is none.
    pub(crate) fn progress(&self) -> (u64, u64) {
        self.progress.get()
    }

    /// Writes a chunk if it is the next one. After an error the snapshot must be sent again.
    pub(crate) async fn take(&self, chunk: SnapshotChunk) -> io::Result<Received> {
        if !chunk.data.is_empty() {
            let mut progress = self.progress.subscribe();
            // Wait for the earlier bytes only while this snapshot, judging by its length, is the
            // current one. Otherwise `take` starts it, or asks for its first chunk.
            let has_turn =
                |(taken, total): &(u64, u64)| chunk.offset <= *taken || *total != chunk.total_bytes;
            // Ignore a timeout: the response then tells the leader which chunk is missing.
            let _ = timeout(TURN_TIMEOUT, progress.wait_until(has_turn)).await;
        }
        let mut transfer = self.transfer.clone().lock_owned().await;
        let state = self.state.clone();
        let progress = self.progress.clone();
        let now = Instant::now();
        let work = move || {
            let received = take(&mut transfer, &state, chunk, now);
            if received.is_err() {
                *transfer = None;
            }
            let current = transfer.as_ref().map(|it| (it.sink.received_bytes(), it.of.2));
            progress.send_if_different(current.unwrap_or_default());
            received
        };
        self.blocking.run(work).await
    }

    /// Frees the space of a snapshot whose leader has given up.
    pub(crate) async fn remove_abandoned(&self) {
        let Ok(mut transfer) = self.transfer.try_lock() else { return };
        if let Some(abandoned) = transfer.take_if(|it| it.used.elapsed() > KEPT_FOR) {
            self.progress.send_if_different((0, 0));
            let remove = move || {
                drop(abandoned);
                Ok(())
            };
            let _ = self.blocking.run(remove).await;
        }
    }
}

fn take(
    current: &mut Option<Transfer>,
    state: &State,
    SnapshotChunk { vote, meta, offset, data, total_bytes }: SnapshotChunk,
    now: Instant,
) -> io::Result<Received> {
    let of = (vote, meta, total_bytes);
    if offset == 0 {
        // The previous snapshot is dropped first, because its space may be needed.
        *current = None;
        let sink = state.snapshot_sink(total_bytes).map_err(io::Error::other)?;
        *current = Some(Transfer { of: of.clone(), sink, used: now });
    }
    let Some(Transfer { sink, used, .. }) = current.as_mut().filter(|it| it.of == of) else {
        return Ok(Received::Next(0));
    };
    *used = now;
    if offset == sink.received_bytes() {
        sink.write(&data).map_err(io::Error::other)?;
    }
    let next = sink.received_bytes();
    let Some(whole) = current.take_if(|_| next == total_bytes) else {
        return Ok(Received::Next(next));
    };
    let whole = whole.sink.finish().map_err(io::Error::other)?;
    // Check the header here, because the storage thread would exit on one that it cannot decode.
    SnapshotHeader::decode(whole.header()).map_err(io::Error::other)?;
    Ok(Received::Whole(Arc::new(whole)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use identity::{ClusterId, OwnCluster};
    use storage::{Disk, SimulatedDirectory};

    use super::*;
    use crate::state_machine::state::Summary;
    use crate::storage::snapshot::Snapshots;

    /// A replica, and the snapshot of an empty state that it is sent.
    struct Receiver {
        state: State,
        transfer: Option<Transfer>,
        snapshot: Bytes,
        term: u64,
    }

    impl Receiver {
        fn new() -> Self {
            let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
            disk.create_state(0).unwrap();
            let snapshots = Snapshots::new(OwnCluster::new(ClusterId::new(1)), Blocking::AtOnce);
            let mut source = snapshots.source(disk.view(), &Summary::default()).unwrap();
            let snapshot = source.read_at(0, 1 << 20).unwrap();
            let state = State::new(disk, Summary::default());
            Receiver { state, transfer: None, snapshot, term: 1 }
        }

        /// Returns the offset of the next chunk, or `None` once the snapshot is whole.
        fn send(&mut self, from: usize, to: usize) -> io::Result<Option<u64>> {
            let chunk = SnapshotChunk {
                vote: Vote::new_committed(self.term, 1),
                meta: SnapshotMeta::default(),
                offset: from as u64,
                data: self.snapshot.slice(from..to),
                total_bytes: self.snapshot.len() as u64,
            };
            Ok(match take(&mut self.transfer, &self.state, chunk, Instant::now())? {
                Received::Next(offset) => Some(offset),
                Received::Whole(_) => None,
            })
        }
    }

    #[test]
    fn chunks_out_of_order_are_ignored() {
        let mut receiver = Receiver::new();
        let end = receiver.snapshot.len();
        for (from, to, next) in [
            (10, 20, Some(0)),
            (0, 20, Some(20)),
            (30, end, Some(20)),
            (19, 30, Some(20)),
            (20, 30, Some(30)),
            (20, 30, Some(30)),
            (30, 30, Some(30)),
            (0, 5, Some(5)),
            (30, end, Some(5)),
            (5, end, None),
            (5, end, Some(0)),
        ] {
            assert_eq!(receiver.send(from, to).unwrap(), next, "{from}..{to}");
        }
    }

    #[test]
    fn only_a_first_chunk_replaces_the_snapshot_in_progress() {
        let mut receiver = Receiver::new();
        for (term, from, next) in [(1, 0, 10), (2, 10, 0), (1, 10, 20), (2, 0, 10), (1, 20, 0)] {
            receiver.term = term;
            assert_eq!(receiver.send(from, from + 10).unwrap(), Some(next), "{term}: {from}");
            assert_eq!(receiver.state.disk().states(), [0, 1]);
        }
    }
}
