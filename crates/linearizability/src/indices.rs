//! Cheap checks that use only the observed indices, before the search.
//!
//! In every linearization, each index identifies one record and was produced by one change. Two
//! responses that contradict this are a violation, which the search could only prove by trying
//! all orders.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use kv::Verdict;

use super::history::{End, Operation, Seen};

/// Finds two operations that saw different records at one index, or both produced that index.
pub fn find_clash<'a>(operations: &[&'a Operation]) -> Option<(&'a Operation, &'a Operation)> {
    let mut records: HashMap<u64, (&Seen, &Operation)> = HashMap::new();
    let mut makers: HashMap<u64, &Operation> = HashMap::new();
    for operation in operations {
        let End::Returned { observation, .. } = &operation.end else { continue };
        let (before, after) = (&observation.before, &observation.after);
        for seen in [before, after] {
            let Some(index) = seen.modified_index else { continue };
            // Skip partial observations, so comparing with the first at each index is enough.
            if seen.value.is_none() || seen.created_index.is_none() {
                continue;
            }
            let (known, by) = records.entry(index).or_insert((seen, operation));
            if *known != seen {
                return Some((by, operation));
            }
        }
        let (Some(from), Some(to)) = (before.modified_index, after.modified_index) else {
            continue;
        };
        if from < to
            && let Some(other) = makers.insert(to, operation)
        {
            return Some((other, operation));
        }
    }
    None
}

/// Returns the observed indices that no operation with a known outcome produced, each with the
/// value observed at it, if any.
pub fn unclaimed(operations: &[&Operation]) -> BTreeMap<u64, Option<Bytes>> {
    let mut seen: BTreeMap<u64, Option<Bytes>> = BTreeMap::new();
    let mut made = Vec::new();
    for operation in operations {
        let End::Returned { observation, .. } = &operation.end else { continue };
        for part in [&observation.before, &observation.after] {
            if let Some(index) = part.created_index {
                seen.entry(index).or_default();
            }
            if let Some(index) = part.modified_index {
                let value = seen.entry(index).or_default();
                *value = value.take().or_else(|| part.value.clone().flatten());
            }
        }
        let (before, after) = (observation.before.modified_index, observation.after.modified_index);
        let is_done = observation.verdict == Some(Verdict::Done);
        if is_done && !operation.command.is_read() && before != after {
            made.extend(after);
        }
    }
    made.iter().for_each(|index| drop(seen.remove(index)));
    seen
}
