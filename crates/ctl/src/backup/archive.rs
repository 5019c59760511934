//! Reads an archive: a directory of full backups, and of segments with the v3 changes between them.

pub mod catalog;
pub mod directory;
mod output;

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use self::catalog::{Chain, FileName};
use self::directory::Directory;
use self::output::Output;
use super::input::{Ceiling, Input, reading_progress, unspooled};
use crate::ControlError;
use crate::output::{say, warn};
use crate::v3_data::selection::Selection;
use crate::v3_data::sorter::Sorter;
use crate::v3_data::when::{Time, When};
use ::backup::{Entry, Origin, Segment};

/// How late the changes are that arrive while a follower is connected.
const MAX_LAG: Duration = Duration::from_secs(2);

pub struct Archive {
    directory: Directory,
    files: Vec<FileName>,
}

/// The v3 keys of one revision.
pub struct State {
    /// 0 if the cluster had no v3 data.
    pub revision: i64,
    pub keys: Sorter,
    /// Whether the archive may end before the time that was asked for.
    pub may_be_early: bool,
    /// The TTLs of leases, some of which had ended by that revision.
    leases: HashMap<i64, i64>,
    /// The full backup on which the keys build.
    base: FileName,
}

impl Archive {
    pub fn open(path: &Path) -> Result<Archive, ControlError> {
        let directory = Directory::open(path)?;
        Ok(Archive { files: directory.list()?, directory })
    }

    /// The segments that may have changes from a point on, in order.
    pub fn segments_since(
        &self,
        since: Option<When>,
    ) -> impl Iterator<Item = Result<Segment, ControlError>> {
        let is_due = move |file: &&FileName| match since {
            None => true,
            Some(When::Current) => false,
            Some(When::Revision(revision)) => file.last >= revision,
            Some(When::Time(time)) => file.time > time,
        };
        let chains = Chain::split(&self.files);
        if chains.len() > 1 {
            warn("warning: the archive has gaps; `gryadkactl backup --verify` lists them");
        }
        let segments = chains.into_iter().flat_map(Chain::segments);
        segments.filter(is_due).map(|name| self.directory.read_segment(name))
    }

    /// Tells the operator how a time is understood.
    pub fn explain(&self, when: When) {
        if let (When::Time(time), Err(_)) = (when, self.resolve(when)) {
            warn(format!("note: {} is outside the periods of the archive", time.with_zone()));
        }
    }

    pub fn ceiling(&self) -> Ceiling {
        let index = |full| origin(&self.directory, full).map_or(0, |origin| origin.highest_index);
        Ceiling {
            index: self.files.iter().filter(|file| file.is_full()).map(index).max().unwrap_or(0),
            revision: self.files.iter().map(|file| file.last).max().unwrap_or(0),
        }
    }

    /// Verifies every file that it needs.
    pub fn state_at(&self, when: When, selection: &Selection) -> Result<State, ControlError> {
        let (chain, revision) = self.resolve(when)?;
        let is_usable = |full: &&FileName| match when {
            When::Time(time) if revision == 0 => full.time <= time,
            _ => full.last <= revision,
        };
        let mut bases = chain.fulls().rev().filter(is_usable).peekable();
        let mut state = loop {
            let base = bases.next().expect("a period starts with a full backup");
            match self.read_full(base, selection) {
                Err(ControlError::Arguments(why)) if bases.peek().is_some() => {
                    warn(format!("warning: {why}; using the full backup before it"));
                }
                state => break state?,
            }
        };
        for name in reading_progress().wrap_iter(chain.segments()) {
            if name.last <= state.revision || state.revision >= revision {
                continue;
            }
            let Segment { changes, leases, .. } = self.directory.read_segment(name)?;
            let due = state.revision + 1..=revision;
            let changes = changes.into_iter().filter(|it| due.contains(&it.mod_revision));
            let mut selected = changes.filter(|it| selection.contains(&it.key));
            selected.try_for_each(|change| state.keys.push(change)).map_err(unspooled)?;
            state.leases.extend(leases);
            state.revision = name.last.min(revision);
        }
        state.may_be_early =
            matches!(when, When::Time(time) if time > chain.end_time().rounded_up());
        Ok(state)
    }

    /// A temporary backup with the v3 keys of a point, and the rest of the full backup before it.
    pub fn to_backup(&self, when: When) -> Result<Input, ControlError> {
        let state = self.state_at(when, &Selection::all())?;
        let (revision, full) = (state.revision, state.base.time);
        warn(match revision {
            0 => format!("note: restoring the full backup of {full}"),
            _ => format!(
                "note: restoring the v3 keys of revision {revision}; users and all other keys are \
                 as of the full backup of {full}"
            ),
        });
        let mut base = Input::open(&self.directory.path(&state.base), false)?;
        if revision == 0 {
            return Ok(base);
        }
        let cluster_id = base.entries()?.into_origin().cluster_id.unwrap_or_default();
        let mut output = Output::new(cluster_id).map_err(unspooled)?;
        // The leases and v3 keys of a backup come last.
        for entry in base.entries()? {
            match entry? {
                Entry::Revision(_) => {}
                Entry::Lease { .. } | Entry::KeyValue(_) => break,
                other => output.push(other).map_err(unspooled)?,
            }
        }
        let file = output.finish(revision, state.keys, &state.leases).map_err(unspooled)?;
        Ok(Input { name: self.directory.root().into(), file, are_lines: false })
    }

