//! Index files: what a start must know of a sealed segment, so that it need not read that.
//! First come all its removals, in the order of the log. Then come its puts that still counted
//! when the file was made, in the order of spaces and keys, without their values. A start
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

use std::collections::BTreeMap;
use std::io;

use crate::files::{Directory, File};
use crate::index::Place;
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

/// What is remembered of a segment for its index file. Its puts are in the index.
#[derive(Default)]
pub struct Unindexed {
    /// Its frames so far.
    pub scan: Scan,
    removals: Vec<u8>,
}

impl Unindexed {
    /// Notes the next change in the segment.
    pub fn push(&mut self, change: &Change<'_>, place: Place) {
        if !matches!(change, Change::Put { .. }) {
            write_record(&mut self.removals, change, place);
        }
    }
}

/// Forgets the oldest segments while the removals of all take more than two segments, which
/// those of one never do. They get no index files before the next start.
pub fn limit_memory(unindexed: &mut BTreeMap<u32, Unindexed>, segment_bytes: u32) {
    let mut bytes: usize = unindexed.values().map(|segment| segment.removals.len()).sum();
    while bytes > 2 * segment_bytes as usize
        && let Some((_, oldest)) = unindexed.pop_first()
    {
        bytes -= oldest.removals.len();
    }
}

fn write_record(to: &mut Vec<u8>, change: &Change<'_>, place: Place) {
    to.extend_from_slice(&place.offset.to_le_bytes());
    to.extend_from_slice(&place.bytes.to_le_bytes());
    change.write(to, 0, 0);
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
    pub fn new(log_id: u64, segment: u32, Unindexed { scan, removals }: Unindexed) -> Writer {
        let fields = [
            &MAGIC[..],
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
        write_record(&mut self.records, change, place);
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

    /// Completes the file.
    pub fn finish(mut self, file: &dyn File) -> io::Result<()> {
        self.write(file, self.unwritten_bytes())?;
        file.write_at(&[&self.sum.to_le_bytes()[..], &self.header].concat(), 0)?;
        file.sync()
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
    let file = directory.open(&name(segment)).ok()?;
    let mut bytes = vec![0; file.size_bytes().ok()? as usize];
    file.read_at(&mut bytes, 0).ok()?;
    let is_whole = bytes.len() >= HEADER_BYTES
        && bytes[..4] == crc32c::crc32c(&bytes[4..]).to_le_bytes()
        && bytes[4..20] == [&MAGIC[..], &log_id.to_le_bytes(), &segment.to_le_bytes()].concat();
    is_whole.then(|| {
        let (before, last, end) = (link_at(&bytes, 24), link_at(&bytes, 36), u32_at(&bytes, 20));
        Indexed { bytes, segment, scan: Scan { before, last, last_begin: 0, end, torn_bytes: 0 } }
    })
}

impl Indexed {
    /// The records in their order. Values are empty.
    pub fn records(&self) -> impl Iterator<Item = (Change<'_>, Place)> {
        let mut at = HEADER_BYTES;
        std::iter::from_fn(move || {
            let (place, rest) = self.bytes[at..].split_at_checked(8)?;
            let (offset, bytes) = (u32_at(place, 0), u32_at(place, 4));
            let (change, length) = Change::read(rest)?;
            at += 8 + length;
            Some((change, Place { segment: self.segment, offset, bytes }))
        })
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four"))
}

fn link_at(bytes: &[u8], at: usize) -> FrameLink {
    let sequence = u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight"));
    FrameLink { sequence, sum: u32_at(bytes, at + 8) }
}
