//! Scans a *segment*, one of the storage engine's data files, frame by frame. A *frame* is one
//! synced batch of records, and names the sequence number and checksum of the previous frame.
//! Recovery and background maintenance call `scan`, which verifies that chain.
//!
//! A segment is all zeros before it is written. So its frames end where a zero sector takes the
//! place of a frame header, or at a *torn* frame, which a power cut has left partly written.
//! `is_planted!` guards a deliberate bug that only tests can enable.

use std::io;

use identity::is_planted;

use crate::engine::file_system::File;
use crate::engine::format::frame::{Content, FirstSector, HEADER_BYTES, SECTOR, is_zero};
use crate::engine::format::record;
use crate::engine::format::record::Change;
use crate::engine::index::RecordLocation;

pub fn name(segment: u32) -> String {
    format!("{segment:010}.log")
}

/// The number of a segment, from the name of its file.
pub fn number(name: &str) -> Option<u32> {
    name.strip_suffix(".log")?.parse().ok()
}

/// A link in the chain of frames: the sequence number and checksum that the next frame must follow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FrameLink {
    /// The sequence number of the last frame; 0 before the first one.
    pub sequence: u64,
    /// The last frame's header checksum; 0 before the first frame.
    pub sum: u32,
}

/// The result of scanning a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Scan {
    /// The frame that precedes the segment's first frame.
    pub before: FrameLink,
    /// The segment's last intact frame.
    pub last: FrameLink,
    /// The offset of its last frame; 0 if the segment was read from its index file.
    pub last_begin: u32,
    /// Where its last frame ends.
    pub end: u32,
    /// The size of a partly written frame after `end`.
    pub torn_bytes: u32,
}

impl Scan {
    /// Whether it holds no frame, not even a part of one.
    pub fn is_empty(&self) -> bool {
        self.end == 0 && self.torn_bytes == 0
    }
}

/// The offset and description of corruption in a segment.
pub type SegmentCorruption = (u32, String);

/// The values that a segment's frames must match.
#[derive(Clone, Copy, Debug)]
pub struct Expected {
    /// The ID of the log that the segment belongs to.
    pub log_id: u64,
    /// The segment's number, which each frame header repeats.
    pub segment: u32,
    /// The frame before the next one that is read, if that is known.
    pub before: Option<FrameLink>,
}

