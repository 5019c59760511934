//! Decides whether a full backup's users and roles were still current (*held*) at a later point of
//! an archive, which a restore has asked for. This is needed only if no *increment*, a file with
//! the changes of users, precedes that point. The older archive formats 1 and 2 have no increments.
//!
//! A cluster keeps no history of its users, but their *version* rises with each change. So they
//! held at a point if a *witness*, a file from that point or after it, shows the same version:
//!
//! - A segment (a file of v3 changes) states the version that its writer, the *follower*, saw after
//!   the segment's last change.
//! - An idle file (an empty marker) is written only while the version equals the newest full
//!   backup's.
//! - The next full backup or increment states its own version.
//!
//! No witness exists between the follower's last check before a change and the next backup. In a
//! file's name, `link().full` is the newest backup's ID, and `fulls()` is its sequence number.

use backup::Entry;

use super::catalog::Chain;
use super::directory::Directory;
use super::name::{FileName, Kind};
use crate::backup::input::Input;
use crate::error::ControlError;
use crate::keyspace::v3::when::Time;

/// Combines etcd's auth revision with whether authentication is enabled, because enabling it does
/// not raise that revision. A new cluster has version 0.
pub fn version(auth_revision: u64, is_enabled: bool) -> u64 {
    auth_revision.saturating_sub(1).saturating_mul(2) | u64::from(is_enabled)
}

/// Whether authentication is enabled in this version of the users.
pub fn is_enabled_in(version: u64) -> bool {
    version & 1 == 1
}

/// Reads the version of a backup's users, which is 0 if it has none.
pub fn version_in(backup: &mut Input) -> Result<u64, ControlError> {
    for entry in backup.entries()? {
        match entry? {
            Entry::Auth { enabled, revision } => return Ok(version(revision, enabled)),
            Entry::Lease { .. } | Entry::KeyValue(_) => break,
            _ => {}
        }
    }
    Ok(0)
}

/// What a file says about the users' version.
#[derive(Clone, Copy, PartialEq)]
pub enum StatedVersion {
    Version(u64),
    /// A segment's follower did not record it. The preceding full backup is then all that is known.
    Nothing,
    Unreadable,
}

impl StatedVersion {
    pub fn read(directory: &Directory, file: &FileName) -> StatedVersion {
        let read = || match file.kind {
            Kind::Full => version_in(&mut Input::open(&directory.path(file), false)?).map(Some),
            Kind::Increment => Ok(directory.read_increment(file)?.users_version),
            _ => directory.read_segment(file).try_fold(None, |_, part| Ok(part?.users_version)),
        };
        read().map_or(StatedVersion::Unreadable, |it| {
            it.map_or(StatedVersion::Nothing, StatedVersion::Version)
        })
    }
}

#[derive(Clone, Copy)]
pub enum Point {
    /// Any moment at which this revision was current.
    Revision(i64),
    Time(Time),
}

/// The files of a chain, as witnesses for one version of the users.
pub struct ChainEvidence<'a> {
    pub chain: &'a Chain,
    pub version: u64,
    pub stated: &'a dyn Fn(&FileName) -> StatedVersion,
}

