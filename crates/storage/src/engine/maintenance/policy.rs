//! Decides when to *clean* (copy a segment's live records and remove it), and which segment. It
//! does no I/O. A *sealed* segment takes no more writes. Cleaning any but the oldest leaves a
//! *deletes file*, because its deletes may still cancel puts in older segments.
//!
//! The segment that is cheapest to copy goes first, so cold data stays where it is (the greedy
//! policy of Rosenblum and Ousterhout, *The Design and Implementation of a Log-Structured File
//! System*). Deletes can only be dropped from the oldest segment. So once deletes files pile up,
//! every second segment that is cleaned is the oldest.
//!
//! Under load, garbage may reach half the live data. While the log rests, or on request, it is
//! cleaned *thoroughly*: every segment that is at least one eighth garbage is cleaned.
//!
//! A *segment* is one of the storage engine's append-only files, and the *active* one takes the
//! writes. *Garbage* is the records that were overwritten or deleted. Start at `choose`.

use crate::engine::format::segment_index::Sizes;

/// With more deletes files than this per sealed segment, the oldest segment is due for cleaning.
const DELETES_FILES_PER_SEGMENT: usize = 16;

/// A segment that holds frames.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    pub number: u32,
    pub live_bytes: u64,
    pub sizes: Sizes,
}

impl Segment {
    fn garbage_bytes(&self) -> u64 {
        self.sizes.used_bytes.saturating_sub(self.live_bytes)
    }
}

/// How much space the disk has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pressure {
    None,
    /// The disk will be full soon.
    Short,
    /// Writes are rejected.
    Full,
}

/// The inputs of the cleaning policy.
#[derive(Clone, Debug)]
pub struct CleaningStats {
    pub segment_bytes: u64,
    /// The sealed segments, oldest first.
    pub sealed: Vec<Segment>,
    pub active: Segment,
    pub live_bytes: u64,
    /// The number and total size of the deletes files.
    pub deletes_files: usize,
    pub deletes_bytes: u64,
    pub pressure: Pressure,
    /// How many bytes cleaning may write, in free disk space and preallocated space together.
    pub available_bytes: u64,
    /// The free disk space. A deletes file can use only this, not space preallocated in a segment.
    pub free_bytes: u64,
    /// Whether segments other than the oldest can be removed.
    pub is_upgraded: bool,
    /// Whether nothing at all has been committed lately.
    pub is_idle: bool,
    /// The segments up to this one are to be cleaned thoroughly. It is `u32::MAX` if the only
    /// reason is that the log rests, which means that little was committed for some seconds.
    pub thorough_upto: Option<u32>,
    /// Whether a removed segment's file is waiting to be reused.
    pub has_spare: bool,
    /// Whether the previous cleaning took the oldest segment.
    pub has_cleaned_oldest: bool,
}

impl CleaningStats {
    /// Picks the segment to clean now, among those whose copies fit on the disk. If garbage or a
    /// lack of space makes cleaning due, it picks the cheapest or the oldest segment. Otherwise it
    /// picks the segment with the least live data among those due for thorough cleaning.
    pub fn choose(&self) -> Option<u32> {
        let oldest = self.sealed.first()?;
        let candidates = if self.is_upgraded { &self.sealed[..] } else { &self.sealed[..1] };
        let fits = |segment: &&Segment| self.fits(segment);
        let worthwhile = candidates.iter().filter(fits).filter(|it| self.is_worthwhile(it));
        let cheapest = worthwhile.min_by_key(|segment| self.cost(segment));
        let is_due = match self.pressure {
            Pressure::None if self.awaits_overwrites() => false,
            Pressure::None => self.has_excess_garbage() || self.has_cheap_segments(),
            Pressure::Short | Pressure::Full => self.has_excess_garbage() || cheapest.is_some(),
        };
        let oldest = Some(oldest).filter(fits);
        // The oldest segment is taken even if it is not worthwhile, because that lets cleaning get
        // at other garbage: the deletes files after it or, in the original layout, later segments.
        let chosen = if self.is_oldest_due() { oldest.or(cheapest) } else { cheapest.or(oldest) };
        let wasteful = || {
            let wasteful = candidates.iter().filter(fits).filter(|it| self.is_wasteful(it));
            wasteful.min_by_key(|segment| segment.live_bytes)
        };
        chosen.filter(|_| is_due).or_else(wasteful).map(|segment| segment.number)
    }

