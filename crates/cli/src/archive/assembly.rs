//! Builds a temporary backup of an archive's state at a time or revision, which an ordinary restore
//! then reads.
//!
//! An *archive* is the directory that `backup --follow` (the *follower*) keeps writing. The state
//! comes from three kinds of files in one *chain*, an unbroken sequence of files: a full backup
//! (the *base*), *segments* with the later v3 changes, and *increments* with the later changes of
//! v2 keys and users. Without increments, the v2 keys and users come from the base. The users'
//! *version* rises with each change, so a later file with the same version shows that they still
//! applied (`users.rs`).

use backup::Origin;
use os::terminal::warn;

use super::Archive;
use super::choice::Choice;
use super::increments::{Doubt, Overlay, Sequence};
use super::name::FileName;
use super::output::Output;
use super::users::{ChainEvidence, Point, StatedVersion, version_in};
use crate::backup::input::{Input, unspooled};
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::when::{Time, When};

impl Archive {
    /// Builds a backup of all data as of `when`. With `needs_users`, it fails unless the archive
    /// shows which users and roles the cluster had then.
    pub fn to_backup(&self, when: When, needs_users: bool) -> Result<Input, ControlError> {
        let mut choice = self.resolve(when)?;
        if choice.may_be_early {
            return Err(self.directory.invalid(&format!(
                "the archive ends before that time, and may lack earlier writes; to restore its \
                 end, pass --at {}",
                choice.chain.end_time().exact()
            )));
        }
        let read = &|name: &FileName| self.directory.read_increment(name);
        let sequence = Sequence::choose(choice.chain, when, Time::now(), read)?;
        if let Some(sequence) = &sequence {
            // Use only the full backups that the increments continue. The follower may have crashed
            // before it wrote the increment after the newest one.
            let count = choice.bases.partition_point(|full| sequence.follows(full));
            choice.bases = &choice.bases[..count];
        } else {
            self.check_base(&choice, when)?;
        }
        let state = self.read(&choice, when, &Selection::all())?;
        let mut base = self.open_full(&state.base)?;
        // Revision 0 means that the cluster had no v3 data.
        if state.revision == 0 {
            warn(format!("note: restoring the full backup of {}", state.base.time.exact()));
            return Ok(base);
        }
        let (overlay, users) = match &sequence {
            Some(sequence) => {
                let users = match sequence.doubt {
                    Doubt::Users => Err(self.unknown_users(sequence.held_until, None)),
                    Doubt::None | Doubt::Keys => Ok(()),
                };
                (self.overlay(sequence, &choice, &state.base)?, users)
            }
            None => {
                self.report_base(&choice, &state.base);
                let version = version_in(&mut base)?;
                (Overlay::default(), self.check_users(&choice, when, &state.base, version))
            }
        };
        let has_doubt = match users {
            Err(doubt) if needs_users => return Err(doubt),
            checked => checked.is_err(),
        };
        let Origin { cluster_id, is_protected, .. } = base.entries()?.into_origin();
        // The unknown change of users may have turned authentication on.
        let output = Output::new(cluster_id.unwrap_or_default(), is_protected || has_doubt);
        let mut output = output.map_err(unspooled)?;
        output.push_v2_and_users(&mut base, overlay)?;
        let file = output.finish(state.revision, state.keys, &state.leases).map_err(unspooled)?;
        Ok(Input { name: self.directory.root().into(), file, are_lines: false })
    }

