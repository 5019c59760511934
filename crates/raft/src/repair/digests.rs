//! Detects diverged states, which checksums cannot: members hash their states at the same log
//! entry, and compare these *digests*.
//!
//! A `Compare` entry in the Raft log starts a comparison. Each member that applies it keeps a
//! *capture*, a view of its state at that entry. The task `compare_digests` hashes the capture, and
//! polls the peers' reports for their digests. With self-repair, a member whose digest differs from
//! a quorum's stops, and is repaired.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use os::lock;
use tokio::time::{Instant, sleep};

use super::comparison::{Comparison, comparison};
use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::core::Core;
use crate::discovery::reports::Reporter;
use crate::storage::snapshot::Blocking;
use crate::trust::Trust;
use crate::trust::scrubs::ScrubStatus;
use crate::types::reports::SelfRepair;

/// The shortest and the longest pause between requests for the other members' digests.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// How long to keep asking. A member that got a snapshot instead of the entry never has a digest.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1800);
/// Hashing pauses for a millisecond after this many bytes, which leaves the disk to clients.
const BYTES_PER_MS: usize = 128 << 10;

/// Hashes this replica's state when that is due, and compares the result.
pub struct Digests {
    core: Arc<Core>,
    trust: Arc<Trust>,
    scrub_status: Arc<ScrubStatus>,
    reporter: Arc<Reporter>,
    comparison: Mutex<Option<(u64, Comparison)>>,
}

impl Digests {
    pub(crate) fn new(
        core: Arc<Core>,
        trust: Arc<Trust>,
        scrub_status: Arc<ScrubStatus>,
        reporter: Arc<Reporter>,
    ) -> Self {
        Digests { core, trust, scrub_status, reporter, comparison: Mutex::default() }
    }

    /// The index of the latest comparison that had a result here, and that result.
    pub(crate) fn comparison(&self) -> Option<(u64, Comparison)> {
        *lock(&self.comparison)
    }

    /// Computes each digest that is due, and compares it with the other members' digests.
    pub(crate) async fn compare_digests(self: Arc<Self>) {
        let mut next = self.core.state.next_capture().await;
        loop {
            // Skips the digest: reading corrupt data would stop a member that the others may need.
            if self.scrub_status.has_found_damage() {
                drop(next);
                next = self.core.state.next_capture().await;
                continue;
            }
            // A simulation hashes on the caller's thread, so it must not sleep.
            let (waits, mut bytes) = (matches!(self.core.blocking, Blocking::OnThreads), 0);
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
            let hash = self
                .core
                .blocking
                .run(move || next.hash(&is_wanted, pace).map_err(io::Error::other));
            let Ok(hash) = hash.await else { return };
            let digest = (hash.applied.index().unwrap_or(0), hash.hash);
            self.reporter.set_digest(digest);
            // A newer capture cancels the comparison of this one.
            next = tokio::select! {
                biased;
                next = self.core.state.next_capture() => next,
                () = self.compare(digest) => self.core.state.next_capture().await,
            };
        }
    }

    async fn compare(&self, digest @ (index, _): (u64, u64)) {
        let (Some(cluster), began) = (self.core.peers.cluster().get(), Instant::now()) else {
            return;
        };
        while began.elapsed() < RETRY_TIMEOUT {
            let (member_list, reports) = self.reporter.gather_reports(cluster).await;
            if let Some(result) = comparison(digest, &member_list, &reports) {
                if result == Comparison::Differs && self.core.settings.self_repair == SelfRepair::On
                {
                    return self.trust.handle(Event::Diverged(Cause::StateDiffers { index }));
                }
                *lock(&self.comparison) = Some((index, result));
                return;
            }
            sleep((began.elapsed() / 4).clamp(PAUSES.0, PAUSES.1)).await;
        }
    }
}
