//! The position at which an archive continues. Before appending, `backup --follow` checks that the
//! cluster still has the last archived revision unchanged, which detects a rollback.
//!
//! A *segment* is an archive file with v3 changes, a *chain* is an unbroken sequence of files, and
//! a *link* is the IDs that tie a file's name to its predecessors. `Stop::Broken` makes the command
//! start a new timeline with a full backup.

use client::v3::{Client, Pager, etcd_error, prefix_range, read_page};
use etcd_proto::{Error, KeyValue, RangeRequest};

use super::stop::Stop;
use super::summary::Summary;
use crate::archive::catalog::Chain;
use crate::archive::directory::Directory;
use crate::archive::fingerprint;
use crate::archive::name::{FileName, Kind, Link};
use crate::error::ControlError;
use crate::keyspace::v3::spool::detached;
use crate::keyspace::v3::times::TimeCursor;
use crate::keyspace::v3::when::Time;

/// The end of a timeline (one unbroken history in the archive), which the next file continues.
#[derive(Clone, Copy, Default)]
pub struct Head {
    pub timeline: u32,
    pub link: Link,
    pub revision: i64,
}

impl Head {
    pub fn of(chain: &Chain) -> Head {
        Head { timeline: chain.timeline(), link: chain.link(), revision: chain.last() }
    }

    /// The head of a new timeline that follows `chain`, or that begins a new archive if `None`.
    pub(crate) fn after(chain: Option<&Chain>, revision: i64) -> Head {
        let link = Link::start(chain.map_or_else(rand::random, Chain::history), rand::random());
        Head { timeline: chain.map_or(1, |it| it.timeline().saturating_add(1)), link, revision }
    }

    /// Returns the name of the next file of the timeline. Any new ID is taken from `random`.
    pub fn name(self, kind: Kind, last: i64, time: Time, random: u64) -> FileName {
        let after = if kind == Kind::Segment { self.revision } else { last };
        let link = Some(self.link.next(kind, random));
        FileName { timeline: self.timeline, after, last, time, kind, link }
    }
}

/// The head of a timeline, with the evidence by which a rollback is detected.
#[derive(Default)]
pub struct Position {
    pub head: Head,
    pub cluster_id: u64,
    /// A sample change from the last revision. A cluster that lacks it has been rolled back.
    pub witness: Option<KeyValue>,
    /// The cluster's timestamp of the last revision. It detects a rollback even if the same change
    /// was made again.
    time: Option<Time>,
    /// The digest of all keys, which detects a rollback while the timeline has no segments.
    digest: Option<u64>,
}

impl Position {
    pub fn new(head: Head, cluster_id: u64) -> Position {
        Position { head, cluster_id, ..Position::default() }
    }

    pub async fn read(directory: &Directory, chain: &Chain) -> Result<Position, ControlError> {
        let mut position = Position { head: Head::of(chain), ..Position::default() };
        let tip = chain.tip();
        if tip.kind != Kind::Segment {
            let Summary { cluster_id, digest, .. } =
                Summary::read(directory.path(tip), true).await?;
            return Ok(Position { cluster_id, digest: Some(digest), ..position });
        }
        for part in directory.read_segment(tip) {
            let mut part = part?;
            position.cluster_id = part.cluster_id;
            position.time = part.has_cluster_times.then(|| Time(part.time_of(tip.last)));
            position.witness = part.changes.pop().map(detached);
        }
        Ok(position)
    }

    /// Fails if the cluster's timestamp or keys at the last archived revision differ from `time` or
    /// `digest`. The archived change `witness` is checked later, by the watch.
    pub(crate) async fn compare(&self, client: &Client) -> Result<(), Stop> {
        let revision = self.head.revision;
        if let Some(time) = self.time
            && let Some(mark) = TimeCursor::default().mark_of(client, revision).await?
            && mark.time_ms != time.0
        {
            return Err(self.contradicted());
        }
        // The digest is the XOR of the keys' fingerprints, so equal keys cancel it out.
        let Some(mut difference) = self.digest else { return Ok(()) };
        let mut pager = Pager::new(prefix_range(""));
        while let Some(request) = pager.request(revision) {
            let page = match read_page(client, request).await {
                // Ignore the compaction here: the watch that follows fails on it and reports it.
                Err(status) if etcd_error(&status) == Error::Compacted => return Ok(()),
                page => page?,
            };
            pager.advance(&page);
            page.kvs.iter().for_each(|pair| difference ^= fingerprint(pair));
        }
        if difference == 0 { Ok(()) } else { Err(self.contradicted()) }
    }

    /// Whether a watch can replay the last archived revision, to look for the change `witness`. If
    /// a compaction prevents that, reads the witness's key instead, and fails if it differs.
    pub(crate) async fn has_events(&self, client: &Client) -> Result<bool, Stop> {
        let Some(witness) = &self.witness else { return Ok(false) };
        let read = async |revision, count_only| {
            let range =
                RangeRequest { key: witness.key.clone(), revision, count_only, ..<_>::default() };
            match client.call(range).await {
                Err(status) if etcd_error(&status) == Error::Compacted => Ok(None),
                response => response.map(|it| Some(it.kvs)),
            }
        };
        if read(self.head.revision - 1, true).await?.is_some() {
            return Ok(true);
        }
        match read(self.head.revision, false).await? {
            // Ignore the compaction here: the watch that follows fails on it and reports it.
            None => Ok(true),
            // A witness with version 0 is a deletion, so its key must be absent.
            Some(found) if found.first() == Some(witness).filter(|it| it.version > 0) => Ok(false),
            Some(_) => Err(self.contradicted()),
        }
    }

    pub(crate) fn contradicted(&self) -> Stop {
        Stop::Broken(format!("the cluster has another revision {}", self.head.revision))
    }
}
