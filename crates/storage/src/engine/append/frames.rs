//! Builds frames in memory. A *frame* is a batch of changes that one write and one sync make
//! durable, and it lies within one *segment* file. The last frame is *open* while changes can join
//! it. Closing it pads it to whole sectors, and fills in its header, which has the checksum of the
//! frame before.
//!
//! A change's *place* is the location of its record. A `Match` says that a change repeats bytes
//! that were written recently, so that its record can refer to them. `State::room` is the end of
//! the preallocated space, beyond which nothing is appended.

use std::sync::Arc;

use super::{Frame, NoSpace, Shared, State};
use crate::engine::append::deduplication::Match;
use crate::engine::format::frame::{HEADER_BYTES, Header, SECTOR, frame_bytes};
use crate::engine::format::record::Change;
use crate::engine::format::segment::FrameLink;
use crate::engine::format::segment_index::Unindexed;
use crate::engine::index::RecordLocation;
use crate::engine::read::shared_state::FrameBytes;

impl State {
    /// Appends changes in memory, and returns their frame's sequence number and their places. `log`
    /// is the log's ID and its segment size.
    ///
    /// Before releasing the state, [publish](Shared::publish) the changes to readers, and add them
    /// to `unindexed`, the summaries from which the segments' index files are written.
    pub fn append(
        &mut self,
        changes: &[Change<'_>],
        matches: &[Match],
        log: (u64, u32),
    ) -> Result<(u64, Vec<RecordLocation>), NoSpace> {
        let (log_id, segment_bytes) = log;
        let size_bytes: usize = changes.iter().map(Change::size_bytes).sum();
        // The end of a frame at `offset` that holds `bytes` plus these changes. A change counts at
        // its full size even if it becomes a shorter reference, and so does its place. That keeps a
        // read of `place.bytes` within the segment.
        let end = |offset: u32, bytes: usize| offset as usize + frame_bytes(bytes + size_bytes);
        let fits = |end: usize| end <= segment_bytes as usize;
        assert!(fits(end(0, 0)), "{size_bytes} bytes of changes are more than a segment holds");
        let open = self.frames.back().filter(|frame| !frame.is_closed);
        let open_end = open.map(|frame| end(frame.bytes.offset, frame.size_bytes - HEADER_BYTES));
        let is_new = !open_end.is_some_and(fits);
        if is_new {
            self.close_last(log_id);
        }
        // The changes join the open frame, or begin a frame in this segment, or in the next one.
        let (segment, end) = match open_end {
            Some(open_end) if !is_new => (self.segment, open_end),
            _ if fits(end(self.offset, 0)) => (self.segment, end(self.offset, 0)),
            _ => (self.segment + 1, end(0, 0)),
        };
        if (segment, end as u32) > self.room {
            return Err(NoSpace);
        }
        if is_new {
            if segment > self.segment {
                (self.segment, self.offset) = (segment, 0);
            }
            let mut bytes = std::mem::take(&mut self.buffer);
            bytes.resize(HEADER_BYTES, 0);
            self.frames.push_back(Frame {
                sequence: self.link.sequence + 1,
                bytes: Arc::new(FrameBytes::new(self.segment, self.offset, bytes)),
                size_bytes: HEADER_BYTES,
                is_closed: false,
            });
        }
        let frame = self.frames.back_mut().expect("there is one now");
        frame.bytes.write().reserve(size_bytes + SECTOR);
        let mut places = Vec::with_capacity(changes.len());
        self.unindexed.entry(segment).or_insert(Unindexed::new(segment_bytes));
        let mut matches = matches.iter().filter(|it| it.segment == segment).peekable();
        for (number, change) in changes.iter().enumerate() {
            // Lock per record, so that readers can get at the frame's earlier records.
            let bytes = &mut *frame.bytes.write();
            let offset = frame.bytes.offset + bytes.len() as u32;
            match matches.next_if(|it| it.change == number) {
                Some(it) => change.write_referring(&it.reference, bytes, segment, offset),
                None => change.write(bytes, segment, offset),
            }
            let place = RecordLocation::new(segment, offset, change.size_bytes() as u32);
            frame.size_bytes = bytes.len();
            places.push(place);
        }
        Ok((frame.sequence, places))
    }

    /// Makes the next frame begin a new segment.
    pub fn seal(&mut self, log: &Shared) {
        self.close_last(log.log_id);
        self.offset = log.segment_bytes;
        self.room = self.room.max((self.segment, self.offset));
    }

    /// Completes the last frame, if it is open.
    pub(super) fn close_last(&mut self, log_id: u64) {
        let Some(frame) = self.frames.back_mut().filter(|frame| !frame.is_closed) else { return };
        let body_bytes = frame.size_bytes - HEADER_BYTES;
        let body_sum = crc32c::crc32c(&frame.bytes.read()[HEADER_BYTES..]);
        let FrameBytes { segment, offset, .. } = *frame.bytes;
        assert_eq!((segment, offset), (self.segment, self.offset), "a frame follows the last one");
        let bytes = &mut *frame.bytes.write();
        frame.size_bytes = frame_bytes(body_bytes);
        bytes.resize(frame.size_bytes, 0);
        let header = Header {
            log_id,
            sequence: frame.sequence,
            segment,
            body_bytes: body_bytes as u32,
            // `Header::write` counts them.
            zero_sectors: 0,
            previous: self.link.sum,
            body_sum,
        };
        let unindexed = self.unindexed.get_mut(&segment).expect("the segment is active");
        let scan = &mut unindexed.scan;
        if offset == 0 {
            scan.before = self.link;
        }
        self.link = FrameLink { sequence: frame.sequence, sum: header.write(bytes) };
        self.offset = offset + bytes.len() as u32;
        (scan.last, scan.end) = (self.link, self.offset);
        self.sizes.insert(segment, unindexed.sizes());
        frame.is_closed = true;
    }
}
