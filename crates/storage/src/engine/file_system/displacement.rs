//! Notices that an open log is *displaced*: its directory or its files are no longer at their path,
//! because they were deleted, moved, replaced or hidden by a mount. The next start would not find
//! what is written then, so the log's owner must stop acknowledging writes.
//!
//! A displaced log does not fail, because its open files may be the only copy of the data. It
//! serves reads, completes the writes in flight, and pauses its maintenance. It is in place again
//! once the directory is back.
//!
//! A node whose directory is gone stores no writes, but still passes `/livez`, so that nothing
//! restarts it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shows whether a log is displaced.
#[derive(Clone, Debug, Default)]
pub struct Displacement(Arc<AtomicBool>);

impl Displacement {
    /// Whether the log is displaced, as of the latest check, which is at most a second old.
    pub fn is_displaced(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn set(&self, is_displaced: bool) {
        self.0.store(is_displaced, Ordering::Release);
    }
}

/// The results of the periodic checks so far.
#[derive(Default)]
pub struct DirectoryChecks {
    was_missing: bool,
}

impl DirectoryChecks {
    /// Takes the result of a check, and returns whether the log is displaced, if that is certain.
    /// It takes two checks in a row, because a path is briefly missing while a link is replaced.
    pub fn judge(&mut self, is_in_place: Option<bool>) -> Option<bool> {
        let is_missing = !is_in_place?;
        let was_missing = std::mem::replace(&mut self.was_missing, is_missing);
        (was_missing || !is_missing).then_some(is_missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Change, Durability, Log, RealDirectory};

    #[test]
    fn a_deleted_log_takes_one_more_segment_of_writes_and_stays_readable() {
        let root = tempfile::tempdir().unwrap();
        let directory = RealDirectory::at(root.path()).unwrap();
        let log = Log::open(directory, 64 << 10, 1).unwrap().0.with_worker().unwrap();
        let put = |number: u8| {
            let change = Change::Put { space: 0, key: &[number], value: &[number; 20_000] };
            log.commit(&[change], Durability::Now)
        };
        put(0).unwrap();
        assert!(log.is_in_place().unwrap() && !log.displacement().is_displaced());
        // The worker may add a file meanwhile.
        while std::fs::remove_dir_all(root.path()).is_err() {}
        let count = (1..100).find(|number| put(*number).is_err()).expect("memory is bounded");
        assert!(count > 3 && log.displacement().is_displaced(), "{count}");
        for number in 0..count {
            assert_eq!(log.get(0, &[number]).unwrap(), Some(vec![number; 20_000].into()));
        }
    }

    #[test]
    fn one_miss_or_an_error_changes_nothing() {
        let mut sightings = DirectoryChecks::default();
        for (is_in_place, is_displaced) in [
            (Some(false), None),
            (Some(true), Some(false)),
            (None, None),
            (None, None),
            (Some(false), None),
            (Some(false), Some(true)),
            (None, None),
            (Some(true), Some(false)),
        ] {
            assert_eq!(sightings.judge(is_in_place), is_displaced);
        }
    }
}
