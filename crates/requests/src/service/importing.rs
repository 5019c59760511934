//! The v3 keys of a restore.

use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::{Compare, KeyValue, PutRequest, RequestOp, TxnRequest};
use identity::RestoreMark;
use kv::Refusal;
use kv::v2::Failure;
use mvcc::{Command, Import, Proposal, RequestLimits};
use raft::LEVEL_6;

use super::Service;

/// Nested transactions share the default limit with their parent.
const KEYS_PER_TXN: usize = RequestLimits::DEFAULT.ops - 1;

impl Service {
    /// Returns the number of written keys. While clients are held off, the keys retain their
    /// revisions, which compacts. Otherwise they are ordinary writes. The caller has checked that
    /// the feature level has v3.
    #[doc(hidden)]
    pub async fn import(&self, run: RestoreMark, mut import: Import) -> Result<u64, Failure> {
        let Some(v3) = self.v3().filter(|_| run.admits(None)) else {
            return self.restore_v3(run, proposal(&Command::Import(import))?).await;
        };
        let mut kvs = std::mem::take(&mut import.kvs);
        let (revision_floor, replace) =
            (std::mem::take(&mut import.revision_floor), import.replace);
        if !import.leases.is_empty() {
            self.restore_v3(run, proposal(&Command::Import(import))?).await?;
        }
        let state = v3.replica().state();
        if revision_floor > 0 && state.feature_level() >= LEVEL_6 {
            self.restore_v3(run, proposal(&Command::Floor(revision_floor))?).await?;
        }
        let reader = state.try_v3()?;
        kvs.retain(|kv| kv.lease == 0 || reader.lease(kv.lease).is_some());
        drop(reader);
        let mut written = 0;
        for part in kvs.chunks(KEYS_PER_TXN) {
            let success = part.iter().map(|kv| put(kv, replace)).collect();
            let txn = TxnRequest { success, ..TxnRequest::default() };
            written += self.restore_v3(run, v3.signed(&proposal(&Command::Txn(txn))?)).await?;
        }
        Ok(written)
    }

    async fn restore_v3(&self, run: RestoreMark, proposal: Proposal) -> Result<u64, Failure> {
        let admission = self.admitter.admit(proposal.size_bytes()).await?;
        Ok(self.keyspace()?.import(run, proposal, admission).await?.value)
    }
}

fn proposal(command: &Command) -> Result<Proposal, Refusal> {
    Proposal::within(command, RequestLimits::HIGHEST).map_err(|it| Refusal::Failed(it.to_string()))
}

/// A transaction that succeeds if it writes the key.
fn put(KeyValue { key, value, lease, .. }: &KeyValue, replace: bool) -> RequestOp {
    let operation = |request| RequestOp { request: Some(request) };
    let put =
        PutRequest { key: key.clone(), value: value.clone(), lease: *lease, ..<_>::default() };
    let is_absent = Compare {
        key: key.clone(),
        target: CompareTarget::Version.into(),
        target_union: Some(TargetUnion::Version(0)),
        ..Compare::default()
    };
    operation(Request::RequestTxn(TxnRequest {
        compare: Vec::from_iter((!replace).then_some(is_absent)),
        success: vec![operation(Request::RequestPut(put))],
        failure: Vec::new(),
    }))
}
