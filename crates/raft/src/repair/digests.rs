//! Detects diverged states, which checksums cannot: members hash their states at the same log
//! entry, and compare these *digests*.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use kv::RequestError;
use tokio::time::{Instant, sleep};

use super::comparison::{Comparison, comparison};
use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::feature_levels::REPAIR_LEVEL;
use crate::message::{Call, Lane, PeerRequest, Reply};
use crate::replica::Replica;
use crate::serving::peer_calls::unexpected;
use crate::storage::snapshot::Blocking;
use crate::types::reports::{RepairCall, SelfRepair};

/// The shortest and the longest pause between requests for the other members' digests.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// How long to keep asking. A member that got a snapshot instead of the entry never has a digest.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1800);
/// Hashing pauses for a millisecond after this many bytes, which leaves the disk to clients.
const BYTES_PER_MS: usize = 128 << 10;

impl Replica {
    /// Makes all members compare their states. Returns the log index at which they compare.
    pub fn start_comparison(
        &self,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<u64, RequestError>> {
        Box::pin(async move {
            let level = self.state.feature_level().require(REPAIR_LEVEL);
            level.map_err(|too_low| RequestError::Blocked(too_low.to_string()))?;
            let call = |timeout_ms| Call::Execute {
                request: PeerRequest::Repair(RepairCall::Compare),
                timeout_ms,
            };
            match self.at_leader(deadline, Lane::Members, call).await? {
                Reply::Executed(done) => Ok(done?.position.map_or(0, |at| at.index)),
                other => Err(unexpected(&other)),
            }
        })
    }

    /// The index of the latest comparison that had a result here, and that result.
    pub fn comparison(&self) -> Option<(u64, Comparison)> {
        self.repair.comparison()
    }

    /// Computes each digest that is due, and compares it with the other members' digests.
    pub(crate) async fn compare_digests(self) {
        let mut next = self.state.next_capture().await;
        loop {
            // Skips the digest: reading corrupt data would stop a member that the others may need.
            if self.repair.has_found_damage() {
                drop(next);
                next = self.state.next_capture().await;
                continue;
            }
            let (waits, mut bytes) = (matches!(self.blocking, Blocking::OnThreads), 0);
            let pace = move |more| {
                bytes += more;
                if waits && bytes >= BYTES_PER_MS {
                    std::thread::sleep(Duration::from_millis((bytes / BYTES_PER_MS) as u64));
                    bytes = 0;
                }
            };
            // Hashing is canceled when `task` is dropped. A stopping node drops it, and then waits
            // for the hashing thread, which could otherwise read for minutes.
            let task = Arc::new(());
            let weak_task = Arc::downgrade(&task);
            let is_wanted = move || weak_task.strong_count() > 0;
            // No error is reported here: an unreadable store makes the process exit anyway.
            let hash =
                self.blocking.run(move || next.hash(&is_wanted, pace).map_err(io::Error::other));
            let Ok(hash) = hash.await else { return };
            let digest = (hash.applied.index().unwrap_or(0), hash.hash);
            self.repair.set_digest(digest);
            next = tokio::select! {
                biased;
                next = self.state.next_capture() => next,
                () = self.compare(digest) => self.state.next_capture().await,
            };
        }
    }

    async fn compare(&self, digest @ (index, _): (u64, u64)) {
        let (Some(cluster), began) = (self.peers.cluster().get(), Instant::now()) else { return };
        while began.elapsed() < RETRY_TIMEOUT {
            let (member_list, reports) = self.gather_reports(cluster).await;
            if let Some(result) = comparison(digest, &member_list, &reports) {
                if result == Comparison::Differs && self.settings.self_repair == SelfRepair::On {
                    return self.repair.handle(Event::Diverged(Cause::StateDiffers { index }));
                }
                self.repair.set_comparison(index, result);
                return;
            }
            sleep((began.elapsed() / 4).clamp(PAUSES.0, PAUSES.1)).await;
        }
    }
}
