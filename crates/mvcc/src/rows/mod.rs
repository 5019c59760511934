//! The stored format of the keyspace: *rows* in an ordered key-value store.
//!
//! | row key | value |
//! |---|---|
//! | `0xf5` | [`Meta`] |
//! | `0xf6`, lease ID | [`Lease`] |
//! | `0xf7`, [`Position`], [`Change`] | the value of a put |
//! | `0xf8`, ... | users and roles; see `auth/rows.rs` |
//! | `0xf9` | the alarms |
//! | `0xfa`, `t`, revision, time | nothing; see `times.rs` |
//!
//! The store keeps row keys in memory, so loading the index and filtering history read nothing from
//! disk. If an encoded `Change` is too long for a row key, it goes at the front of the row's value.
//! The store relies on these key formats to save memory
//! (`crates/storage/src/engine/index/packed_key.rs`).

pub(crate) mod inventory;
pub(crate) mod seed;

use std::fmt::Display;
use std::ops::Range;

use bytes::{Buf, Bytes};
use etcd_proto::{Code, Error};
use prost::Message;
use serde::{Deserialize, Serialize, Serializer};

use crate::command::Lease;

const META: u8 = 0xf5;
const LEASE: u8 = 0xf6;
const HISTORY: u8 = 0xf7;
pub const AUTH: u8 = 0xf8;
pub const ALARMS: u8 = 0xf9;
pub const TIMES: [u8; 2] = [0xfa, b't'];
/// The range of history rows. Replicas differ in them until all have physically compacted.
pub const HISTORY_ROWS: Range<&[u8]> = &[HISTORY]..&[HISTORY + 1];

const PREFIX_BYTES: usize = 1 + 8 + 4;
const MAX_ROW_KEY_BYTES: usize = 1024;
/// The approximate size of a version, apart from its key and value.
const VERSION_BYTES: usize = 64;
const PAGE_ROWS: usize = 256;

/// An ordered map that holds the state.
pub trait Rows {
    /// The value of a row. It fails only with a [`storage_error`].
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The values of several rows, which may share one buffer. Sorted rows are read fastest.
    fn get_many(&self, rows: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        rows.iter().map(|row| self.get(row)).collect()
    }

    /// The first `limit` row keys in `from..to`.
    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>>;

    /// Calls `visit` with each row in `from..to` and its value, in order, until it returns false.
    fn visit(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor) -> Result<(), Error> {
        for row in keys(self, from.to_vec(), to.to_vec()) {
            if !visit(&row, &self.get(&row)?.ok_or_else(|| corrupt(&row))?) {
                break;
            }
        }
        Ok(())
    }

    /// Runs `read` in a mode where reads fail instead of waiting for disk. False if any failed so.
    fn without_waiting(&self, read: &mut dyn FnMut()) -> bool {
        read();
        true
    }
}

/// Takes a row key and its value, and returns whether it wants more.
pub type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> bool + 'a;

/// A row key and its new value; `None` removes the row.
pub type RowWrite = (Vec<u8>, Option<Bytes>);

/// A failure of this replica's storage. Unlike all other errors, it is not deterministic.
pub fn storage_error(why: impl Display) -> Error {
    Error::new(Code::DataLoss, why.to_string())
}

pub fn corrupt(row: &[u8]) -> Error {
    storage_error(format_args!("row \"{}\" is missing or corrupt", row.escape_ascii()))
}

pub fn read(rows: &dyn Rows, row: &[u8]) -> Result<Bytes, Error> {
    rows.get(row)?.ok_or_else(|| corrupt(row))
}

/// The row keys in `from..to`. Its pages grow, so that a caller who needs few rows pays for few.
pub fn keys<R: Rows + ?Sized>(
    rows: &R,
    mut from: Vec<u8>,
    to: Vec<u8>,
) -> impl Iterator<Item = Vec<u8>> {
    let mut limit = 1;
    let next_page = move || {
        limit = PAGE_ROWS.min(4 * limit);
        let page = rows.keys(&from, &to, limit);
        from = [page.last()?.as_slice(), b"\0"].concat();
        Some(page)
    };
    std::iter::from_fn(next_page).flatten()
}

/// The keyspace's revision numbers and lease counter. Their row is absent until they change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Meta {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    #[prost(sint64, tag = "2")]
    pub compacted: i64,
    /// The number given to the latest lease grant or renewal (`Lease::stamp`).
    #[prost(uint64, tag = "3")]
    pub stamp: u64,
    /// The next write gets a revision above this one, as set by `Command::Floor`.
    #[prost(int64, tag = "4")]
    pub floor: i64,
    /// How many revisions `Command::Floor` has skipped. This excludes gaps that were already
    /// compacted when the latest such command raised `floor`.
    #[prost(int64, tag = "5")]
    pub skipped: i64,
}

