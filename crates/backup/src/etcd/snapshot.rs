//! Writes this server's v3 keyspace as an etcd snapshot, and verifies such files. As with
//! `etcdctl snapshot save`, a snapshot is a bbolt database followed by its SHA-256.
//!
//! The database's first pages depend on all later ones, and the output is a stream. So the database
//! is built once into a sink to learn its `Layout`, and then again to write it.

use std::io::{self, Write};

use mvcc::{AuthData, Reader, Timeline};
use prost::Message;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::etcd::bolt::{Builder, Layout, has_magic};
use crate::etcd::database as schema;
use crate::etcd::database::{StoredLease, revision_key, tombstone_key};
use crate::etcd::provenance::Provenance;
use crate::etcd::source::{Source, corrupt, truncated};

const HASH_BYTES: u64 = 32;
/// A database's size is a multiple of this, so the file size shows whether a hash follows.
const SECTOR_BYTES: u64 = 512;
const READ_BYTES: u64 = 1 << 20;

/// Whether a file starts like a snapshot. `start` must hold its first 20 bytes.
pub fn is_snapshot(start: &[u8]) -> bool {
    has_magic(start)
}

/// Checks the hash of a snapshot. Returns false for a bare database, which has none.
pub fn verify_hash(source: &dyn Source) -> io::Result<bool> {
    let size_bytes = source.size_bytes()?;
    let end = match size_bytes % SECTOR_BYTES {
        0 => return Ok(false),
        HASH_BYTES => size_bytes - HASH_BYTES,
        _ => return Err(truncated()),
    };
    let mut hash = Sha256::new();
    for offset in (0..end).step_by(READ_BYTES as usize) {
        hash.update(source.read(offset, READ_BYTES.min(end - offset) as usize)?);
    }
    match source.read(end, HASH_BYTES as usize)?[..] == hash.finalize()[..] {
        true => Ok(true),
        false => Err(corrupt("its SHA-256 does not match")),
    }
}

/// The result of [`Snapshot::fit`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Fit {
    /// The oldest revision of the keyspace.
    pub oldest: i64,
    /// The oldest revision of the file.
    pub compacted: i64,
    /// The current revision.
    pub revision: i64,
    /// The length that the file would have with the whole history.
    pub whole_bytes: u64,
    /// The length of the file. It exceeds the limit only if the live data does.
    pub size_bytes: u64,
}

/// A point-in-time view of a v3 keyspace, ready to be written in etcd's format.
pub struct Snapshot<'a> {
    timeline: Timeline<'a>,
    auth: AuthData,
    provenance: Option<Provenance>,
    layout: Layout,
}

impl<'a> Snapshot<'a> {
    /// Computes the file's layout and size. This visits every version, but reads no value.
    /// The snapshot records `provenance` as its source cluster.
    pub fn new(reader: &'a Reader, provenance: Option<Provenance>) -> io::Result<Self> {
        let timeline = reader.timeline().map_err(io::Error::other)?;
        let auth = reader.export_auth().map_err(io::Error::other)?;
        let mut snapshot = Snapshot { timeline, auth, provenance, layout: Layout::default() };
        snapshot.layout = snapshot.build(&mut io::sink(), false)?;
        Ok(snapshot)
    }

    /// Leaves out the oldest history until the file has at most `max_bytes`, or has only live data.
    /// The keyspace itself is not compacted. The file keeps at least 99% of the history that would
    /// fit, in whole revisions.
    pub fn fit(&mut self, max_bytes: u64) -> io::Result<Fit> {
        let (oldest, whole_bytes) = (self.timeline.compacted.max(1), self.size_bytes());
        if whole_bytes > max_bytes {
            let newest = (self.revision(), self.compact(self.revision())?);
            let compacted =
                find_compaction((oldest, whole_bytes), newest, max_bytes, |it| self.compact(it))?;
            self.compact(compacted)?;
        }
        let (compacted, size_bytes) = (self.timeline.compacted.max(1), self.size_bytes());
        Ok(Fit { oldest, compacted, revision: self.revision(), whole_bytes, size_bytes })
    }

    /// Moves the compacted revision, and returns the exact size of the file.
    fn compact(&mut self, revision: i64) -> io::Result<u64> {
        if std::mem::replace(&mut self.timeline.compacted, revision) != revision {
            self.layout = self.build(&mut io::sink(), false)?;
        }
        Ok(self.size_bytes())
    }

    /// The revision at which etcd continues.
    pub fn revision(&self) -> i64 {
        self.timeline.revision
    }

    /// The length of the file.
    pub fn size_bytes(&self) -> u64 {
        self.layout.size_bytes() + HASH_BYTES
    }

