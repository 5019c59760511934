//! Removes the registers of deleted keys in the background.
//!
//! Every proposer's node has a collector. It raises a watermark four times per retention period,
//! and after each one it sweeps the tombstones of the acceptor that has the most. The proposer
//! decides what is safe to remove; the collector only sets the pace, and holds no more than a few
//! pages of keys. It stands by while another node raises watermarks. Two that work concurrently
//! only repeat each other's work.
//!
//! A *tombstone* is the register of a deleted key. A *watermark* is a lower bound on the ballots
//! under which acceptors accept values, so a tombstone with a lower ballot is older than the
//! watermark. A *sweep* removes the tombstones that are old enough.
//!
//! A tombstone is kept for at least the *retention* period (`retain_ms`). A *fence* is an
//! acceptor's record of the lowest configuration and collection number (*age*) that it serves, and
//! each watermark raises the age. `keep_raising` and `keep_sweeping` run concurrently, and share
//! `Progress`.

use std::cell::{Cell, RefCell};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use caspaxos::{
    AcceptorId, AcceptorStatus, Age, Collected, ListPage, TombstoneFloor, WATERMARK_LEAP,
};
use config::CollectionSettings;
use futures::stream::{FuturesUnordered, StreamExt};
use health::status::CollectorStatus;
use kv::Key;
use rand::RngExt;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::acceptor_admin::AcceptorAdmin;

/// How many watermarks are raised per retention period. Each costs a pass over all tombstones.
const WATERMARKS_PER_RETENTION: u32 = 4;
const BATCH_KEYS: usize = 256;
/// The limit on batches in flight, unless the sweep is behind schedule. It is low because clients'
/// calls queue behind the batches.
const BATCHES: usize = 4;
const BATCHES_WHEN_LATE: usize = 16;
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// A sweep is abandoned after this many pages in a row have failed.
const PAGE_TRIES: u32 = 8;

/// A collector's status, readable from any thread.
#[derive(Clone, Default)]
pub struct CollectorView(Arc<Mutex<CollectorStatus>>);

impl CollectorView {
    /// Returns a copy of the current status.
    pub fn status(&self) -> CollectorStatus {
        self.0.lock().expect("nothing panics while it holds the lock").clone()
    }

    fn update(&self, change: impl FnOnce(&mut CollectorStatus)) {
        change(&mut self.0.lock().expect("nothing panics while it holds the lock"));
    }
}

/// The background task that paces the removal of tombstones on one node.
pub struct Collector {
    acceptors: AcceptorAdmin,
    settings: CollectionSettings,
    view: CollectorView,
}

/// What the two loops of a running collector share.
#[derive(Default)]
struct Progress {
    /// The number of tombstones at each acceptor; empty while collection has to wait.
    dead: RefCell<Vec<(AcceptorId, u64)>>,
    /// Wakes the loop that removes tombstones after a new watermark has been raised.
    raised: Notify,
    /// Tombstones whose ballot and index do not exceed these bounds are safe to remove.
    due: Cell<Option<TombstoneFloor>>,
    /// An upper bound on the ballots and indices of all tombstones listed so far.
    highest: Cell<TombstoneFloor>,
    /// The number of tombstones of reserved keys, which are never removed.
    reserved: Cell<u64>,
    /// An estimate of the time before which all tombstones have been removed, so the time since
    /// then is how long the backlog has waited. `None` while there is no backlog.
    clean_until: Cell<Option<Instant>>,
    /// Whether the latest sweep was abandoned. This node then pauses, so that another can try.
    has_failed: Cell<bool>,
}

/// Decides which node raises the next watermark, and when.
#[derive(Default)]
struct Turn {
    /// The highest collection number (`Age`) that was seen or requested; `None` before any poll.
    age: Option<Age>,
    /// The earliest time at which this node raises its next watermark.
    next_at: Option<Instant>,
    rival_seen_at: Option<Instant>,
    failed_at: Option<Instant>,
}