/// Reads all frames of a segment and visits their records in order. `expected` advances with each
/// intact frame, so after an error it shows which frame was expected.
pub fn scan(
    file: &dyn File,
    size_bytes: u32,
    expected: &mut Expected,
    mut visit: impl FnMut(&Change<'_>, RecordLocation),
) -> Result<Scan, SegmentCorruption> {
    let Expected { log_id, segment, before } = *expected;
    let size_bytes = size_bytes as usize;
    let mut reader = Reader { file, size_bytes, begin: 0, bytes: Vec::new() };
    let link = &mut expected.before;
    let (mut at, mut last_begin) = (0, 0);
    let mut first = before;
    while at < size_bytes {
        let (header, sum) = match FirstSector::read(reader.get(at, SECTOR)?) {
            FirstSector::Header(header, sum) => (header, sum),
            FirstSector::Zero => break,
            FirstSector::Damaged => return Err((at as u32, "invalid frame header".into())),
        };
        let previous =
            FrameLink { sequence: header.sequence.wrapping_sub(1), sum: header.previous };
        if (header.log_id, header.segment) != (log_id, segment) {
            let why = format!(
                "misplaced frame from segment {} of log {:x}",
                header.segment, header.log_id
            );
            return Err((at as u32, why));
        }
        if link.is_some_and(|link| link != previous) && !is_planted!(ChainNotChecked) {
            return Err((at as u32, format!("frame {} is out of sequence", header.sequence)));
        }
        if at + header.frame_bytes() > size_bytes {
            return Err((at as u32, "the frame is longer than its segment".into()));
        }
        let frame = reader.get(at, header.frame_bytes())?;
        let content = match header.check(frame) {
            Content::Torn if is_planted!(TornRuleInverted) => Content::Damaged,
            Content::Damaged if is_planted!(TornRuleInverted) => Content::Torn,
            content => content,
        };
        match content {
            Content::Whole => {}
            Content::Torn => break,
            Content::Damaged => {
                let why = format!("checksum mismatch in frame {}", header.sequence);
                return Err((at as u32, why));
            }
        }
        let body = &frame[HEADER_BYTES..HEADER_BYTES + header.body_bytes as usize];
        let is_known = record::for_each(body, |offset, length, change| {
            let offset = (at + HEADER_BYTES + offset) as u32;
            visit(&change, RecordLocation::new(segment, offset, length as u32));
        });
        if !is_known {
            return Err((at as u32, "the frame contains an unknown record format".into()));
        }
        first.get_or_insert(previous);
        *link = Some(FrameLink { sequence: header.sequence, sum });
        last_begin = at as u32;
        at += header.frame_bytes();
    }
    // Look for an incomplete frame. Its later sectors may be on disk even if its first is zero.
    let torn_bytes = reader.used_bytes(at, log_id)?;
    let (before, last) = (first.unwrap_or_default(), link.unwrap_or_default());
    Ok(Scan { before, last, last_begin, end: at as u32, torn_bytes })
}

/// Whether a segment holds anything but zeros.
pub fn is_used(file: &dyn File) -> io::Result<bool> {
    let size_bytes = file.size_bytes()?;
    let mut chunk = vec![0; size_bytes.min(Reader::CHUNK_BYTES as u64) as usize];
    for begin in (0..size_bytes).step_by(Reader::CHUNK_BYTES) {
        chunk.truncate((size_bytes - begin) as usize);
        file.read_at(&mut chunk, begin)?;
        if !is_zero(&chunk) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads a segment through a bounded buffer.
struct Reader<'a> {
    file: &'a dyn File,
    size_bytes: usize,
    /// Where in the segment `bytes` begins.
    begin: usize,
    bytes: Vec<u8>,
}

impl Reader<'_> {
    const CHUNK_BYTES: usize = 1 << 20;

    fn get(&mut self, offset: usize, length: usize) -> Result<&[u8], SegmentCorruption> {
        let is_there = offset >= self.begin && offset + length <= self.begin + self.bytes.len();
        if !is_there {
            self.bytes.resize(length.max(Self::CHUNK_BYTES).min(self.size_bytes - offset), 0);
            self.begin = offset;
            let read = self.file.read_at(&mut self.bytes, offset as u64);
            read.map_err(|error| (offset as u32, format!("read failed: {error}")))?;
        }
        Ok(&self.bytes[offset - self.begin..][..length])
    }

    /// Returns the length of the partly written data that starts at `from`, the end of the last
    /// intact frame. Fails if another frame follows.
    fn used_bytes(&mut self, from: usize, log_id: u64) -> Result<u32, SegmentCorruption> {
        let mut used_bytes = 0;
        let mut at = from;
        while at < self.size_bytes {
            let length = Self::CHUNK_BYTES.min(self.size_bytes - at);
            let chunk = self.get(at, length)?;
            if !is_zero(chunk) {
                for (number, sector) in chunk.chunks(SECTOR).enumerate() {
                    let offset = at + number * SECTOR;
                    match FirstSector::read(sector) {
                        FirstSector::Zero => continue,
                        // A frame is written only after its predecessor is durable, so a torn frame
                        // must be the last.
                        FirstSector::Header(header, _)
                            if header.log_id == log_id && offset > from =>
                        {
                            let sequence = header.sequence;
                            let why = format!(
                                "incomplete frame, followed by frame {sequence} at {offset}"
                            );
                            return Err((from as u32, why));
                        }
                        FirstSector::Header(..) | FirstSector::Damaged => {}
                    }
                    used_bytes = (offset + SECTOR - from) as u32;
                }
            }
            // Most of a new segment is a hole, and reading that would fill the page cache.
            at += length;
            at = at.max(self.file.skip_hole(at as u64) as usize / SECTOR * SECTOR);
        }
        Ok(used_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_write_is_found_behind_a_hole() {
        const SIZE: usize = 8 * Reader::CHUNK_BYTES;
        for at in [Reader::CHUNK_BYTES - 1, Reader::CHUNK_BYTES, SIZE / 2 + 5000, SIZE - 1] {
            let file = tempfile::tempfile().unwrap();
            file.set_len(SIZE as u64).unwrap();
            file.write_at(&[1], at as u64).unwrap();
            let mut expected = Expected { log_id: 1, segment: 1, before: None };
            let scan = scan(&file, SIZE as u32, &mut expected, |_, _| ()).unwrap();
            assert_eq!(scan.torn_bytes as usize, (at + 1).next_multiple_of(SECTOR), "byte {at}");
        }
    }
}
