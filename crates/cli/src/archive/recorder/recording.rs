//! Watches all v3 keys at one node for `gryadkactl backup --follow`, and writes the changes into
//! the archive's *segment* files. Nothing is appended until the cluster is confirmed to have the
//! last archived revision. A `Recording` lasts until its first error (`Stop`).
//!
//! `record` writes the segments. `check` runs alongside it, and writes *idle files*: empty files
//! which record that nothing had changed by their time. Both first call `add_increment`, which
//! writes an *increment* file if v2 keys or users have changed. So a segment or an idle file also
//! shows that the archive had the v2 keys and users of its time.
//!
//! A *timeline* is one unbroken history. In its `Head`, `link.full` is the ID of the newest full
//! backup or increment.

use std::cell::Cell;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use backup::Segment;
use client::v3::{Client, Code, prefix_range};
use tempfile::TempPath;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::clock::Clock;
use super::draft::Draft;
use super::health::ArchiveHealth;
use super::poller::{Poller, track_full};
use super::position::{Head, Position};
use super::source::Source;
use super::stop::Stop;
use super::tracker::Tracker;
use super::users::UserWatch;
use crate::archive::directory::Directory;
use crate::archive::name::{FileName, Kind};
use crate::error::ControlError;
use crate::keyspace::v3::changes::{EVENT_TIMEOUT, WatchEnd, header};
use crate::keyspace::v3::fragments::{Fragment, Fragments};
use crate::keyspace::v3::when::Time;

/// A segment is written this long after its first change arrived, or at `SEGMENT_BYTES`.
const SEGMENT_TIME: Duration = Duration::from_secs(1);
const SEGMENT_BYTES: usize = 16 << 20;
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Only this many received bytes count as progress, because a stalled connection still has pings.
const PROGRESS_BYTES: u64 = 1024;
/// The time between idle files is a quarter of the time since the last change, within these bounds.
const MIN_IDLE_INTERVAL: Duration = Duration::from_secs(1);
const MAX_IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// The timeout for one page of keys, which allows for a slow link.
const PAGE_TIMEOUT: Duration = Duration::from_secs(600);

/// A full backup that has been downloaded.
pub struct Full {
    pub revision: i64,
    /// When the download ended.
    pub time: Time,
    tracker: Tracker,
}

pub struct Recording<'a> {
    directory: &'a Directory,
    clock: &'a Clock,
    client: Client,
    /// A connection for the changes alone, so that no other response waits behind them.
    bulk: Client,
    start: Position,
    /// The end of the timeline, as far as it has been written to disk.
    head: Cell<Head>,
    /// Whether the timeline has a full backup.
    is_restorable: Cell<bool>,
    /// Whether the cluster's last archived revision was checked to match the archive's.
    is_confirmed: Cell<bool>,
    /// The latest time at which the cluster was seen at the last archived revision. `None` if an
    /// archive file already records that time.
    idle_at: Cell<Option<Time>>,
    users: UserWatch,
    source: &'a Source<'a>,
    poller: Mutex<Poller<'a>>,
}

impl<'a> Recording<'a> {
    pub fn new(
        directory: &'a Directory,
        clock: &'a Clock,
        source: &'a Source<'a>,
        client: Client,
        bulk: Client,
        (start, tracker): (Position, Option<Tracker>),
    ) -> Self {
        let users = UserWatch::new(client.clone(), source.url);
        Recording {
            directory,
            clock,
            client,
            bulk,
            head: start.head.into(),
            is_restorable: tracker.is_some().into(),
            is_confirmed: false.into(),
            idle_at: None.into(),
            users,
            source,
            poller: Poller::new(directory, source, tracker).into(),
            start,
        }
    }

