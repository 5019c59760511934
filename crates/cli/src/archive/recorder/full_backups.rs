//! Takes an archive's full backups: at the start of a timeline, at regular intervals, and in
//! place of a backlog of changes that does not fit on the disk. A *timeline* is one unbroken
//! history in the archive. It is *restorable* once it has a full backup.
//!
//! `Follower` is the state of `gryadkactl backup --follow`, and a *session* is its attempt to
//! follow one node, which ends with a `Stop`. `take_fulls` runs alongside the session's
//! `Recording`, which writes the changes. `Follower::stuck` is the time since which the disk has
//! rejected writes, and `attempted` is the time of the last unsuccessful full backup.

use std::convert::Infallible;
use std::fs::{self, File};
use std::time::Duration;

use os::terminal::warn;
use tempfile::{NamedTempFile, TempPath};
use tokio::time::{Instant, sleep};

use super::position::Head;
use super::recording::{Full, Recording};
use super::stop::Stop;
use super::summary::Summary;
use super::{Follower, HOUSEKEEPING, RETRY_AFTER};
use crate::archive::catalog::Chain;
use crate::archive::name::{FileName, Kind};
use crate::archive::{origin, parse_id};
use crate::backup::download::back_up;
use crate::backup::input::unspooled;
use crate::backup::output::unwritten;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::keyspace::v3::when::Time;

/// The pause after a failed full backup if the timeline has none yet, or the cluster has no v3
/// data.
const FIRST_FULL_PAUSE: Duration = Duration::from_secs(3);
/// How long changes that do not fit on the disk are retried before a full backup replaces them.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

