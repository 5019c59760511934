//! Reads an archive: a directory of full backups, of segments with the v3 changes between them, and
//! of increments with the changes of v2 keys and users. Start at `Archive`. `catalog` groups the
//! files into *chains* (unbroken sequences of files), `choice` and `increments` pick the files that
//! a restore needs, and `assembly` turns them into a backup.
//!
//! `gryadkactl backup --follow` writes the archive (`recorder`). The commands `restore`, `v3 revert
//! --from`, `v3 history --from` and `backup --verify` read it.

mod assembly;
pub mod catalog;
mod choice;
pub mod directory;
mod increments;
pub mod name;
mod output;
mod pack;
pub(crate) mod recorder;
pub mod users;
mod verification;

use std::collections::{HashMap, HashSet};
use std::path::Path;

use backup::{Entry, Origin, Segment};
use os::terminal::warn;

use self::catalog::Chain;
use self::choice::{Choice, Chooser, NoChoice, SegmentTimes};
use self::directory::Directory;
use self::name::{FileName, Kind};
use self::users::{is_enabled_in, version_in};
pub use self::verification::{fingerprint, verify_archive};
use crate::backup::input::{HighWaterMark, Input, reading_progress, unspooled};
use crate::error::ControlError;
use crate::keyspace::v3::preview;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::Sorter;
use crate::keyspace::v3::when::{CLOCK_SKEW, Time, When};

pub struct Archive {
    directory: Directory,
    files: Vec<FileName>,
    chains: Vec<Chain>,
}

/// The v3 keys of one revision.
pub struct State {
    /// 0 if the cluster had no v3 data.
    pub revision: i64,
    pub keys: Sorter,
    /// Whether the archive may end before the requested time, so that `keys` may lack writes.
    pub may_be_early: bool,
    /// The TTL of each lease, by ID. It may include leases that had ended by `revision`.
    leases: HashMap<i64, i64>,
    /// The full backup to which the later changes were applied.
    pub base: FileName,
    /// The last increment that was written while the archive had not passed `revision`.
    increment: Option<FileName>,
}

impl Archive {
    pub fn open(path: &Path) -> Result<Archive, ControlError> {
        let directory = Directory::open(path)?;
        let mut files = directory.list()?;
        directory.packs().faults.iter().for_each(|fault| warn(format!("warning: {fault}")));
        // An idle file records that nothing had changed by its time. Ignore those dated in the
        // future: they come from a wrong clock, and would hide where the archive ends.
        let future = Time::now().plus(CLOCK_SKEW);
        files.retain(|file| file.kind != Kind::Idle || file.time <= future);
        Ok(Archive { chains: Chain::split(&files), files, directory })
    }

    /// Reads, in order, the parts of all segments that may have changes at or after `since`.
    pub fn segments_since(
        &self,
        since: Option<When>,
    ) -> impl Iterator<Item = Result<Segment, ControlError>> {
        let is_due = move |file: &&FileName| match since {
            None => true,
            Some(When::Current) => false,
            Some(When::Revision(revision)) => file.last >= revision,
            Some(When::Time(time)) => file.time >= time,
        };
        if self.chains.len() > 1 || self.chains.iter().any(|it| it.overlap().is_some()) {
            warn(
                "warning: the archive has gaps or several histories; `gryadkactl backup --verify` lists them",
            );
        }
        let mut seen = HashSet::new();
        let segments = self.chains.iter().flat_map(|chain| &chain.segments).filter(is_due);
        segments
            .filter(move |name| seen.insert(**name))
            .flat_map(|name| self.directory.read_segment(name))
    }

    /// Prints which revision a time selects, or a note if it selects none.
    pub fn explain(&self, when: When) {
        if let (When::Time(time), Err(_)) = (when, self.resolve(when)) {
            warn(format!("note: {} selects no single revision of the archive", time.with_zone()));
        }
    }

    /// The highest v2 index and v3 revision in any of the archive's files.
    pub fn ceiling(&self) -> HighWaterMark {
        let index = |full| origin(&self.directory, full).map_or(0, |origin| origin.highest_index);
        let of_fulls = self.files.iter().filter(|file| file.is_full()).map(index);
        let of_chains = self.chains.iter().filter_map(|chain| {
            chain.increments().iter().rev().find_map(|it| self.directory.read_increment(it).ok())
        });
        HighWaterMark {
            index: of_fulls.chain(of_chains.map(|it| it.index)).max().unwrap_or(0),
            revision: self.files.iter().map(|file| file.last).max().unwrap_or(0),
        }
    }

    /// Reconstructs the selected v3 keys as of `when`, verifying every file that it reads.
    pub fn state_at(&self, when: When, selection: &Selection) -> Result<State, ControlError> {
        self.read(&self.resolve(when)?, when, selection)
    }

