//! Streams a Raft snapshot from a *view* (a consistent read) of the store, for sending to another
//! member. No snapshot file is written: `read_at` encodes the bytes on demand.
//!
//! The [format](super::format) is a magic number and a sequence of *frames*: a header, *blocks* of
//! rows (key-value pairs), and an empty frame at the end. Each frame's checksum depends on the
//! previous one (`Chain`). So reading can go back only to a saved position (a *mark*).

use bytes::Bytes;

use super::format::{BLOCK_BYTES, Chain, HEAD_BYTES, MAGIC, write_block};
use crate::disk::writes::Space;
use crate::disk::{DiskView, Pair, behind};
use crate::error::StoreError;

/// How much is read from the view at once.
const PAGE_BYTES: usize = 256 << 10;
/// The distance between the saved positions from which reading can restart.
const MARK_BYTES: u64 = 1 << 20;

/// Produces the bytes of a snapshot on demand. It keeps disk space from being freed; drop it soon.
pub struct SnapshotSource {
    view: DiskView,
    space: Space,
    total_bytes: u64,
    /// The snapshot's first bytes: the magic number and the header frame.
    start: Vec<u8>,
    /// The saved positions, in ascending order. The first one follows the header.
    marks: Vec<Cursor>,
    cursor: Cursor,
    /// The rows that were read, from the cursor on.
    rows: Vec<Pair>,
    /// The bytes before the cursor that have not been returned yet.
    buffer: Vec<u8>,
}

/// A position between two frames.
#[derive(Clone)]
struct Cursor {
    offset: u64,
    chain: Chain,
    next_key: Vec<u8>,
}

/// Groups rows into blocks by their sizes alone.
#[derive(Default)]
struct Block {
    rows: usize,
    row_bytes: usize,
}

impl Block {
    /// Adds a row, unless it belongs to the next block.
    fn take(&mut self, bytes: usize) -> bool {
        let fits = self.rows == 0 || self.row_bytes + bytes <= BLOCK_BYTES;
        if fits {
            (self.rows, self.row_bytes) = (self.rows + 1, self.row_bytes + bytes);
        }
        fits
    }

    /// The size of the block's frame, excluding the rows.
    fn overhead_bytes(&self) -> usize {
        if self.rows == 0 { 0 } else { HEAD_BYTES + varint_bytes(self.rows) }
    }
}

fn varint_bytes(number: usize) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

impl SnapshotSource {
    /// Creates the snapshot of one map (`space`). Finding its length visits all keys, but no value.
    pub fn new(view: DiskView, space: Space, header: &[u8]) -> Self {
        let (mut start, mut chain) = (MAGIC.to_vec(), Chain::default());
        chain.write(&mut start, |to| to.extend(header));
        let (mut block, mut total_bytes) = (Block::default(), start.len() + HEAD_BYTES);
        view.sizes(space, &[], |key, value_bytes| {
            let bytes = key.len() + value_bytes;
            while !block.take(bytes) {
                total_bytes += std::mem::take(&mut block).overhead_bytes();
            }
            total_bytes += varint_bytes(key.len()) + varint_bytes(value_bytes) + bytes;
        });
        let total_bytes = (total_bytes + block.overhead_bytes()) as u64;
        let cursor = Cursor { offset: start.len() as u64, chain, next_key: Vec::new() };
        let (marks, buffer) = (vec![cursor.clone()], start.clone());
        SnapshotSource { view, space, total_bytes, start, marks, cursor, rows: Vec::new(), buffer }
    }

    /// The length of the snapshot.
    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// Roughly the memory that the view needs to keep the old versions of keys that have changed.
    pub fn noted_bytes(&self) -> usize {
        self.view.0.noted_bytes()
    }

    /// Up to `max_bytes` bytes from `offset` on; fewer only at the end. It is fastest in order.
    pub fn read_at(&mut self, offset: u64, max_bytes: usize) -> Result<Bytes, StoreError> {
        if offset >= self.total_bytes {
            return Ok(Bytes::new());
        }
        // `offset` is before the buffered bytes, so rewind to the nearest mark or to the start.
        if offset < self.cursor.offset - self.buffer.len() as u64 {
            let mark = self.marks.iter().rfind(|mark| mark.offset <= offset);
            self.buffer = if mark.is_some() { Vec::new() } else { self.start.clone() };
            (self.cursor, self.rows) = (mark.unwrap_or(&self.marks[0]).clone(), Vec::new());
        }
        let end = self.total_bytes.min(offset.saturating_add(max_bytes as u64));
        loop {
            // The buffer ends at the cursor. Drop its bytes that come before `offset`.
            let unwanted =
                self.buffer.len() as u64 + offset.min(self.cursor.offset) - self.cursor.offset;
            self.buffer.drain(..unwanted as usize);
            if self.cursor.offset >= end {
                let rest = self.buffer.split_off((end - offset) as usize);
                return Ok(std::mem::replace(&mut self.buffer, rest).into());
            }
            self.buffer.reserve(
                ((end - offset) as usize + 2 * BLOCK_BYTES).saturating_sub(self.buffer.len()),
            );
            self.write_frame()?;
        }
    }

    /// Adds the next block to the buffer, or the empty frame at the end.
    fn write_frame(&mut self) -> Result<(), StoreError> {
        let mut block = Block::default();
        while let Some(bytes) = self.row_bytes(block.rows)?
            && block.take(bytes)
        {}
        let (rows, before) = (&self.rows[..block.rows], self.buffer.len());
        let cursor = &mut self.cursor;
        match rows.last() {
            None => cursor.chain.write(&mut self.buffer, |_| ()),
            Some((last, _)) => {
                cursor.chain.write(&mut self.buffer, |to| write_block(to, rows));
                cursor.next_key = behind(last);
            }
        }
        cursor.offset += (self.buffer.len() - before) as u64;
        let is_at_end = cursor.offset >= self.total_bytes;
        assert!(is_at_end == rows.is_empty(), "the length of the snapshot was miscalculated");
        if !is_at_end && self.marks.last().is_some_and(|it| it.offset + MARK_BYTES <= cursor.offset)
        {
            self.marks.push(cursor.clone());
        }
        self.rows.drain(..block.rows);
        Ok(())
    }

    /// The size of the row that is `number` rows after the cursor, if there is one.
    fn row_bytes(&mut self, number: usize) -> Result<Option<usize>, StoreError> {
        if number == self.rows.len() {
            let from = self.rows.last().map_or(self.cursor.next_key.clone(), |row| behind(&row.0));
            self.rows.extend(self.view.scan(self.space, &from, None, PAGE_BYTES)?);
        }
        Ok(self.rows.get(number).map(|(key, value)| key.len() + value.len()))
    }
}
