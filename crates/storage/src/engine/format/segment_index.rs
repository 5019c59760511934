//! Index files, which summarize a sealed segment so that startup need not read it. A file first
//! lists all the segment's removals, in log order. Then it lists the puts that were still live when
//! the file was made, without their values. This order gives the same result as the log's, because
//! no later removal has cancelled a live put. Startup applies the records in file order, so it also
//! reads the files of older releases, which interleaved the two kinds.
//!
//! A segment gets its index file once a frame of a later segment is durable. A missing or corrupt
//! index file is rebuilt after the next start.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | CRC32C of the rest |
//! | 4..8 | magic `GLI1` |
//! | 8..16 | log id |
//! | 16..20 | segment |
//! | 20..24 | where its last frame ends |
//! | 24..36 | the frame before its first one: sequence number, checksum |
//! | 36..48 | its last frame: sequence number, checksum |
//! | 48.. | for each record: offset, length, and the record with an empty value |
//!
//! The removal of one key may have an 8-byte value: the range of segments that may hold earlier
//! puts of that key. Once those segments are gone, [deletes files](crate::engine::format::deletes)
//! can omit it.
//!
//! A *segment* is one of the storage engine's data files, and is *sealed* once it takes no more
//! writes. A *frame* is one synced write, and a *place* is a record's position. *Cleaning* copies a
//! segment's live records and removes the segment. In this file, `Unindexed` collects a segment's
//! summary in memory, `Writer` writes the index file, and `Indexed` reads it.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::engine::file_system::{Directory, File};
use crate::engine::format::frame::{MAX_SEQUENCE, PHYSICAL_SECTOR};
use crate::engine::format::record::Change;
use crate::engine::format::removals::{Removal, Removals};
use crate::engine::format::segment::{FrameLink, Scan, SegmentCorruption};
use crate::engine::index::{Put, RecordLocation};

const MAGIC: &[u8; 4] = b"GLI1";
const HEADER_BYTES: usize = 48;
/// The size of the offset and length that precede each record.
const PLACE_BYTES: usize = 8;
/// The size of a removal's optional value, the range of segments that may hold puts of its key.
const NOTE_BYTES: usize = 8;
/// How much of a file is read at once. This exceeds the longest record, so any record fits.
const READ_BYTES: usize = 128 << 10;

pub fn name(segment: u32) -> String {
    format!("{segment:010}.index")
}

/// The number of a segment, from the name of its index file.
pub fn number(name: &str) -> Option<u32> {
    name.strip_suffix(".index")?.parse().ok()
}

/// The in-memory summary of a segment, for writing its index file and for cleaning it.
#[derive(Clone)]
pub struct Unindexed {
    /// The chain links and the end offset of the segment's frames so far.
    pub scan: Scan,
    /// The segment's puts, live or not. `None` if there are too many to keep in memory. A `Search`
    /// must then scan the in-memory key index to find the segment's live records.
    pub puts: Option<Vec<Put>>,
    put_bytes: usize,
    max_put_bytes: usize,
    removals: Removals,
    /// The size of the removals in an index file.
    delete_bytes: u64,
}

impl Unindexed {
    /// Creates the summary of an empty segment of this size.
    pub fn new(segment_bytes: u32) -> Unindexed {
        Unindexed {
            scan: Scan::default(),
            puts: Some(Vec::new()),
            put_bytes: 0,
            max_put_bytes: segment_bytes as usize / 32,
            removals: Removals::default(),
            delete_bytes: 0,
        }
    }

    /// Records the segment's next change, and the segments of the puts that it cancels, if known.
    pub fn push(
        &mut self,
        change: &Change<'_>,
        place: RecordLocation,
        cancelled: Option<Range<u32>>,
    ) {
        let Change::Put { space, key, .. } = *change else {
            let note_bytes = if cancelled.is_some() { NOTE_BYTES } else { 0 };
            self.delete_bytes += (PLACE_BYTES + change.size_bytes() + note_bytes) as u64;
            return self.removals.push(Removal { place, cancelled });
        };
        let Some(puts) = &mut self.puts else { return };
        puts.push((space, key.into(), place));
        self.put_bytes += size_of::<Put>() + key.len();
        if self.put_bytes > self.max_put_bytes {
            (self.puts, self.put_bytes) = (None, 0);
        }
    }

    /// Keeps only the removals that may still cancel a put: their range of segments is unknown, or
    /// `offline` returns true for it, which means that one of those segments still exists.
    pub fn retain_removals(&mut self, offline: impl Fn(Range<u32>) -> bool) {
        let mut kept = Removals::default();
        for Removal { place, cancelled } in self.removals.iter() {
            if cancelled.is_none_or(&offline) {
                kept.push(Removal { place, cancelled: None });
            }
        }
        self.removals = kept;
    }

    /// The sizes of the segment so far.
    pub fn sizes(&self) -> Sizes {
        Sizes { used_bytes: self.scan.end.into(), delete_bytes: self.delete_bytes, index_bytes: 0 }
    }
}

