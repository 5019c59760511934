//! Shares long searches of the history between watchers of the same range.
//!
//! After a reconnect, many clients watch the same large range again from about the same revision.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use etcd_proto::Error;

use super::selector::Selector;
use crate::key_range::KeyRange;
use crate::read::history::Found;
use crate::read::reader::Reader;

/// How many results are kept.
const MAX_RESULTS: usize = 64;
/// A result is not cached if the start and end keys of its range total more bytes than this.
const MAX_RANGE_BYTES: usize = 4 << 10;
/// A result that would take more memory than this is not kept.
const MAX_RESULT_BYTES: usize = 128 << 10;

type Results = VecDeque<(KeyRange, Arc<Found>)>;

/// The latest results, newest first. History does not change, so they stay valid.
#[derive(Clone, Debug, Default)]
pub(super) struct Searches(Arc<Mutex<Results>>);

impl Searches {
    /// Returns the changes of a page that includes revision `from`, reusing a cached search if any.
    pub(crate) fn find(
        &self,
        reader: &Reader,
        selector: &Selector,
        from: i64,
        max_bytes: usize,
    ) -> Result<Arc<Found>, Error> {
        let range = &selector.range;
        let known = self.lock().iter().find_map(|(searched, found)| {
            (found.revisions.contains(&from) && searched == range).then(|| found.clone())
        });
        if let Some(found) = known {
            return Ok(found);
        }
        let found = Arc::new(reader.find(range, from, max_bytes)?);
        if found.was_costly
            && selector.size_bytes <= MAX_RANGE_BYTES
            && found.size_bytes() <= MAX_RESULT_BYTES
        {
            let mut results = self.lock();
            results.truncate(MAX_RESULTS - 1);
            results.push_front((range.clone(), found.clone()));
        }
        Ok(found)
    }

    fn lock(&self) -> MutexGuard<'_, Results> {
        self.0.lock().expect("nothing panics while it holds the lock")
    }
}