    /// Whether the disk has room for the segment's copies and for its deletes file.
    fn fits(&self, segment: &Segment) -> bool {
        let cost = self.cost(segment);
        cost <= self.available_bytes && cost - segment.live_bytes <= self.free_bytes
    }

    /// Whether thorough cleaning covers `segment` and would gain enough. A smaller gain could be
    /// used up by the padding that copying adds.
    fn is_wasteful(&self, segment: &Segment) -> bool {
        let min_gain_bytes = (self.segment_bytes / 64).max(8 << 10).min(self.segment_bytes / 2);
        Some(segment.number) <= self.thorough_upto
            && segment.garbage_bytes() >= min_gain_bytes.max(segment.sizes.used_bytes / 8)
    }

    /// Whether to seal the active segment early, to get its garbage back. It must hold enough
    /// garbage, either for a full disk (`is_needed`) or for thorough cleaning (`is_worthwhile`).
    /// And `choose`, which found nothing before, must find a segment once this one is sealed.
    pub fn needs_seal(mut self) -> bool {
        self.sealed.push(self.active);
        let CleaningStats { active, .. } = self;
        let is_needed = self.pressure == Pressure::Full
            && active.garbage_bytes() >= self.min_gain_bytes().max(active.live_bytes / 8);
        // Unless cleaning was requested, require much garbage, or a trickle of writes would have
        // the same records copied again and again.
        let is_worthwhile = self.is_upgraded
            && self.is_wasteful(&active)
            && (self.thorough_upto < Some(u32::MAX)
                || active.garbage_bytes() >= self.segment_bytes / 4);
        (is_needed || is_worthwhile) && self.choose().is_some()
    }

    /// Whether the sealed segments hold more garbage than is tolerated.
    pub fn has_excess_garbage(&self) -> bool {
        let garbage = self.garbage_bytes();
        let tolerated = match self.pressure {
            Pressure::None => self.tolerated_bytes(),
            Pressure::Short => {
                self.tolerated_bytes().min(self.segment_bytes + self.live_bytes / 16)
            }
            Pressure::Full => return garbage > self.lasting_garbage_bytes(),
        };
        // The first test is the goal: the files exceed the live data by at most `tolerated`. But it
        // also counts the unused ends of segments, which cleaning would reproduce. So the second
        // test requires enough real garbage, or cleaning might never end.
        self.sealed_bytes() > self.live_bytes + tolerated && garbage > tolerated / 2
    }

    /// Whether cleaning a full disk will free this many bytes.
    pub fn will_free(&self, bytes: u64) -> bool {
        self.garbage_bytes() >= self.lasting_garbage_bytes() + bytes && self.choose().is_some()
    }

    /// The total garbage, excluding the unused ends of segments, which cleaning would reproduce.
    fn garbage_bytes(&self) -> u64 {
        self.sealed.iter().map(Segment::garbage_bytes).sum::<u64>() + self.deletes_bytes
    }

    /// The garbage that may stay even on a full disk.
    fn lasting_garbage_bytes(&self) -> u64 {
        self.min_gain_bytes() + self.live_bytes / 16
    }

    /// Whether cleaning has priority over writers: the disk is running out, or the log grows faster
    /// than it is cleaned.
    pub fn is_urgent(&self) -> bool {
        self.pressure != Pressure::None || self.is_behind()
    }

    /// Whether the log has outgrown the size at which cleaning begins, by `margin`. One segment of
    /// the margin allows for the active segment, which counts here but cannot be cleaned. The rest
    /// is slack, in which cleaning can catch up without slowing the writers.
    fn is_behind(&self) -> bool {
        let margin = self.segment_bytes + self.segment_bytes / 4 + self.live_bytes / 32;
        self.sealed_bytes() + self.active.sizes.used_bytes
            > self.live_bytes + self.tolerated_bytes() + margin
    }

    /// The disk space of the sealed segments, however full they are, and of the deletes files.
    fn sealed_bytes(&self) -> u64 {
        self.sealed.len() as u64 * self.segment_bytes + self.deletes_bytes
    }