/// A segment's disk usage.
#[derive(Clone, Copy, Default, Debug)]
pub struct Sizes {
    /// The size of the segment's frames.
    pub used_bytes: u64,
    /// The size of the segment's deletes, as a deletes file would hold them.
    pub delete_bytes: u64,
    /// The size of the segment's index file; 0 if it has none.
    pub index_bytes: u64,
}

/// Drops the in-memory lists of puts of all but the newest segments, to bound their memory.
pub fn limit_memory(unindexed: &mut BTreeMap<u32, Unindexed>) {
    const MAX_PUT_LISTS: usize = 16;
    unindexed.values_mut().rev().skip(MAX_PUT_LISTS).for_each(|segment| segment.puts = None);
}

fn write_record(
    to: &mut Vec<u8>,
    change: &Change<'_>,
    place: RecordLocation,
    cancelled: Option<Range<u32>>,
) {
    to.extend_from_slice(&place.offset.to_le_bytes());
    to.extend_from_slice(&place.bytes.to_le_bytes());
    match cancelled {
        Some(it) => change.write_noted([it.start, it.end].map(u32::to_le_bytes).as_flattened(), to),
        None => change.write(to, 0, 0),
    }
}

/// A record of the file: its change, its place, and for a removal the segments that it may affect.
type Listed<'a> = (Change<'a>, RecordLocation, Option<Range<u32>>);

/// Parses one record that [`write_record`] wrote, if it is complete. Values are empty.
fn take_record<'a>(bytes: &mut &'a [u8], segment: u32) -> Option<Listed<'a>> {
    let (place, rest) = bytes.split_at_checked(PLACE_BYTES)?;
    let (change, length) = Change::read(rest)?;
    let note = &rest[change.size_bytes()..length];
    let cancelled = (note.len() == NOTE_BYTES).then(|| u32_at(note, 0)..u32_at(note, 4));
    *bytes = &rest[length..];
    let place = RecordLocation::new(segment, u32_at(place, 0), u32_at(place, 4));
    Some((change, place, cancelled.filter(|it| it.start <= it.end)))
}

