//! Reads the changes of v2 keys and users from one node, for `gryadkactl backup --follow`. They go
//! into a `Tracker`, which knows what the archive has, and from there into *increment* files.
//!
//! These changes have no v3 revision, so the poller compares the v2 index and the users' *version*,
//! a number that rises with each change of users or roles. If only the index has risen, it fetches
//! the events in between. Otherwise, or if the node no longer has them all, it takes a *listing*:
//! the start of a backup, up to the v3 data. It compares that with what the archive has.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use backup::{Entry, Increment};
use client::{Operator, OperatorError};
use tempfile::TempPath;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::source::Source;
use super::stop::Stop;
use super::tracker::Tracker;
use crate::archive::catalog::Chain;
use crate::archive::directory::Directory;
use crate::archive::users::version_in;
use crate::backup::etcd_snapshot;
use crate::backup::input::Input;
use crate::backup::output::unwritten;
use crate::cluster::routes::{BACKUP_ROUTE, UPGRADE_ROUTE};
use crate::cluster::{REQUEST_TIMEOUT, STALL_TIMEOUT};
use crate::error::ControlError;

/// The pause after a listing lasts this many times as long as the listing, to spare the node.
const PAUSE_FACTOR: u32 = 4;

pub struct Poller<'a> {
    directory: &'a Directory,
    source: &'a Source<'a>,
    node: Operator,
    /// `None` until the timeline has a full backup.
    pub tracker: Option<Tracker>,
    /// Whether the node's events are known to continue the archive. A rollback reuses indices, so a
    /// tracker that was read from the archive's files cannot take events in its first poll.
    has_same_history: bool,
    /// When the last successful poll began.
    pub polled: Option<Instant>,
    next_listing: Instant,
}

impl<'a> Poller<'a> {
    pub fn new(directory: &'a Directory, source: &'a Source<'a>, tracker: Option<Tracker>) -> Self {
        Poller {
            directory,
            source,
            node: Operator::new(source.url),
            has_same_history: tracker.is_none(),
            tracker,
            polled: None,
            next_listing: Instant::now(),
        }
    }

    /// Brings the tracker up to date. An error loses the tracker, so it must end the session.
    pub async fn poll(&mut self, users_version: Option<u64>, cluster_id: u64) -> Result<(), Stop> {
        let Some(mut tracker) = self.tracker.take() else { return Ok(()) };
        let index = self.read_index().await?;
        if index < tracker.index {
            let why = format!("the cluster has gone back from index {} to {index}", tracker.index);
            return Err(Stop::Broken(why));
        }
        let has_users = users_version.is_some() && users_version != tracker.users_version;
        tracker.is_due |= has_users || index > tracker.index;
        // Events have no users, so changed users always need a listing. A higher index needs one
        // only if the events do not suffice.
        if has_users || index > tracker.index && !self.replay(&mut tracker, index).await? {
            sleep_until(self.next_listing).await;
            let (started, listing) = (Instant::now(), self.list(cluster_id).await?);
            let compare = move || compare(tracker, &listing, has_users);
            tracker = spawn_blocking(compare).await.expect("comparing does not panic")?;
            self.next_listing = Instant::now() + PAUSE_FACTOR * started.elapsed();
        }
        tracker.users_version = users_version;
        (self.tracker, self.has_same_history) = (Some(tracker), true);
        Ok(())
    }

    /// The cluster's v2 index, or 0 for etcd, whose snapshots have no v2 keys.
    async fn read_index(&self) -> Result<u64, OperatorError> {
        if self.source.etcd.is_some() {
            return Ok(0);
        }
        let shown = self.node.get(UPGRADE_ROUTE, REQUEST_TIMEOUT).await?;
        shown["index"].as_u64().ok_or_else(|| self.node.silent("it has not reported its index"))
    }

    /// Returns whether the node's events have brought the tracker up to `index`.
    async fn replay(&self, tracker: &mut Tracker, index: u64) -> Result<bool, OperatorError> {
        if !self.has_same_history {
            return Ok(false);
        }
        let path = format!("{BACKUP_ROUTE}?format=changes&after={}", tracker.index);
        let mut bytes = Vec::new();
        match self.node.download(&path, STALL_TIMEOUT, |chunk| bytes.write_all(chunk)).await {
            // The node has dropped these events, or is too old to know the format.
            Err(OperatorError::Refused { status: 400 | 404, .. }) => return Ok(false),
            downloaded => downloaded?,
        }
        let events = Increment::parse(&bytes).map_err(|error| self.node.silent(error))?;
        Ok(tracker.replay(events.changes, index))
    }