    /// Merges the increments after `base` into one set of changes. Fails if they may lack changes
    /// of v2 keys.
    fn overlay(
        &self,
        sequence: &Sequence,
        choice: &Choice,
        base: &FileName,
    ) -> Result<Overlay, ControlError> {
        let until = sequence.held_until.exact();
        if sequence.doubt == Doubt::Keys {
            return Err(self.directory.invalid(&format!(
                "it does not show which v2 keys the cluster had at that point, because it was not \
                 following after {until}, a file is missing, or a clock was wrong. Pass --at \
                 {until}, and get later v3 changes with `gryadkactl revert --from`"
            )));
        }
        // In archive format 1, file names have no `link` to their predecessor. So increments can be
        // matched only to the chosen full backup, and not to an earlier fallback.
        let is_numbered = base.link.is_some() || base == choice.base();
        let overlay = sequence.since(base, &|name| self.directory.read_increment(name))?;
        let overlay = overlay.filter(|_| is_numbered).ok_or_else(|| {
            self.directory.invalid(&format!(
                "changes of v2 keys or users after {base} are missing; restore that file, and get \
                 later v3 changes with `gryadkactl revert --from`"
            ))
        })?;
        warn(format!(
            "note: restoring the v3 keys of revision {}; all other keys are as of {until}",
            choice.revision
        ));
        Ok(overlay)
    }

    /// Fails unless the chosen full backup is the last one before `when`. Where there are no
    /// increments, all but the v3 keys come from that file.
    fn check_base(&self, choice: &Choice, when: When) -> Result<(), ControlError> {
        let base = choice.base();
        if choice.is_base_uncertain {
            return Err(self.directory.invalid(&format!(
                "the last full backup before that time is missing, or a wrong clock hides which one \
                 it is; give a revision, or restore one of the files, such as {base}"
            )));
        } else if matches!(when, When::Current) && choice.chain.before_missing().contains(&base) {
            return Err(self.directory.invalid(&format!(
                "its newest backup is missing; to take users and all but the v3 keys from {base}, \
                 pass --at {}",
                choice.revision
            )));
        }
        Ok(())
    }

    /// Warns that only the v3 keys are as of the requested point, and the rest as of `base`.
    fn report_base(&self, choice: &Choice, base: &FileName) {
        let last = choice.chain.between(base.last, choice.revision).last();
        let is_unrecorded = |it| StatedVersion::read(&self.directory, it) == StatedVersion::Nothing;
        let rest =
            if last.is_some_and(is_unrecorded) { "users and all other" } else { "all other" };
        warn(format!(
            "note: restoring the v3 keys of revision {}; {rest} keys are as of the full backup of {}",
            choice.revision,
            base.time.exact()
        ));
    }

    /// Fails unless the users of the full backup `base`, which have this `version`, were unchanged
    /// at `when`. `base` is an earlier backup than the chosen one if the chosen one is corrupt.
    fn check_users(
        &self,
        choice: &Choice,
        when: When,
        base: &FileName,
        version: u64,
    ) -> Result<(), ControlError> {
        let stated = &|file: &FileName| StatedVersion::read(&self.directory, file);
        let (witnesses, chosen) =
            (ChainEvidence { chain: choice.chain, version, stated }, choice.base());
        // The users *held* at a point if a file from then or later shows the same version. That
        // search starts at the chosen backup, so an earlier `base` must also have the chosen one's
        // users (`held_in`).
        let held_at = |point| {
            (base == chosen || witnesses.held_in(chosen)) && witnesses.held_at(chosen, point)
        };
        if match when {
            // The backup was taken at this revision, so it needs no other evidence.
            When::Revision(revision) if revision == base.last => true,
            When::Time(time) => held_at(Point::Time(time)),
            When::Revision(_) | When::Current => held_at(Point::Revision(choice.revision)),
        } {
            return Ok(());
        }
        Err(self.unknown_users(witnesses.held_until(base), witnesses.next_full(base)))
    }

    fn unknown_users(&self, held_until: Time, next_full: Option<&FileName>) -> ControlError {
        let until = held_until.exact();
        let later = next_full.map(|next| format!(", restore the later file {next}"));
        self.directory.invalid(&format!(
            "it does not show which users and roles held at that point, because they may have \
             changed after {until}. Pass --at {until}{}, or restore the keys without users with \
             --merge, and with --allow-open if the cluster requires no logins",
            later.unwrap_or_default()
        ))
    }
}
