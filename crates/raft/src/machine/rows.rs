//! The rows of a replica's state, and how their keys are told apart.
//!
//! A record stands under its key as it is. No key, being UTF-8, begins with one
//! of the bytes that stand in front of the other rows, and these are behind all
//! records.

use bytes::Bytes;

use disk::StoreError;
use kv::Key;

/// What stands in front of the key of a request table.
const REQUESTS: u8 = 0xfe;
/// What stands in front of a slot of the ring.
const SLOT: u8 = 0xff;
/// The least key that is not one of a record.
pub const AFTER_RECORDS: &[u8] = &[REQUESTS];

/// Names a row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Row {
    /// The record of a key.
    Record(Key),
    /// What a key remembers of requests.
    Requests(Key),
    /// The number of the next slot that is given.
    NextSlot,
    /// Which absent key has a slot of the ring.
    Slot(u64),
}

impl Row {
    /// The key of the row on the disk.
    pub fn to_bytes(&self) -> Bytes {
        match self {
            Row::Record(key) => Bytes::copy_from_slice(key.as_str().as_bytes()),
            Row::Requests(key) => [&[REQUESTS], key.as_str().as_bytes()].concat().into(),
            Row::NextSlot => Bytes::from_static(&[SLOT]),
            Row::Slot(slot) => [&[SLOT], slot.to_be_bytes().as_slice()].concat().into(),
        }
    }

    /// Says that the row cannot be read.
    pub fn damaged(&self, why: &str) -> StoreError {
        let what = match self {
            Row::Record(key) => format!("the record of key {key:?}"),
            Row::Requests(key) => format!("the requests on key {key:?}"),
            Row::NextSlot => "the next slot of the ring of absent keys".into(),
            Row::Slot(slot) => format!("slot {slot} of the ring of absent keys"),
        };
        StoreError::Broken { path: "the state".into(), why: format!("{what} is damaged: {why}") }
    }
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
