//! The compact in-memory encoding of the versions of an etcd key. A `Version` has no value, only
//! its `Position` (its revision, and its number `sub` within that revision) and etcd's attributes.
//! A *tombstone* marks a deletion, and has the `version` attribute 0.
//!
//! The latest version is stored with the key. The older versions of all keys share one table,
//! ordered by the key's `HistoryId` and then by position, so that adjacent entries compress well.

use kv::packed::{Table, read_varints, write_varint};

use crate::rows::{Attributes, Position, Version};

/// The longest encoding of a [`Latest`]: eight integers of variable length.
pub const LATEST_BYTES: usize = 8 * 10;

/// Identifies the older versions of one key on this replica. Zero stands for none.
type HistoryId = u64;

/// A version as integers: its history ID, position and attributes, in the order given by `pack`.
type Record = [u64; 8];

/// The value that the index stores for each key.
#[derive(Clone, Copy, Default)]
pub struct Latest {
    pub version: Version,
    history: HistoryId,
}

impl Latest {
    /// Encodes the entry as varints into `buffer`, omitting trailing fields that are zero.
    pub fn encode(self, buffer: &mut [u8; LATEST_BYTES]) -> &[u8] {
        let record = pack(self.history, self.version);
        let mut length = 0;
        for field in &record[..=record.iter().rposition(|field| *field != 0).unwrap_or(0)] {
            write_varint(*field, |byte| {
                buffer[length] = byte;
                length += 1;
            });
        }
        &buffer[..length]
    }

    #[inline]
    pub fn decode(bytes: &[u8]) -> Latest {
        let record: Record = read_varints(bytes).expect("the index has encoded it");
        Latest { version: unpack(record), history: record[0] }
    }
}

fn key_of(history: HistoryId, position: Position) -> [u64; 3] {
    [history, position.revision as u64, position.sub.into()]
}

/// Flattens a version. The fields that are often zero come last, where `Latest::encode` omits them.
fn pack(history: HistoryId, Version { position, attributes }: Version) -> Record {
    let [history, revision, sub] = key_of(history, position);
    let Attributes { create_revision, mod_revision, version, lease, value_bytes } = attributes;
    let [created, modified] =
        toggle_revisions([create_revision as u64, mod_revision as u64], revision, version as u64);
    [history, revision, sub, version as u64, value_bytes as u64, created, lease as u64, modified]
}

/// XORs `mod_revision`, and a first version's `create_revision`, with the position's revision. They
/// are usually equal to it, so they become zero and pack small. A second call undoes that.
fn toggle_revisions([created, modified]: [u64; 2], revision: u64, version: u64) -> [u64; 2] {
    match version {
        0 => [created, modified],
        1 => [created ^ revision, modified ^ revision],
        _ => [created, modified ^ revision],
    }
}

#[inline]
fn unpack([_, revision, sub, version, value_bytes, created, lease, modified]: Record) -> Version {
    let [created, modified] = toggle_revisions([created, modified], revision, version);
    Version {
        position: Position { revision: revision as i64, sub: sub as u32 },
        attributes: Attributes {
            create_revision: created as i64,
            mod_revision: modified as i64,
            version: version as i64,
            lease: lease as i64,
            value_bytes: value_bytes as usize,
        },
    }
}

/// The versions of all keys except each key's latest.
#[derive(Default)]
pub struct OlderVersions {
    /// Sorted `Record`s, whose first three fields (`key_of`) are the key.
    table: Table<3, 8>,
    last_id: HistoryId,
}

impl OlderVersions {
    /// Archives a key's latest version, if it has one, and returns the entry that replaces it.
    pub fn supersede(&mut self, latest: Option<Latest>, version: Version) -> Latest {
        let Some(mut latest) = latest else { return Latest { version, history: 0 } };
        if latest.history == 0 {
            self.last_id += 1;
            latest.history = self.last_id;
        }
        self.replace(latest, latest.version);
        Latest { version, ..latest }
    }

    pub fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
    }

    /// Stores an older version of a key.
    pub fn replace(&mut self, of: Latest, version: Version) {
        self.table.insert(pack(of.history, version));
    }

    pub fn remove(&mut self, of: Latest, position: Position) {
        self.table.remove(key_of(of.history, position));
    }

    /// Returns the versions of a key, given the index's [encoded](Latest::encode) value for it.
    #[inline]
    pub fn of(&self, encoded: &[u8]) -> Versions<'_> {
        self.up_to(Latest::decode(encoded))
    }

    /// Returns the versions of the key with this latest version.
    #[inline]
    pub fn up_to(&self, latest: Latest) -> Versions<'_> {
        Versions { latest, older: self }
    }
}

/// The versions of one key. There is at least one.
#[derive(Clone, Copy)]
pub struct Versions<'a> {
    pub latest: Latest,
    older: &'a OlderVersions,
}

impl Versions<'_> {
    /// The version that is live just before a position.
    #[inline]
    pub(crate) fn live_before(self, position: Position) -> Option<Version> {
        self.before(position).filter(Version::is_live)
    }

    /// The last version before a position, which may be a tombstone.
    #[inline]
    pub(crate) fn before(self, position: Position) -> Option<Version> {
        let latest = Some(self.latest.version).filter(|it| it.position < position);
        latest.or_else(|| self.older_before(position))
    }

    fn older_before(self, position: Position) -> Option<Version> {
        let history = Some(self.latest.history).filter(|id| *id != 0)?;
        let earlier = self.older.table.descending(key_of(history, position));
        earlier.take_while(|it| it[0] == history).map(unpack).find(|it| it.position < position)
    }

    /// The oldest version, and its successor.
    pub(crate) fn oldest(self) -> (Version, Option<Version>) {
        let mut all = self.since(Position::default());
        (all.next().unwrap_or(self.latest.version), all.next())
    }

    /// The versions from a position on, oldest first.
    pub(crate) fn since(self, position: Position) -> impl Iterator<Item = Version> {
        let Latest { version, history } = self.latest;
        let has_older = history != 0 && position < version.position;
        let mut records = has_older.then(|| self.older.table.ascending(key_of(history, position)));
        let older =
            std::iter::from_fn(move || records.as_mut()?.next().filter(|it| it[0] == history));
        older.map(unpack).chain((position <= version.position).then_some(version))
    }
}
