//! The history *rows* (entries of the store), one for each change of the etcd v3 keyspace, and the
//! functions that read them.
//!
//! A row's key is the byte `HISTORY`, the `Position` in big-endian, and the encoded `Change`. Its
//! value is the value of a put. The store keeps row keys in memory, so listing the changes in
//! revision order normally reads nothing from disk.

use std::ops::Range;

use bytes::{Buf, Bytes};
use etcd_proto::Error;
use serde::{Deserialize, Serialize, Serializer};

use super::{HISTORY, PAGE_ROWS, RowWrite, Rows, corrupt, keys, read};

/// The part of a row key before the `Change`: `HISTORY`, the revision and `sub`.
const PREFIX_BYTES: usize = 1 + 8 + 4;
/// A `Change` that would make the row key longer than this goes at the front of the value instead.
const MAX_ROW_KEY_BYTES: usize = 1024;
/// The approximate size of a version, apart from its key and value.
const VERSION_BYTES: usize = 64;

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

    /// The start of the row key at this position.
    pub(crate) fn prefix(self) -> Vec<u8> {
        let mut row = Vec::with_capacity(128);
        row.push(HISTORY);
        row.extend(self.revision.to_be_bytes());
        row.extend(self.sub.to_be_bytes());
        row
    }

    /// Parses the position from a row key.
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
    /// Returns the row that stores this change.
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

    /// The row key of the put that wrote this version.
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

    /// Takes the value from the end of `stored`, which may start with an overlong `Change`.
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

/// Takes a stored change and the value of a put, and returns whether to continue.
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
