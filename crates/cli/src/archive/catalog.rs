//! Derives from an archive's file names which periods can be restored and which files are obsolete.
//!
//! A *timeline* is one unbroken history. The *follower* (`backup --follow`, not a Raft role) starts
//! a new one if the next changes were compacted, or the cluster was replaced or restored.
//!
//! A file is a full backup, a *segment* of v3 changes, an *increment* with the other changes, or an
//! empty *idle file*, which records that nothing had changed by its time. Each file name has a
//! *link*: the IDs of the file's predecessors. Files that link to each other form a *chain*. So a
//! directory may hold several archives, or the branches that a rollback has made, each as a chain
//! of its own. The older archive format 1 has no links, so its files are chained by revision. The
//! module does no I/O.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::time::Duration;

use super::name::{FileName, Kind, Link};
use crate::keyspace::v3::when::{CLOCK_SKEW, Time};

/// How much older than the requested time the v2 keys of a restore may be.
pub const V2_PRECISION: Duration = Duration::from_secs(60);

/// A non-empty sequence of linked files. Branches share the files before their fork.
#[derive(Clone, Default)]
pub struct Chain {
    /// The full backups, in the order in which they were taken.
    pub fulls: Vec<FileName>,
    pub segments: Vec<FileName>,
    increments: Vec<FileName>,
    idle: Vec<FileName>,
}

impl Chain {
    /// Groups sorted files into chains, oldest first.
    pub(crate) fn split(files: &[FileName]) -> Vec<Chain> {
        let mut chains = unlinked_chains(files);
        let mut linked = linked_chains(files);
        chains.retain(|old| {
            let mut is_continued = false;
            for chain in &mut linked {
                is_continued |= chain.prepend(old);
            }
            !is_continued
        });
        chains.append(&mut linked);
        let mut ends = HashMap::new();
        for chain in &mut chains {
            chain.fulls.sort_by_key(|full| (full.link().fulls(), full.last, full.time));
            // Keep the order by sequence number, unless a rollback reused one: then use revisions.
            let is_before = |a: &FileName, b: &FileName| a.link().fulls() < b.link().fulls();
            if !chain.fulls.is_sorted_by(|a, b| a.link.is_none() || is_before(a, b)) {
                chain.fulls.sort_by_key(|full| (full.last, full.time));
            }
            chain.increments.sort_by_key(|it| it.link().full);
            let end = ends.entry(chain.history()).or_insert(Time(0));
            *end = chain.end_time().max(*end);
        }
        chains.sort_by_cached_key(|it| {
            (ends[&it.history()], it.history(), it.timeline(), it.end_time(), it.last())
        });
        chains
    }

    fn push(&mut self, file: FileName) {
        match file.kind {
            Kind::Full => self.fulls.push(file),
            Kind::Segment => self.segments.push(file),
            Kind::Idle => self.idle.push(file),
            Kind::Increment => self.increments.push(file),
        }
    }

    /// Adds the files of the format 1 chain `old` that precede this chain, if this chain continues
    /// `old`. Returns whether this chain now covers `old` up to `old`'s last revision.
    fn prepend(&mut self, old: &Chain) -> bool {
        let first = *self.first();
        let is_named =
            |it: &FileName| it.last == first.after && it.link().id == first.link().previous;
        if first.link.is_none() || first.timeline != old.timeline() || !old.files().any(is_named) {
            return false;
        }
        old.files().filter(|it| it.last <= first.after).for_each(|it| self.push(*it));
        self.segments.sort();
        old.last() == first.after
    }

    pub fn files(&self) -> impl Iterator<Item = &FileName> {
        self.segments.iter().chain(&self.fulls).chain(&self.idle).chain(&self.increments)
    }

    /// The increments after the first full backup, in order.
    pub(crate) fn increments(&self) -> &[FileName] {
        let start = self.start().map_or(u64::MAX, |full| full.link().full);
        &self.increments[self.increments.partition_point(|it| it.link().full < start)..]
    }

    /// The full backups and the increments, in the order in which they were taken.
    pub(crate) fn backups(&self) -> Vec<&FileName> {
        let mut backups = Vec::from_iter(self.fulls.iter().chain(self.increments()));
        if !self.increments().is_empty() {
            backups.sort_by_key(|it| it.link().fulls());
        }
        backups
    }

    /// The segments and idle files. Each is written only while the backup that it names is current.
    pub(crate) fn witnesses(&self) -> impl Iterator<Item = &FileName> {
        self.segments.iter().chain(&self.idle)
    }

