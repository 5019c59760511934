//! The steps that start and finish a restore, by raising the cluster's restore mark.
//!
//! A *run* is one execution of a restore, merge or import by `gryadkactl` (the *tool*), which
//! writes keys in batches. The *mark* is a cluster-wide number: a count in the high bits, and in
//! the low bits the ID of the backup whose restore blocks clients, or 0.
//!
//! Each run has a [`RestoreMark`] of its own, and its batches are applied only while that is the
//! cluster's mark. The tool names the mark that a step starts from, and the mark only rises. So a
//! step that a hung node delivers late has no effect, and a run that has ended never resumes.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::RestoreMark;

/// A change of the restore mark. It is safe to repeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum RestoreStep {
    /// Starts a run (one execution of a restore, merge or import), and ends all earlier ones.
    Start {
        /// The cluster's mark as the tool has read it, so that a delayed step has no effect.
        after: RestoreMark,
        /// The ID of the backup, which blocks clients until the run ends; `None` for a merge.
        backup: Option<NonZeroU32>,
    },
    /// Continues a run under another backup ID, which must be greater because the mark only rises.
    /// Clients stay blocked. The tool uses this to record that it found the cluster empty.
    Rename {
        /// The mark that currently identifies the run.
        run: RestoreMark,
        /// The new backup ID.
        backup: NonZeroU32,
    },
    /// Ends a run and admits clients.
    Finish {
        /// The mark that identifies the run to end.
        run: RestoreMark,
    },
}

impl RestoreStep {
    /// Replaces the run of `mark` with a new run, which blocks clients if the old one did.
    pub fn supersede(mark: RestoreMark) -> RestoreStep {
        RestoreStep::Start { after: mark, backup: mark.unfinished() }
    }

    /// The mark after this step.
    ///
    /// A run starts at the next odd count, and finishes at the even count after it. If run 1 is
    /// interrupted, its rerun starts at 3, above the count 2 that a late finish of run 1 asks for.
    /// The parity also keeps a finish distinct from the start of a merge, as neither has a backup.
    pub fn target(self) -> RestoreMark {
        match self {
            RestoreStep::Start { after, backup } => {
                RestoreMark::of(after.count().saturating_add(1) | 1, backup)
            }
            RestoreStep::Rename { run, backup } => run.replace(backup),
            RestoreStep::Finish { run } => RestoreMark::of(run.count().saturating_add(1), None),
        }
    }

    /// The mark to which a cluster at `current` must rise; `None` if the step is done or obsolete.
    pub fn raise_at(self, current: RestoreMark) -> Option<RestoreMark> {
        let is_due = match self {
            // A node that runs with `--await-restore` may have set the mark to `AWAITED` since the
            // tool read it. Start anyway.
            RestoreStep::Start { after, backup: Some(_) } if current == RestoreMark::AWAITED => {
                after <= current
            }
            RestoreStep::Start { after: from, .. }
            | RestoreStep::Rename { run: from, .. }
            | RestoreStep::Finish { run: from } => from == current,
        };
        Some(self.target()).filter(|target| is_due && *target > current)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKUPS: [Option<NonZeroU32>; 3] = [None, NonZeroU32::new(7), Some(NonZeroU32::MAX)];

    fn finish(run: RestoreMark) -> RestoreMark {
        RestoreStep::Finish { run }.target()
    }

    /// Marks of both parities, because the steps that name only a backup leave either.
    fn marks() -> impl Iterator<Item = RestoreMark> {
        (0..4).flat_map(|count| BACKUPS.map(|backup| RestoreMark::of(count, backup)))
    }

    #[test]
    fn a_start_ends_the_run_before_and_a_finish_ends_every_delayed_start() {
        for (after, backup) in marks().flat_map(|mark| BACKUPS.map(|backup| (mark, backup))) {
            let start = RestoreStep::Start { after, backup };
            let run = start.raise_at(after).unwrap();
            assert!(run.admits(Some(run)) && !run.admits(Some(after)));
            assert_eq!(run.admits(None), backup.is_none());
            assert_eq!((start.raise_at(run), start.raise_at(finish(run))), (None, None));
            assert!(finish(run).admits(None) && !finish(run).admits(Some(run)));
            for backup in BACKUPS {
                assert!(RestoreStep::Start { after, backup }.target() < finish(run));
            }
            assert!(finish(run) < RestoreStep::supersede(run).target(), "a late finish");
        }
    }

    #[test]
    fn only_a_run_that_holds_clients_off_takes_over_an_awaited_restore_unseen() {
        for backup in BACKUPS {
            let start = RestoreStep::Start { after: RestoreMark::default(), backup };
            assert_eq!(start.raise_at(RestoreMark::AWAITED).is_some(), backup.is_some());
            assert!(RestoreMark::AWAITED < start.target());
        }
    }
}
