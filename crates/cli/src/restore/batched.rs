//! Restores in batches, each of which costs a Raft cluster one log entry. `Loader::write` sends the
//! users, the directories, the keys without a lease, and then the leases with their keys.
//!
//! The `Plan` is a summary of the backup, and the `Run` sends the batches and retries them. An
//! `Entry::Node` is a v2 key, or a v2 directory if it has no value, and an `Entry::KeyValue` is a
//! v3 key.

use backup::{Batch, Entry, Item, Loaded};
use kv::Key;

use super::plan::Plan;
use super::run::Run;
use super::writes::{Merge, Progress, how_to_go_on};
use crate::backup::input::Input;
use crate::error::ControlError;

/// Sends entries in order, one batch at a time.
pub struct Loader<'a> {
    run: &'a mut Run,
    /// Whether keys that exist in the cluster are kept rather than overwritten.
    keep: bool,
    /// The advice on how to resume, which is appended to error messages.
    pub how_to_go_on: &'static str,
    batch: Batch,
    progress: Progress,
}

impl<'a> Loader<'a> {
    pub fn new(run: &'a mut Run, keys: u64, merge: Option<Merge>) -> Self {
        Loader {
            run,
            keep: merge == Some(Merge::Keep),
            how_to_go_on: how_to_go_on(merge),
            batch: Batch::default(),
            progress: Progress::new(keys),
        }
    }

    pub async fn write(mut self, input: &mut Input, plan: &Plan) -> Result<Progress, ControlError> {
        for entry in plan.users.entries() {
            self.push(entry).await?;
        }
        self.flush().await?;
        // Revision 0 means that there is no v3 data to restore.
        if plan.revision > 0 {
            self.push(Entry::Revision(plan.revision)).await?;
        }
        self.push_directories(plan).await?;
        for entry in input.entries()? {
            match entry? {
                entry if !plan.selects(&entry) => {}
                Entry::Node(mut item) if item.value.is_some() => {
                    item.ttl = plan.ttl_of(&item);
                    self.push(Entry::Node(item)).await?;
                }
                Entry::KeyValue(pair) if pair.lease == 0 => {
                    self.push(Entry::KeyValue(pair)).await?
                }
                Entry::Node(_) | Entry::KeyValue(_) | Entry::Revision(_) | Entry::Lease { .. } => {}
                Entry::User(_) | Entry::Role(_) | Entry::Auth { .. } => {}
            }
        }
        if !plan.leases.is_empty() {
            self.push_leased(input, plan).await?;
        }
        self.flush().await?;
        // Send the directories again: one may have expired, and been recreated without a TTL.
        self.push_directories(plan).await?;
        self.finish().await
    }

    pub async fn finish(mut self) -> Result<Progress, ControlError> {
        self.flush().await?;
        Ok(self.progress)
    }

    async fn push_directories(&mut self, plan: &Plan) -> Result<(), ControlError> {
        for (name, &ttl) in &plan.directories {
            let key = Key::try_from(name.as_str()).expect("it was read as a key");
            let item = Item::new(key, None, ttl);
            self.push(Entry::Node(item)).await?;
        }
        Ok(())
    }

    /// Sends the leases and their keys. They go last, because clients cannot renew a lease while
    /// the restore blocks their requests.
    async fn push_leased(&mut self, input: &mut Input, plan: &Plan) -> Result<(), ControlError> {
        let mut leases = plan.leases.clone();
        for entry in input.entries()? {
            if let Entry::KeyValue(pair) = entry?
                && pair.lease != 0
            {
                if let Some((id, ttl_seconds)) = leases.remove_entry(&pair.lease) {
                    self.push(Entry::Lease { id, ttl_seconds }).await?;
                }
                self.push(Entry::KeyValue(pair)).await?;
            }
        }
        for (id, ttl_seconds) in leases {
            self.push(Entry::Lease { id, ttl_seconds }).await?;
        }
        Ok(())
    }

    pub async fn push(&mut self, entry: Entry) -> Result<(), ControlError> {
        let Some(full) = self.batch.push(entry) else { return Ok(()) };
        // Boxed to keep the future of each entry small.
        Box::pin(self.send(full)).await
    }

    async fn flush(&mut self) -> Result<(), ControlError> {
        let batch = std::mem::take(&mut self.batch);
        self.send(batch).await
    }

    async fn send(&mut self, batch: Batch) -> Result<(), ControlError> {
        let (mut lines, mut keys) = (Vec::new(), 0);
        for entry in batch.into_entries() {
            keys += u64::from(entry.is_key());
            entry.write_line(&mut lines);
        }
        if lines.is_empty() {
            return Ok(());
        }
        let response = self.run.load(self.keep, lines.into()).await.map_err(|it| it.to_string());
        let loaded =
            response.and_then(|it| serde_json::from_value(it).map_err(|it| it.to_string()));
        let Loaded { written, skipped } = loaded.map_err(|why| {
            // This batch may have had no effect, but earlier ones had.
            let why = why.replace(kv::NO_EFFECT, "");
            ControlError::NotNow(format!("{why}; {}", self.how_to_go_on))
        })?;
        self.progress.advance(keys, written);
        skipped.iter().for_each(|skipped| self.progress.skip(skipped));
        Ok(())
    }
}
