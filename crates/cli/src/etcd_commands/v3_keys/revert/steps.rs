//! Plans the writes (*steps*) of `gryadkactl v3 revert`, which puts keys back as they were. `Plan`
//! merges two streams in key order, the past keys and the present ones, so neither must fit in
//! memory. With `keeps_after`, keys that were written or deleted after that revision are left
//! alone.

use std::io;
use std::iter::Peekable;

use etcd_proto::KeyValue;

use crate::capacity::Growth;
use crate::etcd_commands::v3_keys::format::text;
use crate::keyspace::v3::sorter::{Keys, Sorter};
use crate::output::say;

#[derive(Default)]
pub struct Counts {
    pub creations: u64,
    pub changes: u64,
    pub deletions: u64,
    /// Keys that differ, but are left alone because of a lease.
    pub leased: u64,
    /// The selected keys that exist now or existed then.
    pub matches: u64,
    pub growth: Growth,
}

impl Counts {
    pub(crate) fn total(&self) -> u64 {
        self.creations + self.changes + self.deletions
    }
}

#[derive(Debug, PartialEq)]
enum Decision {
    Keep,
    Leased,
    Create,
    Change,
    Delete,
}

/// Decides how to revert one key. A leased key is a lock or a registration, so it is left alone:
/// only its owner may create or remove it.
fn decide(
    past: Option<&KeyValue>,
    present: Option<&KeyValue>,
    keeps_after: Option<i64>,
) -> Decision {
    match (past, present) {
        (Some(past), Some(now)) if (&past.value, past.lease) == (&now.value, now.lease) => {
            Decision::Keep
        }
        (_, Some(now)) if keeps_after.is_some_and(|revision| now.mod_revision > revision) => {
            Decision::Keep
        }
        _ if past.iter().chain(&present).any(|pair| pair.lease != 0) => Decision::Leased,
        (Some(_), None) => Decision::Create,
        (Some(_), Some(_)) => Decision::Change,
        (None, _) => Decision::Delete,
    }
}

/// Prints and saves the steps. Each step is the past state of a key, with version 0 if it did not
/// exist, and with the `mod_revision` that the key must still have.
pub struct Plan {
    past: Peekable<Keys>,
    keeps_after: Option<i64>,
    /// The keys that existed at the revision `keeps_after`; empty if no deletion is to be kept.
    /// Such a key that is missing now was deleted later, and stays deleted. `None` if they are
    /// unknown, so that no deleted key comes back.
    kept: Option<Peekable<Keys>>,
    /// The planned writes. To sort them, each key is prefixed with its past create revision, or
    /// with 0 for a deletion.
    steps: Sorter,
    counts: Counts,
}

impl Plan {
    pub fn new(past: Keys, keeps_after: Option<i64>, kept: Option<Keys>) -> Plan {
        let (past, kept, steps) =
            (past.peekable(), kept.map(Iterator::peekable), Sorter::default());
        Plan { past, keeps_after, kept, steps, counts: Counts::default() }
    }

    /// Plans the writes up to and including the key `present`. Call it in key order.
    pub(crate) fn compare(&mut self, present: KeyValue) -> io::Result<()> {
        let is_due =
            |past: &io::Result<KeyValue>| !past.as_ref().is_ok_and(|it| it.key > present.key);
        while let Some(past) = self.past.next_if(is_due).transpose()? {
            if past.key == present.key {
                return self.add(Some(past), Some(present));
            }
            self.add(Some(past), None)?;
        }
        self.add(None, Some(present))
    }

    /// Returns the steps in the order in which their keys were created, and the counts. So a
    /// Kubernetes owner precedes its dependents, which would be garbage-collected without it.
    pub fn finish(mut self) -> io::Result<(Keys, Counts)> {
        while let Some(past) = self.past.next() {
            self.add(Some(past?), None)?;
        }
        let unwrap = |step: KeyValue| {
            let version = i64::from(step.create_revision > 0);
            KeyValue { key: step.key.slice(size_of::<i64>()..), version, ..step }
        };
        Ok((Box::new(self.steps.finish()?.map(move |step| step.map(unwrap))), self.counts))
    }

    /// Whether a key may have existed at the revision `keeps_after`. Call it in key order.
    fn existed_at_limit(&mut self, key: &[u8]) -> io::Result<bool> {
        let Some(all) = &mut self.kept else { return Ok(true) };
        let is_due = |kept: &io::Result<KeyValue>| !kept.as_ref().is_ok_and(|it| it.key > key);
        while let Some(kept) = all.next_if(is_due).transpose()? {
            if kept.key == key {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn add(&mut self, past: Option<KeyValue>, present: Option<KeyValue>) -> io::Result<()> {
        self.counts.matches += 1;
        if let (Some(past), None) = (&past, &present)
            && self.existed_at_limit(&past.key)?
        {
            return Ok(());
        }
        let (verb, count) = match decide(past.as_ref(), present.as_ref(), self.keeps_after) {
            Decision::Keep => return Ok(()),
            Decision::Leased => {
                self.counts.leased += 1;
                return Ok(());
            }
            Decision::Create => ("create", &mut self.counts.creations),
            Decision::Change => ("change", &mut self.counts.changes),
            Decision::Delete => ("delete", &mut self.counts.deletions),
        };
        *count += 1;
        self.counts.growth.add(present.as_ref(), past.as_ref());
        let KeyValue { key, mod_revision, .. } = present.unwrap_or_default();
        let past = past.unwrap_or(KeyValue { key, ..KeyValue::default() });
        say(&format!("{verb}\t{}", text(&past.key)));
        let key = [&past.create_revision.to_be_bytes(), &past.key[..]].concat().into();
        // The `Sorter` drops version 0, so a deletion gets that version only in `finish`.
        self.steps.push(KeyValue { key, mod_revision, version: 1, ..past })
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::{Change, Create, Delete, Keep, Leased};
    use super::*;

    #[test]
    fn keys_with_leases_are_never_written() {
        let key = |value: &'static str, lease| KeyValue {
            value: value.into(),
            lease,
            mod_revision: 5,
            ..<_>::default()
        };
        let (old, new, lock) = (&key("old", 0), &key("new", 0), &key("old", 7));
        for (past, present, expected) in [
            (Some(old), Some(old), [Keep, Keep]),
            (Some(old), Some(new), [Change, Keep]),
            (Some(old), None, [Create, Create]),
            (None, Some(new), [Delete, Keep]),
            (Some(lock), Some(lock), [Keep, Keep]),
            (Some(lock), None, [Leased, Leased]),
            (Some(lock), Some(new), [Leased, Keep]),
            (Some(old), Some(lock), [Leased, Keep]),
            (None, Some(lock), [Leased, Keep]),
        ] {
            for limits in [[None, Some(0)], [Some(5), Some(4)]] {
                let found = limits.map(|it| decide(past, present, it));
                assert_eq!(found, expected, "{past:?} {present:?} {limits:?}");
            }
        }
    }
}
