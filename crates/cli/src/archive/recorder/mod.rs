//! `gryadkactl backup --follow` (the *follower*, not a Raft role): keeps an *archive* up to date,
//! which is a directory of full backups, of *segments* (files with the v3 changes between them),
//! and of *increments* (files with the changes of v2 keys and users).
//!
//! A *timeline* (a "period" in messages) is one unbroken history of the cluster. If the next
//! changes cannot be read, as after a compaction or a restore, a new one starts with a full backup.
//! A *chain* is a sequence of a timeline's files without a gap (`archive/catalog`). A file's *link*
//! is the IDs in its name. `Link::full` identifies the newest *backup* (full backup or increment)
//! at that point, and `Link::fulls` is that backup's number in the timeline.
//!
//! A *session* follows one node until something fails. Each session finds its position in the
//! archive's files, so a lost connection and a crash of this process are the same case. Start at
//! `follow`. `recording` writes the segments, and the increments that `poller` finds.
//! `full_backups` takes the full backups, and `packer` keeps the number of files small.

mod cautious_clock;
mod clock;
mod draft;
mod full_backups;
mod health;
mod packer;
mod poller;
mod position;
mod recording;
mod source;
mod stop;
mod summary;
mod tracker;
mod users;

use std::cell::Cell;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use client::OperatorError;
use client::v3::prefix_range;
use futures::future::try_join3;
use os::terminal::warn;
use tokio::time::{Instant, sleep};

use self::clock::Clock;
pub use self::health::ArchiveHealth;
use self::packer::keep_packing;
use self::poller::track_chain;
use self::position::{Head, Position};
use self::recording::Recording;
use self::source::Source;
use self::stop::Stop;
use self::tracker::Tracker;
use super::catalog::{Chain, obsolete};
use super::directory::Directory;
use super::name::FileName;
use super::{origin, parse_id};
use crate::cluster::ClusterHandle;
use crate::cluster::routes::RESTORE_ROUTE;
use crate::cluster::server::{Server, identify};
use crate::error::ControlError;
use crate::error::login::{is_denied, is_denied_call};
use crate::keyspace::v3::changes::header;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::when::Time;

/// The timeout of one request, including its retries at other nodes.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(9);
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How often old files are removed, and a failure is reported again.
const HOUSEKEEPING: Duration = Duration::from_secs(60);
/// How long the first full backup of an archive may keep failing.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// Give up only after this many failures, because a single attempt may outlast `START_TIMEOUT`.
const MIN_FAILURES: u32 = 3;
/// How long the disk may reject every change before the command exits.
const DISK_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy)]
pub struct Retention {
    /// How far back a restore must be possible.
    pub keep: Duration,
    pub full_every: Duration,
}

struct Follower<'a> {
    directory: Directory,
    retention: Retention,
    health: &'a ArchiveHealth,
    /// When the last full backup began or failed, to delay the next attempt; `None` if it
    /// succeeded. It is kept across sessions, because a backup that fills the disk ends a session.
    attempted: Cell<Option<Instant>>,
    /// When writes to the disk began to fail; `None` while they succeed.
    stuck: Cell<Option<Instant>>,
    clock: Clock,
}

/// Runs until the credentials are rejected, the first backup keeps failing, or the disk stays full.
pub async fn follow(
    cluster: &ClusterHandle,
    path: &Path,
    retention: Retention,
    health: &ArchiveHealth,
) -> Result<(), ControlError> {
    let mut nodes = Nodes::new(cluster, FAILOVER_TIMEOUT)
        .await
        .map_err(|it| ControlError::Refused(it.to_string()))?;
    let (directory, _lock) = Directory::open_for_writing(path)?;
    directory.remove_temporary_files()?;
    let clock = Clock::new(cluster, retention.keep);
    clock.refresh().await;
    if let Some(newest) = Chain::split(&directory.list()?).last() {
        let now = clock.now();
        health.note_complete(newest.end_time().min(now), now);
        // Skip a backup that is dated in the future. The next one is then due immediately.
        if let Some(full) = newest.fulls.last().filter(|full| full.time <= now) {
            health.note_full_due(full.time.plus(retention.full_every), now);
        }
    }
    let follower = Follower {
        directory,
        retention,
        health,
        attempted: None.into(),
        stuck: None.into(),
        clock,
    };
    tokio::select! {
        ended = run_sessions(&follower, &mut nodes) => ended,
        never = keep_packing(&follower.directory, retention.full_every) => match never {},
    }
}