    /// Reads the chosen full backup, or an earlier one if that is corrupt, and applies the changes
    /// up to the chosen revision.
    fn read(
        &self,
        choice: &Choice,
        when: When,
        selection: &Selection,
    ) -> Result<State, ControlError> {
        let mut bases = choice.bases.iter().rev().peekable();
        let mut state = loop {
            let base = bases.next().expect("a period starts with a full backup");
            match self.read_full(base, selection) {
                Err(ControlError::Arguments(why)) if bases.peek().is_some() => {
                    warn(format!("warning: {why}; using the full backup before it"));
                }
                state => break state?,
            }
        };
        self.check_around(choice.chain, &state.base)?;
        self.advance(&mut state, choice.chain, choice.revision, selection)?;
        state.may_be_early = choice.may_be_early;
        let increments = choice.chain.increments();
        state.increment = increments.iter().rfind(|it| it.last <= choice.revision).copied();
        if matches!(when, When::Time(_)) {
            self.preview(choice);
        }
        Ok(state)
    }

    /// Applies the chain's changes of the selected keys to `state`, up to and including `revision`.
    fn advance(
        &self,
        state: &mut State,
        chain: &Chain,
        revision: i64,
        selection: &Selection,
    ) -> Result<(), ControlError> {
        let cluster_id = self.cluster_of(&state.base)?;
        let due = state.revision + 1..=revision;
        for name in reading_progress().wrap_iter(chain.between(state.revision, revision)) {
            for part in self.directory.read_segment(name) {
                let part = part?;
                if part.cluster_id != cluster_id {
                    return Err(self.mixed(&state.base, name));
                }
                let changes = part.changes.into_iter().filter(|it| due.contains(&it.mod_revision));
                let mut selected = changes.filter(|it| selection.contains(&it.key));
                selected.try_for_each(|change| state.keys.push(change)).map_err(unspooled)?;
                state.leases.extend(part.leases);
            }
        }
        state.revision = revision;
        Ok(())
    }

    /// Shows the operator the changes on both sides of the chosen revision.
    fn preview(&self, choice: &Choice) {
        // Revision 1 is the empty cluster, so it has no change.
        for revision in choice.revision.max(2)..=choice.chain.last().min(choice.revision + 1) {
            let names = choice.chain.between(revision - 1, revision);
            let mut parts = names.flat_map(|name| self.directory.read_segment(name)).flatten();
            let part = parts.find(|part| part.last() >= revision);
            let change =
                part.iter().flat_map(|it| &it.changes).find(|it| it.mod_revision == revision);
            let time = part.as_ref().map(|it| Time(it.time_of(revision)));
            preview::show(choice.revision, revision, time, change);
        }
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
        Ok(State { revision, keys, may_be_early: false, leases, base: *base, increment: None })
    }

    /// Chooses the files and the revision for `when`, and reports the choice to the operator.
    fn resolve(&self, when: When) -> Result<Choice<'_>, ControlError> {
        let times_of = |name: &FileName| self.times_of(name);
        let chooser = Chooser { chains: &self.chains, times_of: &times_of, now: Time::now() };
        let choice = chooser.choose(when).map_err(|why| {
            if let NoChoice::Unreadable(error) = why {
                return error;
            }
            let periods =
                self.chains.iter().map(|chain| format!("\n  {chain}")).collect::<String>();
            let periods = if self.chains.is_empty() { " no backup yet" } else { &periods };
            self.directory.invalid(&format!("{why}. It has:{periods}"))
        })?;
        let revision = choice.revision;
        match when {
            _ if revision == 0 => {}
            When::Revision(_) => {}
            When::Time(time) if !choice.may_be_early => time.report(revision),
            When::Time(_) | When::Current => warn(format!(
                "note: the archive ends with revision {revision}, at {}; it lacks any later change",
                choice.chain.end_time().rounded_up().with_zone()
            )),
        }
        Ok(choice)
    }

    fn times_of(&self, name: &FileName) -> Result<SegmentTimes, ControlError> {
        let mut times = SegmentTimes::default();
        for part in self.directory.read_segment(name) {
            let part = part?;
            times.marks.extend(part.times);
            times.late_since = times.late_since.or(part.late_since_ms.map(Time));
        }
        Ok(times)
    }

    pub fn open_full(&self, full: &FileName) -> Result<Input, ControlError> {
        Input::open(&self.directory.path(full), false)
    }

    /// Whether authentication may have been enabled while the cluster had these keys.
    pub fn may_require_logins(&self, state: &State) -> Result<bool, ControlError> {
        match state.increment.map(|name| self.directory.read_increment(&name)) {
            Some(Ok(increment)) if increment.users_version.is_some_and(is_enabled_in) => Ok(true),
            Some(Err(_)) => Ok(true),
            Some(Ok(_)) | None => Ok(is_enabled_in(version_in(&mut self.open_full(&state.base)?)?)),
        }
    }

    pub fn cluster_of(&self, full: &FileName) -> Result<u64, ControlError> {
        Ok(parse_id(origin(&self.directory, full)?.cluster_id))
    }
}

/// Reads the header of a full backup.
pub fn origin(directory: &Directory, full: &FileName) -> Result<Origin, ControlError> {
    Ok(Input::open(&directory.path(full), false)?.entries()?.into_origin())
}

/// Parses the hexadecimal cluster ID in a backup's header; 0 if it is missing or not a number.
pub fn parse_id(cluster_id: Option<String>) -> u64 {
    cluster_id.and_then(|id| u64::from_str_radix(&id, 16).ok()).unwrap_or(0)
}
