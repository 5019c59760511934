//! Reads etcd's v3 state from its bbolt database, and defines the names and keys that this crate's
//! writers use too. A *bucket* is one of bbolt's named trees.
//!
//! | bucket | key | value |
//! |---|---|---|
//! | `key` | revision, `_`, sub-revision, and `t` for a tombstone | `KeyValue` |
//! | `meta` | a name | the applied index, compacted revisions, the storage version, a [`Provenance`] |
//! | `lease` | ID | [`StoredLease`] |
//! | `auth`, `authUsers`, `authRoles` | a name | flag and revision, `User`, `Role` |
//! | `members`, `members_removed` | ID in hexadecimal | JSON |
//!
//! Numbers are big-endian.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, Bytes};
use etcd_proto::{AlarmMember, KeyValue};
use foldhash::HashMap;
use mvcc::{AuthData, Record};
use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

use crate::etcd::bolt::Bolt;
use crate::etcd::members::{Members, parse_id, parse_member};
use crate::etcd::provenance::Provenance;
use crate::etcd::source::{Source, corrupt, decode};

pub const KEY: &str = "key";
pub const META: &str = "meta";
pub const LEASE: &str = "lease";
pub const AUTH: &str = "auth";
pub const USERS: &str = "authUsers";
pub const ROLES: &str = "authRoles";
pub const ALARM: &str = "alarm";
pub const CLUSTER: &str = "cluster";
pub const MEMBERS: &str = "members";
pub const REMOVED: &str = "members_removed";

pub const APPLIED_INDEX: &str = "consistent_index";
pub const COMPACTIONS: [&str; 2] = ["finishedCompactRev", "scheduledCompactRev"];
pub const AUTH_ENABLED: &str = "authEnabled";
pub const AUTH_REVISION: &str = "authRevision";
pub const PROVENANCE: &str = "gryadka";
/// The key of the storage version in the bucket `meta`. etcd writes it from 3.6 on.
const STORAGE_VERSION: &str = "storageVersion";
const KNOWN_VERSIONS: [&str; 2] = ["3.6.", "3.7."];

/// Bounds the buckets that are read into memory as a whole.
const MAX_SMALL_BUCKET_BYTES: usize = 64 << 20;

#[derive(Message)]
pub struct StoredLease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub ttl: i64,
}

pub fn revision_key(revision: i64, sub: u32) -> [u8; 17] {
    let mut key = [b'_'; 17];
    key[..8].copy_from_slice(&revision.to_be_bytes());
    key[9..].copy_from_slice(&u64::from(sub).to_be_bytes());
    key
}

pub fn tombstone_key(revision: i64, sub: u32) -> Vec<u8> {
    [&revision_key(revision, sub)[..], b"t"].concat()
}

/// Splits a key of the bucket `key` into its revision, sub-revision and tombstone flag.
pub fn parse_revision_key(key: &[u8]) -> io::Result<(i64, u32, bool)> {
    let parse = |mut key: &[u8]| {
        let (revision, separator) = (key.try_get_i64().ok()?, key.try_get_u8().ok()?);
        let sub = u32::try_from(key.try_get_u64().ok()?).ok()?;
        let is_valid = revision >= 0 && separator == b'_' && matches!(key, b"" | b"t");
        is_valid.then_some((revision, sub, !key.is_empty()))
    };
    parse(key).ok_or_else(|| corrupt("invalid revision"))
}

/// The database of a stopped member, or of a snapshot.
pub struct Database<'a> {
    pub(crate) bolt: Bolt<'a>,
    pub(crate) meta: BTreeMap<Bytes, Bytes>,
}

