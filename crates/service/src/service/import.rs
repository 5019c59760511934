//! Writes one batch of etcd v3 keys from a backup, for `POST /v2/admin/restore/keys`.
//!
//! A *run* is one execution of a restore, and its ID is a `RestoreMark`. A run either locks clients
//! out, or merges its keys into a cluster that keeps serving them. `run.admits(None)` is true in
//! the second case. `amend_audit` adds the written keys to the request's entry in the audit log.

use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{Compare, KeyValue, PutRequest, RequestOp, TxnRequest};
use identity::RestoreMark;
use kv::RequestError;
use kv::v2::Failure;
use mvcc::{Command, Import, Proposal, RequestLimits};
use raft::{LEVEL_6, MachineOutput, RestoreBatch};

use super::Service;
use crate::V3;
use crate::clients::amend_audit;

/// Each key is written by a nested transaction, whose put needs one more of the allowed operations.
const KEYS_PER_TXN: usize = RequestLimits::DEFAULT.ops - 1;

/// Options that limit what a restore may overwrite or discard.
#[derive(Clone, Copy)]
pub struct ImportMode {
    /// Whether keys that currently have a TTL or a lease are left unchanged.
    pub keeps_expiring: bool,
    /// Whether v3 keys are always written as ordinary puts, so that the history is not compacted.
    pub keeps_history: bool,
}

impl Service {
    /// Imports keys, and returns how many were written. If the restore `run` locks clients out,
    /// keys retain their revisions, which compacts the history. Otherwise, or with `keeps_history`,
    /// they are ordinary puts. The caller has checked that the feature level supports v3.
    pub async fn import(
        &self,
        run: RestoreMark,
        mut import: Import,
        mode: ImportMode,
    ) -> Result<u64, Failure> {
        let Some(v3) = self.v3().filter(|_| run.admits(None) || mode.keeps_history) else {
            amend_audit(|entry| entry.plan_writes(import.kvs.iter().map(|kv| &kv.key)));
            return self.restore_v3(run, proposal(&Command::Import(import))?).await;
        };
        // Only the leases stay in `import`. The revision floor and the keys are sent separately.
        let mut kvs = std::mem::take(&mut import.kvs);
        let (revision_floor, replace) =
            (std::mem::take(&mut import.revision_floor), import.replace);
        if !import.leases.is_empty() {
            self.restore_v3(run, proposal(&Command::Import(import))?).await?;
        }
        let state = v3.replica().state();
        // Make later revisions exceed the floor. `Command::Floor` does that without a compaction,
        // but needs a cluster whose members all support it (feature level 6).
        if revision_floor > 0 && state.feature_level() >= LEVEL_6 {
            self.restore_v3(run, proposal(&Command::Floor(revision_floor))?).await?;
        }
        // Skip keys whose lease has expired. That cannot happen while clients are locked out.
        if run.admits(None) {
            let reader = state.try_v3()?;
            kvs.retain(|kv| kv.lease == 0 || reader.lease(kv.lease).is_some());
        }
        let condition = match replace {
            true => mode.keeps_expiring.then_some(Condition::HasNoLease),
            false => Some(Condition::IsAbsent),
        };
        let mut written = 0;
        // Give each leased key its own revision, or two lock keys could both hold the same lock.
        for group in kvs.chunk_by(|one, next| one.lease == 0 && next.lease == 0) {
            for part in group.chunks(KEYS_PER_TXN) {
                written += self.put_all(&v3, run, part, condition).await?;
            }
        }
        Ok(written)
    }

    /// Writes the keys that meet the condition in one revision, and returns their number.
    async fn put_all(
        &self,
        v3: &V3,
        run: RestoreMark,
        kvs: &[KeyValue],
        condition: Option<Condition>,
    ) -> Result<u64, Failure> {
        let success = kvs.iter().map(|kv| put(kv, condition)).collect();
        let txn = TxnRequest { success, ..TxnRequest::default() };
        let proposal = v3.signed(&proposal(&Command::Txn(txn.clone()))?);
        let admission = self.admitter.admit(proposal.size_bytes()).await?;
        amend_audit(|entry| entry.plan_writes(kvs.iter().map(|kv| &kv.key)));
        let restored = v3.raft().restore(run, RestoreBatch::V3(proposal), admission).await?;
        let output = match restored.value {
            MachineOutput::V3(output) => {
                output.map_err(|it| RequestError::Failed(it.to_string()))?
            }
            other => {
                return Err(RequestError::Unknown(format!("unexpected output: {other:?}")).into());
            }
        };
        let reader = v3.replica().state().try_v3()?;
        amend_audit(|entry| {
            entry.revision = Some(output.revision);
            let Ok(response) = reader.txn_response(&txn, &output) else { return };
            let written = kvs.iter().zip(response.responses).filter(|(_, result)| {
                matches!(&result.response, Some(Response::ResponseTxn(it)) if it.succeeded)
            });
            entry.confirm_writes(written.map(|(kv, _)| &kv.key));
        });
        Ok(output.nested_successes())
    }

    /// Commits one command of the restore `run`, and returns how many keys it imported.
    async fn restore_v3(&self, run: RestoreMark, proposal: Proposal) -> Result<u64, Failure> {
        let admission = self.admitter.admit(proposal.size_bytes()).await?;
        Ok(self.keyspace().import(run, proposal, admission).await?.value)
    }
}

fn proposal(command: &Command) -> Result<Proposal, RequestError> {
    Proposal::within(command, RequestLimits::HIGHEST)
        .map_err(|it| RequestError::Failed(it.to_string()))
}

#[derive(Clone, Copy)]
enum Condition {
    IsAbsent,
    /// The key has no lease, or does not exist.
    HasNoLease,
}

/// A transaction that succeeds if it writes the key.
fn put(KeyValue { key, value, lease, .. }: &KeyValue, condition: Option<Condition>) -> RequestOp {
    let operation = |request| RequestOp { request: Some(request) };
    let put =
        PutRequest { key: key.clone(), value: value.clone(), lease: *lease, ..<_>::default() };
    let compare = condition.map(|condition| {
        let (target, value) = match condition {
            Condition::IsAbsent => (CompareTarget::Version, TargetUnion::Version(0)),
            Condition::HasNoLease => (CompareTarget::Lease, TargetUnion::Lease(0)),
        };
        Compare {
            key: key.clone(),
            target: target.into(),
            target_union: Some(value),
            ..Compare::default()
        }
    });
    operation(Request::RequestTxn(TxnRequest {
        compare: Vec::from_iter(compare),
        success: vec![operation(Request::RequestPut(put))],
        failure: Vec::new(),
    }))
}
