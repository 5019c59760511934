//! `restore --dry-run`: lists what a restore would do to each key.

use backup::{Batch, Entry};

use super::current_keys::{CurrentKey, Lookup};
use super::plan::Plan;
use super::writes::Merge;
use crate::backup::input::Input;
use crate::error::ControlError;
use crate::output::say;

#[derive(Default)]
pub struct Preview {
    /// Reads the cluster's current keys; `None` if the cluster is known to be empty.
    lookup: Option<Lookup>,
    keeps_all: bool,
    keeps_expiring: bool,
    creations: u64,
    changes: u64,
    equal: u64,
    kept: u64,
}

impl Preview {
    pub fn new(lookup: Option<Lookup>, merge: Option<Merge>, keeps_expiring: bool) -> Preview {
        let keeps_all = merge == Some(Merge::Keep);
        Preview { lookup, keeps_all, keeps_expiring, ..Preview::default() }
    }

    pub async fn print(mut self, input: &mut Input, plan: &Plan) -> Result<(), ControlError> {
        let mut batch = Batch::default();
        for entry in input.entries()? {
            let entry = entry?;
            let is_leased = matches!(&entry, Entry::KeyValue(pair) if pair.lease != 0);
            if entry.is_key()
                && plan.selects(&entry)
                && !(is_leased && plan.leases.is_empty())
                && let Some(full) = batch.push(entry)
            {
                self.list(full).await?;
            }
        }
        self.list(batch).await?;
        if plan.users.entries().next().is_some() {
            let state = if plan.users.is_enabled() { "enabled" } else { "disabled" };
            say(&format!("would restore the users and roles, with authentication {state}"));
        }
        let Preview { creations, changes, equal, kept, .. } = self;
        say(&format!(
            "would create {creations}, change {changes} and keep {kept} keys, and rewrite {equal} \
             with the same value; nothing was written"
        ));
        Ok(())
    }

    async fn list(&mut self, batch: Batch) -> Result<(), ControlError> {
        let entries = batch.into_entries();
        let found = match &mut self.lookup {
            Some(lookup) => lookup.find(&entries).await?,
            None => vec![CurrentKey::Absent; entries.len()],
        };
        for (entry, present) in entries.iter().zip(found) {
            let (verb, count) = match present {
                CurrentKey::Absent => (Some("create"), &mut self.creations),
                _ if self.keeps_all => (None, &mut self.kept),
                CurrentKey::Expiring if self.keeps_expiring => (Some("has TTL"), &mut self.kept),
                CurrentKey::Permanent { has_same_value: true } => (None, &mut self.equal),
                CurrentKey::Permanent { .. } | CurrentKey::Expiring => {
                    (Some("change"), &mut self.changes)
                }
            };
            *count += 1;
            if let Some((verb, (keyspace, key))) = verb.zip(name_of(entry)) {
                say(&format!("{verb}\t{keyspace}\t{}", key.escape_ascii()));
            }
        }
        Ok(())
    }
}

fn name_of(entry: &Entry) -> Option<(&'static str, &[u8])> {
    match entry {
        Entry::Node(item) => Some(("v2", item.key.as_str().as_bytes())),
        Entry::KeyValue(pair) => Some(("v3", &pair.key)),
        _ => None,
    }
}