    /// How much garbage is tolerated. Garbage and index files together may take half the size of
    /// the live data, or its full size in a small log. Index files can use up only the smaller part
    /// of that allowance, because otherwise a log of tiny values would be cleaned all the time.
    fn tolerated_bytes(&self) -> u64 {
        let allowed = match self.is_upgraded {
            true => (self.live_bytes / 2).max(self.live_bytes.min(2 * self.segment_bytes)),
            // In the original layout, cleaning copies cold data too, so allow more garbage.
            false => self.live_bytes,
        };
        let index_bytes: u64 = self.sealed.iter().map(|segment| segment.sizes.index_bytes).sum();
        // An idle log has time to clean more, so its active segment counts as overhead too.
        let overhead = index_bytes + if self.is_idle { self.segment_bytes } else { 0 };
        // Overhead takes at most 40% of the allowance, and leaves at least 40% of the live size.
        allowed - overhead.min(allowed * 2 / 5).min(allowed - self.live_bytes * 2 / 5)
    }

    /// The bytes that cleaning a segment writes.
    fn cost(&self, segment: &Segment) -> u64 {
        let is_oldest = segment.number == self.sealed[0].number;
        segment.live_bytes + if is_oldest { 0 } else { segment.sizes.delete_bytes }
    }

    /// Whether ordinary cleaning gains enough from `segment`. Unlike `is_wasteful`, the test for
    /// thorough cleaning, this subtracts the deletes file and depends on the disk's pressure.
    fn is_worthwhile(&self, segment: &Segment) -> bool {
        let cost = self.cost(segment);
        cost == 0 || cost + self.min_gain_bytes() <= segment.sizes.used_bytes
    }

    /// The least gain worth cleaning for. It exceeds the padding that copying adds, or cleaning
    /// would never finish.
    fn min_gain_bytes(&self) -> u64 {
        match self.pressure {
            Pressure::None | Pressure::Short => self.segment_bytes / 4,
            Pressure::Full => (self.segment_bytes / 64).max(8 << 10).min(self.segment_bytes / 4),
        }
    }

    /// Whether to wait, because the next writes may still overwrite most of the one sealed segment.
    /// The wait ends once the active segment holds twice the size of the live data.
    fn awaits_overwrites(&self) -> bool {
        self.sealed.len() == 1 && self.active.sizes.used_bytes < 2 * self.live_bytes
    }

    /// Whether there are nearly empty segments to clean early. While a spare file awaits reuse, two
    /// such segments are left alone: reusing their files later is cheaper than deleting them.
    fn has_cheap_segments(&self) -> bool {
        let is_cheap =
            |it: &&Segment| self.cost(it) <= self.segment_bytes / 32 && self.is_worthwhile(it);
        let waiting = if self.has_spare { 2 } else { 0 };
        self.is_upgraded && self.sealed.iter().filter(is_cheap).count() > waiting
    }

    fn is_oldest_due(&self) -> bool {
        !self.has_cleaned_oldest
            && (self.deletes_files > DELETES_FILES_PER_SEGMENT * self.sealed.len()
                || self.deletes_bytes > self.live_bytes / 4)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stats(pressure: Pressure, free_bytes: u64) -> CleaningStats {
        let segment = |number, live_bytes| {
            let sizes = Sizes { used_bytes: 1 << 20, delete_bytes: 9_000, ..Sizes::default() };
            Segment { number, live_bytes, sizes }
        };
        CleaningStats {
            segment_bytes: 1 << 20,
            sealed: vec![segment(1, 500_000), segment(2, 100_000)],
            active: segment(3, 0),
            live_bytes: 600_000,
            deletes_files: 0,
            deletes_bytes: 0,
            pressure,
            available_bytes: 1 << 20,
            free_bytes,
            is_upgraded: true,
            is_idle: false,
            thorough_upto: None,
            has_spare: false,
            has_cleaned_oldest: false,
        }
    }

    #[test]
    fn a_deletes_file_that_does_not_fit_does_not_block_the_oldest_segment() {
        let choose = |free_bytes| stats(Pressure::Full, free_bytes).choose();
        assert_eq!((choose(9_000), choose(8_999)), (Some(2), Some(1)));
    }

    #[test]
    fn cleaning_goes_before_writers_while_the_disk_is_running_out() {
        let is_urgent =
            |pressure| CleaningStats { live_bytes: 2 << 20, ..stats(pressure, 0) }.is_urgent();
        assert!(is_urgent(Pressure::Short) && !is_urgent(Pressure::None));
    }
}
