//! The *restore mark*: a cluster-wide number that only rises, and says if a restore is running.
//!
//! While a restore is unfinished, it *blocks clients*: their writes are rejected and no key
//! expires. A *run* is one execution of a restore, merge or import, which writes keys in batches.

use std::num::NonZeroU32;

use derive_more::From;
use serde::{Deserialize, Serialize};

/// The restore state of a cluster. The high 32 bits are a count that rises when a restore ends. The
/// low 32 bits identify the backup whose restore blocks clients, or are 0. So a delayed request to
/// start a restore cannot undo its end.
///
/// The mark that a run sets also serves as that run's ID ([`RestoreStep`](crate::RestoreStep)).
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, From, Serialize, Deserialize,
)]
pub struct RestoreMark(u64);

impl RestoreMark {
    /// The mark of a cluster that blocks clients until its first restore (`--await-restore`). It is
    /// below the mark of every restore, so requesting it again afterwards has no effect.
    pub const AWAITED: RestoreMark = RestoreMark(1);
    /// The error message for a batch of a restore that is no longer the current one.
    pub const ENDED: &str = "this restore has ended, or another has begun";

    pub(crate) fn of(count: u32, backup: Option<NonZeroU32>) -> RestoreMark {
        RestoreMark(u64::from(count) << 32 | u64::from(backup.map_or(0, NonZeroU32::get)))
    }

    pub(crate) fn count(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Whether a write may take effect. A restore's batch passes its `run`, which must equal this
    /// mark. A client's write or an expiry passes `None`, and is rejected while a restore is
    /// unfinished. Both protocols check this where they order the write.
    pub fn admits(self, run: Option<RestoreMark>) -> bool {
        run.map_or(self.unfinished().is_none(), |run| run == self)
    }

    /// The error message for a write that this restore state rejects.
    pub fn rejection(self) -> &'static str {
        match self.unfinished() {
            Some(_) if self == Self::AWAITED => {
                "a restore is awaited (--await-restore); run `gryadkactl restore`, or `gryadkactl \
                 abort-restore` to serve without one"
            }
            Some(_) => {
                "a restore is unfinished; if it was interrupted, run `gryadkactl restore` again \
                 with the same file, or `gryadkactl abort-restore`"
            }
            None => Self::ENDED,
        }
    }

    /// The ID of the backup whose restore blocks clients, if any.
    pub fn unfinished(self) -> Option<NonZeroU32> {
        NonZeroU32::new(self.0 as u32)
    }

    /// The mark that continues this restore under the ID `backup`, if that ID is greater. The high
    /// 32 bits stay the same, so a delayed request cannot undo the restore's end.
    pub(crate) fn replace(self, backup: NonZeroU32) -> RestoreMark {
        self.max(RestoreMark(self.0 & !u64::from(u32::MAX) | u64::from(backup.get())))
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
    fn a_replaced_id_stays_below_the_end() {
        let begun = RestoreMark::of(3, Some(NonZeroU32::MIN));
        let replaced = begun.replace(NonZeroU32::MAX);
        assert!(begun < replaced && replaced < RestoreMark::of(4, None));
        assert_eq!(replaced.unfinished(), Some(NonZeroU32::MAX));
    }
}
