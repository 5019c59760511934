//! Chooses the files and the revision to restore for a given time or revision. A *chain* is an
//! unbroken sequence of archive files (`catalog`), and the *base* is the full backup to which
//! its segments of changes are applied. If several chains match and disagree, the choice fails
//! rather than guess. The module does no I/O.
//!
//! A file's name has its last revision (`last`), its time, and the ID of the newest backup when it
//! was written (`link().full`). Chains with the same `history()` belong to one archive. Start at
//! `Chooser::choose`.

#[cfg(test)]
mod tests;

use std::time::Duration;

use etcd_proto::times::TimeMark;

use super::catalog::Chain;
use super::name::FileName;
use crate::error::ControlError;
use crate::keyspace::v3::marks::{Ambiguous, RevisionAtTime, Search};
use crate::keyspace::v3::when::{Time, When};

/// The longest expected delay until a change reaches a connected `backup --follow` (the follower).
const MAX_LAG: Duration = Duration::from_secs(2);

/// The timestamps of the revisions in one segment file.
#[derive(Default)]
pub struct SegmentTimes {
    pub marks: Vec<TimeMark>,
    /// If set, the changes may be older than `marks` says, but not older than this time. It is set
    /// if the follower was catching up when the segment began and some changes lack cluster times.
    pub late_since: Option<Time>,
}

pub struct Chooser<'a, 'b> {
    pub chains: &'a [Chain],
    pub times_of: &'b dyn Fn(&FileName) -> Result<SegmentTimes, ControlError>,
    pub now: Time,
}

pub struct Choice<'a> {
    pub chain: &'a Chain,
    pub revision: i64,
    /// The full backups up to the base, which is last. Earlier ones are fallbacks if it is corrupt.
    pub bases: &'a [FileName],
    /// Whether the archive may end before the requested time, so that `revision` may be too old.
    pub may_be_early: bool,
    /// Whether the base might not be the last full backup before the requested time. This affects
    /// only the users and v2 keys of a period without increments.
    pub is_base_uncertain: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum NoChoice {
    #[error("its latest state cannot be restored")]
    NoLatest,
    #[error("the cluster was replaced or went back, so choose a time")]
    Replaced,
    #[error("revision {0} cannot be restored")]
    NoRevision(i64),
    #[error("several periods have a revision {0}, so give a time")]
    RepeatedRevision(i64),
    #[error("{} cannot be restored; give a time or a revision within a period", .0.with_zone())]
    NoTime(Time),
    #[error(
        "several histories may have been current at {}; give a revision, or move the files of the \
         others away",
        .0.with_zone()
    )]
    RepeatedTime(Time),
    #[error(
        "it was not following at {}, and the cluster keeps no times; give a revision, which \
         `gryadkactl v3 history --from` helps to find",
        .0.with_zone()
    )]
    NotFollowing(Time),
    #[error(transparent)]
    Ambiguous(#[from] Ambiguous),
    #[error(transparent)]
    Unreadable(#[from] ControlError),
}

impl<'a> Choice<'a> {
    fn at(chain: &'a Chain, revision: i64) -> Option<Choice<'a>> {
        let base = chain.fulls.iter().rposition(|full| full.last <= revision)?;
        let bases = &chain.fulls[..=base];
        let choice =
            Choice { chain, revision, bases, may_be_early: false, is_base_uncertain: false };
        (revision <= chain.last()).then_some(choice)
    }

    pub fn base(&self) -> &'a FileName {
        self.bases.last().expect("a choice has a base")
    }

    /// The base and the last segment, which determine the other files.
    fn ends(&self) -> impl Iterator<Item = &'a FileName> {
        self.chain.between(self.base().last, self.revision).last().into_iter().chain([self.base()])
    }

    /// Whether `chain` has the chosen files too, as a branch does that forks after them.
    fn is_within(&self, chain: &Chain) -> bool {
        self.ends().all(|end| chain.files().any(|file| file == end))
    }
}

