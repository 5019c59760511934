//! Writes the changes that one node sends into segments.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use etcd_proto::times::TimeMark;
use etcd_proto::{Error, KeyValue, LeaseTimeToLiveRequest, RangeRequest};
use futures::{StreamExt, stream};
use tokio::time::{Instant, sleep, timeout_at};

use super::health::ArchiveHealth;
use super::summary::Summary;
use crate::ControlError;
use crate::backup::archive::catalog::FileName;
use crate::backup::archive::directory::Directory;
use crate::v3_data::changes::{Changes, EVENT_TIMEOUT, WatchEnd, header, state_after};
use crate::v3_data::nodes::etcd_error;
use crate::v3_data::spool::size_bytes;
use crate::v3_data::times::TimeCursor;
use crate::v3_data::when::Time;
use ::backup::Segment;
use client::v3::{Client, Code, Status, prefix_range};

/// A segment is written this long after its first change has arrived, or once it has this size.
const SEGMENT_TIME: Duration = Duration::from_secs(1);
const SEGMENT_BYTES: usize = 16 << 20;
/// Changes that arrive within this time share a mark, if the cluster keeps no times.
const MARK_MS: i64 = 250;
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const CONCURRENT_LEASE_READS: usize = 32;

/// Why a session has ended.
pub enum Stop {
    /// The timeline cannot be continued.
    Broken(String),
    Denied(String),
    Node(Status),
    Other(String),
}

impl From<Status> for Stop {
    fn from(status: Status) -> Self {
        Stop::Node(status)
    }
}

impl From<ControlError> for Stop {
    fn from(error: ControlError) -> Self {
        Stop::Other(error.to_string())
    }
}

impl From<WatchEnd> for Stop {
    fn from(end: WatchEnd) -> Self {
        match end {
            WatchEnd::Compacted(oldest) => {
                Stop::Broken(format!("a compaction at revision {oldest} has overtaken the archive"))
            }
            WatchEnd::Failed(status) => Stop::Node(status),
        }
    }
}

/// Whether the credentials are wrong or insufficient.
pub fn is_denied(status: &Status) -> bool {
    matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied)
        || matches!(etcd_error(status), Error::UserEmpty | Error::AuthFailed)
}

/// The end of a timeline.
pub struct Position {
    timeline: u32,
    cluster_id: u64,
    revision: i64,
    /// A change of that revision. A cluster that lacks it was put back, and has another history.
    witness: Option<KeyValue>,
    /// What serves the same purpose while the timeline has no changes.
    full: Option<Summary>,
}

impl Position {
    pub fn new(timeline: u32, cluster_id: u64, revision: i64) -> Position {
        Position { timeline, cluster_id, revision, witness: None, full: None }
    }

    pub fn at_full(timeline: u32, full: Summary) -> Position {
        let position = Position::new(timeline, full.cluster_id, full.revision);
        Position { full: Some(full), ..position }
    }

    pub fn after(timeline: u32, mut segment: Segment) -> Position {
        let position = Position::new(timeline, segment.cluster_id, segment.last());
        Position { witness: segment.changes.pop(), ..position }
    }
}

pub struct Recording<'a> {
    directory: &'a Directory,
    client: Client,
    start: Position,
    /// The last revision on the disk.
    revision: Cell<i64>,
    /// Whether the timeline has a full backup.
    is_restorable: Cell<bool>,
}

impl<'a> Recording<'a> {
    pub fn new(directory: &'a Directory, client: Client, start: Position) -> Self {
        let (revision, is_restorable) = (start.revision.into(), false.into());
        Recording { directory, client, start, revision, is_restorable }
    }

    pub fn timeline(&self) -> u32 {
        self.start.timeline
    }

    pub fn cluster_id(&self) -> u64 {
        self.start.cluster_id
    }

    pub fn revision(&self) -> i64 {
        self.revision.get()
    }

    pub fn is_restorable(&self) -> bool {
        self.is_restorable.get()
    }

    pub fn set_restorable(&self, is_restorable: bool) {
        self.is_restorable.set(is_restorable);
    }