    /// For each backup, the span in which it is no longer known to have been current.
    pub(crate) fn blind_spans(&self) -> Vec<BlindSpan<'_>> {
        let mut held = HashMap::new();
        for file in self.witnesses() {
            let until = held.entry(file.link().full).or_insert(file.time);
            *until = file.time.max(*until);
        }
        let backups = self.backups();
        let spans = backups.iter().enumerate().map(|(at, backup)| {
            let until = held.get(&backup.link().full).filter(|_| !backup.is_full());
            let start = until.map_or(backup.time, |it| backup.time.max(*it));
            let next = backups.get(at + 1).copied();
            BlindSpan { start, end: next.map_or_else(|| self.end_time(), |it| it.time), next }
        });
        spans.collect()
    }

    /// The spans for which the chain does not show the v2 keys: while its follower was stopped, and
    /// between the full backups of formats 1 and 2.
    fn spans_without_v2(&self) -> Vec<(Time, Time)> {
        let mut spans = Vec::<(Time, Time)>::new();
        for BlindSpan { start, end, .. } in self.blind_spans() {
            if end > start.plus(V2_PRECISION) {
                let joined = spans.pop_if(|last| last.1 == start);
                spans.push((joined.map_or(start, |it| it.0), end));
            }
        }
        spans
    }

    pub(crate) fn first(&self) -> &FileName {
        self.files().next().expect("a chain has a file")
    }

    /// The file that holds the chain's last revision.
    pub(crate) fn tip(&self) -> &FileName {
        self.segments.last().or(self.fulls.last()).unwrap_or(self.first())
    }

    /// The link for the next file to continue: the last file's, with the newest backup's ID.
    pub(crate) fn link(&self) -> Link {
        let full = self.files().map(|file| file.link().full).max().unwrap_or(0);
        Link { full, ..self.tip().link() }
    }

    /// The random ID of the chain's archive; 0 if the archive began in format 1.
    pub(crate) fn history(&self) -> u64 {
        self.first().link().history
    }

    pub(crate) fn timeline(&self) -> u32 {
        self.first().timeline
    }

    /// The chain's first full backup. No earlier point can be restored.
    pub fn start(&self) -> Option<&FileName> {
        self.fulls.first()
    }

    pub fn last(&self) -> i64 {
        self.tip().last
    }

    /// The latest time at which the chain's last revision is known to have been current.
    pub(crate) fn end_time(&self) -> Time {
        let idle = self.idle.iter().filter(|file| file.last == self.last());
        let full =
            self.fulls.last().filter(|full| full.last == self.last() || self.fulls.len() == 1);
        idle.chain(full).map(|file| file.time).fold(self.tip().time, Time::max)
    }

    /// Finds two format 1 segments that share a revision, which a single follower never writes.
    pub(crate) fn overlap(&self) -> Option<&[FileName]> {
        self.segments.windows(2).find(|pair| pair[1].after < pair[0].last)
    }

    /// Whether this chain and `later` are from different archives, or branches of one timeline.
    pub(crate) fn conflicts_with(&self, later: &Chain) -> bool {
        self.history() != later.history()
            || self.timeline() == later.timeline() && later.first().after <= self.last()
    }

    /// The segments with the changes after revision `after`, up to and including revision `last`.
    pub(crate) fn between(&self, after: i64, last: i64) -> impl Iterator<Item = &FileName> {
        self.segments.iter().filter(move |it| after < last && it.last > after && it.after < last)
    }

    /// The files that were written after the last full backup, in a safe order for deletion.
    pub(crate) fn after_last_full(&self) -> Vec<FileName> {
        let full = self.fulls.last();
        let is_after = |it: &&FileName| {
            full.is_none_or(|full| it.last > full.last && it.link().fulls() >= full.link().fulls())
        };
        let changes = self.increments.iter().rev().chain(self.segments.iter().rev());
        self.idle.iter().chain(changes).filter(is_after).copied().collect()
    }

    /// The files that only a restore of a point before the full backup `base` needs.
    fn before<'a>(&'a self, base: &'a FileName) -> impl Iterator<Item = &'a FileName> {
        let others = self.idle.iter().chain(&self.increments);
        let others = others.filter(|it| it.link().fulls() < base.link().fulls());
        // Keep the segment that ends at the base's revision. A follower needs it to check that the
        // cluster still has the same history.
        let segments = self.segments.iter().filter(|it| it.last < base.last);
        others.chain(self.fulls.iter().take_while(move |full| *full != base)).chain(segments)
    }

    /// Whether this chain's data was lost, given the first full backup after it: that comes from
    /// another cluster, or from one that has gone back.
    pub(crate) fn is_lost(&self, next: &FileName, is_same_cluster: bool) -> bool {
        !is_same_cluster || next.last < self.last()
    }

    /// The backups whose successor is missing, as shown by a gap in their sequence numbers.
    pub(crate) fn before_missing(&self) -> Vec<&FileName> {
        let backups = self.backups();
        let numbers = backups.iter().skip(1).map(|it| it.link().fulls());
        let pairs = backups.iter().zip(numbers.chain([self.link().fulls() + 1]));
        pairs.filter(|(it, next)| *next > it.link().fulls() + 1).map(|(it, _)| *it).collect()
    }
}