impl Follower<'_> {
    /// Takes each full backup when it is due, which is immediately if the timeline has none.
    ///
    /// If the timeline has none, a failure ends the session, and the next session waits out
    /// `FIRST_FULL_PAUSE`. Otherwise the changes are still being archived, so a failure is only a
    /// warning, and the retry waits for `HOUSEKEEPING`. The loop also wakes at that interval to
    /// delete expired files.
    pub(super) async fn take_fulls(&self, recording: &Recording<'_>) -> Result<Infallible, Stop> {
        loop {
            self.clock.refresh().await;
            let mut wait = match recording.is_restorable() {
                true => self.health.until_full().max(self.rest_of(HOUSEKEEPING)),
                false => self.rest_of(FIRST_FULL_PAUSE),
            };
            if recording.is_restorable() && self.stuck.get().is_some() && !recording.has_advanced()
            {
                // The disk has rejected writes, and this session has archived nothing yet. Postpone
                // the full backup, which would take the disk space that the changes need.
                wait = wait.max(RETRY_AFTER);
            }
            if wait.is_zero()
                && let Err(error) = self.take_full(recording).await
            {
                self.attempted.set(Some(Instant::now()));
                if !recording.is_restorable() {
                    return Err(self.stop_for(error));
                }
                warn(format!("warning: a full backup has failed: {error}"));
                wait = RETRY_AFTER;
            }
            recording.add_increment().await?;
            sleep(wait.min(HOUSEKEEPING)).await;
            self.prune()?;
        }
    }

    /// Turns a full disk into `Stop::Disk`.
    fn stop_for(&self, error: ControlError) -> Stop {
        if !matches!(error, ControlError::DiskFull(_)) {
            return error.into();
        }
        self.stuck.set(self.stuck.get().or(Some(Instant::now())));
        Stop::Disk(error)
    }

    /// How much of `pause` is left, counted from the last unsuccessful full backup.
    fn rest_of(&self, pause: Duration) -> Duration {
        self.attempted.get().map_or(Duration::ZERO, |at| pause.saturating_sub(at.elapsed()))
    }

    async fn take_full(&self, recording: &Recording<'_>) -> Result<(), ControlError> {
        self.attempted.set(Some(Instant::now()));
        let staged = self.directory.stage()?;
        let full = recording.save_full(&staged).await?;
        // Wait until segments reach its revision, or a crash could leave a gap before this backup.
        while !recording.has(full.revision) {
            sleep(POLL).await;
        }
        self.note_saved(&recording.add_full(staged, full).await?);
        Ok(())
    }

    fn add_full(&self, staged: TempPath, head: Head, time: Time) -> Result<(), ControlError> {
        let name = head.name(Kind::Full, head.revision, time, rand::random());
        self.directory.add(staged, &name).map(|()| self.note_saved(&name))
    }

    fn note_saved(&self, name: &FileName) {
        self.attempted.set(None);
        self.stuck.set(None);
        let now = self.clock.now();
        self.health.note_full_due(now.plus(self.retention.full_every), now);
        warn(format!("saved {}", self.directory.path(name).display()));
    }

    /// Gives up the changes that do not fit on the disk, and starts a new timeline with a full
    /// backup instead. Returns whether it did.
    ///
    /// That leaves a gap in the archive, so the disk must have rejected writes for `patience`
    /// first. In a restorable timeline, the last unsuccessful full backup must also be that long
    /// ago.
    pub(super) async fn skip_backlog(&self, recording: &Recording<'_>) -> bool {
        let patience = BACKLOG_TIMEOUT.min(self.retention.keep);
        if self.stuck_for() < patience
            || (recording.is_restorable() && !self.rest_of(patience).is_zero())
        {
            return false;
        }
        let started = self.start_timeline(recording).await;
        match &started {
            Ok(()) => warn(format!(
                "warning: the changes after revision {} do not fit on the disk; a new period has started",
                recording.revision()
            )),
            Err(_) => self.attempted.set(Some(Instant::now())),
        }
        started.is_ok()
    }

    /// Starts a new timeline with a full backup. If that fails, and even the end of the newest
    /// chain has expired, it makes room by deleting the changes after that chain's last full
    /// backup. It does so only if they take at least as much space as the new backup.
    async fn start_timeline(&self, recording: &Recording<'_>) -> Result<(), ControlError> {
        let chain = self.prune()?;
        let direct = async {
            let staged = self.directory.stage()?;
            let Full { revision, time, .. } = recording.save_full(&staged).await?;
            self.add_full(staged, Head::after(chain.as_ref(), revision), time)
        };
        let Err(error) = direct.await else { return Ok(()) };
        // Retry via `$TMPDIR`, so that expired files are deleted for space only after the download.
        let chain =
            chain.filter(|it| it.end_time() < self.oldest()).ok_or_else(|| error.clone())?;
        let spare = NamedTempFile::new().map_err(unspooled)?.into_temp_path();
        let Full { revision, time, .. } = recording.save_full(&spare).await?;
        let expired = chain.after_last_full();
        let size = |name| self.directory.open_file(name).map_or(0, |it| it.limit());
        if expired.iter().map(size).sum::<u64>() < fs::metadata(&spare).map_or(0, |it| it.len()) {
            return Err(error);
        }
        self.directory.remove(&expired)?;
        let staged = self.directory.stage()?;
        let copied = fs::copy(&spare, &staged).and_then(|_| File::open(&staged)?.sync_all());
        copied.map_err(unwritten(self.directory.root()))?;
        self.add_full(staged, Head::after(Some(&chain), revision), time)
    }

    /// Runs one round for a cluster without v3 data: takes a full backup if one is due, or waits.
    pub(super) async fn without_v3(&self, cluster: &ClusterHandle) -> Result<(), Stop> {
        self.clock.refresh().await;
        let newest = self.prune()?;
        // Only a chain without v3 data can be continued. Without one, a backup is due now.
        let chain = newest.as_ref().filter(|chain| chain.last() == 0);
        let wait = self.health.until_full().min(HOUSEKEEPING);
        if chain.is_none() {
            warn(
                "note: this cluster has no v3 keys to follow, so the archive gets only full backups",
            );
        } else if !wait.is_zero() {
            sleep(wait).await;
            return Ok(());
        }
        if self.attempted.replace(Some(Instant::now())).is_some() {
            sleep(FIRST_FULL_PAUSE).await;
        }
        let (staged, began) = (self.directory.stage()?, self.clock.now());
        // A restore may have replaced the cluster since the last backup.
        let save = async { back_up(&cluster.with_new_pin().checked().await?, &staged).await };
        save.await.map_err(|error| self.stop_for(error))?;
        let Summary { cluster_id, revision, .. } =
            Summary::read(staged.to_path_buf(), false).await?;
        if revision > 0 {
            return Err(Stop::Broken("the cluster now has v3 data".into()));
        }
        // The backup starts a new timeline if the chain's last backup has another cluster ID.
        let is_same = |chain: &&Chain| {
            let origin = origin(&self.directory, chain.tip()).ok();
            origin.is_none_or(|it| parse_id(it.cluster_id) == cluster_id)
        };
        let head = chain.filter(is_same).map_or_else(|| Head::after(newest.as_ref(), 0), Head::of);
        self.add_full(staged, head, self.clock.now())?;
        self.health.note_complete(began, self.clock.now());
        Ok(())
    }
}
