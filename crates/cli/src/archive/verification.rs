//! `gryadkactl backup --verify` for an archive: checks that its files are intact and complete, and
//! belong to one history. A *chain* is a sequence of files without a gap. A *timeline* is an
//! unbroken series of revisions, so it should be a single chain.
//!
//! File names normally have *links*, the IDs of their predecessors. Files of the older format 1
//! have none, so their contents must show that they belong together: the changes after one full
//! backup have to lead to the keys of the next. A restore runs that check too (`check_around`).

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;

use etcd_proto::KeyValue;

use super::Archive;
use super::catalog::{BlindSpan, Chain};
use super::name::{FileName, Kind};
use crate::backup::input::{reading_progress, unspooled};
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;
use crate::output::say;

/// Hashes a key-value pair. The XOR of all hashes identifies a keyspace, within one process only.
pub fn fingerprint(pair: &KeyValue) -> u64 {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    hasher.hash_one((&pair.key, &pair.value, pair.mod_revision))
}

/// Reads every file, and prints the periods that can be restored and the gaps between them.
pub fn verify_archive(path: &Path) -> Result<(), ControlError> {
    let archive = Archive::open(path)?;
    let progress = reading_progress();
    let mut intact = Vec::new();
    let mut clusters = HashMap::new();
    let mut is_sound = true;
    let mut report = |problem: String| {
        progress.suspend(|| say(&problem));
        is_sound = false;
    };
    archive.directory.packs().faults.iter().cloned().for_each(&mut report);
    for name in progress.wrap_iter(archive.files.iter()) {
        match progress.suspend(|| archive.check_file(name)) {
            Ok(cluster_id) => {
                intact.push(*name);
                clusters.extend(cluster_id.map(|id| (*name, id)));
            }
            // A running `backup --follow` has deleted the file since the directory was listed.
            Err(_) if archive.directory.lacks(name) => {}
            Err(error) => report(error.to_string()),
        }
    }
    progress.finish_and_clear();
    intact.retain(|name| !archive.directory.lacks(name));
    let chains = Chain::split(&intact);
    for (at, chain) in chains.iter().enumerate() {
        match chains[..at].last() {
            Some(previous) if previous.conflicts_with(chain) => report(format!(
                "gap: {} and {} are of different histories",
                previous.tip(),
                chain.tip()
            )),
            Some(previous) if previous.timeline() == chain.timeline() => report(format!(
                "gap: the files of revisions {} to {} are missing",
                previous.last() + 1,
                chain.first().after
            )),
            Some(_) => say("gap: the history was compacted or replaced"),
            None => {}
        }
        let is_foreign = |it: &&FileName| {
            clusters.get(*it).is_some_and(|id| Some(id) != clusters.get(chain.first()))
        };
        if let Some(foreign) = chain.files().find(is_foreign) {
            report(archive.mixed(chain.first(), foreign).to_string());
        } else if let Err(error) = archive.check_unlinked(chain, &chain.fulls) {
            report(error.to_string());
        }
        for backup in chain.before_missing() {
            report(format!("the full backup or increment after {backup} is missing"));
        }
        archive.list_unknown_users(chain);
        // Only the newest timeline must have a full backup. A compaction may have ended an earlier
        // timeline before its first full backup was complete.
        match chain.start().is_none()
            && chains.last().map(Chain::timeline) == Some(chain.timeline())
        {
            true => report(chain.to_string()),
            false => say(&chain.to_string()),
        }
    }
    let why = match is_sound {
        true if chains.is_empty() => "it has no backup yet",
        true => return Ok(()),
        false => "the archive is damaged or incomplete, or has several histories",
    };
    Err(archive.directory.invalid(why))
}

impl Archive {
    /// Prints the spans in which the users and roles are unknown: they changed at some time between
    /// the last check and the increment (a file of such changes) that recorded it.
    fn list_unknown_users(&self, chain: &Chain) {
        let mut since = None;
        for BlindSpan { start, end, next } in chain.blind_spans() {
            let start = *since.get_or_insert(start);
            // A full backup does not end the span.
            let Some(increment) = next.filter(|it| it.kind == Kind::Increment) else { continue };
            since = None;
            if self.directory.read_increment(increment).is_ok_and(|it| it.has_users) {
                say(&format!("unknown users from {start} to {}", end.rounded_up()));
            }
        }
    }

    /// Reads a file to verify it, and returns its cluster ID if it has one.
    fn check_file(&self, name: &FileName) -> Result<Option<u64>, ControlError> {
        let nothing = Selection { prefixes: Vec::new(), ..Selection::all() };
        match name.kind {
            Kind::Full => {
                self.read_full(name, &nothing).and_then(|_| self.cluster_of(name)).map(Some)
            }
            Kind::Segment => self
                .directory
                .read_segment(name)
                .try_fold(None, |_, part| Ok(Some(part?.cluster_id))),
            Kind::Increment => self.directory.read_increment(name).map(|_| None),
            Kind::Idle => Ok(None),
        }
    }

    /// Fails if a full backup of format 1 contradicts the files before or after it.
    pub(super) fn check_around(&self, chain: &Chain, base: &FileName) -> Result<(), ControlError> {
        let Some(at) = chain.fulls.iter().position(|it| it == base && it.link.is_none()) else {
            return Ok(());
        };
        let neighbours = at.saturating_sub(1)..chain.fulls.len().min(at + 2);
        self.check_unlinked(chain, &chain.fulls[neighbours])
    }

    fn check_unlinked(&self, chain: &Chain, fulls: &[FileName]) -> Result<(), ControlError> {
        if let Some(pair) = chain.overlap() {
            return Err(self.mixed(&pair[0], &pair[1]));
        }
        for pair in fulls.windows(2).filter(|pair| pair[0].link.is_none()) {
            let summary =
                |full| Ok((self.cluster_of(full)?, self.digest(chain, full, pair[1].last)?));
            match summary(&pair[0]).and_then(|first| Ok(first == summary(&pair[1])?)) {
                Ok(false) => return Err(self.mixed(&pair[0], &pair[1])),
                // Ignore a corrupt file here. The error is reported if a restore needs that file.
                Ok(true) | Err(ControlError::Arguments(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn digest(&self, chain: &Chain, base: &FileName, revision: i64) -> Result<u64, ControlError> {
        let mut state = self.read_full(base, &Selection::all())?;
        self.advance(&mut state, chain, revision, &Selection::all())?;
        let mut keys = state.keys.finish().map_err(unspooled)?;
        keys.try_fold(0, |digest, pair| Ok(digest ^ fingerprint(&pair.map_err(unspooled)?)))
    }

    /// The error for two files that come from different histories.
    pub(super) fn mixed(&self, one: &FileName, other: &FileName) -> ControlError {
        self.directory.invalid(&format!(
            "{one} and {other} are of different histories; move the files of one history away"
        ))
    }
}