impl<'a> Chooser<'a, '_> {
    pub fn choose(&self, when: When) -> Result<Choice<'a>, NoChoice> {
        match when {
            When::Current => self.latest(),
            When::Time(time) => self.at_time(time),
            When::Revision(revision) => {
                let found =
                    Vec::from_iter(self.chains.iter().filter_map(|it| Choice::at(it, revision)));
                if found.is_empty() {
                    return Err(NoChoice::NoRevision(revision));
                }
                only(found).ok_or(NoChoice::RepeatedRevision(revision))
            }
        }
    }

    fn latest(&self) -> Result<Choice<'a>, NoChoice> {
        let (newest, others) = self.chains.split_last().ok_or(NoChoice::NoLatest)?;
        let choice = Choice::at(newest, newest.last()).ok_or(NoChoice::NoLatest)?;
        // Fail if another chain may hold later data, so that a cluster that has restarted empty
        // does not hide the data of its predecessor. If there are other chains, the newest must
        // have v3 data, and each other must be an earlier part of the same history: it has no
        // higher revision, ends at most `MAX_LAG` later, and is neither a branch nor from another
        // archive.
        let is_hidden = |other: &Chain| {
            newest.last() == 0
                || other.last() > newest.last()
                || other.end_time() > newest.end_time().plus(MAX_LAG)
                || other.conflicts_with(newest)
        };
        if others.iter().any(is_hidden) { Err(NoChoice::Replaced) } else { Ok(choice) }
    }

    /// Chooses among the chains that span `time`, or else takes the last one to end before it. That
    /// must be the newest chain: after the end of any other, `time` falls into a gap.
    fn at_time(&self, time: Time) -> Result<Choice<'a>, NoChoice> {
        let begun =
            || self.chains.iter().filter(|it| it.fulls.iter().any(|full| full.time <= time));
        let mut covering = Vec::from_iter(begun().filter(|it| time <= it.end_time()));
        if covering.is_empty() {
            covering.extend(begun().max_by_key(|it| it.end_time()));
        }
        if covering.is_empty() {
            return Err(NoChoice::NoTime(time));
        }
        let found = covering.into_iter().map(|chain| self.in_chain(chain, time));
        let choice = only(found.collect::<Result<_, _>>()?).ok_or(NoChoice::RepeatedTime(time))?;
        let is_chosen = |chain: &Chain| std::ptr::eq(chain, choice.chain);
        if choice.may_be_early && !self.chains.last().is_some_and(is_chosen) {
            return Err(NoChoice::NoTime(time));
        }
        // A chain without later files looks idle, but the writes may have gone to another branch.
        // So fail if another branch has a file that is dated between the chosen files and `time`.
        let known = choice.ends().map(|file| file.time).fold(Time(0), Time::max);
        let is_newer = |file: &&FileName| known < file.time && file.time <= time;
        let is_rival = |it: &&Chain| !is_chosen(it) && it.history() == choice.chain.history();
        let rivals = self.chains.iter().filter(is_rival);
        let mut newer = rivals.flat_map(|it| it.segments.iter().chain(&it.fulls)).filter(is_newer);
        match newer.all(|file| choice.chain.files().any(|own| own == file)) {
            true => Ok(choice),
            false => Err(NoChoice::RepeatedTime(time)),
        }
    }

    /// Finds the chain's revision at `time`, and its last full backup before then. That base is
    /// uncertain if the backups' times are ambiguous, or if the next full backup is missing and no
    /// file shows that the base was still the newest at `time`.
    fn in_chain(&self, chain: &'a Chain, time: Time) -> Result<Choice<'a>, NoChoice> {
        let RevisionAtTime { mut revision, after, .. } = self.place(chain, time)?;
        // `after` is the first timestamp after `time`. A change may be dated by its arrival, up to
        // `MAX_LAG` late, and so after the first full backup that already contains it. `revision`
        // would then be below that backup's, from where nothing can be restored.
        if after.is_some_and(|mark| mark.time_ms <= time.plus(MAX_LAG).0) {
            revision = revision.max(chain.fulls[0].last);
        }
        let mut choice = Choice::at(chain, revision).ok_or(NoChoice::NoTime(time))?;
        // v2 keys and users change without a revision, so the base must also precede the time.
        let (count, is_ambiguous) = count_until(&chain.fulls, time, self.now);
        choice.is_base_uncertain = is_ambiguous && count < choice.bases.len();
        choice.bases = &choice.bases[..count.clamp(1, choice.bases.len())];
        let base = choice.base();
        // A file from `time` or later that still names the base shows that no other backup came in
        // between.
        let is_proof =
            |it: &FileName| it.link().full == base.link().full && time <= it.time.rounded_up();
        choice.is_base_uncertain |=
            count == 0 || chain.before_missing().contains(&base) && !chain.files().any(is_proof);
        choice.may_be_early = time > covered_until(chain);
        Ok(choice)
    }

    /// Finds the revision that was current at `time`. A segment's name has the time of its last
    /// change, so `time` falls into the first segment that is dated later. Only that segment and
    /// the one before it are read, or several such pairs if a clock went backwards. Each other
    /// segment gives a single mark, with the time in its name.
    fn place(&self, chain: &Chain, time: Time) -> Result<RevisionAtTime, NoChoice> {
        let mut search = Search::new(time);
        let is_later = |at: usize| chain.segments.get(at).is_none_or(|it| it.time > time);
        for (at, name) in chain.segments.iter().enumerate() {
            let mut marks = vec![TimeMark { revision: name.after + 1, time_ms: name.time.0 }];
            if is_later(at) && (at == 0 || !is_later(at - 1)) {
                let times = (self.times_of)(name)?;
                // The changes happened at unknown times after `since`, so a `time` that is clearly
                // after `since` cannot be placed among them.
                if times.late_since.is_some_and(|since| time.minus(MAX_LAG) > since) {
                    return Err(NoChoice::NotFollowing(time));
                }
                marks = times.marks;
            } else if !is_later(at) && is_later(at + 1) {
                // Ignore a read error: a later full backup may make this segment unnecessary.
                marks = (self.times_of)(name).map_or(marks, |times| times.marks);
            }
            marks.into_iter().for_each(|mark| search.push(mark));
        }
        Ok(search.finish(chain.last(), self.now)?)
    }
}