async fn run_sessions(follower: &Follower<'_>, nodes: &mut Nodes) -> Result<(), ControlError> {
    let mut warned = None::<Instant>;
    let mut first_failure = None;
    let mut failures = 0;
    // Each pass runs one session. If its timeline cannot be continued, the next session starts a
    // new one. Other failures are retried at the next node, unless they end the command.
    let (mut server, mut is_broken, mut pause) = (None, false, Duration::ZERO);
    loop {
        let started = Instant::now();
        let why = match follower.session(nodes, &mut server, &mut is_broken).await {
            Ok(()) => continue,
            Err(Stop::Broken(why)) => {
                warn(format!("warning: {why}; starting a new period with a full backup"));
                (server, is_broken) = (None, true);
                // Back off, because each new timeline costs the cluster and the disk a full backup.
                pause = if started.elapsed() < HOUSEKEEPING { pause } else { Duration::ZERO };
                sleep(pause).await;
                pause = (2 * pause).clamp(RETRY_AFTER / 2, HOUSEKEEPING);
                continue;
            }
            Err(Stop::Node(status)) if is_denied_call(&status) && !nodes.may_retry(&status) => {
                return Err(ControlError::Refused(nodes.describe(&status)));
            }
            Err(Stop::Denied(why)) => return Err(ControlError::Refused(why)),
            Err(Stop::Node(status)) => nodes.describe(&status),
            Err(Stop::Disk(error)) if follower.stuck_for() >= DISK_TIMEOUT => return Err(error),
            Err(Stop::Disk(error)) => error.to_string(),
            Err(Stop::Other(why)) => why,
        };
        failures = MIN_FAILURES.min(failures + 1);
        if first_failure.get_or_insert_with(Instant::now).elapsed() >= START_TIMEOUT
            && failures == MIN_FAILURES
            && !follower.directory.list()?.iter().any(FileName::is_full)
        {
            return Err(ControlError::NotNow(why));
        }
        if started.elapsed() >= FAILOVER_TIMEOUT
            || warned.is_none_or(|at| at.elapsed() >= HOUSEKEEPING)
        {
            warn(format!("warning: {why}; retrying"));
            warned = Some(Instant::now());
        }
        // Forget the cluster ID: a restore may have replaced the cluster at these addresses.
        nodes.unpin();
        nodes.fail_over().await;
        if started.elapsed() < RETRY_AFTER {
            sleep(RETRY_AFTER / 2).await;
        }
    }
}

