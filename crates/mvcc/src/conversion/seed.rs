//! Converts etcd's history into the *rows* (store entries) of a new keyspace, for a migration.
//!
//! A `Record` is one change of one key, and has version 0 if it is a deletion. Each member converts
//! its own copy of etcd's data, so the members compare *digests* (hashes) before they serve. A
//! digest is a wrapping sum of row hashes, so that a row can be subtracted again.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use etcd_proto::{Code, Error, KeyValue, LeaseGrantRequest};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

use crate::command::{Command, MAX_REVISION, Proposal};
use crate::read::timeline::Record;
use crate::rows::{Attributes, Change, Lease, Meta, Position, RowWrite, Rows, write_lease};
use crate::validation::RequestLimits;

/// The largest key with its value that replicas can send to each other in a snapshot.
const MAX_RECORD_BYTES: usize = RequestLimits::HIGHEST.bytes;
/// How many of the latest revisions get a digest. After an etcd cluster shuts down, the revisions
/// of its last two members differ by less than this, so they have a digest in common to compare.
const RECENT_REVISIONS: usize = 1000;

/// The digests that members compare before they serve their converted data.
#[derive(Debug, PartialEq, Eq)]
pub struct Digests {
    /// A digest of everything that clients can read. It is the sum of the rows' digests.
    pub all: u64,
    /// A digest of the live keys at each of the latest readable revisions.
    pub recent: BTreeMap<u64, u64>,
}

impl Digests {
    /// Updates `all` for `writes`, before they are committed to `rows`. So a change counts the same
    /// whether it was in etcd's database or is replayed from its log, if it leaves the same rows.
    pub fn follow(&mut self, rows: &dyn Rows, writes: &[RowWrite]) -> Result<(), Error> {
        let digest = |row: &RowWrite| if row.1.is_some() { digest_of(row) } else { 0 };
        // Only the last write of a row has an effect.
        for write in BTreeMap::from_iter(writes.iter().cloned()) {
            let before = digest(&(write.0.clone(), rows.get(&write.0)?));
            self.all = self.all.wrapping_sub(before).wrapping_add(digest(&write));
        }
        Ok(())
    }
}

/// Builds a keyspace from etcd's records, in order. They may include versions from before the
/// compacted revision that etcd has not removed yet, so that part of the history may have gaps.
pub struct Seed {
    meta: Meta,
    /// The version of each live key and the digest of its row, by the hash of the key.
    live: HashMap<u128, (i64, u64)>,
    /// The sum of the digests in `live`.
    live_digest: u64,
    /// The part of `Digests::all` that the records so far contribute.
    digest: u64,
    recent: BTreeMap<u64, u64>,
    /// The number of dummy puts so far; see `placeholder`.
    placeholders: u32,
}

impl Seed {
    /// Starts a conversion. `compacted` is etcd's compacted revision, or -1 if there is none.
    pub fn new(compacted: i64) -> Self {
        let meta = Meta { revision: compacted.max(1), compacted, ..Meta::INITIAL };
        let (live, recent) = Default::default();
        Seed { meta, live, live_digest: 0, digest: 0, recent, placeholders: 0 }
    }

    /// The latest revision so far.
    pub fn revision(&self) -> i64 {
        self.meta.revision
    }