/// Visits a file's records and returns its size. The checksum is verified only after all visits.
fn read_records(
    file: &dyn File,
    header: &[u8; HEADER_BYTES],
    mut visit: impl FnMut(Listed<'_>),
) -> io::Result<u64> {
    let size_bytes = file.size_bytes()?;
    let mut sum = crc32c::crc32c(&header[4..]);
    let mut offset = HEADER_BYTES as u64;
    let mut buffer = Vec::new();
    while offset < size_bytes && buffer.len() < READ_BYTES {
        let kept = buffer.len();
        buffer.resize((kept as u64 + size_bytes - offset).min(READ_BYTES as u64) as usize, 0);
        file.read_at(&mut buffer[kept..], offset)?;
        sum = crc32c::crc32c_append(sum, &buffer[kept..]);
        offset += (buffer.len() - kept) as u64;
        let mut rest = &buffer[..];
        while let Some(record) = take_record(&mut rest, u32_at(header, 16)) {
            visit(record);
        }
        buffer.drain(..buffer.len() - rest.len());
    }
    match buffer.is_empty() && sum == u32_at(header, 0) {
        true => Ok(size_bytes),
        false => Err(io::Error::new(io::ErrorKind::InvalidData, "the checksum does not match")),
    }
}

/// Writes an index file in chunks. The header is written last, and the file is invalid until then.
pub struct Writer {
    /// The header, without its checksum.
    header: Vec<u8>,
    /// The removals that have not been added to `records` yet.
    removals: Removals,
    /// Encoded records, of which the first `written` bytes are already in the file.
    records: Vec<u8>,
    written: usize,
    /// The file offset of the next write, and the checksum of everything before it.
    offset: u64,
    sum: u32,
}

impl Writer {
    /// Starts an index file. Add the [removals](Writer::read_removals) before any put.
    pub fn new(log_id: u64, segment: u32, content: Unindexed) -> Writer {
        Writer::with_magic(MAGIC, log_id, segment, content)
    }

    /// Starts a file in the format of an index file, but with another magic number.
    pub fn with_magic(magic: &[u8; 4], log_id: u64, segment: u32, content: Unindexed) -> Writer {
        let Unindexed { scan, removals, .. } = content;
        let fields = [
            &magic[..],
            &log_id.to_le_bytes(),
            &segment.to_le_bytes(),
            &scan.end.to_le_bytes(),
            &scan.before.sequence.to_le_bytes(),
            &scan.before.sum.to_le_bytes(),
            &scan.last.sequence.to_le_bytes(),
            &scan.last.sum.to_le_bytes(),
        ];
        let header = fields.concat();
        let sum = crc32c::crc32c(&header);
        Writer {
            header,
            removals,
            records: Vec::new(),
            written: 0,
            offset: HEADER_BYTES as u64,
            sum,
        }
    }

    pub fn lacks_removals(&self) -> bool {
        !self.removals.is_empty()
    }

    /// Adds the next removals, for which it reads about `max_bytes` of their segment.
    pub fn read_removals(
        &mut self,
        segment: &dyn File,
        max_bytes: usize,
    ) -> Result<(), SegmentCorruption> {
        self.records.drain(..std::mem::take(&mut self.written));
        let mut read_bytes = 0;
        while read_bytes < max_bytes && self.lacks_removals() {
            let run_bytes = self.removals.read_next(segment, |change, removal| {
                write_record(&mut self.records, change, removal.place, removal.cancelled);
            })?;
            read_bytes += run_bytes.max(PHYSICAL_SECTOR);
        }
        Ok(())
    }

    /// Adds the next put, whose value must be empty.
    pub fn push(&mut self, change: &Change<'_>, place: RecordLocation) {
        self.records.drain(..std::mem::take(&mut self.written));
        write_record(&mut self.records, change, place, None);
    }

    pub fn unwritten_bytes(&self) -> usize {
        self.records.len() - self.written
    }

    /// Writes this many of the unwritten bytes.
    pub fn write(&mut self, file: &dyn File, bytes: usize) -> io::Result<()> {
        let chunk = &self.records[self.written..][..bytes];
        file.write_at(chunk, self.offset)?;
        self.sum = crc32c::crc32c_append(self.sum, chunk);
        self.written += bytes;
        self.offset += bytes as u64;
        Ok(())
    }

    /// Completes the file, and returns its size.
    pub fn finish(mut self, file: &dyn File) -> io::Result<u64> {
        assert!(!self.lacks_removals(), "the file must list all removals");
        self.write(file, self.unwritten_bytes())?;
        file.write_at(&[&self.sum.to_le_bytes()[..], &self.header].concat(), 0)?;
        file.sync().map(|()| self.offset)
    }
}

/// An index file that was found intact. It may be as large as its segment, so it stays on disk.
pub struct Indexed {
    file: Arc<dyn File>,
    header: [u8; HEADER_BYTES],
    /// Where the last of its records ends in the segment.
    records_end: u32,
    has_puts: bool,
    /// The segment's end offset, and the links to its preceding frame and to its last frame.
    pub scan: Scan,
}

/// Reads the index file of a segment, if it exists and is intact.
pub fn read(directory: &dyn Directory, log_id: u64, segment: u32) -> Option<Indexed> {
    parse(directory.open(&name(segment)).ok()?, MAGIC, log_id, segment)
}

/// Reads a file in this format, if it is intact.
pub fn parse(file: Arc<dyn File>, magic: &[u8; 4], log_id: u64, segment: u32) -> Option<Indexed> {
    let mut header = [0; HEADER_BYTES];
    file.size_bytes().ok().filter(|bytes| *bytes >= HEADER_BYTES as u64)?;
    file.read_at(&mut header, 0).ok()?;
    let mut records_end = 0;
    let mut has_puts = false;
    let read = read_records(&*file, &header, |(change, place, _)| {
        records_end = place.offset.saturating_add(place.bytes).max(records_end);
        has_puts |= matches!(change, Change::Put { .. });
    });
    let (before, last, end) = (link_at(&header, 24), link_at(&header, 36), u32_at(&header, 20));
    let is_whole = read.is_ok()
        && last.sequence <= MAX_SEQUENCE
        && header[4..20] == [&magic[..], &log_id.to_le_bytes(), &segment.to_le_bytes()].concat();
    let scan = Scan { before, last, last_begin: 0, end, torn_bytes: 0 };
    is_whole.then_some(Indexed { file, header, records_end, has_puts, scan })
}

impl Indexed {
    /// Whether everything it lists lies within a segment of this size.
    pub fn fits(&self, segment_bytes: u32) -> bool {
        self.records_end.max(self.scan.end) <= segment_bytes
    }

    /// Whether the file lists any put. A valid deletes file has none.
    pub fn has_puts(&self) -> bool {
        self.has_puts
    }

    /// Visits the records in order, and returns the segment's sizes. After an error, the caller
    /// must discard the records that it was given.
    pub fn replay(&self, mut visit: impl FnMut(&Change<'_>, RecordLocation)) -> io::Result<Sizes> {
        let mut delete_bytes = 0;
        let index_bytes = read_records(&*self.file, &self.header, |(change, place, _)| {
            if !matches!(change, Change::Put { .. }) {
                delete_bytes += (PLACE_BYTES + change.size_bytes()) as u64;
            }
            visit(&change, place);
        })?;
        Ok(Sizes { used_bytes: self.scan.end.into(), delete_bytes, index_bytes })
    }

    /// The summary that cleaning needs, or `None` if the file is unusable.
    pub fn content(&self, segment_bytes: u32) -> Option<Unindexed> {
        let mut content = Unindexed { scan: self.scan, ..Unindexed::new(segment_bytes) };
        let read = read_records(&*self.file, &self.header, |(change, place, cancelled)| {
            content.push(&change, place, cancelled);
        });
        (read.is_ok() && self.fits(segment_bytes)).then_some(content)
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four"))
}

fn link_at(bytes: &[u8], at: usize) -> FrameLink {
    let sequence = u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight"));
    FrameLink { sequence, sum: u32_at(bytes, at + 8) }
}