    fn read_full(&self, base: &FileName, selection: &Selection) -> Result<State, ControlError> {
        let (path, mut keys, mut leases) =
            (self.directory.path(base), Sorter::default(), HashMap::new());
        let take = &mut |entry| {
            if let Entry::Lease { id, ttl_seconds } = entry {
                leases.insert(id, ttl_seconds);
            }
            Ok(())
        };
        let revision = Input::open(&path, false)?.sort_keys(selection, &mut keys, take)?;
        if revision != base.last {
            let why = format!("{}: it has revision {revision}, unlike its name", path.display());
            return Err(ControlError::Arguments(why));
        }
        Ok(State { revision, keys, may_be_early: false, leases, base: *base })
    }

    /// The period and revision of a point.
    fn resolve(&self, when: When) -> Result<(Chain<'_>, i64), ControlError> {
        let chains = Chain::split(&self.files);
        let has = |(age, chain): &(usize, &Chain)| {
            let Some(start) = chain.start() else { return false };
            match when {
                When::Current => *age == 0,
                When::Revision(revision) => (start.last..=chain.last()).contains(&revision),
                // An idle cluster adds no files, so the newest period has no known end.
                When::Time(time) => {
                    start.time <= time && (*age == 0 || time <= chain.end_time().rounded_up())
                }
            }
        };
        let found = Vec::from_iter(chains.iter().rev().enumerate().filter(has));
        // A cluster that has started again empty must not hide the data of its predecessor.
        let went_back = |newest: Chain| {
            chains.len() > 1
                && (newest.last() == 0 || chains.iter().any(|it| it.last() > newest.last()))
        };
        let chain = match (when, &found[..]) {
            (When::Current, [(_, newest)]) if went_back(**newest) => {
                Err("the cluster was replaced or went back, so choose a time".into())
            }
            (When::Revision(revision), [_, _, ..]) => {
                Err(format!("several periods have a revision {revision}, so give a time"))
            }
            (_, [(_, chain), ..]) => Ok(**chain),
            (When::Current, []) => Err("its latest state cannot be restored".into()),
            (When::Revision(revision), []) => {
                Err(format!("revision {revision} cannot be restored"))
            }
            (When::Time(time), []) => Err(format!("{} cannot be restored", time.with_zone())),
        };
        let chain = chain.map_err(|why: String| {
            let periods = chains.iter().map(|chain| format!("\n  {chain}")).collect::<String>();
            let periods = if chains.is_empty() { " no backup yet" } else { &periods };
            self.directory.invalid(&format!("{why}. It has:{periods}"))
        })?;
        let revision = match when {
            When::Current => chain.last(),
            When::Revision(revision) => revision,
            When::Time(time) => self.revision_at(chain, time)?,
        };
        let end = chain.end_time().rounded_up();
        match when {
            _ if revision == 0 => {}
            When::Revision(_) => {}
            When::Time(time) if time <= end => time.report(revision),
            When::Time(_) | When::Current => warn(format!(
                "note: the archive ends with revision {revision}, at {}; it lacks any later change",
                end.with_zone()
            )),
        }
        Ok((chain, revision))
    }

    fn revision_at(&self, chain: Chain, time: Time) -> Result<i64, ControlError> {
        let first = chain.start().map_or(0, |start| start.last);
        let Some(name) = chain.segments().find(|name| name.last > first && name.time > time) else {
            return Ok(chain.last());
        };
        let Segment { times, late_since_ms, .. } = self.directory.read_segment(name)?;
        if late_since_ms.is_some_and(|since| time.minus(MAX_LAG).0 > since) {
            return Err(self.directory.invalid(&format!(
                "it was not following at {}, and the cluster keeps no times; give a revision, which \
                 `gryadkactl v3 history --from` helps to find",
                time.with_zone()
            )));
        }
        let later = times.into_iter().find(|it| it.time_ms > time.0);
        Ok(later.map_or(name.last, |mark| mark.revision - 1).max(name.after).max(first))
    }
}

/// What the header of a full backup says.
pub fn origin(directory: &Directory, full: &FileName) -> Result<Origin, ControlError> {
    Ok(Input::open(&directory.path(full), false)?.entries()?.into_origin())
}

/// Reads every file, and prints the periods that can be restored and the gaps between them.
pub fn verify_archive(path: &Path) -> Result<(), ControlError> {
    let mut archive = Archive::open(path)?;
    let nothing = Selection { prefixes: Vec::new(), patterns: Vec::new() };
    let (progress, mut intact, mut problems) = (reading_progress(), Vec::new(), 0);
    for name in progress.wrap_iter(archive.files.iter()) {
        let read = match name.is_full() {
            true => progress.suspend(|| archive.read_full(name, &nothing).map(drop)),
            false => archive.directory.read_segment(name).map(drop),
        };
        match read {
            Ok(()) => intact.push(*name),
            // A follower has removed it meanwhile.
            Err(_) if !archive.directory.path(name).exists() => {}
            Err(error) => {
                progress.suspend(|| say(&error.to_string()));
                problems += 1;
            }
        }
    }
    archive.files = intact;
    let (chains, mut previous) = (Chain::split(&archive.files), None::<Chain>);
    let newest = chains.last().map(|chain| chain.timeline());
    for &chain in &chains {
        if let Some(previous) = previous {
            let is_missing = previous.timeline() == chain.timeline();
            problems += usize::from(is_missing);
            let (first, last) = (previous.last() + 1, chain.0[0].after);
            say(&match is_missing {
                true => format!("gap: the files of revisions {first} to {last} are missing"),
                false => "gap: the history was compacted or replaced".into(),
            });
        }
        // A compaction may have ended an earlier timeline during its first full backup.
        problems += usize::from(chain.start().is_none() && Some(chain.timeline()) == newest);
        say(&chain.to_string());
        previous = Some(chain);
    }
    match problems {
        0 if chains.is_empty() => Err(archive.directory.invalid("it has no backup yet")),
        0 => Ok(()),
        _ => Err(archive.directory.invalid("the archive is damaged or incomplete")),
    }
}
