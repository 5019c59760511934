//! Joining the queue of a lock or an election, and leaving it after a failure.
//!
//! A Lock or Campaign call that fails must *withdraw*, that is, delete its key. Otherwise the key
//! would own the lock later, without its client knowing. But all calls with one lease share a key,
//! which must stay if any of them has succeeded. So the key is deleted only if both of these hold:
//!
//! 1. Its latest put came from a failed call. (A call succeeds only while its put is the latest.)
//! 2. No call had succeeded before that put: all earlier puts failed too, or another key was ahead.
//!
//! Each put has a `Registration` in `contenders.rs`, which records the failed puts of its key. The
//! put also carries a random *tag*, by which the member learns its revision even after a timeout.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable.

use std::time::Duration;

use bytes::Bytes;
use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::{
    Compare, DeleteRangeRequest, Error, KeyValue, RangeRequest, RequestOp, TxnRequest,
};
use identity::is_planted;
use mvcc::{Command, Proposal};
use raft::{LogCommand, to_v3_output};
use tokio::time::sleep;

use super::contenders::Registration;
use crate::clients;
use crate::clients::Holder;
use crate::v3::{V3, explain};

/// A generous bound on how long the network may delay a put whose outcome is unknown.
const MAX_DELAY: Duration = Duration::from_secs(300);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// One put of a Lock or Campaign call, tracked so that its key can be deleted if the call fails.
pub(crate) struct Contender {
    v3: V3,
    registration: Registration,
    put: Put,
    /// The client, kept because the withdrawal outlasts the request.
    holder: Holder,
}

enum Put {
    NotApplied,
    Unknown,
    AppliedAt(i64),
}

impl V3 {
    /// Registers a Lock or Campaign call that is about to put `key`. Fails if there are too many.
    pub(crate) fn contend(&self, key: Bytes) -> Result<Contender, Error> {
        // Fail now if the key is too long for the transaction that would withdraw it.
        Proposal::new(&delete_if(&key, i64::MAX, i64::MAX))?;
        let tag = u64::from_le_bytes(self.context().random());
        let registration = self.member.feed.contenders.register(key, tag)?;
        let holder = clients::holder();
        Ok(Contender { v3: self.clone(), registration, put: Put::NotApplied, holder })
    }
}

impl Contender {
    /// Returns a contender for another put of the same call.
    pub(crate) fn again(&self) -> Contender {
        let registration = self.registration.again(u64::from_le_bytes(self.v3.context().random()));
        Contender { v3: self.v3.clone(), registration, put: Put::NotApplied, holder: self.holder }
    }

    /// Puts the key, which keeps its queue position if it exists. Returns the revision, or `None`
    /// if the command is a transaction whose comparison has failed.
    pub(crate) async fn put(&mut self, command: Command) -> Result<Option<i64>, Error> {
        let proposal = Proposal::new(&command)?.tagged(self.registration.tag)?;
        self.v3.admit_cost(&command)?;
        let revision = self.v3.propose(proposal).await.map(|(output, _)| {
            (matches!(command, Command::Put(_)) || output.succeeded()).then_some(output.revision)
        });
        self.put = match revision {
            Ok(Some(revision)) => Put::AppliedAt(revision),
            Err(Error::Timeout) if !is_planted!(ForgetsUnknownLockPut) => Put::Unknown,
            Ok(None) | Err(_) => Put::NotApplied,
        };
        revision
    }

    /// Removes the key from `queue`, retrying for as long as the cluster is unavailable. The key is
    /// gone at the latest when its lease expires.
    pub(crate) async fn withdraw(mut self, queue: &RangeRequest) {
        // Uses the member's own permissions, because the client may have lost its permission.
        self.v3 = self.v3.as_member();
        let Some(revision) = self.revision().await else { return };
        self.registration.fail(revision);
        while let Err(error) = self.try_withdraw(queue, revision).await {
            log::debug!("withdrawing a failed lock call, again: {error}");
            sleep(RETRY_AFTER).await;
        }
    }

    /// Waits for the put's revision. Returns `None` if the put never takes effect.
    async fn revision(&mut self) -> Option<i64> {
        match self.put {
            Put::NotApplied => return None,
            Put::AppliedAt(revision) => return Some(revision),
            Put::Unknown => {}
        }
        let is_lost = async {
            sleep(MAX_DELAY).await;
            while self.v3.catch_up().await.is_err() {
                sleep(RETRY_AFTER).await;
            }
        };
        tokio::select! {
            biased;
            revision = &mut self.registration.applied => revision.ok(),
            () = is_lost => self.registration.applied.try_recv().ok(),
        }
    }

    async fn try_withdraw(&self, queue: &RangeRequest, revision: i64) -> Result<(), Error> {
        let _turn = self.v3.member.feed.contenders.withdrawals.take_for(self.holder, 1).await;
        // Usually this put created the key and no other put followed, so try version 1 first.
        if self.delete(revision, 1).await? {
            return Ok(());
        }
        let own = RangeRequest { key: self.registration.key.clone(), ..RangeRequest::default() };
        let found = self.v3.range(RangeRequest { keys_only: true, ..own }).await?.kvs.pop();
        let Some(kv) = found else { return Ok(()) };
        let (has_latest_failed, have_all_failed) = self.registration.failed_puts(&kv);
        let have_all_failed = have_all_failed || is_planted!(WithdrawsHeldLock);
        if has_latest_failed && (have_all_failed || self.was_waiting(queue, &kv).await?) {
            self.delete(kv.mod_revision, kv.version).await?;
        }
        Ok(())
    }

    /// Whether another key was ahead of this one when it was last put.
    async fn was_waiting(&self, queue: &RangeRequest, kv: &KeyValue) -> Result<bool, Error> {
        let first =
            |revision| self.v3.range(RangeRequest { revision, keys_only: true, ..queue.clone() });
        let first = match first(kv.mod_revision).await {
            // Revision 0 is the current one. An older key that is ahead now was ahead then too.
            Err(Error::Compacted) => first(0).await,
            found => found,
        };
        Ok(first?.kvs.first().is_some_and(|first| first.create_revision < kv.create_revision))
    }

    /// Deletes the key if it still has this revision and version, and returns whether it did. It
    /// skips admission, so that it also works under overload and while the member stops.
    async fn delete(&self, mod_revision: i64, version: i64) -> Result<bool, Error> {
        let delete = Proposal::new(&delete_if(&self.registration.key, mod_revision, version))?;
        let command = LogCommand::V3(self.v3.signed(&delete));
        let permit = self.v3.member.admitter.exempt();
        let executed = self.v3.raft().execute(command, ATTEMPT_TIMEOUT, permit).await;
        let output = executed.and_then(|(output, _)| to_v3_output(output));
        Ok(output.map_err(|rejection| explain(self.v3.replica(), rejection))??.succeeded())
    }
}

fn delete_if(key: &Bytes, mod_revision: i64, version: i64) -> Command {
    let equals = |target: CompareTarget, value| Compare {
        key: key.clone(),
        target: target.into(),
        target_union: Some(value),
        ..Compare::default()
    };
    let compare = vec![
        equals(CompareTarget::Mod, TargetUnion::ModRevision(mod_revision)),
        equals(CompareTarget::Version, TargetUnion::Version(version)),
    ];
    let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
    let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete)) }];
    Command::Txn(TxnRequest { compare, success, failure: Vec::new() })
}
