//! `gryadkactl backup --follow`: keeps an archive up to date.
//!
//! A *session* follows one node until something fails. Each session finds its position in the
//! archive's files, so a lost connection and a crash of this process are the same case.

mod health;
mod recording;
mod summary;

use std::cell::Cell;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use futures::future::try_join3;
use tokio::time::{Instant, sleep};

pub use self::health::ArchiveHealth;
use self::recording::{Position, Recording, Stop};
use self::summary::Summary;
use super::archive::catalog::{Chain, FileName, obsolete};
use super::archive::directory::Directory;
use super::archive::origin;
use super::download::back_up;
use super::etcd_snapshot;
use crate::ControlError;
use crate::error::is_denied;
use crate::output::warn;
use crate::upgrade::{Server, identify, retry};
use crate::v3_data::changes::header;
use crate::v3_data::nodes::Nodes;
use crate::v3_data::when::Time;
use client::v3::{Client, prefix_range};
use client::{ClusterPin, Endpoint, OperatorError};

/// For one request, including its retries at other nodes.
const TIMEOUT: Duration = Duration::from_secs(9);
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How often old files are removed, and a failure is reported again.
const HOUSEKEEPING: Duration = Duration::from_secs(60);
/// How long the first full backup of an archive may keep failing.
const PATIENCE: Duration = Duration::from_secs(20);
/// The pause after a failed full backup, if nothing else protects recent writes.
const FIRST_FULL_PAUSE: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct Retention {
    /// How far back a restore must be possible.
    pub keep: Duration,
    pub full_every: Duration,
}

struct Follower<'a> {
    directory: Directory,
    endpoints: &'a [Endpoint],
    retention: Retention,
    health: &'a ArchiveHealth,
    /// When the last full backup began or failed, unless it has succeeded. It outlasts a session, which that
    /// backup may have ended by filling the disk.
    attempted: Cell<Option<Instant>>,
}

/// Runs until the cluster rejects its credentials, or it cannot make a first backup.
pub async fn follow(
    endpoints: &[Endpoint],
    path: &Path,
    retention: Retention,
    health: &ArchiveHealth,
) -> Result<(), ControlError> {
    let mut nodes =
        Nodes::new(endpoints, TIMEOUT).await.map_err(|it| ControlError::Refused(it.to_string()))?;
    let (directory, _lock) = Directory::open_for_writing(path)?;
    directory.remove_temporary_files()?;
    if let Some(&newest) = Chain::split(&directory.list()?).last() {
        health.note_complete(newest.end_time());
    }
    let follower = Follower { directory, endpoints, retention, health, attempted: None.into() };
    let (began, mut warned) = (Instant::now(), None::<Instant>);
    let (mut server, mut is_broken, mut pause) = (None, false, Duration::ZERO);
    loop {
        let started = Instant::now();
        let why = match follower.session(&mut nodes, &mut server, &mut is_broken).await {
            Ok(()) => continue,
            Err(Stop::Broken(why)) => {
                warn(format!("warning: {why}; starting a new period with a full backup"));
                (server, is_broken) = (None, true);
                // Each new period costs the cluster and the disk a full backup.
                pause = if started.elapsed() < HOUSEKEEPING { pause } else { Duration::ZERO };
                sleep(pause).await;
                pause = (2 * pause).clamp(RETRY_AFTER / 2, HOUSEKEEPING);
                continue;
            }
            Err(Stop::Node(status))
                if recording::is_denied(&status) && !nodes.may_retry(&status) =>
            {
                return Err(ControlError::Refused(nodes.describe(&status)));
            }
            Err(Stop::Denied(why)) => return Err(ControlError::Refused(why)),
            Err(Stop::Node(status)) => nodes.describe(&status),
            Err(Stop::Other(why)) => why,
        };
        if began.elapsed() >= PATIENCE && !follower.directory.list()?.iter().any(FileName::is_full)
        {
            return Err(ControlError::NotNow(why));
        }
        if started.elapsed() >= TIMEOUT || warned.is_none_or(|at| at.elapsed() >= HOUSEKEEPING) {
            warn(format!("warning: {why}; retrying"));
            warned = Some(Instant::now());
        }
        // A restore may have replaced the cluster at these addresses.
        nodes.unpin();
        nodes.fail_over().await;
        if started.elapsed() < RETRY_AFTER {
            sleep(RETRY_AFTER / 2).await;
        }
    }
}