    fn cluster_id(&self) -> u64 {
        self.start.cluster_id
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    pub fn revision(&self) -> i64 {
        self.head.get().revision
    }

    /// Whether the archive has this cluster's changes up to `revision` on disk.
    pub fn has(&self, revision: i64) -> bool {
        self.is_confirmed.get() && self.revision() >= revision
    }

    /// Whether this recording has written a segment, an increment or a full backup.
    pub(crate) fn has_advanced(&self) -> bool {
        let (head, start) = (self.head.get(), self.start.head);
        head.revision > start.revision || head.link.full != start.link.full
    }

    pub(crate) fn is_restorable(&self) -> bool {
        self.is_restorable.get()
    }

    /// Downloads a full backup to `path`.
    pub(crate) async fn save_full(&self, path: &Path) -> Result<Full, ControlError> {
        let users_version = self.users.read_version().await.map_err(|status| {
            ControlError::NotNow(format!("{}: {}", self.source.url, status.message()))
        })?;
        let revision = self.source.save(self.cluster_id(), self.revision(), path).await?;
        let (time, path) = (self.now(), path.to_owned());
        let tracker = tokio::task::spawn_blocking(move || track_full(&path)).await;
        let mut tracker = tracker.expect("reading does not panic")?;
        // A file without users states version 0, even if the cluster once had some.
        tracker.users_version = users_version;
        Ok(Full { revision, time, tracker })
    }

    pub(crate) async fn add_full(
        &self,
        staged: TempPath,
        full: Full,
    ) -> Result<FileName, ControlError> {
        let mut poller = self.poller.lock().await;
        self.add_idle();
        let name = self.head.get().name(Kind::Full, full.revision, full.time, rand::random());
        self.add(staged, &name)?;
        match &mut poller.tracker {
            Some(tracker) => tracker.note_full(full.tracker),
            untracked => *untracked = Some(full.tracker),
        }
        // An increment must follow each full backup, so no earlier poll covers the next
        // `add_increment`.
        poller.polled = None;
        self.is_restorable.set(true);
        Ok(name)
    }

    /// Archives the changes of v2 keys and users up to now, once the timeline has a full backup.
    pub(crate) async fn add_increment(&self) -> Result<(), Stop> {
        let asked = Instant::now();
        let mut poller = self.poller.lock().await;
        let began = Instant::now();
        // A poll that began while this call waited for the lock already covers it.
        if !self.is_confirmed.get() || poller.polled.is_some_and(|it| it >= asked) {
            return Ok(());
        }
        poller.poll(self.users.read_version().await?, self.cluster_id()).await?;
        if let Some(tracker) = poller.tracker.as_mut().filter(|it| it.is_due) {
            let revision = self.current_revision().await?;
            // Record how long the previous increment is known to have held.
            self.add_idle();
            let head = self.head.get();
            let name = head.name(Kind::Increment, head.revision, self.now(), rand::random());
            let staged = self.directory.stage_increment(tracker.take(name.link().full, revision));
            staged.and_then(|staged| self.add(staged, &name)).map_err(Stop::Disk)?;
        }
        poller.polled = Some(began);
        Ok(())
    }

    /// Writes an idle file, which records that nothing had changed by `idle_at`. Errors are
    /// ignored, because they only shorten the restorable period.
    pub(crate) fn add_idle(&self) {
        if let Some(time) = self.idle_at.take() {
            let name = self.head.get().name(Kind::Idle, self.revision(), time, 0);
            let _ = self.directory.stage().and_then(|staged| self.add(staged, &name));
        }
    }

    fn add(&self, staged: TempPath, name: &FileName) -> Result<(), ControlError> {
        self.directory.add(staged, name)?;
        let revision = self.revision().max(name.last);
        self.head.set(Head { timeline: name.timeline, link: name.link(), revision });
        self.idle_at.set(None);
        Ok(())
    }

    /// Writes segments until an error occurs. The next session rereads any unwritten changes.
    /// `complete` is the time up to which the archive was last known to have every change.
    pub async fn record(&self, complete: Time) -> Result<Infallible, Stop> {
        // The changes up to this revision were made before the watch began.
        let missed = self.current_revision().await?;
        self.start.compare(&self.bulk.clone().with_timeout(PAGE_TIMEOUT)).await?;
        // Start at the last archived revision, to check that the cluster still has the same one.
        let mut changes = Fragments::open(&self.bulk, self.revision()).await?;
        let mut pending = self.find_witness(&mut changes).await?;
        self.is_confirmed.set(true);
        loop {
            let after = self.revision();
            let id = self.head.get().link.next(Kind::Segment, rand::random()).id;
            // While catching up, changes arrive late, but none is older than `complete`.
            let late_since_ms = (after < missed).then_some(complete.0);
            let cluster_id = self.cluster_id();
            let template = Segment { cluster_id, after, id, late_since_ms, ..Segment::default() };
            let mut draft = Draft::new(self.directory, &self.client, template);
            let mut deadline = None;
            // A revision may be split over several responses. Never end a segment inside one.
            let mut is_split = false;
            while is_split
                || draft.bytes < SEGMENT_BYTES && deadline.is_none_or(|it| Instant::now() < it)
            {
                let response = match (pending.take(), deadline.filter(|_| !is_split)) {
                    (Some(response), _) => response,
                    (None, None) => changes.next().await?,
                    (None, Some(deadline)) => match timeout_at(deadline, changes.next()).await {
                        Ok(response) => response?,
                        Err(_) => break,
                    },
                };
                is_split = response.is_split;
                let arrived = self.now();
                for change in response.changes() {
                    let change = change?;
                    if change.mod_revision > after {
                        deadline.get_or_insert_with(|| Instant::now() + SEGMENT_TIME);
                        draft.push(change, arrived).await?;
                    }
                }
            }
            let users_version = self.users.read_version().await?;
            self.add_increment().await?;
            let (staged, last, is_cluster_time) = draft.finish(users_version).await?;
            let name = self.head.get().name(Kind::Segment, last.revision, Time(last.time_ms), id);
            self.add(staged, &name).map_err(Stop::Disk)?;
            if is_cluster_time {
                self.clock.note_change(Time(last.time_ms));
            }
        }
    }

    /// Reads the last archived revision until the change `Position::witness` appears, and returns
    /// the response that contains it.
    async fn find_witness(&self, changes: &mut Fragments) -> Result<Option<Fragment>, Stop> {
        let Some(witness) = &self.start.witness else { return Ok(None) };
        if !self.start.has_events(&self.client).await? {
            return Ok(None);
        }
        loop {
            let response = changes.next().await?;
            if response.changes().any(|it| it.is_ok_and(|it| it == *witness)) {
                return Ok(Some(response));
            } else if !response.is_split {
                return Err(self.start.contradicted());
            }
        }
    }

    /// Measures the lag, detects a node that hangs or is partitioned, and writes idle files.
    ///
    /// The local `goal` holds a time and the cluster's revision at that time. Once the archive has
    /// that revision, it is complete up to that time. A goal stays until it is reached, because a
    /// busy cluster is always ahead of the archive. If it is not reached and no data arrives for
    /// `EVENT_TIMEOUT`, the watch has stalled. At the end of a pass, `goal` is `None` only if the
    /// archive has caught up.
    pub async fn check(&self, health: &ArchiveHealth) -> Result<Infallible, Stop> {
        let mut goal = None;
        let mut progressed = Instant::now();
        let mut received_bytes = 0;
        // When the data last changed, and when the wait for the next idle file began.
        let mut changed = Instant::now();
        let mut noted = Instant::now();
        loop {
            let asked = self.now();
            let before_bytes = self.bulk.received_bytes();
            let has_received_since = |bytes| self.bulk.received_bytes() >= bytes + PROGRESS_BYTES;
            let backup = self.head.get().link.full;
            let read = async {
                let (current, polling) = (self.current_revision().await?, Instant::now());
                self.add_increment().await?;
                // `record` waits for a long poll too, so that time is not a stall.
                progressed += polling.elapsed();
                Ok(current)
            };
            let current = match read.await {
                // Ignore the timeout: data is still arriving, so the changes saturate a slow link.
                Err(Stop::Node(it))
                    if it.code() == Code::DeadlineExceeded && has_received_since(before_bytes) =>
                {
                    continue;
                }
                current => current?,
            };
            let (time, revision) = *goal.get_or_insert((asked, current));
            if self.has(revision) || has_received_since(received_bytes) {
                progressed = Instant::now();
                received_bytes = self.bulk.received_bytes();
            } else if progressed.elapsed() >= EVENT_TIMEOUT {
                return Err(WatchEnd::stalled().into());
            }
            if self.has(revision) {
                goal = (!self.has(current)).then_some((asked, current));
                if self.is_restorable() {
                    let now = self.now();
                    health.note_complete(if goal.is_none() { asked } else { time }.min(now), now);
                }
            }
            let has_increment = self.head.get().link.full != backup;
            if has_increment {
                changed = Instant::now();
            }
            // An idle file claims that the archive was complete and restorable at its time. Only
            // then does `asked` become a candidate (`idle_at`). Otherwise the wait for one starts
            // again.
            if goal.is_some() || !self.is_restorable() {
                changed = Instant::now();
                noted = changed;
            } else {
                self.idle_at.set(Some(asked));
            }
            // The longer nothing changes, the more rarely the candidate is written.
            if noted.elapsed()
                >= (changed.elapsed() / 4).clamp(MIN_IDLE_INTERVAL, MAX_IDLE_INTERVAL)
            {
                self.add_idle();
                noted = Instant::now();
            } else if has_increment {
                // The increment has this time already, so the next one needs no idle file before
                // it.
                self.idle_at.set(None);
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn current_revision(&self) -> Result<i64, Stop> {
        let archived = self.revision();
        let current = header(&self.client, &prefix_range("").0).await?;
        if current.cluster_id != self.cluster_id() {
            return Err(Stop::Broken("the nodes now belong to another cluster".into()));
        } else if current.revision < archived {
            let why = format!(
                "the cluster has gone back from revision {archived} to {}",
                current.revision
            );
            return Err(Stop::Broken(why));
        }
        Ok(current.revision)
    }
}