impl Meta {
    pub(crate) const INITIAL: Meta =
        Meta { revision: 1, compacted: -1, stamp: 0, floor: 0, skipped: 0 };

    pub fn load(rows: &dyn Rows) -> Result<Self, Error> {
        rows.get(&[META])?.map_or(Ok(Self::INITIAL), Self::decode).map_err(|_| corrupt(&[META]))
    }

    pub fn write(self) -> RowWrite {
        (vec![META], Some(self.encode_to_vec().into()))
    }
}

pub fn load_leases(rows: &dyn Rows) -> Result<Vec<Lease>, Error> {
    leases(rows).collect()
}

pub fn leases(rows: &dyn Rows) -> impl Iterator<Item = Result<Lease, Error>> {
    let decode = |row: Vec<u8>| Lease::decode(read(rows, &row)?).map_err(|_| corrupt(&row));
    keys(rows, vec![LEASE], vec![LEASE + 1]).map(decode)
}

pub fn write_lease(id: i64, lease: Option<Lease>) -> RowWrite {
    ([&[LEASE], &id.to_be_bytes()[..]].concat(), lease.map(|lease| lease.encode_to_vec().into()))
}

/// The place of a change in history: its revision, and its number (`sub`) within that revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub revision: i64,
    pub sub: u32,
}

impl Position {
    /// Later than every change.
    pub(crate) const LAST: Position = Position { revision: i64::MAX, sub: u32::MAX };

    /// The first position of a revision.
    pub(crate) fn start_of(revision: i64) -> Self {
        Position { revision: revision.max(0), sub: 0 }
    }

    /// The first position that a read at `revision` does not see.
    pub(crate) fn after(revision: i64) -> Self {
        Self::start_of(revision + 1)
    }

    pub(crate) fn prefix(self) -> Vec<u8> {
        let mut row = Vec::with_capacity(128);
        row.push(HISTORY);
        row.extend(self.revision.to_be_bytes());
        row.extend(self.sub.to_be_bytes());
        row
    }

    pub fn of(row: &[u8]) -> Option<Self> {
        let (revision, rest) = row.get(1..)?.split_first_chunk()?;
        let sub = u32::from_be_bytes(*rest.first_chunk()?);
        Some(Position { revision: i64::from_be_bytes(*revision), sub })
    }
}

/// Everything about a version but its key and value. All zero in a tombstone.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Attributes {
    pub create_revision: i64,
    /// The revision that wrote this version. An imported version keeps its original one.
    pub mod_revision: i64,
    pub version: i64,
    pub lease: i64,
    pub value_bytes: usize,
}

/// The change that a history row records.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Change<'a> {
    Put {
        #[serde(serialize_with = "as_bytes")]
        key: &'a [u8],
        attributes: Attributes,
    },
    /// Deletes the live keys of a range; with a lease, only those attached to it.
    Delete { key: &'a [u8], end: &'a [u8], lease: Option<i64> },
}

/// Serializes `key` as a slice would be, but with one copy rather than byte by byte.
fn as_bytes<S: Serializer>(key: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(key)
}

impl Change<'_> {
    pub fn write(self, position: Position, value: Bytes) -> RowWrite {
        let row = postcard::serialize_with_flavor(&self, position.prefix());
        let mut row = row.expect("it encodes to memory");
        if row.len() <= MAX_ROW_KEY_BYTES {
            return (row, Some(value));
        }
        let mut stored = row.split_off(PREFIX_BYTES);
        stored.extend_from_slice(&value);
        (position.prefix(), Some(stored.into()))
    }
}

/// One state of a key: the result of a put, or the tombstone of a deletion.
#[derive(Clone, Copy, Debug, Default)]
pub struct Version {
    pub position: Position,
    pub attributes: Attributes,
}

impl Version {
    pub(crate) fn is_live(&self) -> bool {
        self.attributes.version > 0
    }

    /// The version's approximate size in the store.
    pub fn size_bytes(&self, key: &[u8]) -> u64 {
        (VERSION_BYTES + key.len() + self.attributes.value_bytes) as u64
    }

    pub fn write(&self, key: &[u8], value: Bytes) -> RowWrite {
        Change::Put { key, attributes: self.attributes }.write(self.position, value)
    }

    pub(crate) fn row(&self, key: &[u8]) -> Vec<u8> {
        self.write(key, Bytes::new()).0
    }

    pub fn value(&self, key: &[u8], rows: &dyn Rows) -> Result<Bytes, Error> {
        if self.attributes.value_bytes == 0 {
            return Ok(Bytes::new());
        }
        let row = self.row(key);
        self.value_in(&row, rows.get(&row)?)
    }