    /// Adds the rows of a record to `rows`. Fails if it does not continue its key's history.
    pub fn add(&mut self, record: Record, rows: &mut Vec<RowWrite>) -> Result<(), Error> {
        let Record { revision, sub, kv } = record;
        let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
        let (position, compacted, name) =
            (Position { revision, sub }, self.meta.compacted, xxh3_128(&key));
        let previous = self.live.remove(&name);
        let (previous_version, previous_digest) = previous.unwrap_or_default();
        // A deletion must follow a live version, and a put must have the next version number. This
        // is required only after the compacted revision, where etcd has removed nothing.
        let continues =
            if version == 0 { previous.is_some() } else { version == previous_version + 1 };
        let invalid = |what: &str| {
            let key = key[..key.len().min(200)].escape_ascii();
            Error::new(
                Code::InvalidArgument,
                format!("key \"{key}\" at revision {revision} {what}"),
            )
        };
        if revision.max(version) > MAX_REVISION || (revision > compacted && !continues) {
            return Err(invalid("does not continue its history"));
        }
        check_size(&key, &value)?;
        if revision > self.meta.revision {
            self.end_revision();
            self.meta.revision = revision;
        }
        let value_bytes = value.len();
        let attributes = Attributes { create_revision, mod_revision, version, lease, value_bytes };
        let row = match version {
            0 => Change::Delete { key: &key, end: &[], lease: None }.write(position, Bytes::new()),
            _ => Change::Put { key: &key, attributes }.write(position, value),
        };
        // Members may have removed different amounts of compacted history, and must still agree. So
        // up to the compacted revision, only each key's final live version counts: a deletion adds
        // nothing, and every change subtracts the version that it replaces.
        let digest = if version > 0 || revision > compacted { digest_of(&row) } else { 0 };
        let obsolete = if revision <= compacted { previous_digest } else { 0 };
        self.digest = self.digest.wrapping_add(digest).wrapping_sub(obsolete);
        self.live_digest = self.live_digest.wrapping_sub(previous_digest);
        if version > 0 {
            self.live_digest = self.live_digest.wrapping_add(digest);
            self.live.insert(name, (version, digest));
        } else if previous.is_none() && revision < compacted {
            // This compacted deletion has nothing to delete, and no watcher can read it.
            return Ok(());
        } else if previous.is_none() {
            rows.push(self.placeholder(&key));
        }
        rows.push(row);
        Ok(())
    }

    fn end_revision(&mut self) {
        self.recent.insert(self.meta.revision.unsigned_abs(), self.live_digest);
        if self.recent.len() > RECENT_REVISIONS {
            self.recent.pop_first();
        }
    }

    /// Returns a dummy put for a key that was deleted at the compacted revision, and whose last put
    /// etcd has dropped. Watchers can still read that deletion, and loading the deletion needs a
    /// key to delete. The put is in revision 0, which has no real changes and is not readable.
    fn placeholder(&mut self, key: &[u8]) -> RowWrite {
        self.placeholders += 1;
        let attributes = Attributes { version: 1, ..Attributes::default() };
        let position = Position { revision: 0, sub: self.placeholders };
        Change::Put { key, attributes }.write(position, Bytes::new())
    }

    /// Appends the metadata and `leases` (TTL in seconds by ID) to `rows`, and returns the digests.
    pub fn finish(
        mut self,
        leases: &BTreeMap<i64, i64>,
        rows: &mut Vec<RowWrite>,
    ) -> Result<Digests, Error> {
        if self.meta.revision > MAX_REVISION {
            return Err(Error::new(Code::InvalidArgument, "the compacted revision is too high"));
        }
        self.end_revision();
        let first = rows.len();
        for (&id, &ttl) in leases {
            self.meta.stamp += 1;
            let remaining_ms = ttl.unsigned_abs().saturating_mul(1000);
            Proposal::new(&Command::Grant(LeaseGrantRequest { id, ttl }))?;
            rows.push(write_lease(
                id,
                Some(Lease { id, ttl, stamp: self.meta.stamp, remaining_ms }),
            ));
        }
        rows.push(self.meta.write());
        let all = rows[first..].iter().map(digest_of).fold(self.digest, u64::wrapping_add);
        Ok(Digests { all, recent: self.recent })
    }
}

/// Rejects a key with its value that is too large to convert.
pub fn check_size(key: &[u8], value: &[u8]) -> Result<(), Error> {
    if key.len() + value.len() <= MAX_RECORD_BYTES {
        return Ok(());
    }
    let key = key[..key.len().min(200)].escape_ascii();
    let why = format!(
        "a version of key \"{key}\" exceeds {MAX_RECORD_BYTES} bytes; delete it in etcd and compact"
    );
    Err(Error::new(Code::OutOfRange, why))
}

fn digest_of((row, value): &RowWrite) -> u64 {
    xxh3_64_with_seed(value.as_deref().unwrap_or_default(), xxh3_64(row))
}
