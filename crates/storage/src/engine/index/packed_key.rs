//! Packs keys that begin with a number into fixed-size rows of integers, to save index memory.
//!
//! Most keys of a large store are Raft log indices and the keys of `mvcc`, the etcd v3 keyspace,
//! which stores one *history row* per change. A history row's key has three parts:
//!
//! - The *head* is 14 bytes: a tag byte, the revision (8), the change's number in that revision
//!   (4), and the kind of change (1), which is 0 for a put.
//! - The *name* is the user's key, after its length as a varint.
//! - The *tail* is a few varints, such as a put's create revision, mod revision and version.
//!
//! A `Record` holds the head, the tail and the ID of the name, which is stored once for all
//! versions. Packing is lossless, so misjudging a key only costs memory.

use kv::packed::{Interner, read_varints, write_varint};

use super::location::RecordLocation;

/// A packed index entry: the key's head, its name's ID, its length, its tail, and its position.
pub type Record = [u64; FIELDS];
/// The first bytes of a key, padded with zeros. Different heads sort like their keys.
pub type Head = [u64; HEAD_FIELDS];

// The layout of a `Record`. `NAME` to `SINCE_AND_BYTES` are field numbers. `NAME` holds the name's
// ID plus one, or 0 for none. The last three fields are the `RecordLocation`.
pub const FIELDS: usize = 13;
pub const HEAD_FIELDS: usize = 3;
const NAME: usize = 3;
const LENGTH: usize = 4;
const TAIL: usize = 5;
pub const SEGMENT: usize = 10;
const OFFSET: usize = 11;
const SINCE_AND_BYTES: usize = 12;

/// The numbers at the end of a key: varints in a history row, and single bytes in other keys.
type Tail = [u64; TAIL_FIELDS];
const TAIL_FIELDS: usize = SEGMENT - TAIL;

const HEAD_BYTES: usize = 14;
/// The tag bytes with which `mvcc` begins the keys of its lease, history and time rows.
const LEASE_ROW: u8 = 0xf6;
const HISTORY_ROW: u8 = 0xf7;
const TIME_ROW: u8 = 0xfa;

/// A key, split into the parts of its record.
pub struct PackedKey<'a> {
    pub head: Head,
    name: &'a [u8],
    tail: Tail,
    length: u16,
}

fn padded<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; N];
        padded[..bytes.len()].copy_from_slice(bytes);
        padded
    })
}

/// Splits off the first byte, so that a history row's 8-byte revision fills exactly one field.
pub fn head_of(key: &[u8]) -> Head {
    let head: [u8; HEAD_BYTES] = padded(key);
    [head[0].into(), u64::from_be_bytes(padded(&head[1..])), u64::from_be_bytes(padded(&head[9..]))]
}

/// The tail of a put's history row repeats the revision, multiplied by two. This XORs that copy
/// out, so that the field packs into fewer bits. A second call restores the tail.
fn toggle_revision(head: &[u64], mut tail: Tail) -> Tail {
    // `head` is the tag, the revision, and a field whose high half is the change's number and whose
    // low half is its kind, padded with zeros.
    let is_put = head[0] == u64::from(HISTORY_ROW) && head[2] as u32 == 0;
    if is_put {
        tail[1] ^= head[1] << 1;
    }
    tail
}

impl<'a> PackedKey<'a> {
    /// Packs `key`. Returns `None` if it is too long, or not of a kind that begins with a number.
    #[inline]
    pub fn new(key: &'a [u8]) -> Option<Self> {
        Self::accepts(key).then(|| Self::split(key))
    }

    /// Whether `new` packs this key.
    #[inline]
    pub fn accepts(key: &[u8]) -> bool {
        // Eight bytes that begin with 0 are a big-endian number, such as a Raft log index.
        let is_numbered =
            matches!(key, [LEASE_ROW | HISTORY_ROW | TIME_ROW, ..] | [0, _, _, _, _, _, _, _]);
        is_numbered && key.len() <= HEAD_BYTES + Interner::MAX_BYTES
    }