    /// Downloads a backup at least up to its first lease or v3 key. etcd only sends whole ones.
    async fn list(&self, cluster_id: u64) -> Result<TempPath, Stop> {
        let staged = self.directory.stage().map_err(Stop::Disk)?;
        if let Some(client) = &self.source.etcd {
            etcd_snapshot::save(client, cluster_id, &staged).await?;
            return Ok(staged);
        }
        let mut file = File::create(&staged).map_err(unwritten(&staged)).map_err(Stop::Disk)?;
        let (mut v3_lines, mut written) = (0, Ok(()));
        let take = |chunk: &[u8]| {
            written = file.write_all(chunk);
            let is_v3 =
                |line: &&[u8]| line.starts_with(b"{\"v3Key") || line.starts_with(b"{\"v3Lease");
            v3_lines += chunk.split(|byte| *byte == b'\n').skip(1).filter(is_v3).count();
            // Stop the download at the second v3 line, whose start shows that the first is
            // complete.
            if v3_lines < 2 && written.is_ok() {
                Ok(())
            } else {
                Err(io::ErrorKind::Interrupted.into())
            }
        };
        let downloaded = self.node.download(BACKUP_ROUTE, STALL_TIMEOUT, take).await;
        written.map_err(unwritten(&staged)).map_err(Stop::Disk)?;
        match downloaded {
            Err(error) if v3_lines < 2 => Err(error.into()),
            Ok(()) | Err(_) => Ok(staged),
        }
    }
}

/// Iterates over the entries of a backup before its leases and v3 keys.
fn head(
    input: &mut Input,
) -> Result<impl Iterator<Item = Result<Entry, ControlError>>, ControlError> {
    Ok(input
        .entries()?
        .take_while(|it| !matches!(it, Ok(Entry::Lease { .. } | Entry::KeyValue(_)))))
}

/// Brings the tracker up to a listing. With `has_users`, it also gets the listing's users.
fn compare(mut tracker: Tracker, listing: &Path, has_users: bool) -> Result<Tracker, ControlError> {
    let (mut input, mut users) = (Input::open(listing, false)?, Vec::new());
    tracker.index = input.entries()?.into_origin().highest_index;
    tracker.compare(head(&mut input)?.filter_map(|entry| match entry {
        Ok(Entry::Node(item)) => Some(Ok(item)),
        Ok(other) => {
            users.extend(Some(other).filter(Entry::is_auth));
            None
        }
        Err(error) => Some(Err(error)),
    }))?;
    tracker.users = has_users.then_some(users).or(tracker.users);
    Ok(tracker)
}

/// Reads the v2 keys and the users' version of a full backup. It blocks.
pub fn track_full(path: &Path) -> Result<Tracker, ControlError> {
    let mut input = Input::open(path, false)?;
    let version = version_in(&mut input)?;
    let mut tracker = Tracker::of_full(input.entries()?.into_origin().highest_index, Some(version));
    for entry in head(&mut input)? {
        if let Entry::Node(item) = entry? {
            tracker.note(&item);
        }
    }
    Ok(tracker)
}

/// Reads what a chain has of the v2 keys and users; `None` if it has no full backup. It blocks.
pub fn track_chain(directory: &Directory, chain: &Chain) -> Result<Option<Tracker>, ControlError> {
    let backups = chain.backups();
    // The next increment must apply to the last increment, and to each full backup after that. So
    // start at the full backup before the last increment, and let `note_full` record where the
    // later ones differ. Without any increment, start at the last full backup.
    let end = backups.iter().rposition(|it| !it.is_full()).unwrap_or(backups.len());
    let Some(start) = backups[..end].iter().rposition(|it| it.is_full()) else { return Ok(None) };
    let mut tracker = track_full(&directory.path(backups[start]))?;
    for name in &backups[start + 1..] {
        match name.is_full() {
            true => tracker.note_full(track_full(&directory.path(name))?),
            false => tracker.note_increment(directory.read_increment(name)?),
        }
    }
    Ok(Some(tracker))
}
