//! The file names in an archive, the directory that `gryadkactl backup --follow` writes. A name
//! encodes the file's revisions and its predecessor, so a listing shows what can be restored.
//!
//! Every name starts with the number of its *timeline*, an unbroken history:
//!
//! - `TIMELINE_REVISION_TIME_HISTORY-FULL-PREVIOUS.backup` is an ordinary backup. An empty file of
//!   the same name with `.lost` marks the last backup of a lost cluster, which never expires.
//! - `TIMELINE_FIRST_LAST_TIME_HISTORY-FULL-PREVIOUS-ID.changes` is a *segment*: it has the v3
//!   changes of these revisions.
//! - `TIMELINE_REVISION_TIME_HISTORY-FULL-PREVIOUS.increment` has the changes of v2 keys and users
//!   up to that time. The revision is the last one that was archived then.
//! - `TIMELINE_REVISION_TIME_HISTORY-FULL-PREVIOUS.idle` is empty. Nothing had changed by that
//!   time.
//! - Any of these names followed by `.pack` is a file that holds that file and later ones.
//!
//! `TIME` is in UTC. `HISTORY` is random for each archive, and `ID` for each segment.
//! `PREVIOUS` is the preceding file's `ID`, and `FULL` identifies the newest *backup*, which is a
//! full backup or an increment. In the older archive format 1, the names end with the time, and
//! such an archive is continued with a `HISTORY` of 0.

use std::fmt;
use std::time::{Duration, SystemTime};

use crate::keyspace::v3::when::Time;

/// An ID has twelve hexadecimal digits.
const ID_MASK: u64 = (1 << 48) - 1;
/// The number of random low bits in a backup's ID. The high bits are its sequence number.
const RANDOM_BITS: u32 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Full,
    Segment,
    /// An empty file, which records that its revision was still current at its time.
    Idle,
    /// The changes of v2 keys and users since the backup before it.
    Increment,
}

/// The IDs that link a file to its predecessors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The archive's random ID; 0 if the archive began in format 1.
    pub history: u64,
    /// The ID of the newest full backup or increment, which may be this file.
    pub full: u64,
    /// The ID of the segment before this file, or else the random ID that the timeline began with.
    pub previous: u64,
    /// The ID that the next file records as `previous`. Only a segment gets a new ID.
    pub id: u64,
}

impl Link {
    /// Creates the link with which a new timeline starts. Its ID is taken from `random`.
    pub fn start(history: u64, random: u64) -> Link {
        let id = random & ID_MASK;
        Link { history: history & ID_MASK, full: 0, previous: id, id }
    }

    /// Returns the link of the file that follows this one. Any new ID is taken from `random`.
    pub fn next(self, kind: Kind, random: u64) -> Link {
        let next = Link { previous: self.id, ..self };
        let full = ((self.fulls() + 1) << RANDOM_BITS) | (random % (1 << RANDOM_BITS));
        match kind {
            Kind::Full | Kind::Increment => Link { full, ..next },
            Kind::Segment => Link { id: random & ID_MASK, ..next },
            Kind::Idle => next,
        }
    }

    /// The sequence number of the timeline's newest backup, not counting those in format 1.
    pub(crate) fn fulls(self) -> u64 {
        self.full >> RANDOM_BITS
    }

    fn parse(text: &str) -> Option<Link> {
        let ids = text.split('-').map(|it| u64::from_str_radix(it, 16).ok());
        match Option::<Vec<_>>::from_iter(ids)?[..] {
            [history, full, previous] => Some(Link { history, full, previous, id: previous }),
            [history, full, previous, id] => Some(Link { history, full, previous, id }),
            _ => None,
        }
    }
}

/// A parsed file name. The [module](self) describes the syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileName {
    pub timeline: u32,
    /// A segment has the changes after this revision. In other files, this equals `last`.
    pub after: i64,
    /// The last revision in the file; 0 for a full backup without v3 data.
    pub last: i64,
    /// When a full backup ended, or a segment's last change happened.
    pub time: Time,
    pub kind: Kind,
    /// `None` in format 1.
    pub link: Option<Link>,
}

impl FileName {
    pub fn is_full(&self) -> bool {
        self.kind == Kind::Full
    }

    /// Returns the file's link. In format 1, which has no links, the file's time serves as its ID.
    pub fn link(&self) -> Link {
        self.link.unwrap_or(Link::start(0, self.time.0 as u64))
    }

    /// Returns `None` for a file that is not part of an archive.
    pub fn parse(name: &str) -> Option<FileName> {
        let (stem, kind) = match name.rsplit_once('.')? {
            (stem, "backup") => (stem, Kind::Full),
            (stem, "changes") => (stem, Kind::Segment),
            (stem, "increment") => (stem, Kind::Increment),
            (stem, _) => (stem, Kind::Idle),
        };
        let mut fields = stem.split('_');
        let timeline = fields.next()?.parse().ok()?;
        let mut number =
            || fields.next()?.parse::<i64>().ok().filter(|it| (0..i64::MAX).contains(it));
        let first = number()?;
        let last = if kind == Kind::Segment { number()? } else { first };
        let after = first - i64::from(kind == Kind::Segment);
        let (date, clock) = fields.next()?.split_once('T')?;
        let time = humantime::parse_rfc3339(&format!("{date}T{}", clock.replace('-', ":"))).ok()?;
        let time = Time(time.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_millis() as i64);
        let link = fields.next().and_then(Link::parse);
        let parsed = FileName { timeline, after, last, time, kind, link };
        // The round trip also rejects unknown extensions, which were parsed as `Idle` above.
        (first <= last && parsed.to_string() == name).then_some(parsed)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// The end of the year 9999, beyond which a time cannot be written.
        const MAX_TIME_MS: i64 = 253_402_300_799_999;
        let time = Duration::from_millis(self.time.0.clamp(0, MAX_TIME_MS) as u64);
        let time = humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + time);
        write!(f, "{:04}", self.timeline)?;
        if self.kind == Kind::Segment {
            write!(f, "_{:012}", self.after + 1)?;
        }
        // Some file systems do not allow colons.
        write!(f, "_{:012}_{}", self.last, time.to_string().replace(':', "-"))?;
        if let Some(Link { history, full, previous, id }) = self.link {
            write!(f, "_{history:012x}-{full:08x}-{previous:012x}")?;
            if self.kind == Kind::Segment {
                write!(f, "-{id:012x}")?;
            }
        }
        f.write_str(match self.kind {
            Kind::Full => ".backup",
            Kind::Segment => ".changes",
            Kind::Idle => ".idle",
            Kind::Increment => ".increment",
        })
    }
}