impl ChainEvidence<'_> {
    /// Whether the users of the full backup `base` held at `point`, which is not before `base`.
    ///
    /// They did if `base` or one of its idle files is *late*, that is, from `point` or after it.
    /// Otherwise, a late segment or the next backup must state the same version, or record none.
    pub fn held_at(&self, base: &FileName, point: Point) -> bool {
        let is_late = |file: &&FileName| match point {
            Point::Revision(revision) => file.last >= revision,
            Point::Time(time) => file.time >= time,
        };
        if is_late(&base) || self.idle_after(base).any(|it| is_late(&it)) {
            return true;
        }
        let segment = self.chain.segments.iter().find(is_late);
        let next = self.chain.backups().into_iter().skip_while(|it| *it != base).nth(1);
        if segment.is_none() && next.is_none() {
            // The time lies in the last second of the archive, and so means its end.
            return matches!(point, Point::Time(_))
                && self.held_at(base, Point::Revision(self.chain.last()));
        }
        // Ask the earlier witness first: the segment, unless it was written after `next`. The later
        // one may show a change that came after `point`. `next` is also the fallback for a segment
        // that does not agree, which may just be unreadable.
        match segment.filter(|it| it.link().fulls() <= base.link().fulls() || next.is_none()) {
            Some(segment) if self.agrees(segment) => true,
            // Version 0 has no such fallback: a backup without users states 0, even if users were
            // created and deleted since `base`.
            Some(_) if self.version == 0 => false,
            _ => next.is_some_and(|next| self.agrees(next)),
        }
    }

    /// Whether the later backup `full` has these users too. If it is corrupt, the first segment
    /// with a later revision can show that instead, because the version only rises.
    pub fn held_in(&self, full: &FileName) -> bool {
        let after = self.chain.segments.iter().find(|it| it.last > full.last);
        self.agrees(full) || after.is_some_and(|it| self.agrees(it))
    }

    /// The last time at which the users of `base` are known to have held.
    pub fn held_until(&self, base: &FileName) -> Time {
        let is_own = |it: &&FileName| it.link().full == base.link().full && it.last > base.last;
        let segment = self.chain.segments.iter().rev().filter(is_own).find(|it| self.agrees(it));
        self.idle_after(base).chain(segment).map(|it| it.time).fold(base.time, Time::max)
    }

    pub fn next_full(&self, base: &FileName) -> Option<&FileName> {
        self.chain.fulls.iter().skip_while(|it| *it != base).nth(1)
    }

    fn idle_after(&self, base: &FileName) -> impl Iterator<Item = &FileName> {
        let full = base.link().full;
        self.chain.files().filter(move |it| it.kind == Kind::Idle && it.link().full == full)
    }

    fn agrees(&self, file: &FileName) -> bool {
        [StatedVersion::Version(self.version), StatedVersion::Nothing]
            .contains(&(self.stated)(file))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::archive::name::Link;

    /// In each step, the users may change, and then a follower that is up may write one file.
    #[test]
    fn users_are_confirmed_only_where_they_held_and_always_if_they_never_changed() {
        for seed in 0..200 {
            let mut random = SmallRng::seed_from_u64(seed);
            let (mut link, mut files) = (Link::start(1, 1), HashMap::new());
            let (mut truth, mut current, mut saved, mut last) = (Vec::new(), 2, 0, 1);
            for step in 0..60 {
                current += u64::from(seed % 4 > 0 && random.random_ratio(1, 5));
                truth.push(current);
                let kind = match random.random_range(0..6) {
                    _ if step == 0 || step == 59 => Kind::Full,
                    0 => Kind::Full,
                    1 | 2 => Kind::Segment,
                    3 if saved == current => Kind::Idle,
                    _ => continue,
                };
                let after = last;
                last += i64::from(kind == Kind::Segment);
                saved = if kind == Kind::Full { current } else { saved };
                link = link.next(kind, random.random());
                let time = Time(step);
                let name = FileName { timeline: 1, after, last, time, kind, link: Some(link) };
                files.insert(name, current);
            }
            let mut names = Vec::from_iter(files.keys().copied());
            names.sort();
            let chain = &Chain::split(&names)[0];
            for (time, held) in (0..).map(Time).zip(truth) {
                let base = chain.fulls.iter().rfind(|it| it.time <= time).unwrap();
                let stated = &|file: &FileName| StatedVersion::Version(files[file]);
                let witnesses = ChainEvidence { chain, version: files[base], stated };
                let is_confirmed = witnesses.held_at(base, Point::Time(time));
                assert!(!is_confirmed || files[base] == held, "seed {seed}, {}", time.0);
                assert!(is_confirmed || time > witnesses.held_until(base), "seed {seed}");
                assert!(is_confirmed || seed % 4 > 0, "seed {seed}");
            }
        }
    }
}
