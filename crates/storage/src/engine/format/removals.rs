//! The removal records of a segment, which must be copied into its index file (a summary for
//! startup) and its deletes file (what remains once the segment is cleaned). An MVCC compaction
//! fills whole segments with removals. So memory holds only their positions, and their keys are
//! read back from the segment while such a file is written.

use std::ops::Range;

use kv::packed::Table;

use crate::engine::file_system::File;
use crate::engine::format::record;
use crate::engine::format::record::Change;
use crate::engine::format::segment::SegmentCorruption;
use crate::engine::index::RecordLocation;

/// The approximate maximum size of one read. A single record may exceed it.
const RUN_BYTES: u32 = 128 << 10;
/// Two removals that are further apart than this are fetched with separate reads.
const GAP_BYTES: u32 = 8 << 10;
/// Stands for an unknown range of segments.
const UNKNOWN: Range<u32> = u32::MAX..u32::MAX;

/// A record that removes one key or many.
pub struct Removal {
    pub place: RecordLocation,
    /// The segments that may hold earlier puts of the removed key, if they are known.
    pub cancelled: Option<Range<u32>>,
}

/// A segment's removals, in log order.
#[derive(Clone, Default)]
pub struct Removals(Table<1, 5>);

impl Removals {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn push(&mut self, Removal { place, cancelled }: Removal) {
        let Range { start, end } = cancelled.unwrap_or(UNKNOWN);
        self.0.insert([place.offset, place.bytes, place.segment, start, end].map(u64::from));
    }

    pub fn iter(&self) -> impl Iterator<Item = Removal> {
        self.0.iter().map(|record| {
            let [offset, bytes, segment, start, end] = record.map(|field| field as u32);
            let cancelled = Some(start..end).filter(|segments| *segments != UNKNOWN);
            Removal { place: RecordLocation::new(segment, offset, bytes), cancelled }
        })
    }

    /// Takes the first run of removals that are close together, and reads them from their
    /// sealed segment. Returns the number of bytes that it read.
    pub fn read_next(
        &mut self,
        segment: &dyn File,
        mut visit: impl FnMut(&Change<'_>, Removal),
    ) -> Result<usize, SegmentCorruption> {
        let Some(start) = self.iter().next().map(|first| first.place.offset) else { return Ok(0) };
        let mut end = start;
        let run = Vec::from_iter(self.iter().take_while(|Removal { place, .. }| {
            let is_near = place.offset <= end + GAP_BYTES && end - start < RUN_BYTES;
            if is_near {
                end = end.max(place.offset + place.bytes);
            }
            is_near
        }));
        let mut bytes = vec![0; (end - start) as usize];
        let read = segment.read_at(&mut bytes, start.into());
        read.map_err(|error| (start, format!("read failed: {error}")))?;
        for removal in run {
            let RecordLocation { segment, offset, bytes: length, .. } = removal.place;
            let record = &bytes[(offset - start) as usize..][..length as usize];
            let intact =
                Change::read(record).filter(|_| record::is_intact(record, segment, offset));
            let (change, _) = intact.ok_or_else(|| (offset, "record checksum mismatch".into()))?;
            visit(&change, removal);
        }
        self.0.remove_before([end.into()]);
        Ok(bytes.len())
    }
}