impl Follower<'_> {
    /// Returns only for a cluster without v3, after a while. `is_broken` means that the archive's
    /// last timeline cannot be continued.
    async fn session(
        &self,
        nodes: &mut Nodes,
        server: &mut Option<Server>,
        is_broken: &mut bool,
    ) -> Result<(), Stop> {
        let kind = match server.take() {
            Some(kind) => kind,
            None => self.identify().await?,
        };
        let is_etcd = match kind {
            Server::Caspaxos | Server::BaseLevel => return self.without_v3().await,
            Server::Raft => false,
            Server::Etcd => true,
        };
        *server = Some(kind);
        let (key, _) = prefix_range("");
        let (client, current) =
            nodes.attempt(async |client| Ok((client.clone(), header(client, &key).await?))).await?;
        let position = match self.resume(std::mem::take(is_broken)).await? {
            Ok(position) => position,
            Err(timeline) => Position::new(timeline, current.cluster_id, current.revision),
        };
        let recording =
            Recording::new(&self.directory, client.clone().with_timeout(nodes.share()), position);
        let source =
            Source { url: nodes.url(), etcd: is_etcd.then(|| client.with_timeout(TIMEOUT)) };
        let fulls = self.take_fulls(&recording, &source);
        let Err(stop) = try_join3(
            recording.record(self.health.complete()),
            recording.check(self.health),
            fulls,
        )
        .await;
        Err(stop)
    }

    /// Also finds out whether the user may take backups.
    async fn identify(&self) -> Result<Server, Stop> {
        let pin = ClusterPin::default();
        match retry(self.endpoints, &pin, super::run::ROUTE, None).await {
            Err(error) if is_denied(&error) => Err(Stop::Denied(error.to_string())),
            Err(error @ OperatorError::Silent { .. }) => Err(Stop::Other(error.to_string())),
            Ok(_) | Err(_) => Ok(identify(self.endpoints, &pin).await?),
        }
    }

    /// Where the last timeline goes on, or else the number of the next one.
    async fn resume(&self, is_broken: bool) -> Result<Result<Position, u32>, ControlError> {
        let files = self.prune()?;
        let Some(&chain) = Chain::split(&files).last() else { return Ok(Err(1)) };
        // The first full backup of a timeline may still be missing.
        let has_full = files.iter().any(|it| it.is_full() && it.timeline == chain.timeline());
        if is_broken || chain.start().map_or(has_full, |start| start.last == 0) {
            return Ok(Err(chain.timeline().saturating_add(1)));
        }
        let position = match (chain.segments().next_back(), &chain.0[0]) {
            (Some(name), _) => {
                self.directory.read_segment(name).map(|it| Position::after(name.timeline, it))
            }
            (None, full) => {
                let summary = Summary::read(self.directory.path(full), true).await;
                summary.map(|summary| Position::at_full(full.timeline, summary))
            }
        };
        Ok(position.map_err(|error| {
            warn(format!("warning: {error}; starting a new period with a full backup"));
            chain.timeline().saturating_add(1)
        }))
    }

    /// Removes the files that are too old, and returns the others.
    fn prune(&self) -> Result<Vec<FileName>, ControlError> {
        let mut files = self.directory.list()?;
        let mut old = obsolete(&files, Time::now().minus(self.retention.keep));
        self.directory.remove(&old)?;
        old.sort_unstable();
        files.retain(|file| old.binary_search(file).is_err());
        Ok(files)
    }

    /// How long until the next full backup of a timeline is due.
    fn until_full(&self, files: &[FileName], timeline: u32) -> Duration {
        let fulls = files.iter().filter(|file| file.is_full() && file.timeline == timeline);
        let Some(last) = fulls.map(|full| full.time).max() else { return Duration::ZERO };
        let every = self.retention.full_every;
        let due = Time(last.0.saturating_add(every.as_millis() as i64));
        self.health.note_full_due(due);
        Duration::from_millis((due.0 - Time::now().0).max(0) as u64).min(every)
    }

    /// Only the failure of a timeline's first full backup ends the session.
    async fn take_fulls(
        &self,
        recording: &Recording<'_>,
        source: &Source<'_>,
    ) -> Result<Infallible, Stop> {
        loop {
            let files = self.prune()?;
            let mut wait = self.until_full(&files, recording.timeline());
            recording.set_restorable(
                files.iter().any(|it| it.is_full() && it.timeline == recording.timeline()),
            );
            let pause = if recording.is_restorable() { HOUSEKEEPING } else { FIRST_FULL_PAUSE };
            wait = wait.max(
                self.attempted
                    .get()
                    .map_or(Duration::ZERO, |at| pause.saturating_sub(at.elapsed())),
            );
            if wait.is_zero()
                && let Err(error) = self.take_full(recording, source).await
            {
                self.attempted.set(Some(Instant::now()));
                if !recording.is_restorable() {
                    return Err(error.into());
                }
                warn(format!("warning: a full backup has failed: {error}"));
                wait = RETRY_AFTER;
            }
            sleep(wait.min(HOUSEKEEPING)).await;
        }
    }

    async fn take_full(
        &self,
        recording: &Recording<'_>,
        source: &Source<'_>,
    ) -> Result<(), ControlError> {
        self.attempted.set(Some(Instant::now()));
        let staged = self.directory.stage()?;
        match &source.etcd {
            Some(client) => etcd_snapshot::save(client, recording.cluster_id(), &staged).await?,
            None => drop(back_up(&[source.url.into()], &staged).await?),
        }
        let time = Time::now();
        let Summary { cluster_id, revision, .. } =
            Summary::read(staged.to_path_buf(), false).await?;
        if cluster_id != recording.cluster_id() || revision == 0 {
            return Err(ControlError::NotNow("the node's cluster has changed".into()));
        }
        // Otherwise a crash could leave a gap before it.
        while recording.revision() < revision {
            sleep(POLL).await;
        }
        self.add_full(
            staged,
            FileName { timeline: recording.timeline(), after: revision, last: revision, time },
        )
    }

    fn add_full(&self, staged: tempfile::TempPath, name: FileName) -> Result<(), ControlError> {
        self.directory.add(staged, &name)?;
        self.attempted.set(None);
        warn(format!("saved {}", self.directory.path(&name).display()));
        Ok(())
    }

    /// Takes a full backup if one is due, or waits a while.
    async fn without_v3(&self) -> Result<(), Stop> {
        let files = self.prune()?;
        let next = |last: &FileName| last.timeline.saturating_add(u32::from(last.last > 0));
        let timeline = files.last().map_or(1, next);
        let wait = self.until_full(&files, timeline);
        if !wait.is_zero() {
            let wait = wait.min(HOUSEKEEPING);
            self.health.note_complete(Time(Time::now().0 + wait.as_millis() as i64));
            sleep(wait).await;
            return Ok(());
        }
        if !files.iter().any(|file| file.timeline == timeline) {
            warn(
                "note: this cluster has no v3 keys to follow, so the archive gets only full backups",
            );
        }
        if self.attempted.replace(Some(Instant::now())).is_some() {
            sleep(FIRST_FULL_PAUSE).await;
        }
        let staged = self.directory.stage()?;
        back_up(&Vec::from_iter(self.endpoints.iter().map(|it| it.url().to_owned())), &staged)
            .await?;
        let Summary { cluster_id, revision, .. } =
            Summary::read(staged.to_path_buf(), false).await?;
        if revision > 0 {
            return Err(Stop::Broken("the cluster now has v3 data".into()));
        }
        let last = files.last().filter(|last| last.timeline == timeline);
        let previous = last.and_then(|last| origin(&self.directory, last).ok());
        let is_replaced = previous.is_some_and(|it| summary::parse_id(it.cluster_id) != cluster_id);
        let timeline = timeline.saturating_add(is_replaced.into());
        Ok(self.add_full(staged, FileName { timeline, after: 0, last: 0, time: Time::now() })?)
    }
}

/// The node that provides the full backups of a session.
struct Source<'a> {
    url: &'a str,
    /// etcd provides them as snapshots.
    etcd: Option<Client>,
}