/// Splits the files of format 1 wherever revisions are missing.
fn unlinked_chains(files: &[FileName]) -> Vec<Chain> {
    let mut chains = Vec::<Chain>::new();
    let mut last = 0;
    for file in files.iter().filter(|file| file.link.is_none()) {
        if chains.last().is_none_or(|it| it.timeline() != file.timeline || file.after > last) {
            chains.push(Chain::default());
            last = 0;
        }
        last = last.max(file.last);
        chains.last_mut().expect("there is one by now").push(*file);
    }
    chains
}

/// Builds a chain by following the links back from each segment that has no successor. The other
/// files join the chains of the segment that they follow, or else form chains of their own.
fn linked_chains(files: &[FileName]) -> Vec<Chain> {
    let linked = || files.iter().filter(|file| file.link.is_some());
    let segments = || linked().filter(|file| file.kind == Kind::Segment);
    let others = || linked().filter(|file| file.kind != Kind::Segment);
    let start = |file: &FileName| (file.link().previous, file.after);
    let end = |file: &FileName| (file.link().id, file.last);
    let by_end: HashMap<_, _> = segments().map(|file| (end(file), file)).collect();
    let continued: HashSet<_> = segments().map(start).collect();
    let mut attached = HashMap::<u64, Vec<&FileName>>::new();
    others().for_each(|file| attached.entry(file.link().previous).or_default().push(file));
    let mut chains = Vec::new();
    let mut used = HashSet::new();
    for tip in segments().filter(|file| !continued.contains(&end(file))) {
        let path = std::iter::successors(Some(tip), |file| by_end.get(&start(file)).copied());
        let mut chain = Chain { segments: path.copied().collect(), ..Chain::default() };
        chain.segments.reverse();
        let revisions = chain.first().after..=tip.last;
        let beyond = Link { previous: tip.link().id, full: u64::MAX, ..tip.link() };
        for next in Vec::from_iter(chain.segments.iter().map(FileName::link).chain([beyond])) {
            for &file in attached.get(&next.previous).into_iter().flatten() {
                // Skip another branch's full backup: `next` names neither it nor a later one.
                let is_known = file.link().full == next.full || file.link().fulls() < next.fulls();
                if is_known && revisions.contains(&file.last) {
                    chain.push(*file);
                    used.insert(file);
                }
            }
        }
        chains.push(chain);
    }
    let mut rest = BTreeMap::<_, Chain>::new();
    for file in others().filter(|file| !used.contains(file)) {
        rest.entry(start(file)).or_default().push(*file);
    }
    chains.extend(rest.into_values());
    chains
}

/// A span in which the archive did not check the v2 keys and users.
pub struct BlindSpan<'a> {
    pub start: Time,
    pub end: Time,
    /// The full backup or increment that ends it.
    pub next: Option<&'a FileName>,
}

impl fmt::Display for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let last = self.last();
        let end = self.end_time().rounded_up();
        match self.start() {
            None => write!(
                f,
                "revisions {} to {last} lack a full backup",
                last.min(self.first().after + 1)
            ),
            Some(start) if last == 0 => {
                let (count, start) = (self.fulls.len(), start.time.rounded_up());
                write!(f, "{count} full backups, from {start} to {end}; no changes between them")
            }
            Some(FileName { last: first, time, .. }) => {
                write!(f, "revisions {first} to {last}, from {} to {end}", time.rounded_up())?;
                self.spans_without_v2().into_iter().try_for_each(|(from, to)| {
                    write!(f, "; only v3 changes from {from} to {}", to.rounded_up())
                })
            }
        }
    }
}

