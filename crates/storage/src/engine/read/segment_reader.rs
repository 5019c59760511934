//! Reads values from a segment and verifies their checksums.

use std::borrow::Cow;

use crate::engine::error::{Corruption, Error};
use crate::engine::file_system::Directory;
use crate::engine::format::record::Stored;
use crate::engine::format::reference::Reference;
use crate::engine::format::{record, segment};
use crate::engine::index::RecordLocation;
use crate::engine::planted::Bug;
use crate::engine::read::shared_state::Source;

/// The size of the first read of a record. A larger record never shares a read with its neighbors.
pub const FIRST_READ_BYTES: u32 = 16 << 10;
/// Reading over a gap of this size costs about as much as another system call.
const MAX_GAP_BYTES: u32 = 4 << 10;
/// The maximum size of one read of neighboring records, so that it fits in the CPU cache.
const MAX_RUN_BYTES: u32 = 64 << 10;

/// Reads the puts of one segment.
pub struct SegmentReader<'a> {
    pub directory: &'a dyn Directory,
    pub source: &'a Source,
    /// Called before a read has to wait for the disk.
    pub on_miss: &'a dyn Fn(),
}

impl SegmentReader<'_> {
    /// The value of a put.
    pub fn value(&self, place: RecordLocation) -> Result<Vec<u8>, Error> {
        // `place.bytes` may exceed the stored length, but the writer checked that a read of that
        // size stays within the file.
        let first_bytes = place.bytes.min(FIRST_READ_BYTES);
        let mut bytes = vec![0; first_bytes as usize];
        self.read(place, &mut bytes, place.offset)?;
        bytes.resize(self.length(place, &bytes)?, 0);
        if bytes.len() > first_bytes as usize {
            self.read(place, &mut bytes[first_bytes as usize..], place.offset + first_bytes)?;
        }
        let value_bytes = match self.parse(place, &bytes)? {
            Cow::Borrowed(value) => value.len(),
            Cow::Owned(value) => return Ok(value),
        };
        bytes.drain(..bytes.len() - value_bytes);
        Ok(bytes)
    }

    /// Passes the value of each put to `take`, with the `usize` that accompanies it in `puts`.
    /// Neighbors are read together, so `puts` must be sorted by offset.
    pub fn values(
        &self,
        mut puts: &[(RecordLocation, usize)],
        buffer: &mut Vec<u8>,
        take: &mut impl FnMut(usize, Cow<'_, [u8]>),
    ) -> Result<(), Error> {
        while let [(first, number), rest @ ..] = puts {
            let (count, run_bytes) = run(puts);
            if count == 0 {
                take(*number, self.value(*first)?.into());
                puts = rest;
                continue;
            }
            buffer.resize(buffer.len().max(run_bytes), 0);
            self.read(*first, &mut buffer[..run_bytes], first.offset)?;
            for (place, number) in &puts[..count] {
                let bytes = &buffer[(place.offset - first.offset) as usize..run_bytes];
                take(*number, self.parse(*place, &bytes[..self.length(*place, bytes)?])?);
            }
            puts = &puts[count..];
        }
        Ok(())
    }

    /// The stored length of the record that begins with these bytes.
    fn length(&self, place: RecordLocation, bytes: &[u8]) -> Result<usize, Error> {
        let length = record::length(bytes).filter(|length| *length <= place.bytes as usize);
        length.ok_or_else(|| self.mismatch(place))
    }

    /// Verifies a complete record and returns its value, borrowed from `bytes` if it is inline.
    fn parse<'b>(&self, place: RecordLocation, bytes: &'b [u8]) -> Result<Cow<'b, [u8]>, Error> {
        let is_intact = record::is_intact(bytes, place.segment, place.offset);
        match Stored::read(bytes).filter(|_| is_intact) {
            Some(Stored::Inline(value)) => Ok(value.into()),
            Some(Stored::Referring(reference)) => self.resolve(place, &reference).map(Cow::Owned),
            None => Err(self.mismatch(place)),
        }
    }

    fn resolve(&self, place: RecordLocation, reference: &Reference) -> Result<Vec<u8>, Error> {
        if reference.target.end > place.offset {
            return Err(self.damaged(place, place.offset, "invalid reference".into()));
        }
        let (mut target, offset) = (vec![0; reference.target.len()], reference.target.start);
        self.read(place, &mut target, offset)?;
        if crc32c::crc32c(&target) != reference.sum
            && self.directory.bug() != Some(Bug::ReferenceNotChecked)
        {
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
