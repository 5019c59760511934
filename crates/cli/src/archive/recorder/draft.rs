//! Writes one *segment*, an archive file with the v3 changes of consecutive revisions, to a
//! temporary file. `recording.rs` pushes the changes as its watch delivers them. They are written
//! in chunks (*parts*), and only the last part is in memory.
//!
//! A part also has the TTLs of its leases, and *time marks*: each dates one revision and the later
//! ones up to the next mark. These are the cluster's own times if it stores any, and otherwise the
//! times at which the changes arrived.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;

use backup::Segment;
use client::v3::{Client, Status};
use etcd_proto::times::TimeMark;
use etcd_proto::{KeyValue, LeaseTimeToLiveRequest};
use futures::{StreamExt, stream};
use tempfile::TempPath;

use super::stop::Stop;
use crate::archive::directory::Directory;
use crate::backup::output::{COMPRESSION, unwritten};
use crate::keyspace::v3::spool::size_bytes;
use crate::keyspace::v3::times::TimeCursor;
use crate::keyspace::v3::when::Time;

const PART_BYTES: usize = 1 << 20;
/// Changes that arrive within this time share one timestamp, if the cluster stores no times.
const MARK_MS: u64 = 250;
const CONCURRENT_LEASE_READS: usize = 32;

pub struct Draft<'a> {
    directory: &'a Directory,
    client: &'a Client,
    file: Option<(TempPath, zstd::Encoder<'static, File>)>,
    times: TimeCursor,
    /// The header fields that every part of the segment repeats.
    template: Segment,
    part: Segment,
    part_bytes: usize,
    /// The total size of the segment's changes, over all parts.
    pub bytes: usize,
}

impl<'a> Draft<'a> {
    pub fn new(directory: &'a Directory, client: &'a Client, template: Segment) -> Self {
        let part = template.clone();
        Draft {
            directory,
            client,
            file: None,
            times: TimeCursor::default(),
            template,
            part,
            part_bytes: 0,
            bytes: 0,
        }
    }

    pub async fn push(&mut self, change: KeyValue, mut arrived: Time) -> Result<(), Stop> {
        let revision = change.mod_revision;
        // All changes of one revision get the same time.
        if revision == self.part.last() {
            arrived = Time(self.part.time_of(revision));
        }
        if self.part_bytes >= PART_BYTES {
            self.part.has_more = true;
            self.write_part().await?;
            // Reuse the vector, because the allocator is slow to return freed memory to the OS.
            self.part.changes.clear();
            let changes = std::mem::take(&mut self.part.changes);
            self.part = Segment { part: self.part.part + 1, changes, ..self.template.clone() };
            self.part_bytes = 0;
        }
        if self.part.times.last().is_none_or(|last| arrived.0.abs_diff(last.time_ms) >= MARK_MS) {
            self.part.times.push(TimeMark { revision, time_ms: arrived.0 });
        }
        self.part_bytes += size_bytes(&change);
        self.bytes += size_bytes(&change);
        self.part.changes.push(change);
        Ok(())
    }

    /// Returns the synced file, its last revision with that revision's time, and whether the time
    /// comes from the cluster.
    pub async fn finish(
        mut self,
        users_version: Option<u64>,
    ) -> Result<(TempPath, TimeMark, bool), Stop> {
        self.part.users_version = users_version;
        self.write_part().await?;
        let (path, file) = self.file.expect("a part has been written");
        file.finish().and_then(|file| file.sync_all()).map_err(disk(self.directory))?;
        let revision = self.part.last();
        let last = TimeMark { revision, time_ms: self.part.time_of(revision) };
        Ok((path, last, self.part.has_cluster_times))
    }

    async fn write_part(&mut self) -> Result<(), Stop> {
        self.use_cluster_times().await?;
        let client = self.client;
        let ids =
            BTreeSet::from_iter(self.part.changes.iter().map(|it| it.lease).filter(|id| *id != 0));
        let read = async |id| (id, client.call(LeaseTimeToLiveRequest { id, keys: false }).await);
        let mut leases = stream::iter(ids).map(read).buffer_unordered(CONCURRENT_LEASE_READS);
        while let Some((id, response)) = leases.next().await {
            self.part.leases.extend(Some((id, response?.granted_ttl)).filter(|(_, ttl)| *ttl > 0));
        }
        let (_, file) = match &mut self.file {
            Some(open) => open,
            unopened => {
                let path = self.directory.stage().map_err(Stop::Disk)?;
                let file = File::create(&path).and_then(|it| zstd::Encoder::new(it, COMPRESSION));
                unopened.insert((path, file.map_err(disk(self.directory))?))
            }
        };
        self.part.write_part(file).map_err(disk(self.directory))
    }

    /// Replaces arrival times, which are too late while catching up, with the cluster's times.
    async fn use_cluster_times(&mut self) -> Result<(), Status> {
        let mut marks = Vec::<TimeMark>::new();
        for change in &self.part.changes {
            let mark = self.times.mark_of(self.client, change.mod_revision).await?;
            marks.extend(mark.filter(|mark| marks.last() != Some(mark)));
        }
        let Some(first) = marks.first_mut() else { return Ok(()) };
        // After a compaction or an upgrade, the cluster may have no time for the first revisions.
        // They get the first stored time, which is later than their true time. `late_since_ms`
        // warns readers of late times, so it is cleared only if no time is missing.
        let revision = self.part.changes[0].mod_revision;
        self.part.late_since_ms.take_if(|_| first.revision <= revision);
        first.revision = if self.part.part == 0 { self.part.after + 1 } else { revision };
        self.part.times = marks;
        self.part.has_cluster_times = true;
        Ok(())
    }
}

fn disk(directory: &Directory) -> impl Fn(io::Error) -> Stop {
    |error| Stop::Disk(unwritten(directory.root())(error))
}
