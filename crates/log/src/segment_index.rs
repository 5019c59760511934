//! Index files: what a start must know of a sealed segment, so that it need not read that.
//! First come all its removals, in the order of the log. Then come its puts that still counted
//! when the file was made, without their values. A start
//! applies them in the order of the file, whatever that is: older programs mixed the two.
//!
//! A segment gets its file once a frame of a later segment is durable. One that is
//! missing or damaged is made again after the next start.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | CRC32C of the rest |
//! | 4..8 | magic `GLI1` |
//! | 8..16 | log id |
//! | 16..20 | segment |
//! | 20..24 | where its last frame ends |
//! | 24..36 | the frame before its first one: sequence number, sum |
//! | 36..48 | its last frame: the same |
//! | 48.. | for each record: offset, length, and the record with an empty value |
//!
//! The removal of one key may have eight bytes as its value: the range of the segments that may
//! hold the puts which it cancels. Once they are gone, no [deletes file](crate::deletes) needs it.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use crate::files::{Directory, File};
use crate::frame::MAX_SEQUENCE;
use crate::index::{Place, Put};
use crate::record::Change;
use crate::segment::{FrameLink, Scan};

const MAGIC: &[u8; 4] = b"GLI1";
const HEADER_BYTES: usize = 48;

/// The name of the index file of a segment.
pub fn name(segment: u32) -> String {
    format!("{segment:010}.index")
}

/// The number of a segment, from the name of its index file.
pub fn number(name: &str) -> Option<u32> {
    name.strip_suffix(".index")?.parse().ok()
}

/// What is remembered of a segment for its index file, and for cleaning it.
#[derive(Clone)]
pub struct Unindexed {
    /// Its frames so far.
    pub scan: Scan,
    /// Its puts, live or not, while they are few. Otherwise the whole index is searched for them.
    pub puts: Option<Vec<Put>>,
    put_bytes: usize,
    max_put_bytes: usize,
    removals: Vec<u8>,
}

impl Unindexed {
    /// For an empty segment of this size.
    pub fn new(segment_bytes: u32) -> Unindexed {
        Unindexed {
            scan: Scan::default(),
            puts: Some(Vec::new()),
            put_bytes: 0,
            max_put_bytes: segment_bytes as usize / 32,
            removals: Vec::new(),
        }
    }

    /// Notes the next change in the segment, and where the puts are that it cancels, if that is known.
    pub fn push(&mut self, change: &Change<'_>, place: Place, cancelled: Option<Range<u32>>) {
        let Change::Put { space, key, .. } = *change else {
            return write_record(&mut self.removals, change, place, cancelled);
        };
        let Some(puts) = &mut self.puts else { return };
        puts.push((space, key.into(), place));
        self.put_bytes += size_of::<Put>() + key.len();
        if self.put_bytes > self.max_put_bytes {
            (self.puts, self.put_bytes) = (None, 0);
        }
    }

    /// Keeps only the removals that may cancel a put in a segment that `remains`.
    pub fn retain_removals(&mut self, remains: impl Fn(Range<u32>) -> bool) {
        let mut kept = Vec::new();
        for (change, place, cancelled) in records(&self.removals, 0) {
            if cancelled.is_none_or(&remains) {
                write_record(&mut kept, &change, place, None);
            }
        }
        self.removals = kept;
    }

    /// The sizes of the segment so far.
    pub fn sizes(&self) -> Sizes {
        let (used_bytes, delete_bytes) = (self.scan.end.into(), self.removals.len() as u64);
        Sizes { used_bytes, delete_bytes, index_bytes: 0 }
    }
}

/// What a segment takes on the disk.
#[derive(Clone, Copy, Default, Debug)]
pub struct Sizes {
    /// Its frames.
    pub used_bytes: u64,
    /// Its deletes, as a deletes file would hold them.
    pub delete_bytes: u64,
    /// Its index file.
    pub index_bytes: u64,
}

/// Forgets the oldest segments while the removals of all take more than two segments, which
/// those of one never do. They get no index files before the next start.
pub fn limit_memory(unindexed: &mut BTreeMap<u32, Unindexed>, segment_bytes: u32) {
    const MAX_PUT_LISTS: usize = 16;
    unindexed.values_mut().rev().skip(MAX_PUT_LISTS).for_each(|segment| segment.puts = None);
    let mut bytes: usize = unindexed.values().map(|segment| segment.removals.len()).sum();
    while bytes > 2 * segment_bytes as usize
        && let Some((_, oldest)) = unindexed.pop_first()
    {
        bytes -= oldest.removals.len();
    }
}

fn write_record(
    to: &mut Vec<u8>,
    change: &Change<'_>,
    place: Place,
    cancelled: Option<Range<u32>>,
) {
    to.extend_from_slice(&place.offset.to_le_bytes());
    to.extend_from_slice(&place.bytes.to_le_bytes());
    match cancelled {
        Some(it) => change.write_noted([it.start, it.end].map(u32::to_le_bytes).as_flattened(), to),
        None => change.write(to, 0, 0),
    }
}