/// Counts the `files` that were written by `time`. Also returns whether a wrong clock makes that
/// ambiguous, in which case the count is the lowest possible one.
pub fn count_until(files: &[FileName], time: Time, now: Time) -> (usize, bool) {
    let mut search = Search::new(time);
    // `Search` looks for a revision, so the files' positions serve as revisions.
    for (number, file) in (1..).zip(files) {
        search.push(TimeMark { revision: number, time_ms: file.time.0 });
    }
    match search.finish(files.len() as i64, now) {
        Ok(place) => (place.revision as usize, false),
        Err(Ambiguous { candidates, .. }) => (candidates[0] as usize, true),
    }
}

/// The latest time that a chain covers. A chain without v3 data has only full backups, and covers
/// the time until the next one is overdue by a quarter of the last interval.
fn covered_until(chain: &Chain) -> Time {
    match chain.fulls[..] {
        _ if chain.last() > 0 => chain.end_time().rounded_up(),
        [.., before, last] => {
            Time(last.time.0 + (last.time.0 - before.time.0).abs() * 5 / 4).rounded_up()
        }
        _ => Time(i64::MAX),
    }
}

/// Returns the choice whose chain contains the files of all the others, if there is one.
fn only(mut found: Vec<Choice<'_>>) -> Option<Choice<'_>> {
    let at = found.iter().position(|it| found.iter().all(|other| other.is_within(it.chain)))?;
    Some(found.swap_remove(at))
}