impl Collector {
    /// Creates a collector, which does nothing until `run` is called.
    pub fn new(
        acceptors: AcceptorAdmin,
        settings: CollectionSettings,
        view: CollectorView,
    ) -> Self {
        Collector { acceptors, settings, view }
    }

    /// Collects until the node stops.
    pub async fn run(self) {
        let progress = Progress::default();
        futures::join!(self.keep_raising(&progress), self.keep_sweeping(&progress));
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.settings.interval_ms.get())
    }

    fn retain(&self) -> Duration {
        Duration::from_millis(self.settings.retain_ms)
    }

    /// The time between watermarks.
    fn period(&self) -> Duration {
        (self.retain() / WATERMARKS_PER_RETENTION).max(self.interval())
    }

    /// A time within which some node raises a watermark, unless all collectors are blocked. It is a
    /// little longer than the retention, and covers one node's taking over from another.
    pub fn max_pause(&self) -> Duration {
        (self.period() + self.interval()) * WATERMARKS_PER_RETENTION
    }

    async fn keep_raising(&self, progress: &Progress) {
        let mut turn = Turn::default();
        loop {
            // Jitter keeps the nodes' collectors out of step.
            let jitter = rand::rng().random_range(0.5..1.5);
            sleep(self.interval().mul_f64(jitter)).await;
            let waits_for = self.raise_if_due(&mut turn, progress).await.err();
            let oldest = progress.clean_until.get().map_or(0, |since| since.elapsed().as_secs());
            self.view.update(|it| (it.waits_for, it.oldest_seconds) = (waits_for, oldest));
        }
    }

    /// Raises the watermark if it is due. An error says why collection is blocked.
    async fn raise_if_due(&self, turn: &mut Turn, progress: &Progress) -> Result<(), String> {
        let statuses = self.look(progress).await.inspect_err(|_| drop(progress.dead.take()))?;
        let fences = statuses.iter().map(|(_, status)| &status.fence);
        let Some(newest) = fences.max_by_key(|fence| fence.age) else { return Ok(()) };
        // An age above any that this node has seen or requested is another collector's watermark.
        if turn.age.is_some_and(|age| age < newest.age)
            && newest.collected.watermark_since().is_some()
        {
            turn.rival_seen_at = Some(Instant::now());
            // The rival sweeps the backlog, if there is one, so its waiting time starts over.
            progress.clean_until.set(progress.clean_until.get().and(turn.rival_seen_at));
        }
        turn.age = turn.age.max(Some(newest.age));
        let is_within = |at: Option<Instant>, time| at.is_some_and(|at| at.elapsed() < time);
        // Wait until the backlog is a period old: a new one may be only the registers of writes in
        // flight, which have a promise but no value yet.
        let is_old = progress.clean_until.get().is_some_and(|it| it.elapsed() >= self.period());
        // A working collector raises a watermark about once per period plus one poll, and
        // `standby` is twice that. After a failed sweep this node waits for two standbys, so that
        // the others' standby ends first.
        let standby = (self.period() + self.interval()) * 2;
        if progress.has_failed.take() {
            turn.failed_at = Some(Instant::now());
        }
        // Stand by after a rival's watermark or a failed sweep. Otherwise raise a watermark once
        // the backlog is a period old and the pause after the previous attempt is over.
        if is_within(turn.rival_seen_at, standby) {
            return Err("another node's collector is at work".into());
        } else if is_within(turn.failed_at, standby * 2) {
            return Err("its last sweep failed, so another node's collector may try".into());
        } else if !is_old || turn.next_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        // Record the age that this watermark will get, so that it is not mistaken for a rival's.
        turn.age = turn.age.max(Some(newest.age.next_in(newest.epoch)));
        // Set the watermark well above the highest ballot seen, to cover unseen ballots too.
        let seen = progress.highest.get().max(newest.floor);
        let floor = TombstoneFloor { counter: seen.counter.saturating_add(WATERMARK_LEAP), ..seen };
        let raised = self.acceptors.raise_watermark(floor, self.retain(), STEP_TIMEOUT).await;
        let pause = if raised.is_some() { self.period() } else { self.period() / 2 };
        turn.next_at = Instant::now().checked_add(pause);
        progress.due.set(raised.ok_or("an acceptor did not raise its age")?.due);
        progress.raised.notify_one();
        Ok(())
    }

    /// Updates the backlog (the number of tombstones) from the acceptors that respond. Fails unless
    /// all of them serve, because a tombstone must be removed from all of them.
    async fn look(&self, progress: &Progress) -> Result<Vec<(AcceptorId, AcceptorStatus)>, String> {
        let statuses = self.acceptors.statuses().await;
        let dead = statuses.iter().filter_map(|(_, status)| Some(status.as_ref()?.dead));
        if let Some(most) = dead.max() {
            let backlog = most.saturating_sub(progress.reserved.get());
            self.view.update(|status| status.backlog = backlog);
            let since = progress.clean_until.get().unwrap_or_else(Instant::now);
            progress.clean_until.set((backlog > 0).then_some(since));
        }
        let obstacle = self.obstacle(&statuses);
        let serving = Vec::from_iter(statuses.into_iter().filter_map(|(id, it)| Some((id, it?))));
        // An acceptor is *crowded* if tombstones threaten its memory or disk space.
        let is_urgent = serving.iter().any(|(_, status)| status.is_crowded());
        let retention = || format!("they are kept for {:?} (collection.retain_ms)", self.retain());
        let cause = is_urgent.then(|| obstacle.clone().unwrap_or_else(retention));
        self.acceptors.context().accountant.set_uncollected(cause);
        obstacle.map_or(Ok(()), Err)?;
        progress.dead.replace(serving.iter().map(|(id, it)| (id.clone(), it.dead)).collect());
        Ok(serving)
    }

    /// Why no tombstone can be removed now, and what an operator can do about it.
    fn obstacle(&self, statuses: &[(AcceptorId, Option<AcceptorStatus>)]) -> Option<String> {
        let missing = Vec::from_iter(statuses.iter().filter_map(|(id, status)| match status {
            Some(status) if status.is_confirmed && status.cluster.is_some() => None,
            Some(_) => Some(format!("acceptor {id} is not serving")),
            None => Some(format!("acceptor {id} does not answer")),
        }));
        if missing.is_empty() {
            let is_settled = self.acceptors.configuration().is_settled();
            return (!is_settled).then(|| "a change of acceptors is under way".into());
        }
        let remedy = "start the missing nodes, or run `gryadkactl acceptors shrink`";
        let missing_ones = missing.join(", ");
        Some(match (self.acceptors.context().config.deployment.self_repair, missing.len()) {
            (false, _) => format!("{missing_ones}, and self-repair is off; {remedy}"),
            (true, 1) => format!(
                "{missing_ones}; if self-repair does not go on without it once space runs short, {remedy}"
            ),
            (true, _) => {
                format!("{missing_ones}, and self-repair can do without only one; {remedy}")
            }
        })
    }

    async fn keep_sweeping(&self, progress: &Progress) {
        loop {
            progress.raised.notified().await;
            let (began, mut swept, mut total) = (Instant::now(), Vec::new(), Collected::default());
            let (is_due, mut is_complete) = (progress.due.get().is_some(), true);
            while let Some(holder) = self.next_holder(&swept, progress).await {
                is_complete &= self.sweep(&holder, began, &mut total, progress).await;
                swept.push(holder);
                if began.elapsed() > self.period() {
                    break;
                }
                // Wait for the loop that raises watermarks to refresh the tombstone counts.
                sleep(self.interval() * 2).await;
            }
            progress.has_failed.set(!is_complete);
            // A tombstone is due once a later watermark has stood for the retention, and watermarks
            // are a period apart. So after a full sweep, count the tombstones older than the sum of
            // both as gone, unless it left behind more than it removed and more than a batch.
            if is_due && is_complete && total.left <= total.removed.max(BATCH_KEYS) {
                let clean = began.checked_sub(self.retain() + self.period());
                progress.clean_until.update(|since| since.and(since.max(clean)));
            }
        }
    }

    /// The acceptor to sweep next: the one with the most tombstones. A sweep lists one acceptor's
    /// tombstones, but removes them from all. So another sweep pays only for an acceptor that has
    /// tombstones which the `swept` ones lack. `None` unless its count exceeds theirs by over 1/16.
    async fn next_holder(&self, swept: &[AcceptorId], progress: &Progress) -> Option<AcceptorId> {
        self.wait_for_acceptors(progress).await;
        let dead = progress.dead.borrow();
        let known = dead.iter().filter(|(id, _)| swept.contains(id)).map(|(_, count)| *count).max();
        let (id, most) = dead.iter().max_by_key(|(_, count)| *count)?;
        known.is_none_or(|known| *most > known + known / 16).then(|| id.clone())
    }

    async fn wait_for_acceptors(&self, progress: &Progress) {
        while progress.dead.borrow().is_empty() {
            sleep(self.interval() / 4).await;
        }
    }

    /// Lists `holder`'s tombstones, and removes the due ones in concurrent batches. After half a
    /// `period`, it stops pausing and allows more batches. Returns whether it listed them all.
    async fn sweep(
        &self,
        holder: &AcceptorId,
        began: Instant,
        total: &mut Collected,
        progress: &Progress,
    ) -> bool {
        let (mut batches, mut keys, mut after) = (FuturesUnordered::new(), Vec::new(), None);
        let is_complete = loop {
            let is_late = began.elapsed() > self.period() / 2;
            let Some(page) = self.page(holder, after, is_late, progress).await else { break false };
            after = page.more_after.clone();
            keys.extend(due_keys(page, progress));
            while keys.len() >= BATCH_KEYS || (after.is_none() && !keys.is_empty()) {
                let batch = keys.drain(..keys.len().min(BATCH_KEYS)).collect();
                batches.push(self.acceptors.sweep(batch, STEP_TIMEOUT));
                while batches.len() >= if is_late { BATCHES_WHEN_LATE } else { BATCHES } {
                    self.count(batches.next().await.unwrap_or_default(), total);
                }
            }
            if after.is_none() {
                break true;
            }
        };
        while let Some(collected) = batches.next().await {
            self.count(collected, total);
        }
        is_complete
    }

    /// Lists a page of tombstones. Retries while a link is down, so the sweep need not restart.
    async fn page(
        &self,
        holder: &AcceptorId,
        after: Option<Key>,
        is_late: bool,
        progress: &Progress,
    ) -> Option<ListPage> {
        for failures in 0..PAGE_TRIES {
            if failures > 0 || (after.is_some() && !is_late) {
                sleep(Duration::from_millis(self.settings.pause_ms)).await;
            }
            self.wait_for_acceptors(progress).await;
            if let Ok(page) = self.acceptors.tombstones(holder.clone(), after.clone()).await {
                let reserved = page.entries.iter().filter(|entry| entry.key.is_reserved());
                // Reserved keys sort first, so they are counted on the first page.
                if after.is_none() {
                    progress.reserved.set(reserved.count() as u64);
                }
                return Some(page);
            }
        }
        None
    }

    fn count(&self, collected: Collected, total: &mut Collected) {
        total.removed += collected.removed;
        total.left += collected.left;
        self.view.update(|status| {
            status.collected += collected.removed as u64;
            status.left += collected.left as u64;
            status.collections += 1;
        });
    }
}

/// Returns the tombstones in a page that are old enough to remove. Also records the highest ballot
/// and index seen, so that the next watermark covers the remaining tombstones.
fn due_keys(page: ListPage, progress: &Progress) -> impl Iterator<Item = Key> {
    let entries = page.entries.into_iter().filter(|entry| !entry.key.is_reserved());
    entries.filter_map(|entry| {
        let (counter, index) = (entry.accepted.counter, entry.record.modified_index);
        let floor = TombstoneFloor { counter, index };
        progress.highest.update(|highest| highest.max(floor));
        // `max` works field by field, so this requires both numbers to be within their bounds.
        progress.due.get().is_some_and(|due| due.max(floor) == due).then_some(entry.key)
    })
}
