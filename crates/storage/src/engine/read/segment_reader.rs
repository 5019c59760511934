//! Reads values from a *segment* (one of the storage engine's data files) and verifies their
//! checksums. `lookup.rs` calls it with the *places* (record positions) that it found in the index.
//!
//! A put's value is stored either inline, or as a *reference* to identical bytes earlier in the
//! same segment. `place.bytes` counts the full value either way, so the stored record may be
//! shorter. `is_planted!` guards a deliberate bug that only tests can enable.

use bytes::{Buf, Bytes};
use identity::is_planted;

use crate::engine::error::{Corruption, Error};
use crate::engine::file_system::Directory;
use crate::engine::format::record::Stored;
use crate::engine::format::reference::Reference;
use crate::engine::format::{record, segment};
use crate::engine::index::RecordLocation;
use crate::engine::read::shared_state::Source;

/// The size of the first read of a record. A larger record never shares a read with its neighbors.
pub const FIRST_READ_BYTES: u32 = 16 << 10;
/// Reading over a gap of this size costs about as much as another system call.
const MAX_GAP_BYTES: u32 = 4 << 10;
/// The maximum size of one read of neighboring records, so that it fits in the CPU cache.
const MAX_RUN_BYTES: u32 = 64 << 10;

/// A value in a buffer that the next read reuses, or in memory of its own.
#[derive(derive_more::From)]
pub enum Value<'a> {
    Borrowed(&'a [u8]),
    Owned(Bytes),
}

impl AsRef<[u8]> for Value<'_> {
    fn as_ref(&self) -> &[u8] {
        match self {
            Value::Borrowed(value) => value,
            Value::Owned(value) => value,
        }
    }
}

impl Value<'_> {
    pub fn into_bytes(self) -> Bytes {
        match self {
            Value::Borrowed(value) => Bytes::copy_from_slice(value),
            Value::Owned(value) => value,
        }
    }
}

/// Reads the puts of one segment.
pub struct SegmentReader<'a> {
    pub directory: &'a dyn Directory,
    /// The segment's bytes: its file, and any recent writes that are still only in memory.
    pub source: &'a Source,
    /// Called before a read has to wait for the disk.
    pub on_miss: &'a dyn Fn(),
}

impl SegmentReader<'_> {
    /// The value of a put.
    pub fn value(&self, place: RecordLocation) -> Result<Bytes, Error> {
        let mut record = Bytes::from(self.record(place)?);
        let value_bytes = match self.parse(place, &record)? {
            (_, Value::Borrowed(value)) => value.len(),
            (_, Value::Owned(value)) => return Ok(value),
        };
        record.advance(record.len() - value_bytes);
        Ok(record)
    }

    /// Passes the key and the value of each put to `take` in order, with the `usize` that
    /// accompanies it in `puts`. Neighbors are read together, so `puts` must be sorted by offset.
    pub fn values(
        &self,
        mut puts: &[(RecordLocation, usize)],
        buffer: &mut Vec<u8>,
        take: &mut impl FnMut(usize, &[u8], Value<'_>),
    ) -> Result<(), Error> {
        while let [(first, number), rest @ ..] = puts {
            let (count, run_bytes) = run(puts);
            if count == 0 {
                let record = Bytes::from(self.record(*first)?);
                match self.parse(*first, &record)? {
                    (key, Value::Borrowed(it)) => take(*number, key, record.slice_ref(it).into()),
                    (key, value) => take(*number, key, value),
                }
                puts = rest;
                continue;
            }
            buffer.resize(buffer.len().max(run_bytes), 0);
            self.read(*first, &mut buffer[..run_bytes], first.offset)?;
            for (place, number) in &puts[..count] {
                let bytes = &buffer[(place.offset - first.offset) as usize..run_bytes];
                let (key, value) = self.parse(*place, &bytes[..self.length(*place, bytes)?])?;
                take(*number, key, value);
            }
            puts = &puts[count..];
        }
        Ok(())
    }

    /// The bytes of a record, which have not been verified.
    fn record(&self, place: RecordLocation) -> Result<Vec<u8>, Error> {
        // `place.bytes` may exceed the stored length, but the writer checked that a read of that
        // size stays within the file.
        let first_bytes = place.bytes.min(FIRST_READ_BYTES);
        let mut bytes = vec![0; first_bytes as usize];
        self.read(place, &mut bytes, place.offset)?;
        bytes.resize(self.length(place, &bytes)?, 0);
        if bytes.len() > first_bytes as usize {
            self.read(place, &mut bytes[first_bytes as usize..], place.offset + first_bytes)?;
        }
        Ok(bytes)
    }

    /// The stored length of the record that begins with these bytes.
    fn length(&self, place: RecordLocation, bytes: &[u8]) -> Result<usize, Error> {
        let length = record::length(bytes).filter(|length| *length <= place.bytes as usize);
        length.ok_or_else(|| self.mismatch(place))
    }

    /// Verifies a complete record, and returns its key and value. An inline value is borrowed.
    fn parse<'b>(
        &self,
        place: RecordLocation,
        bytes: &'b [u8],
    ) -> Result<(&'b [u8], Value<'b>), Error> {
        let is_intact = record::is_intact(bytes, place.segment, place.offset);
        match Stored::read(bytes).filter(|_| is_intact) {
            Some((key, Stored::Inline(value))) => Ok((key, value.into())),
            Some((key, Stored::Referring(reference))) => {
                Ok((key, Value::Owned(self.resolve(place, &reference)?.into())))
            }
            None => Err(self.mismatch(place)),
        }
    }

    fn resolve(&self, place: RecordLocation, reference: &Reference) -> Result<Vec<u8>, Error> {
        if reference.target.end > place.offset {
            return Err(self.damaged(place, place.offset, "invalid reference".into()));
        }
        let (mut target, offset) = (vec![0; reference.target.len()], reference.target.start);
        self.read(place, &mut target, offset)?;
        if crc32c::crc32c(&target) != reference.sum && !is_planted!(ReferenceNotChecked) {
            return Err(self.damaged(place, offset, "value checksum mismatch".into()));
        }
        Ok(reference.resolve(target))
    }

    fn read(&self, place: RecordLocation, buffer: &mut [u8], offset: u32) -> Result<(), Error> {
        let failed = |why| self.damaged(place, offset, format!("reading a record failed: {why}"));
        self.source.read_at(buffer, offset, self.on_miss).map_err(failed)
    }

    fn mismatch(&self, place: RecordLocation) -> Error {
        self.damaged(place, place.offset, "record checksum mismatch".into())
    }

    fn damaged(&self, place: RecordLocation, offset: u32, why: String) -> Error {
        let path = self.directory.path(&segment::name(place.segment));
        Error::Damaged(Corruption { path, offset: offset.into(), sequence: None, why })
    }
}

/// Returns how many of the first `puts` can share one read (0 if the first is large), and its size.
fn run(puts: &[(RecordLocation, usize)]) -> (usize, usize) {
    let start = puts[0].0.offset;
    let (mut count, mut end) = (0, start);
    for (place, _) in puts {
        let next_end = end.max(place.offset + place.bytes);
        if place.bytes > FIRST_READ_BYTES
            || place.offset > end + MAX_GAP_BYTES
            || next_end - start > MAX_RUN_BYTES
        {
            break;
        }
        (count, end) = (count + 1, next_end);
    }
    (count, (end - start) as usize)
}
