//! Whether a cluster is being restored, as a number that only rises.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

/// The high half counts the restores that have ended. The low half identifies the backup of the
/// unfinished one, or is 0. So a delayed start cannot undo an end.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub struct RestoreMark(u64);

impl RestoreMark {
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
