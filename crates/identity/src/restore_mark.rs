//! Whether a cluster is being restored, as a number that only rises.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

/// The restore state of a cluster. The high 32 bits are a count that rises when a restore ends. The
/// low 32 bits identify the backup whose restore blocks clients, or are 0. So a delayed request to
/// start a restore cannot undo its end.
///
/// A mark is also the identity of the run that raised it: see [`RestoreStep`](super::RestoreStep).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub struct RestoreMark(u64);

impl RestoreMark {
    /// Holds clients off until the first restore. It is below the mark of every run, so raising
    /// it again after a restore has no effect.
    pub const AWAITED: RestoreMark = RestoreMark(1);

    pub(crate) fn of(count: u32, backup: Option<NonZeroU32>) -> RestoreMark {
        RestoreMark(u64::from(count) << 32 | u64::from(backup.map_or(0, NonZeroU32::get)))
    }

    pub(crate) fn count(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Whether a write may take effect under this mark: a batch of the given run, or else a
    /// client's write or an expiry. Both protocols decide this where they order the write.
    pub fn admits(self, run: Option<RestoreMark>) -> bool {
        run.map_or(self.unfinished().is_none(), |run| run == self)
    }

    /// Why this mark does not admit a write.
    pub fn rejection(self) -> &'static str {
        match self.unfinished() {
            Some(_) if self == Self::AWAITED => crate::reasons::RESTORE_AWAITED,
            Some(_) => crate::reasons::RESTORE_UNFINISHED,
            None => crate::reasons::RESTORE_ENDED,
        }
    }

    /// The backup that is being restored, if any.
    pub fn unfinished(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0 as u32)
    }

    /// The mark while this backup is being restored.
    pub fn begin(self, backup: NonZeroU32) -> RestoreMark {
        RestoreMark(self.end().0 | u64::from(backup.get()))
    }

    /// The mark with a greater ID for the same restore. Like a start, it cannot undo the end.
    pub fn replace(self, backup: NonZeroU32) -> RestoreMark {
        self.max(RestoreMark(self.0 & !u64::from(u32::MAX) | u64::from(backup.get())))
    }

    /// The mark after the unfinished restore, if there is one.
    pub fn end(self) -> RestoreMark {
        RestoreMark(self.0.checked_next_multiple_of(1 << 32).unwrap_or(self.0))
    }
}

impl From<u64> for RestoreMark {
    fn from(number: u64) -> Self {
        RestoreMark(number)
    }
}

impl From<RestoreMark> for u64 {
    fn from(RestoreMark(number): RestoreMark) -> u64 {
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_start_and_end_raises_the_mark() {
        let mut idle = RestoreMark::default();
        for backup in [NonZeroU32::MAX, NonZeroU32::MIN] {
            let begun = idle.begin(backup);
            assert!(idle < begun && begun < begun.end() && idle.end() == idle);
            assert_eq!((begun.unfinished(), begun.end().unfinished()), (Some(backup), None));
            idle = begun.end();
        }
    }

    #[test]
    fn a_replaced_id_stays_below_the_end() {
        let begun = RestoreMark::from(3 << 32).begin(NonZeroU32::MIN);
        let replaced = begun.replace(NonZeroU32::MAX);
        assert!(begun < replaced && replaced < begun.end() && replaced.end() == begun.end());
        assert_eq!(replaced.unfinished(), Some(NonZeroU32::MAX));
    }
}