/// Returns the files that no restore to time `oldest` or later needs, in a safe order to delete.
///
/// The newest full backup from `oldest` or before always stays. So does the last state of each
/// chain that `is_lost`, which also gets the first full backup after that chain. Another archive's
/// files are never obsolete.
pub fn obsolete(
    chains: &[Chain],
    oldest: Time,
    now: Time,
    is_lost: &dyn Fn(&Chain, &FileName) -> bool,
) -> Vec<FileName> {
    let history = chains.last().map(Chain::history);
    let own = Vec::from_iter(chains.iter().filter(|it| Some(it.history()) == history));
    let fulls =
        own.iter().enumerate().flat_map(|(at, it)| it.fulls.iter().map(move |full| (at, full)));
    // A clock may have been wrong, so ignore full backups that are dated in the future, and all
    // from the first one that is newer than `oldest`.
    let old = fulls.filter(|(_, full)| full.time <= now.plus(CLOCK_SKEW));
    let old = old.take_while(|(_, full)| full.time <= oldest);
    let Some((at, base)) = old.max_by_key(|(_, full)| full.time) else { return Vec::new() };
    let mut files = Vec::<&FileName>::new();
    let mut excluded: HashSet<_> = own[at..].iter().flat_map(|it| it.files()).collect();
    let mut spared: HashSet<_> = own[at + 1..].iter().flat_map(|it| it.files()).collect();
    for (number, chain) in own[..at].iter().enumerate().rev() {
        let next = own[number + 1..].iter().find_map(|it| it.start());
        if let Some(last) = chain.fulls.last()
            && next.is_some_and(|next| is_lost(chain, next))
        {
            let early: HashSet<_> = chain.before(last).collect();
            spared.extend(chain.files().filter(|it| !early.contains(it)));
            files.extend(chain.before(last));
            continue;
        }
        files.extend(chain.idle.iter().chain(chain.increments.iter().rev()));
        files.extend(chain.fulls.iter().skip(1).rev());
        files.extend(chain.segments.iter().rev());
        files.extend(chain.start());
    }
    files.retain(|file| excluded.insert(*file));
    files.extend(own[at].before(base));
    files.into_iter().filter(|file| !spared.contains(file)).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(all: &[(u32, i64, i64, i64)]) -> Vec<FileName> {
        let file = |&(timeline, after, last, time)| {
            let kind = if after == last { Kind::Full } else { Kind::Segment };
            FileName { timeline, after, last, time: Time(time), kind, link: None }
        };
        let mut files = Vec::from_iter(all.iter().map(file));
        files.sort();
        files
    }

    #[test]
    fn names_are_parsed_only_as_they_are_written() {
        for name in [
            "0001_000000000042_2026-12-30T14-05-00.123Z.backup",
            "0002_000000000043_000000000043_2026-12-30T14-05-01.000Z.changes",
            "0002_000000000043_2026-12-30T14-05-03.000Z_00000000000a-01000002-00000000000c.idle",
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
        let chains = Chain::split(&all);
        let times = |oldest, is_lost| {
            let files = obsolete(&chains, Time(oldest), Time(999), &|_, _| is_lost);
            Vec::from_iter(files.iter().map(|it| it.time.0))
        };
        assert_eq!(times(29, false), [0; 0]);
        assert_eq!(times(89, false), [10, 20]);
        assert_eq!(times(999, false), [30, 35, 20, 10, 90]);
        // A lost cluster's last full backup stays, with the changes after it.
        assert_eq!(times(999, true), [10, 20, 90]);
        let is_lost = |last, is_same| chains[0].is_lost(&files(&[(2, last, last, 0)])[0], is_same);
        assert_eq!([is_lost(14, true), is_lost(15, false), is_lost(15, true)], [true, true, false]);
    }

    #[test]
    fn only_a_witnessed_increment_covers_the_v2_keys_of_later_times() {
        let mut link = Link::start(1, 1);
        let all = [
            // Format 2, which has no increments.
            (Kind::Full, 0),
            (Kind::Idle, 90),
            (Kind::Full, 100),
            (Kind::Idle, 190),
            (Kind::Increment, 200),
            (Kind::Idle, 400),
            (Kind::Increment, 459),
            (Kind::Idle, 500),
            // The follower was stopped.
            (Kind::Increment, 700),
            (Kind::Idle, 900),
        ];
        let all = all.map(|(kind, seconds)| {
            link = link.next(kind, 7);
            let time = Time(seconds * 1000);
            FileName { timeline: 1, after: 5, last: 5, time, kind, link: Some(link) }
        });
        let spans = Chain::split(&all)[0].spans_without_v2();
        assert_eq!(spans, [(Time(0), Time(200_000)), (Time(500_000), Time(700_000))]);
    }

    #[test]
    fn a_backup_with_a_wrong_time_does_not_decide_what_is_deleted() {
        let count = |time, oldest| {
            let all = files(&[(1, 1, 1, 10), (2, 2, 2, 20), (3, 3, 3, time), (4, 4, 4, 40)]);
            obsolete(&Chain::split(&all), Time(oldest), Time(50), &|_, _| false).len()
        };
        assert_eq!([count(1, 15), count(1, 25), count(999_999, 45)], [0, 1, 3]);
    }
}
