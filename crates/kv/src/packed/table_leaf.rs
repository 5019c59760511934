//! A leaf of a `Table`: neighboring records of `N` numbers each, packed to save memory.
//!
//! Each record has a fixed-size *row*, which stores only the bytes of each field that differ
//! between the leaf's records. For the values 0x1234 and 0x1256, `shared` is 0x1200, `varying` is
//! 0xff, and the rows hold 0x34 and 0x56. `at` is a record's position in the leaf.

use std::array;
use std::cmp::Ordering;

use crate::packed::arrays::{block_bytes, resize_range, search, vector_bytes};

/// Zeros follow the last row, so that every field can be loaded as a whole word.
const PADDING_BYTES: usize = size_of::<u64>();

#[derive(Clone)]
pub struct Leaf<const N: usize> {
    /// The bits of each field that all records share. Bits that vary are zero here.
    shared: [u64; N],
    /// A mask of each field's bits that are stored in the rows. It covers adjacent whole bytes.
    varying: [u64; N],
    /// Where each field begins in a row.
    offsets: [u8; N],
    row_bytes: usize,
    count: usize,
    rows: Vec<u8>,
}

impl<const N: usize> Leaf<N> {
    /// `records` must not be empty.
    pub fn new(records: &[[u64; N]]) -> Self {
        let first = records[0];
        let varying: [u64; N] = array::from_fn(|field| {
            spanning_bytes(records.iter().fold(0, |bits, it| bits | (it[field] ^ first[field])))
        });
        let mut row_bytes = 0;
        let offsets = varying.map(|bits| {
            let offset = u8::try_from(row_bytes).expect("a record has at most 32 fields");
            row_bytes += bits.count_ones() as usize / 8;
            offset
        });
        let mut leaf = Leaf {
            shared: array::from_fn(|field| first[field] & !varying[field]),
            varying,
            offsets,
            row_bytes,
            count: records.len(),
            rows: vec![0; records.len() * row_bytes + PADDING_BYTES],
        };
        records.iter().enumerate().for_each(|(at, record)| leaf.write(at, record));
        leaf
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// The memory that a boxed leaf takes.
    pub fn memory_bytes(&self) -> usize {
        block_bytes(size_of::<Self>()) + vector_bytes(&self.rows)
    }

    #[inline]
    fn field(&self, at: usize, field: usize) -> u64 {
        let varying = self.varying[field];
        if varying == 0 {
            return self.shared[field];
        }
        let stored = &self.rows[at * self.row_bytes + usize::from(self.offsets[field])..];
        let word = u64::from_le_bytes(*stored.first_chunk().expect("the rows are padded"));
        self.shared[field] | ((word << varying.trailing_zeros()) & varying)
    }

    #[inline]
    pub fn get(&self, at: usize) -> [u64; N] {
        array::from_fn(|field| self.field(at, field))
    }

    pub fn records(&self) -> Vec<[u64; N]> {
        let mut records = Vec::with_capacity(self.count + 1);
        records.extend((0..self.count).map(|at| self.get(at)));
        records
    }

    /// Compares the first fields of a record with a key.
    #[inline]
    pub fn compare<const K: usize>(&self, at: usize, key: &[u64; K]) -> Ordering {
        for (field, wanted) in key.iter().enumerate() {
            let stored = self.field(at, field);
            if stored != *wanted {
                return stored.cmp(wanted);
            }
        }
        Ordering::Equal
    }

    /// Where a key is, or where it belongs. Most new keys belong at the end.
    pub fn search<const K: usize>(&self, key: &[u64; K]) -> Result<usize, usize> {
        match self.compare(self.count - 1, key) {
            Ordering::Less => Err(self.count),
            _ => search(self.count, |at| self.compare(at, key)),
        }
    }

    /// False if no record has this value in a field.
    pub fn may_have(&self, field: usize, value: u64) -> bool {
        value & !self.varying[field] == self.shared[field]
    }

    /// Inserts a record, or with `replaces` overwrites the one that is there.
    pub fn put(&mut self, at: usize, record: &[u64; N], replaces: bool) {
        assert!(at + usize::from(replaces) <= self.count, "the position is in the leaf");
        // Repack the leaf if the record differs in a byte that the rows do not store.
        if !(0..N).all(|field| self.may_have(field, record[field])) {
            let mut records = self.records();
            records.splice(at..at + usize::from(replaces), [*record]);
            *self = Leaf::new(&records);
            return;
        }
        if !replaces {
            let start = at * self.row_bytes;
            resize_range(&mut self.rows, start..start, self.row_bytes);
            self.count += 1;
        }
        self.assert_size();
        self.write(at, record);
    }

    pub fn remove(&mut self, at: usize) {
        assert!(at < self.count, "the position is in the leaf");
        resize_range(&mut self.rows, at * self.row_bytes..(at + 1) * self.row_bytes, 0);
        self.count -= 1;
        self.assert_size();
    }

    fn assert_size(&self) {
        let size_bytes = self.count * self.row_bytes + PADDING_BYTES;
        assert_eq!(self.rows.len(), size_bytes, "each record has one row");
    }

    /// Stores each field as a whole word, and then restores the bytes that follow the row.
    fn write(&mut self, at: usize, record: &[u64; N]) {
        let row = &mut self.rows[at * self.row_bytes..][..self.row_bytes + PADDING_BYTES];
        let following = *row.last_chunk::<PADDING_BYTES>().expect("the rows are padded");
        for field in (0..N).filter(|field| self.varying[*field] != 0) {
            let word = (record[field] >> self.varying[field].trailing_zeros()).to_le_bytes();
            row[usize::from(self.offsets[field])..][..word.len()].copy_from_slice(&word);
        }
        row[self.row_bytes..].copy_from_slice(&following);
    }
}

/// A mask of the fewest adjacent bytes that contain all of these bits.
fn spanning_bytes(bits: u64) -> u64 {
    match bits {
        0 => 0,
        _ => (u64::MAX >> (bits.leading_zeros() & !7)) & (u64::MAX << (bits.trailing_zeros() & !7)),
    }
}
