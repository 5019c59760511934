//! The kinds of *rows* (key-value pairs on disk) in a replica's applied state, and the prefixes
//! that distinguish them. `state_number` selects the state, since each installed snapshot gets a
//! new one.
//!
//! A *record* (a v2 key's value and indices) is stored under its key, without a prefix. Keys are
//! UTF-8, so none begins with the prefix of another kind of row, and those rows sort after all
//! records. The bytes `0xf5` to `0xf9` belong to [`mvcc`], and so does the extended row `t`.
//!
//! All one-byte prefixes are taken. A new kind of row is an *extended row*: its prefix is `0xfa`
//! and a second byte of its own, which leaves room for 256 kinds. It needs feature level 6 or
//! later. No range that is read or cleared covers these rows, and snapshots and the state hash
//! include them.

use bytes::Bytes;
use identity::RestoreMark;
use kv::tree::Kind;
use kv::{Key, Record};
use serde::de::DeserializeOwned;
use storage::{Disk, DiskView, Pairs, Space, StoreError, decode};

/// The first byte of the two-byte prefix of an extended row.
pub const EXTENDED: u8 = 0xfa;
/// The row of the [`RestoreMark`], the status of the latest restore. It is not an extended row.
pub const RESTORE_MARK: &[u8] = &[EXTENDED];
/// The prefix of a stored directory.
pub const DIRECTORY: u8 = 0xfb;
/// The prefix of a v2 key's lease, which is its stored TTL.
const KEY_LEASE: u8 = 0xfc;
/// The prefix of a directory's lease.
const DIRECTORY_LEASE: u8 = 0xfd;
/// The prefix of a request table: a key's recent requests, which are kept to detect retries.
const REQUESTS: u8 = 0xfe;
/// The prefix of a slot in the ring that limits how many absent keys keep their request tables.
const SLOT: u8 = 0xff;
/// The lowest row key that sorts after all records.
pub const AFTER_RECORDS: &[u8] = &[0xf5];

/// Identifies a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Row {
    /// The record of a key.
    Record(Key),
    /// The request table of a key.
    Requests(Key),
    /// The sequence number of the next slot to assign.
    NextSlot,
    /// The absent key that holds a slot of the ring.
    Slot(u64),
}

impl Row {
    /// The key of the row on the disk.
    pub(crate) fn to_bytes(&self) -> Bytes {
        match self {
            Row::Record(key) => Bytes::copy_from_slice(key.as_str().as_bytes()),
            Row::Requests(key) => [&[REQUESTS], key.as_str().as_bytes()].concat().into(),
            Row::NextSlot => Bytes::from_static(&[SLOT]),
            Row::Slot(slot) => [&[SLOT], slot.to_be_bytes().as_slice()].concat().into(),
        }
    }

    /// Builds the error for this row being corrupt.
    pub(crate) fn damaged(&self, why: &str) -> StoreError {
        let what = match self {
            Row::Record(key) => format!("the record of key {key:?}"),
            Row::Requests(key) => format!("the requests on key {key:?}"),
            Row::NextSlot => "the next slot of the ring of absent keys".into(),
            Row::Slot(slot) => format!("slot {slot} of the ring of absent keys"),
        };
        broken_state(format!("{what} is damaged: {why}"))
    }
}

/// Reads the record of a key, or returns the default record if there is none.
pub fn record(disk: &Disk, state_number: u32, key: &Key) -> Result<Record, StoreError> {
    match disk.get(Space::State(state_number), key.as_str().as_bytes())? {
        None => Ok(Record::default()),
        Some(bytes) => decode(&bytes).map_err(|why| Row::Record(key.clone()).damaged(&why)),
    }
}

/// Reads the status of the latest restore from a state, or the default if there has been none.
pub fn restore_mark(disk: &Disk, state_number: u32) -> Result<RestoreMark, StoreError> {
    let value = disk.get(Space::State(state_number), RESTORE_MARK)?;
    value.map_or(Ok(RestoreMark::default()), |value| decode_row(RESTORE_MARK, &value))
}

/// Parses a row's key as a v2 key. Returns `None` if the row is not a record.
pub fn record_key(row: &[u8]) -> Option<Key> {
    Key::try_from(std::str::from_utf8(row).ok()?).ok()
}

/// The prefix of the leases of one kind of node.
pub fn lease_tag(kind: Kind) -> u8 {
    match kind {
        Kind::Key => KEY_LEASE,
        Kind::Directory => DIRECTORY_LEASE,
    }
}

/// The row of a name under a one-byte prefix.
pub fn tagged(tag: u8, name: &str) -> Vec<u8> {
    [&[tag], name.as_bytes()].concat()
}

/// The exclusive upper bound of the names with this prefix. UTF-8 has no byte `0xff`.
pub fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, b"\xff"].concat()
}

/// The rows with a tag whose names begin with `prefix`, in order.
pub fn named_rows<'a, T: DeserializeOwned>(
    view: &'a DiskView,
    state_number: u32,
    tag: u8,
    prefix: &str,
) -> impl Iterator<Item = Result<(Key, T), StoreError>> + use<'a, T> {
    let from = tagged(tag, prefix);
    let to = end_of(&from);
    Pairs::new(view, Space::State(state_number), from, Some(to)).map(|pair| {
        let (row, value) = pair?;
        let key = record_key(&row[1..]).ok_or_else(|| corrupt(&row, "invalid name"))?;
        Ok((key, decode_row(&row, &value)?))
    })
}

/// Decodes the value of a row.
pub fn decode_row<T: DeserializeOwned>(row: &[u8], value: &[u8]) -> Result<T, StoreError> {
    decode(value).map_err(|why| corrupt(row, &why))
}

fn corrupt(row: &[u8], why: &str) -> StoreError {
    broken_state(format!("row \"{}\" is corrupt: {why}", row.escape_ascii()))
}

pub fn broken_state(why: impl ToString) -> StoreError {
    StoreError::Broken { path: "the state".into(), why: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_come_first_and_rows_differ() {
        let highest = Key::try_from("\u{10ffff}").unwrap();
        let rows = [
            Row::Record(highest.clone()),
            Row::Requests(highest),
            Row::NextSlot,
            Row::Slot(0),
            Row::Slot(0xff << 56),
        ];
        let bytes = rows.map(|row| row.to_bytes());
        assert!(&bytes[0][..] < AFTER_RECORDS && AFTER_RECORDS <= &bytes[1][..]);
        assert!(bytes.is_sorted());
    }
}