    fn split(key: &'a [u8]) -> Self {
        let rest = key.get(HEAD_BYTES..).unwrap_or_default();
        // The name includes its length, a varint of one or two bytes.
        let name_bytes = match (key[0], rest) {
            (HISTORY_ROW, [length @ ..0x80, ..]) => 1 + usize::from(*length),
            (HISTORY_ROW, [low, high, ..]) => {
                2 + usize::from(low & 0x7f) + (usize::from(*high) << 7)
            }
            _ => 0,
        };
        let read_tail = |tail: &[u8]| match key[0] {
            HISTORY_ROW => read_varints(tail),
            _ => (tail.len() <= TAIL_FIELDS).then(|| padded(tail).map(u64::from)),
        };
        let parts = rest.split_at_checked(name_bytes);
        let parts = parts.and_then(|(name, tail)| Some((name, read_tail(tail)?)));
        // If the key has an unexpected shape, everything after its head counts as the name.
        let (name, tail) = parts.unwrap_or((rest, Tail::default()));
        let head = head_of(key);
        PackedKey { head, name, tail: toggle_revision(&head, tail), length: key.len() as u16 }
    }

    /// Whether a record with the same head is for this key.
    pub fn matches(&self, record: &Record, names: &Interner) -> bool {
        key_length(record) == usize::from(self.length)
            && record[TAIL..SEGMENT] == self.tail
            && name_id(record).map_or(self.name.is_empty(), |id| names.get(id) == self.name)
    }

    /// Builds the record for this key at `place`, and acquires a reference to its name in `names`.
    pub fn to_record(&self, place: RecordLocation, names: &mut Interner) -> Record {
        let name = if self.name.is_empty() { 0 } else { 1 + u64::from(names.acquire(self.name)) };
        let mut record = [0; FIELDS];
        record[..NAME].copy_from_slice(&self.head);
        record[NAME] = name;
        record[LENGTH] = self.length.into();
        record[TAIL..SEGMENT].copy_from_slice(&self.tail);
        with_place(record, place)
    }
}

pub fn name_id(record: &Record) -> Option<u32> {
    record[NAME].checked_sub(1).map(|id| id as u32)
}

pub fn key_length(record: &Record) -> usize {
    record[LENGTH] as usize
}

/// Rebuilds a record's key. It writes the whole head and all fields of the tail. The parts that the
/// key lacks are zeros at the end, which truncating to the stored length removes.
pub fn key_of(record: &Record, names: &Interner) -> Vec<u8> {
    let name = name_id(record).map_or(&[][..], |id| names.get(id));
    let mut key = Vec::with_capacity(key_length(record).max(HEAD_BYTES) + TAIL_FIELDS);
    key.push(record[0] as u8);
    record[1..NAME].iter().for_each(|field| key.extend(field.to_be_bytes()));
    key.truncate(HEAD_BYTES);
    key.extend_from_slice(name);
    for field in toggle_revision(record, std::array::from_fn(|at| record[TAIL + at])) {
        match key[0] {
            HISTORY_ROW => write_varint(field, |byte| key.push(byte)),
            _ => key.push(field as u8),
        }
    }
    key.truncate(key_length(record));
    key
}

pub fn place_of(record: &Record) -> RecordLocation {
    RecordLocation {
        segment: record[SEGMENT] as u32,
        offset: record[OFFSET] as u32,
        bytes: record[SINCE_AND_BYTES] as u32,
        since: (record[SINCE_AND_BYTES] >> u32::BITS) as u32,
    }
}

pub fn with_place(mut record: Record, place: RecordLocation) -> Record {
    record[SEGMENT] = place.segment.into();
    record[OFFSET] = place.offset.into();
    record[SINCE_AND_BYTES] = u64::from(place.since) << u32::BITS | u64::from(place.bytes);
    record
}
