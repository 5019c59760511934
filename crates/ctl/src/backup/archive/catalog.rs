//! What the names of an archive's files say: which periods can be restored, and which files may go.
//!
//! A *timeline* is one unbroken history. The next one starts when changes could not be followed,
//! because they were compacted, or the cluster was replaced or restored.

use std::fmt;
use std::time::{Duration, SystemTime};

use crate::v3_data::when::Time;

/// A full backup is `TIMELINE_REVISION_TIME.backup`, and a segment `TIMELINE_FIRST_LAST_TIME.changes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    pub timeline: u32,
    /// A segment has the changes after this revision. In a full backup, this equals `last`.
    pub after: i64,
    /// 0 in a full backup without v3 data.
    pub last: i64,
    /// When a full backup ended, or a segment's last change happened.
    pub time: Time,
}

impl FileName {
    pub fn is_full(&self) -> bool {
        self.after == self.last
    }

    /// `None` for a file that is no part of an archive.
    pub fn parse(name: &str) -> Option<FileName> {
        let number = |text: &str| text.parse().ok().filter(|it| (0..i64::MAX).contains(it));
        let (timeline, after, last, time) = match Vec::from_iter(name.split('_'))[..] {
            [timeline, last, time] => (timeline, number(last)?, number(last)?, time),
            [timeline, first, last, time] => (timeline, number(first)? - 1, number(last)?, time),
            _ => return None,
        };
        let (date, clock) = time.rsplit_once('.')?.0.split_once('T')?;
        let time = humantime::parse_rfc3339(&format!("{date}T{}", clock.replace('-', ":"))).ok()?;
        let time = Time(time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis() as i64);
        let parsed = FileName { timeline: timeline.parse().ok()?, after, last, time };
        (after <= last && parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// The end of the year 9999, beyond which a time cannot be written.
        const MAX_TIME_MS: i64 = 253_402_300_799_999;
        let time = Duration::from_millis(self.time.0.clamp(0, MAX_TIME_MS) as u64);
        let time = humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + time);
        // Some file systems do not allow colons.
        let (time, FileName { timeline, after, last, .. }) =
            (time.to_string().replace(':', "-"), self);
        match self.is_full() {
            true => write!(f, "{timeline:04}_{last:012}_{time}.backup"),
            false => write!(f, "{timeline:04}_{:012}_{last:012}_{time}.changes", after + 1),
        }
    }
}

/// Files of one timeline whose revisions follow one another.
#[derive(Clone, Copy)]
pub struct Chain<'a>(pub &'a [FileName]);

impl<'a> Chain<'a> {
    /// Splits sorted files wherever revisions are missing.
    pub fn split(mut files: &'a [FileName]) -> Vec<Chain<'a>> {
        let mut chains = Vec::new();
        while let Some(first) = files.first() {
            let mut last = first.last;
            let is_apart = |file: &FileName| {
                let is_apart = file.timeline != first.timeline || file.after > last;
                last = last.max(file.last);
                is_apart
            };
            let chain;
            (chain, files) = files.split_at(files.iter().position(is_apart).unwrap_or(files.len()));
            chains.push(Chain(chain));
        }
        chains
    }

    pub fn timeline(self) -> u32 {
        self.0[0].timeline
    }

    pub fn fulls(self) -> impl DoubleEndedIterator<Item = &'a FileName> {
        self.0.iter().filter(|file| file.is_full())
    }

    pub fn segments(self) -> impl DoubleEndedIterator<Item = &'a FileName> {
        self.0.iter().filter(|file| !file.is_full())
    }

    /// Its first full backup. Nothing before that can be restored.
    pub fn start(self) -> Option<&'a FileName> {
        self.fulls().next()
    }

    pub fn last(self) -> i64 {
        self.0.iter().map(|file| file.last).max().unwrap_or(0)
    }

    pub fn end_time(self) -> Time {
        self.0.iter().map(|file| file.time).max().unwrap_or(Time(0))
    }
}

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (last, end) = (self.last(), self.end_time().rounded_up());
        match self.start() {
            None => write!(f, "revisions {} to {last} lack a full backup", self.0[0].after + 1),
            Some(start) if last == 0 => {
                let count = self.fulls().count();
                write!(f, "{count} full backups, from {} to {end}", start.time.rounded_up())
            }
            Some(FileName { last: first, time, .. }) => {
                write!(f, "revisions {first} to {last}, from {} to {end}", time.rounded_up())
            }
        }
    }
}

/// The files that no restore from `oldest` on needs, in an order of deletion that opens no gap.
///
/// The newest full backup that is at least that old always stays. So a cluster that starts again
/// empty does not push out the backups of its predecessor until a whole period has passed.
pub fn obsolete(files: &[FileName], oldest: Time) -> Vec<FileName> {
    let fulls = || files.iter().filter(|file| file.is_full());
    let Some(base) = fulls().rfind(|full| full.time <= oldest) else { return Vec::new() };
    let earlier = files.iter().filter(|file| file.timeline < base.timeline).rev();
    // The segment that ends with the base shows a follower whether the history is still the same.
    let is_covered = |file: &&FileName| file.last < base.last || file.is_full() && *file < base;
    let own = files.iter().filter(|file| file.timeline == base.timeline).filter(is_covered);
    earlier.chain(own).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(all: &[(u32, i64, i64, i64)]) -> Vec<FileName> {
        let file =
            |&(timeline, after, last, time)| FileName { timeline, after, last, time: Time(time) };
        let mut files = Vec::from_iter(all.iter().map(file));
        files.sort();
        files
    }

    #[test]
    fn names_are_parsed_only_as_they_are_written() {
        for name in [
            "0001_000000000042_2026-12-30T14-05-00.123Z.backup",
            "0002_000000000043_000000000043_2026-12-30T14-05-01.000Z.changes",
        ] {
            assert_eq!(FileName::parse(name).unwrap().to_string(), name);
            assert_eq!(FileName::parse(&format!("{name}.partial")), None);
            assert_eq!(FileName::parse(&name[1..]), None);
        }
    }

    #[test]
    fn a_missing_segment_or_a_new_timeline_ends_a_period() {
        let all = files(&[
            (1, 3, 9, 1),
            (1, 5, 5, 2),
            (1, 9, 12, 3),
            (1, 14, 20, 5),
            (1, 20, 20, 6),
            (2, 20, 25, 7),
        ]);
        let periods =
            Chain::split(&all).into_iter().map(|it| (it.start().map(|it| it.last), it.last()));
        assert!(periods.eq([(Some(5), 12), (Some(20), 20), (None, 25)]));
    }

    #[test]
    fn everything_from_the_oldest_kept_time_on_stays_restorable() {
        let all = files(&[
            (1, 5, 5, 10),
            (1, 5, 9, 20),
            (1, 9, 15, 35),
            (1, 12, 12, 30),
            (2, 1, 1, 90),
            (2, 1, 1, 95),
        ]);
        let times =
            |oldest| Vec::from_iter(obsolete(&all, Time(oldest)).iter().map(|it| it.time.0));
        assert_eq!(times(29), [0; 0]);
        assert_eq!(times(89), [10, 20]);
        assert_eq!(times(999), [30, 35, 20, 10, 90]);
    }
}
