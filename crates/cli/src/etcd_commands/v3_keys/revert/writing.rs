//! Carries out the steps of `gryadkactl v3 revert`, which puts keys back as they were. Each step is
//! a conditional write, so it is safe to retry, and never overwrites a client's concurrent change.
//!
//! A *step* is a `KeyValue` with the value to write, or with version 0 for a delete. It applies
//! only if the key still has the step's `mod_revision`. Each key gets a revision of its own,
//! because Kubernetes assumes one change per revision.

use std::cell::{Cell, RefCell};

use client::v3::{Client, Status, etcd_error};
use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{
    Compare, DeleteRangeRequest, Error, KeyValue, PutRequest, RangeRequest, RequestOp, TxnRequest,
    TxnResponse,
};
use futures::{StreamExt, future, stream};
use indicatif::ProgressBar;
use tokio::time::Instant;

use crate::error::KeyError;
use crate::etcd_commands::v3_keys::format::text;
use crate::keyspace::v3::nodes::{Nodes, is_rejection};
use crate::keyspace::v3::sorter::Keys;
use crate::keyspace::v3::spool::{detached, explain, size_bytes};
use crate::output::{key_bar, say};

const CONCURRENT_WRITES: usize = 128;
const PAGE_BYTES: usize = 1 << 20;

struct Tally {
    bar: ProgressBar,
    written: Cell<u64>,
    conflicts: Cell<u64>,
    too_large: Cell<u64>,
}

pub async fn write(nodes: &mut Nodes, steps: Keys, total: u64) -> Result<(), KeyError> {
    let bar = key_bar(total);
    let tally = Tally { bar, written: 0.into(), conflicts: 0.into(), too_large: 0.into() };
    let (mut page, mut bytes) = (Vec::new(), 0);
    for step in steps {
        let step = step.map_err(|error| KeyError::Silent(tally.stopped(&explain(error))))?;
        bytes += size_bytes(&step);
        page.push(detached(step));
        if bytes >= PAGE_BYTES {
            write_page(nodes, std::mem::take(&mut page), &tally).await?;
            bytes = 0;
        }
    }
    if !page.is_empty() {
        write_page(nodes, page, &tally).await?;
    }
    tally.bar.finish_and_clear();
    say(&format!("{} keys reverted", tally.written.get()));
    match (tally.conflicts.get(), tally.too_large.get()) {
        (0, 0) => Ok(()),
        (count, 0) => Err(KeyError::Unexpected(format!(
            "{count} keys changed during the revert, and were left alone"
        ))),
        (_, count) => Err(KeyError::Silent(format!("{count} keys were too large to write"))),
    }
}

/// Writes a page of steps. Failed steps are retried at other nodes as long as there is progress.
async fn write_page(
    nodes: &mut Nodes,
    mut steps: Vec<KeyValue>,
    tally: &Tally,
) -> Result<(), KeyError> {
    let (mut deadline, mut is_unknown) = (Instant::now() + nodes.timeout(), false);
    loop {
        let (before, failures) = (steps.len(), RefCell::new(Vec::new()));
        let connected = nodes.attempt(async |client| Ok(client.clone())).await;
        let status = match connected {
            Err(status) => status,
            Ok(client) => {
                let client = client.with_timeout(nodes.share());
                // Returns the step if it is still to be done. After a failure, no more are sent.
                let attempt = async |step: KeyValue| {
                    if !failures.borrow().is_empty() {
                        return Some(step);
                    }
                    let failure = tally.write(&client, &step).await.err();
                    failure.map(|status| failures.borrow_mut().push(status)).map(|()| step)
                };
                let left = stream::iter(steps).map(attempt).buffer_unordered(CONCURRENT_WRITES);
                steps = left.filter_map(future::ready).collect().await;
                is_unknown |= !failures.borrow().iter().all(is_rejection);
                let Some(status) = failures.take().into_iter().next() else { return Ok(()) };
                status
            }
        };
        if steps.len() < before {
            deadline = Instant::now() + nodes.timeout();
        }
        // Retry NOSPACE too: a member that discards history to make room may not have done so yet.
        let may_pass = nodes.may_retry(&status) || etcd_error(&status) == Error::NoSpace;
        if !may_pass || Instant::now() >= deadline {
            let why = tally.stopped(&nodes.describe(&status));
            return Err(if is_unknown { KeyError::Unknown(why) } else { KeyError::Silent(why) });
        }
        nodes.fail_over().await;
    }
}

impl Tally {
    /// Writes one step. An error means that the step has to be retried.
    async fn write(&self, client: &Client, step: &KeyValue) -> Result<(), Status> {
        let (count, problem) = match client.call(transaction(step)).await {
            Ok(response) if has_state_of(&response, step) => (&self.written, None),
            Ok(_) => (&self.conflicts, Some("conflict")),
            // Match only the start of the message, because the server may append its limit.
            Err(status) if status.message().starts_with(&Error::RequestTooLarge.to_string()) => {
                (&self.too_large, Some("too large"))
            }
            Err(status) => return Err(status),
        };
        count.update(|before| before + 1);
        if let Some(problem) = problem {
            self.bar.suspend(|| say(&format!("{problem}\t{}", text(&step.key))));
        }
        self.bar.inc(1);
        Ok(())
    }

    fn stopped(&self, why: &str) -> String {
        format!(
            "{why}; {} keys were reverted. To go on, repeat the command with the revision that it was reverting to",
            self.written.get()
        )
    }
}

fn transaction(KeyValue { key, value, mod_revision, version, .. }: &KeyValue) -> TxnRequest {
    let only = |request| vec![RequestOp { request: Some(request) }];
    let is_unchanged = Compare {
        key: key.clone(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(*mod_revision)),
        ..Compare::default()
    };
    let write = match version {
        0 => Request::RequestDeleteRange(DeleteRangeRequest { key: key.clone(), ..<_>::default() }),
        _ => Request::RequestPut(PutRequest {
            key: key.clone(),
            value: value.clone(),
            ..<_>::default()
        }),
    };
    let read = Request::RequestRange(RangeRequest { key: key.clone(), ..RangeRequest::default() });
    TxnRequest { compare: vec![is_unchanged], success: only(write), failure: only(read) }
}

/// Whether the key has the step's target state, perhaps from an attempt whose response was lost.
fn has_state_of(response: &TxnResponse, step: &KeyValue) -> bool {
    match response.responses.first().and_then(|it| it.response.as_ref()) {
        Some(Response::ResponseRange(found)) => match found.kvs.first() {
            Some(found) => step.version > 0 && found.value == step.value && found.lease == 0,
            None => step.version == 0,
        },
        _ => response.succeeded,
    }
}