    /// Writes the file, in many small parts.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut hashing = Hashing { out, hash: Sha256::new() };
        if self.build(&mut hashing, true)? != self.layout {
            return Err(io::Error::other("the history changed while it was written"));
        }
        hashing.out.write_all(&hashing.hash.finalize())
    }

    fn build(&self, out: &mut dyn Write, with_values: bool) -> io::Result<Layout> {
        let mut builder = Builder::new(out, self.layout)?;
        self.add_history(&mut builder, with_values)?;
        let Snapshot { timeline, auth, .. } = self;
        let mut add = |name, mut pairs: Vec<(Vec<u8>, Vec<u8>)>| {
            pairs.sort_unstable();
            pairs.into_iter().try_for_each(|(key, value)| builder.put(&key, &value))?;
            builder.end_bucket(name)
        };
        let compactions = schema::COMPACTIONS.iter().filter(|_| timeline.compacted >= 0);
        let compacted =
            |name: &&str| (Vec::from(*name), revision_key(timeline.compacted, 0).to_vec());
        let mut meta = Vec::from_iter(compactions.map(compacted));
        if let Some(provenance) = &self.provenance {
            meta.push((schema::PROVENANCE.into(), serde_json::to_vec(provenance)?));
        }
        add(schema::META, meta)?;
        let leases = timeline.leases.iter().map(|it| StoredLease { id: it.id, ttl: it.ttl });
        add(
            schema::LEASE,
            leases.map(|it| (it.id.to_be_bytes().into(), it.encode_to_vec())).collect(),
        )?;
        let enabled = (schema::AUTH_ENABLED.into(), vec![u8::from(auth.enabled)]);
        let revision = (schema::AUTH_REVISION.into(), auth.revision.to_be_bytes().into());
        add(schema::AUTH, vec![enabled, revision])?;
        add(
            schema::USERS,
            auth.users.iter().map(|it| (it.name.to_vec(), it.encode_to_vec())).collect(),
        )?;
        add(
            schema::ROLES,
            auth.roles.iter().map(|it| (it.name.to_vec(), it.encode_to_vec())).collect(),
        )?;
        // Leave these buckets empty: a restore adds the members and the Raft log position.
        for name in [schema::ALARM, schema::CLUSTER, schema::MEMBERS, schema::REMOVED] {
            add(name, Vec::new())?;
        }
        builder.finish()
    }

    fn add_history(&self, builder: &mut Builder, with_values: bool) -> io::Result<()> {
        let (mut last, mut value, mut written) = (1, Vec::new(), Ok(()));
        let visited = self.timeline.visit(with_values, &mut |revision, sub, kv| {
            value.clear();
            kv.put(&mut value);
            written = match kv.version {
                0 => builder.put(&tombstone_key(revision, sub), &value),
                _ => builder.put(&revision_key(revision, sub), &value),
            };
            last = revision;
            written.is_ok()
        });
        written.and(visited.map_err(io::Error::other))?;
        // End with an empty record at the current revision, because etcdutl reports and bumps the
        // last revision in this bucket, not the compacted one.
        if last < self.revision() {
            builder.put(&revision_key(self.revision(), 0), &[])?;
        }
        builder.end_bucket(schema::KEY)
    }
}

/// Searches for the oldest compacted revision with which the file fits. `large` and `small` are
/// revisions with which it does not and does fit, each with that file size. Each call of `size_at`
/// visits the whole history, so the search interpolates, which usually ends it in one step. Every
/// second step bisects, to bound the worst case.
fn find_compaction(
    mut large: (i64, u64),
    mut small: (i64, u64),
    max_bytes: u64,
    mut size_at: impl FnMut(i64) -> io::Result<u64>,
) -> io::Result<i64> {
    // `small` starts with only the live data, so the slack is 1% of the room for history. The
    // search ends at any size within the slack below `max_bytes`, and aims at its middle.
    let (slack_bytes, mut bisects) = (max_bytes.saturating_sub(small.1) / 100, false);
    while large.0 + 1 < small.0 && small.1 + slack_bytes < max_bytes {
        let excess_bytes = large.1 - max_bytes + slack_bytes / 2;
        let share = if bisects { 0.5 } else { excess_bytes as f64 / (large.1 - small.1) as f64 };
        let step = ((small.0 - large.0) as f64 * share) as i64;
        let revision = (large.0 + step).clamp(large.0 + 1, small.0 - 1);
        let found = (revision, size_at(revision)?);
        *(if found.1 > max_bytes { &mut large } else { &mut small }) = found;
        bisects = !bisects;
    }
    Ok(small.0)
}

struct Hashing<'a> {
    out: &'a mut dyn Write,
    hash: Sha256,
}

impl Write for Hashing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write_all(bytes)?;
        self.hash.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_steps_find_a_compaction_that_keeps_nearly_all_that_fits() {
        let (last, live, max) = (1_000_000_i64, 5_000_000, 25_000_000);
        let shapes: [(fn(u64) -> _, _); _] = [
            (|kept| 100 * kept, 1),
            (|kept| kept * kept, 40),
            (|kept| 1000 * kept.saturating_sub(900_000), 40),
            (|kept| if kept > 7 { 1 << 40 } else { kept }, 40),
        ];
        for (history_bytes, max_steps) in shapes {
            let size = |revision: i64| live + history_bytes(last.abs_diff(revision));
            let mut steps = 0;
            let found = find_compaction((1, size(1)), (last, live), max, |revision| {
                steps += 1;
                Ok(size(revision))
            });
            let found = found.unwrap();
            assert!(size(found) <= max && steps <= max_steps, "{found} in {steps} steps");
            assert!(size(found - 1) > max || size(found) >= max - (max - live) / 100, "{found}");
        }
        let too_large = find_compaction((1, 99), (last, 11), 10, |_| unreachable!());
        assert_eq!(too_large.unwrap(), last);
    }
}