/// Reads what [`write_record`] wrote. Values are empty.
fn records(
    mut bytes: &[u8],
    segment: u32,
) -> impl Iterator<Item = (Change<'_>, Place, Option<Range<u32>>)> {
    std::iter::from_fn(move || {
        let (place, rest) = bytes.split_at_checked(8)?;
        let (change, length) = Change::read(rest)?;
        let note = &rest[change.size_bytes()..length];
        let cancelled = (note.len() == 8).then(|| u32_at(note, 0)..u32_at(note, 4));
        bytes = &rest[length..];
        let place = Place::new(segment, u32_at(place, 0), u32_at(place, 4));
        Some((change, place, cancelled.filter(|it| it.start <= it.end)))
    })
}

/// Writes an index file piece by piece. The header is last: until then the file does not count.
pub struct Writer {
    /// Without its sum.
    header: Vec<u8>,
    /// The first `written` bytes of them are in the file.
    records: Vec<u8>,
    written: usize,
    /// Where the rest goes, and the sum of what is before it.
    offset: u64,
    sum: u32,
}

impl Writer {
    /// Begins with the removals.
    pub fn new(log_id: u64, segment: u32, content: Unindexed) -> Writer {
        Writer::with_magic(MAGIC, log_id, segment, content)
    }

    /// The same for another kind of file in this format.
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
        Writer { header, records: removals, written: 0, offset: HEADER_BYTES as u64, sum }
    }

    /// Adds the next put, which is without its value.
    pub fn push(&mut self, change: &Change<'_>, place: Place) {
        self.records.drain(..std::mem::take(&mut self.written));
        write_record(&mut self.records, change, place, None);
    }

    /// What is in memory alone.
    pub fn unwritten_bytes(&self) -> usize {
        self.records.len() - self.written
    }

    /// Writes so many of those bytes.
    pub fn write(&mut self, file: &dyn File, bytes: usize) -> io::Result<()> {
        let piece = &self.records[self.written..][..bytes];
        file.write_at(piece, self.offset)?;
        self.sum = crc32c::crc32c_append(self.sum, piece);
        self.written += bytes;
        self.offset += bytes as u64;
        Ok(())
    }

    /// Completes the file, and returns its size.
    pub fn finish(mut self, file: &dyn File) -> io::Result<u64> {
        self.write(file, self.unwritten_bytes())?;
        file.write_at(&[&self.sum.to_le_bytes()[..], &self.header].concat(), 0)?;
        file.sync().map(|()| self.offset)
    }
}

/// What an index file says.
pub struct Indexed {
    bytes: Vec<u8>,
    segment: u32,
    /// What the segment holds.
    pub scan: Scan,
}

/// Reads the index file of a segment, if there is one that is whole.
pub fn read(directory: &dyn Directory, log_id: u64, segment: u32) -> Option<Indexed> {
    parse(&*directory.open(&name(segment)).ok()?, MAGIC, log_id, segment)
}

/// Reads a file in this format, if it is intact.
pub fn parse(file: &dyn File, magic: &[u8; 4], log_id: u64, segment: u32) -> Option<Indexed> {
    let mut bytes = vec![0; file.size_bytes().ok()? as usize];
    file.read_at(&mut bytes, 0).ok()?;
    let is_whole = bytes.len() >= HEADER_BYTES
        && bytes[..4] == crc32c::crc32c(&bytes[4..]).to_le_bytes()
        && link_at(&bytes, 36).sequence <= MAX_SEQUENCE
        && bytes[4..20] == [&magic[..], &log_id.to_le_bytes(), &segment.to_le_bytes()].concat();
    is_whole.then(|| {
        let (before, last, end) = (link_at(&bytes, 24), link_at(&bytes, 36), u32_at(&bytes, 20));
        Indexed { bytes, segment, scan: Scan { before, last, last_begin: 0, end, torn_bytes: 0 } }
    })
}

impl Indexed {
    /// Whether everything it lists lies within a segment of this size.
    pub fn fits(&self, segment_bytes: u32) -> bool {
        let ends = self.records().map(|(_, place)| place.offset.saturating_add(place.bytes));
        ends.chain([self.scan.end]).all(|end| end <= segment_bytes)
    }

    /// Whether it lists values, which a deletes file must not.
    pub fn has_puts(&self) -> bool {
        self.records().any(|(change, _)| matches!(change, Change::Put { .. }))
    }

    /// Visits the records in their order, and returns the sizes of the segment.
    pub fn replay(&self, mut visit: impl FnMut(&Change<'_>, Place)) -> Sizes {
        let mut delete_bytes = 0;
        for (change, place) in self.records() {
            if !matches!(change, Change::Put { .. }) {
                delete_bytes += 8 + change.size_bytes() as u64;
            }
            visit(&change, place);
        }
        Sizes {
            used_bytes: self.scan.end.into(),
            delete_bytes,
            index_bytes: self.bytes.len() as u64,
        }
    }

    /// What cleaning needs to know of the segment.
    pub fn content(&self, segment_bytes: u32) -> Unindexed {
        let mut content = Unindexed { scan: self.scan, ..Unindexed::new(segment_bytes) };
        for (change, place, cancelled) in records(&self.bytes[HEADER_BYTES..], self.segment) {
            content.push(&change, place, cancelled);
        }
        content
    }

    fn records(&self) -> impl Iterator<Item = (Change<'_>, Place)> {
        records(&self.bytes[HEADER_BYTES..], self.segment).map(|(change, place, _)| (change, place))
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four"))
}

fn link_at(bytes: &[u8], at: usize) -> FrameLink {
    let sequence = u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight"));
    FrameLink { sequence, sum: u32_at(bytes, at + 8) }
}