impl<'a> Database<'a> {
    /// Opens a database, and checks its meta pages, its buckets and its storage version.
    pub fn open(source: &'a dyn Source) -> io::Result<Self> {
        let mut database = Database { bolt: Bolt::open(source)?, meta: BTreeMap::new() };
        if let Some(name) = [KEY, META, LEASE].iter().find(|it| !database.bolt.has_bucket(it)) {
            return Err(corrupt(format_args!("it lacks etcd's bucket {name:?}")));
        }
        database.meta = database.small_bucket(META)?;
        if let Some(version) = database.meta.get(STORAGE_VERSION.as_bytes())
            && !KNOWN_VERSIONS.iter().any(|known| version.starts_with(known.as_bytes()))
        {
            let version = version[..version.len().min(32)].escape_ascii();
            let why = format!("it has storage version {version}; etcd 3.4 to 3.7 are supported");
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        Ok(database)
    }

    /// The compacted revision; -1 before the first compaction. A compaction that is only scheduled
    /// counts, because it has been acknowledged to clients.
    pub fn compacted(&self) -> io::Result<i64> {
        let mut stored = COMPACTIONS.iter().filter_map(|name| self.meta.get(name.as_bytes()));
        stored.try_fold(-1, |latest, key| Ok(parse_revision_key(key)?.0.max(latest)))
    }

    /// Visits the history in order.
    pub fn records(&self, visit: impl FnMut(Record) -> io::Result<()>) -> io::Result<()> {
        self.visit_records(&[], visit)
    }

    /// Reads about `bytes` of the records that follow `after`, a revision and sub-revision. Also
    /// returns whether more may follow.
    pub(crate) fn records_after(
        &self,
        after: Option<(i64, u32)>,
        mut bytes: usize,
    ) -> io::Result<(Vec<Record>, bool)> {
        // A tombstone's key sorts after a put's, so this bound skips either kind of record.
        let after = after.map(|(revision, sub)| tombstone_key(revision, sub));
        let mut part = Vec::new();
        let visited = self.visit_records(&after.unwrap_or_default(), |record| {
            bytes = bytes.saturating_sub(size_of::<Record>() + record.kv.encoded_len());
            part.push(record);
            // The error only stops the walk, and is discarded below.
            if bytes == 0 { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
        });
        if bytes == 0 { Ok((part, true)) } else { visited.map(|()| (part, false)) }
    }

    fn visit_records(
        &self,
        after: &[u8],
        mut visit: impl FnMut(Record) -> io::Result<()>,
    ) -> io::Result<()> {
        self.bolt.for_each_after(KEY, after, &mut |key, value| {
            self.record(&key, value)?.map_or(Ok(()), &mut visit)
        })
    }

    /// Decodes and checks an element of the bucket `key`. Returns `None` if it is only a marker.
    fn record(&self, key: &[u8], value: Bytes) -> io::Result<Option<Record>> {
        let (revision, sub, is_tombstone) = parse_revision_key(key)?;
        let is_marker = value.is_empty() && !is_tombstone;
        let kv: KeyValue = decode(value, "key")?;
        let is_valid = match is_tombstone {
            true => kv.version == 0,
            false => kv.version > 0 && (1..=kv.mod_revision).contains(&kv.create_revision),
        };
        let is_in_place = is_tombstone || kv.mod_revision == revision;
        // Skip the empty record that `etcdutl snapshot restore --bump-revision` leaves.
        if is_marker && revision <= self.compacted()? {
            Ok(None)
        } else if is_valid && is_in_place && !kv.key.is_empty() {
            Ok(Some(Record { revision, sub, kv }))
        } else {
            Err(corrupt(format_args!("invalid key at revision {revision}")))
        }
    }

    /// Visits the live keys in the order of their last changes, and returns the current revision.
    pub fn live_keys(&self, mut visit: impl FnMut(KeyValue) -> io::Result<()>) -> io::Result<i64> {
        let (mut current, mut latest) = (self.compacted()?.max(1), HashMap::default());
        let (mut is_live, mut number) = (Vec::new(), 0);
        // The first pass marks each key's latest put, so that the second decodes only those.
        self.bolt.for_each(KEY, &mut |key, value| {
            let record = self.record(&key, value)?;
            is_live.push(record.as_ref().is_some_and(|it| it.kv.version > 0));
            let Some(Record { revision, kv, .. }) = record else { return Ok(()) };
            current = current.max(revision);
            let superseded = match kv.version {
                0 => latest.remove(&xxh3_128(&kv.key)),
                _ => latest.insert(xxh3_128(&kv.key), is_live.len() - 1),
            };
            superseded.into_iter().for_each(|at| is_live[at] = false);
            Ok(())
        })?;
        drop(latest);
        self.bolt.for_each(KEY, &mut |key, value| {
            number += 1;
            match is_live.get(number - 1) {
                Some(true) => self.record(&key, value)?.map_or(Ok(()), |it| visit(it.kv)),
                _ => Ok(()),
            }
        })?;
        Ok(current)
    }

    /// The granted TTLs in seconds, by lease ID.
    pub fn leases(&self) -> io::Result<BTreeMap<i64, i64>> {
        let mut leases = BTreeMap::new();
        self.bolt.for_each(LEASE, &mut |key, value| {
            let StoredLease { id, ttl } = decode(value, "lease")?;
            if key[..] != id.to_be_bytes() || id == 0 || ttl <= 0 {
                return Err(corrupt(format_args!("invalid lease {id:x}")));
            }
            leases.insert(id, ttl);
            Ok(())
        })?;
        Ok(leases)
    }

    /// The users and roles.
    pub fn auth(&self) -> io::Result<AuthData> {
        let settings = self.small_bucket(AUTH)?;
        // Reject unknown settings, so that a corrupt one cannot turn authentication off.
        let is_known = |name: &Bytes| name == AUTH_ENABLED || name == AUTH_REVISION;
        let enabled = match settings.get(AUTH_ENABLED.as_bytes()).map(|value| &value[..]) {
            None | Some([0]) if settings.keys().all(is_known) => false,
            Some([1]) => true,
            _ => return Err(corrupt("invalid authentication settings")),
        };
        let users = self.small_bucket(USERS)?.into_values().map(|it| decode(it, "user"));
        let roles = self.small_bucket(ROLES)?.into_values().map(|it| decode(it, "role"));
        Ok(AuthData {
            enabled,
            revision: number(&settings, AUTH_REVISION)?.max(1),
            users: users.collect::<io::Result<_>>()?,
            roles: roles.collect::<io::Result<_>>()?,
        })
    }

    /// The active alarms.
    pub fn alarms(&self) -> io::Result<Vec<AlarmMember>> {
        self.small_bucket(ALARM)?.into_keys().map(|key| decode(key, "alarm")).collect()
    }

    /// The gryadka cluster that wrote this snapshot. `None` if etcd wrote it or has run on it.
    pub fn provenance(&self) -> io::Result<Option<Provenance>> {
        let json = self.meta.get(PROVENANCE.as_bytes());
        let json = json.filter(|_| !self.meta.contains_key(APPLIED_INDEX.as_bytes()));
        json.map(|json| serde_json::from_slice(json).map_err(corrupt)).transpose()
    }

    /// The last Raft entry recorded as applied. With etcd 3.4, later ones may be applied too.
    pub(crate) fn applied_index(&self) -> io::Result<u64> {
        number(&self.meta, APPLIED_INDEX)
    }

    /// Whether the database's member list is authoritative. Before 3.6, the v2 store's is.
    pub(crate) fn has_valid_members(&self) -> bool {
        self.meta.contains_key(STORAGE_VERSION.as_bytes())
    }

    pub(crate) fn members(&self) -> io::Result<Members> {
        let mut members = Members::default();
        for (id, json) in self.small_bucket(MEMBERS)? {
            members.current.insert(parse_id(&id)?, parse_member(&json)?);
        }
        for id in self.small_bucket(REMOVED)?.keys() {
            members.removed.insert(parse_id(id)?);
        }
        Ok(members)
    }

    fn small_bucket(&self, name: &str) -> io::Result<BTreeMap<Bytes, Bytes>> {
        let (mut pairs, mut bytes) = (BTreeMap::new(), 0);
        self.bolt.for_each(name, &mut |key, value| {
            bytes += 2 * size_of::<Bytes>() + key.len() + value.len();
            if bytes > MAX_SMALL_BUCKET_BYTES {
                return Err(corrupt(format_args!("bucket {name:?} is too large")));
            }
            pairs.insert(key, value);
            Ok(())
        })?;
        Ok(pairs)
    }
}

fn number(bucket: &BTreeMap<Bytes, Bytes>, name: &str) -> io::Result<u64> {
    let Some(value) = bucket.get(name.as_bytes()) else { return Ok(0) };
    let bytes = value[..].try_into().map_err(|_| corrupt(format_args!("invalid {name}")))?;
    Ok(u64::from_be_bytes(bytes))
}
