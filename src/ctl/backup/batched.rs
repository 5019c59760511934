//! Restores in batches, each of which costs a Raft cluster one log entry.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::Value;

use super::input::Input;
use super::plan::Plan;
use super::writes::{Merge, Progress, RETRY_AFTER, START_TIMEOUT, TIMEOUT, Target, how_to_go_on};
use crate::backup::{Batch, Entry, Item, Loaded};
use crate::client::{Operator, OperatorError};
use crate::ctl::ControlError;
use crate::kv::Key;

/// Longer than a node works on a batch, and leaves time to try another node.
const BATCH_TIMEOUT: Duration = Duration::from_secs(20);

/// Sends entries in order, one batch at a time.
pub struct Loader {
    /// The first one is in use.
    nodes: VecDeque<Operator>,
    /// Whether it is known to belong to the target.
    is_identified: bool,
    route: String,
    merge: Option<Merge>,
    batch: Batch,
    progress: Progress,
}

impl Loader {
    /// `hold` names the backup if clients are held off.
    pub fn new(
        target: &Target,
        keys: u64,
        merge: Option<Merge>,
        hold: Option<NonZeroU32>,
    ) -> Loader {
        let nodes = target.endpoints.iter().map(|it| Operator::new(it.url()).with_pin(&target.pin));
        let keep = merge == Some(Merge::Keep);
        let hold = hold.map(|backup| format!("&backup={backup}")).unwrap_or_default();
        Loader {
            nodes: nodes.collect(),
            is_identified: false,
            route: format!("/v2/admin/restore/keys?keep={keep}{hold}"),
            merge,
            batch: Batch::default(),
            progress: Progress::new(keys),
        }
    }

    pub async fn write(mut self, input: &mut Input, plan: &Plan) -> Result<Progress, ControlError> {
        if plan.revision > 0 {
            self.push(Entry::Revision(plan.revision)).await?;
        }
        self.push_directories(plan).await?;
        for entry in input.entries()? {
            match entry? {
                Entry::Node(item) if item.value.is_some() => {
                    self.push(Entry::Node(Item { ttl: plan.ttl_of(&item), ..item })).await?;
                }
                Entry::KeyValue(pair) if pair.lease == 0 => {
                    self.push(Entry::KeyValue(pair)).await?
                }
                Entry::Node(_) | Entry::KeyValue(_) | Entry::Revision(_) | Entry::Lease { .. } => {}
            }
        }
        if !plan.leases.is_empty() {
            self.push_leased(input, plan).await?;
        }
        self.flush().await?;
        // Repairs those that expired meanwhile and were recreated by a later key.
        self.push_directories(plan).await?;
        self.flush().await?;
        Ok(self.progress)
    }

    async fn push_directories(&mut self, plan: &Plan) -> Result<(), ControlError> {
        for (name, &ttl) in &plan.directories {
            let key = Key::try_from(name.as_str()).expect("it was read as a key");
            let item = Item {
                key,
                value: None,
                ttl,
                is_lossy: false,
                created_index: 0,
                modified_index: 0,
            };
            self.push(Entry::Node(item)).await?;
        }
        Ok(())
    }

    /// Leases start as late as possible, because nobody can renew them while clients are held off.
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

    async fn push(&mut self, entry: Entry) -> Result<(), ControlError> {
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
        let response = self.post(lines.into()).await.map_err(|error| error.to_string());
        let loaded =
            response.and_then(|it| serde_json::from_value(it).map_err(|it| it.to_string()));
        let Loaded { written, skipped } = loaded
            .map_err(|why| ControlError::NotNow(format!("{why}; {}", how_to_go_on(self.merge))))?;
        self.progress.advance(keys, written);
        skipped.iter().for_each(|skipped| self.progress.skip(skipped));
        Ok(())
    }

    /// Tries the nodes in turn until one takes the batch, or there was no progress for too long.
    async fn post(&mut self, lines: Bytes) -> Result<Value, OperatorError> {
        let began = Instant::now();
        loop {
            match self.post_once(lines.clone()).await {
                Err(
                    OperatorError::Silent { .. }
                    | OperatorError::Refused { status: 408 | 429 | 503 | 504, .. },
                ) if began.elapsed() < TIMEOUT => {}
                result => return result,
            }
            self.nodes.rotate_left(1);
            self.is_identified = false;
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }

    async fn post_once(&mut self, lines: Bytes) -> Result<Value, OperatorError> {
        if !self.is_identified {
            self.is_identified = self.nodes[0].cluster_id(START_TIMEOUT).await?.is_some();
        }
        self.nodes[0].post_bytes(&self.route, lines, BATCH_TIMEOUT).await
    }
}