impl Follower<'_> {
    /// Follows one node. Returns `Ok` if the next session should start immediately. `is_broken`
    /// means that the archive's last timeline cannot be continued. `server` caches the kind of
    /// server. If there is no v3 keyspace, a session only takes or awaits a full backup.
    async fn session(
        &self,
        nodes: &mut Nodes,
        server: &mut Option<Server>,
        is_broken: &mut bool,
    ) -> Result<(), Stop> {
        let kind = match server.take() {
            Some(kind) => kind,
            None => self.identify(nodes.cluster()).await?,
        };
        self.clock.ensure_set().await;
        // `BaseLevel` is a cluster at feature level 1. Like CASPaxos, it has no v3 keyspace.
        self.health.note_only_fulls(matches!(kind, Server::Caspaxos | Server::BaseLevel));
        let is_etcd = match kind {
            Server::Caspaxos | Server::BaseLevel => return self.without_v3(nodes.cluster()).await,
            Server::Raft => false,
            Server::Etcd => true,
        };
        *server = Some(kind);
        let (key, _) = prefix_range("");
        let (client, current) =
            nodes.attempt(async |client| Ok((client.clone(), header(client, &key).await?))).await?;
        // The changes get their own connection, so that no other response waits behind them.
        let bulk = nodes.another_client().await?;
        let chain = self.prune()?;
        let position = match &chain {
            Some(chain) if !*is_broken => self.resume(chain).await,
            _ => None,
        };
        // Unless the chain is resumed, a new timeline begins after it, at the current revision.
        let fresh =
            Position::new(Head::after(chain.as_ref(), current.revision), current.cluster_id);
        drop(chain);
        *is_broken = false;
        let calls = client.clone().with_timeout(nodes.share());
        let source = Source {
            url: nodes.url(),
            etcd: is_etcd.then(|| client.with_timeout(FAILOVER_TIMEOUT)),
        };
        let start = position.unwrap_or((fresh, None));
        let recording = Recording::new(&self.directory, &self.clock, &source, calls, bulk, start);
        let fulls = self.take_fulls(&recording);
        let record = recording.record(self.health.complete(self.clock.now()));
        let Err(stop) = try_join3(record, recording.check(self.health), fulls).await;
        // Write any pending empty *idle file*, which records until when nothing had changed.
        recording.add_idle();
        if recording.has_advanced() {
            self.stuck.set(None);
        }
        if matches!(stop, Stop::Disk(_)) {
            self.stuck.set(self.stuck.get().or(Some(Instant::now())));
            // If the disk has rejected writes for long enough, give up the changes that do not fit,
            // and start a new timeline with a full backup.
            if self.skip_backlog(&recording).await {
                return Ok(());
            }
        }
        Err(stop)
    }

    fn stuck_for(&self) -> Duration {
        self.stuck.get().map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Detects the kind of server, and checks that the user may take backups.
    async fn identify(&self, cluster: &ClusterHandle) -> Result<Server, Stop> {
        let cluster = &cluster.with_new_pin();
        match cluster.request(RESTORE_ROUTE, None).await {
            Err(error) if is_denied(&error) => Err(Stop::Denied(error.to_string())),
            Err(error @ OperatorError::Silent { .. }) => Err(Stop::Other(error.to_string())),
            Ok(_) | Err(_) => Ok(identify(cluster).await?),
        }
    }

    /// Returns the position from which a chain continues, or `None` if it cannot be continued.
    async fn resume(&self, chain: &Chain) -> Option<(Position, Option<Tracker>)> {
        // Nothing can be restored from a chain without a full backup (`start`). It is continued
        // only if its links show that the first one is still to come. Archive format 1 has no
        // links.
        let has_lost_full =
            chain.start().is_none() && chain.tip().link.is_none_or(|_| chain.link().fulls() > 0);
        // The links name a backup whose file is gone, so the next increment would have no base.
        let has_lost_newest =
            chain.backups().last().is_some_and(|it| it.link().full != chain.link().full);
        // Revision 0 means that the chain has no v3 data to continue. Segments that overlap were
        // not written by a single follower.
        if has_lost_full || has_lost_newest || chain.last() == 0 || chain.overlap().is_some() {
            return None;
        }
        let report =
            |error| warn(format!("warning: {error}; starting a new period with a full backup"));
        let position = Position::read(&self.directory, chain).await.map_err(report).ok()?;
        let (directory, chain) = (self.directory.clone(), chain.clone());
        let tracker = tokio::task::spawn_blocking(move || track_chain(&directory, &chain)).await;
        Some((position, tracker.expect("reading does not panic").map_err(report).ok()?))
    }

    /// The earliest time that must remain restorable. No file expires until the cluster has
    /// reported its time.
    fn oldest(&self) -> Time {
        self.clock.certainly_passed().map_or(Time(i64::MIN), |it| it.minus(self.retention.keep))
    }

    /// Whether a chain ends with the last backup of a cluster that was replaced or rolled back.
    /// Such a backup never expires. `next` is the first full backup after it. A marker file records
    /// the verdict, because `next` expires later.
    fn is_lost(&self, chain: &Chain, next: &FileName) -> bool {
        let Some(last) = chain.fulls.last() else { return false };
        let marker = self.directory.lost_marker(last);
        if marker.exists() {
            return true;
        }
        let cluster = |full| origin(&self.directory, full).map(|it| parse_id(it.cluster_id));
        // Keep the files for now if a header cannot be read.
        let (Ok(before), Ok(after)) = (cluster(last), cluster(next)) else { return true };
        let is_lost = chain.is_lost(next, before == after);
        if is_lost && File::create(marker).is_ok() {
            warn(format!(
                "note: {} is the last backup of a lost cluster, so it stays until you delete it",
                self.directory.path(last).display()
            ));
        }
        is_lost
    }

    /// Removes the files that are too old, and returns the newest chain.
    fn prune(&self) -> Result<Option<Chain>, ControlError> {
        let mut files = self.directory.list()?;
        let is_lost = &|chain: &Chain, next: &FileName| self.is_lost(chain, next);
        let mut old = obsolete(&Chain::split(&files), self.oldest(), self.clock.now(), is_lost);
        self.directory.remove(&old)?;
        old.sort_unstable();
        files.retain(|file| old.binary_search(file).is_err());
        Ok(Chain::split(&files).pop())
    }
}