    /// Changes that are not on the disk when it fails are read again by the next session.
    /// The archive was last known to be `complete` at that time.
    pub async fn record(&self, complete: Time) -> Result<Infallible, Stop> {
        let missed = self.current_revision().await?;
        if let Some(full) = &self.start.full {
            self.compare(full).await?;
        }
        // It starts with the last archived revision, so as to compare that.
        let mut changes =
            Changes::open(&self.client, prefix_range(""), self.revision(), false).await?;
        let mut witness = self.start.witness.as_ref();
        loop {
            let (after, cluster_id) = (self.revision(), self.cluster_id());
            let mut segment = Segment { cluster_id, after, ..Segment::default() };
            segment.late_since_ms = (after < missed).then_some(complete.0);
            let (mut deadline, mut bytes) = (None, 0);
            while bytes < SEGMENT_BYTES && deadline.is_none_or(|it| Instant::now() < it) {
                let response = match deadline {
                    None => changes.next().await?,
                    Some(deadline) => match timeout_at(deadline, changes.next()).await {
                        Ok(response) => response?,
                        Err(_) => break,
                    },
                };
                let mut arrived =
                    Result::<Vec<_>, _>::from_iter(response.events.into_iter().map(state_after))?;
                let known = Vec::from_iter(arrived.extract_if(.., |it| it.mod_revision <= after));
                if !known.is_empty() && witness.take().is_some_and(|it| !known.contains(it)) {
                    return Err(Stop::Broken(format!("the cluster has another revision {after}")));
                }
                let Some(first) = arrived.first() else { continue };
                let mark = TimeMark { revision: first.mod_revision, time_ms: Time::now().0 };
                if segment.times.last().is_none_or(|last| mark.time_ms >= last.time_ms + MARK_MS) {
                    segment.times.push(mark);
                }
                deadline.get_or_insert(Instant::now() + SEGMENT_TIME);
                bytes += arrived.iter().map(size_bytes).sum::<usize>();
                segment.changes.append(&mut arrived);
            }
            self.save(segment).await?;
        }
    }

    /// Fails unless the cluster's history has the state of a full backup.
    async fn compare(&self, Summary { revision, count, newest, .. }: &Summary) -> Result<(), Stop> {
        let ((key, range_end), revision) = (prefix_range(""), *revision);
        let all = RangeRequest { key, range_end, revision, count_only: true, ..<_>::default() };
        let one = RangeRequest { key: newest.key.clone(), revision, ..RangeRequest::default() };
        let is_same = async {
            let has_count = self.client.call(all).await?.count == *count;
            Ok(has_count && (*count == 0 || self.client.call(one).await?.kvs.contains(newest)))
        };
        match is_same.await {
            Ok(false) => Err(Stop::Broken(format!("the cluster has another revision {revision}"))),
            // The watch reports that.
            Err(status) if etcd_error(&status) == Error::Compacted => Ok(()),
            other => Ok(other.map(drop)?),
        }
    }

    async fn save(&self, mut segment: Segment) -> Result<(), Stop> {
        if let Some(times) = self.cluster_times(&segment).await? {
            (segment.times, segment.late_since_ms) = (times, None);
        }
        let ids =
            BTreeSet::from_iter(segment.changes.iter().map(|it| it.lease).filter(|id| *id != 0));
        let read =
            async |id| (id, self.client.call(LeaseTimeToLiveRequest { id, keys: false }).await);
        let mut leases = stream::iter(ids).map(read).buffer_unordered(CONCURRENT_LEASE_READS);
        while let Some((id, response)) = leases.next().await {
            segment.leases.extend(Some((id, response?.granted_ttl)).filter(|(_, ttl)| *ttl > 0));
        }
        let (after, last) = (segment.after, segment.last());
        let name =
            FileName { timeline: self.timeline(), after, last, time: Time(segment.time_of(last)) };
        self.directory.write_segment(&name, &segment)?;
        self.revision.set(last);
        Ok(())
    }

    /// Unlike the times of arrival, these are also right for a follower that is catching up.
    async fn cluster_times(&self, segment: &Segment) -> Result<Option<Vec<TimeMark>>, Status> {
        let (mut cursor, mut marks) = (TimeCursor::default(), Vec::<TimeMark>::new());
        for revision in segment.changes.iter().map(|change| change.mod_revision) {
            // A compaction may have removed the first marks. Their revisions get the next time.
            let mark = cursor.mark_of(&self.client, revision).await?;
            marks.extend(mark.filter(|mark| marks.last() != Some(mark)));
        }
        Ok(marks.first_mut().map(|first| first.revision = segment.after + 1).map(|()| marks))
    }

    /// Measures the lag, and notices a node that hangs or is cut off.
    pub async fn check(&self, health: &ArchiveHealth) -> Result<Infallible, Stop> {
        let (mut goal, mut progress) = (None, (self.revision(), Instant::now()));
        loop {
            let asked = Time::now();
            let current = self.current_revision().await?;
            let archived = self.revision();
            let (time, revision) = *goal.get_or_insert((asked, current));
            if archived >= revision || archived > progress.0 {
                progress = (archived, Instant::now());
            } else if progress.1.elapsed() >= EVENT_TIMEOUT {
                return Err(WatchEnd::stalled().into());
            }
            if archived >= revision {
                goal = (archived < current).then_some((asked, current));
                if self.is_restorable() {
                    health.note_complete(if goal.is_none() { asked } else { time });
                }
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