    fn value_in(&self, row: &[u8], stored: Option<Bytes>) -> Result<Bytes, Error> {
        let mut stored = stored.ok_or_else(|| corrupt(row))?;
        let start = stored.len().checked_sub(self.attributes.value_bytes);
        stored.advance(start.ok_or_else(|| corrupt(row))?);
        Ok(stored)
    }
}

/// Reads the values of the versions in `found`, in batches, in the order they were written.
pub fn values<K: AsRef<[u8]>>(
    rows: &dyn Rows,
    found: &[(K, Version)],
) -> Result<Vec<Bytes>, Error> {
    if let [(key, version)] = found {
        return Ok(vec![version.value(key.as_ref(), rows)?]);
    }
    let stored = found.iter().enumerate().filter(|(_, (_, it))| it.attributes.value_bytes > 0);
    let mut order = Vec::from_iter(stored.map(|(at, (_, version))| (version.position, at)));
    order.sort_unstable_by_key(|(position, _)| *position);
    let mut values = vec![Bytes::new(); found.len()];
    for chunk in order.chunks(PAGE_ROWS) {
        let row = |(key, version): &(K, Version)| version.row(key.as_ref());
        let keys = Vec::from_iter(chunk.iter().map(|(_, at)| row(&found[*at])));
        let stored = rows.get_many(&Vec::from_iter(keys.iter().map(Vec::as_slice)))?;
        for (((_, at), row), stored) in chunk.iter().zip(&keys).zip(stored) {
            values[*at] = found[*at].1.value_in(row, stored)?;
        }
    }
    Ok(values)
}

/// Splits `items` into batches of a suitable count and size for one call of [`values`].
pub fn pages<T>(
    mut items: impl Iterator<Item = T>,
    value_bytes: impl Fn(&T) -> usize,
) -> impl Iterator<Item = Vec<T>> {
    const PAGE_BYTES: usize = 256 << 10;
    std::iter::from_fn(move || {
        let (mut page, mut bytes) = (Vec::new(), 0);
        while page.len() < PAGE_ROWS
            && bytes < PAGE_BYTES
            && let Some(item) = items.next()
        {
            bytes += value_bytes(&item);
            page.push(item);
        }
        (!page.is_empty()).then_some(page)
    })
}

/// A stored change.
pub struct HistoryRow {
    pub row: Vec<u8>,
    pub position: Position,
    /// The row's value, if the change was too long for the row key and is encoded there instead.
    overflow: Option<Bytes>,
}

impl HistoryRow {
    pub fn load(rows: &dyn Rows, row: Vec<u8>) -> Result<Self, Error> {
        let position = Position::of(&row).ok_or_else(|| corrupt(&row))?;
        let overflow = (row.len() == PREFIX_BYTES).then(|| read(rows, &row)).transpose()?;
        Ok(HistoryRow { row, position, overflow })
    }

    pub fn change(&self) -> Result<Change<'_>, Error> {
        let encoded = self.overflow.as_deref().unwrap_or(&self.row[PREFIX_BYTES..]);
        postcard::from_bytes(encoded).map_err(|_| corrupt(&self.row))
    }

    /// The bytes that were read to load this change.
    pub fn size_bytes(&self) -> usize {
        self.row.len() + self.overflow.as_ref().map_or(0, Bytes::len)
    }
}

/// The stored changes at these positions, in order.
pub fn history(
    rows: &dyn Rows,
    positions: Range<Position>,
) -> impl Iterator<Item = Result<HistoryRow, Error>> {
    keys(rows, positions.start.prefix(), positions.end.prefix())
        .map(move |row| HistoryRow::load(rows, row))
}

/// Takes a stored change and the value of a put, and returns whether it wants more.
pub type ChangeVisitor<'a> = dyn FnMut(Position, Change, &[u8]) -> Result<bool, Error> + 'a;

/// Like [`history`], with the values. They lie in this order on disk, so they are read in bulk.
pub fn visit_history(
    rows: &dyn Rows,
    positions: Range<Position>,
    visit: &mut ChangeVisitor,
) -> Result<(), Error> {
    let mut visit_row = |row: &[u8], stored: &[u8]| {
        let position = Position::of(row).ok_or_else(|| corrupt(row))?;
        let (change, value) = match &row[PREFIX_BYTES..] {
            [] => postcard::take_from_bytes(stored),
            encoded => postcard::from_bytes(encoded).map(|change| (change, stored)),
        }
        .map_err(|_| corrupt(row))?;
        visit(position, change, value)
    };
    let mut result = Ok(true);
    rows.visit(&positions.start.prefix(), &positions.end.prefix(), &mut |row, stored| {
        result = visit_row(row, stored);
        matches!(result, Ok(true))
    })?;
    result.map(drop)
}
