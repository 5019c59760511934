//! Replays the tail of etcd's log, as etcd would, when etcd's data directory is converted.
//!
//! etcd may have acknowledged these requests, so its rules decide whether they take effect. If one
//! of our own limits would reject a request, the whole replay fails.
//!
//! `seed.rs` first converts etcd's database into *rows* (entries of our store). The *tail* is the
//! requests in etcd's write-ahead log that the database does not include yet.

use std::sync::Arc;

use etcd_proto::request_op::Request;
use etcd_proto::{AlarmMember, AlarmType, Code, Error, RequestOp, TxnRequest};

use crate::auth::{Principal, Rights};
use crate::batch::Batch;
use crate::command::{Command, Proposal};
use crate::conversion::seed::check_size;
use crate::machine::Machine;
use crate::machine::alarms::Alarms;
use crate::machine::controls::Controls;
use crate::rows::{ALARMS, RowWrite, Rows};
use crate::validation::requests;

/// A request in etcd's log.
#[derive(Clone)]
pub struct Logged {
    /// The request, converted to this crate's command type.
    pub command: Command,
    /// The user who sent it; empty for an anonymous client.
    pub user: String,
    /// The auth revision at which the user was authenticated.
    pub auth_revision: u64,
}

impl Logged {
    /// Fails for a request that etcd may have applied, but that cannot be applied here.
    pub fn check(&self) -> Result<(), Error> {
        match Proposal::new(&self.command).err() {
            // etcd's limits may have been higher.
            None | Some(Error::TooManyOps | Error::RequestTooLarge) => {}
            Some(Error::TxnTooDeep | Error::TooManyNestedOps | Error::TooManyScans) => {}
            // etcd rejects an invalid lease grant too, so `apply` skips it.
            Some(_) if matches!(self.command, Command::Grant(_)) => {}
            Some(error) => return Err(error),
        }
        fn check(branches: [&[RequestOp]; 2]) -> Result<(), Error> {
            branches.into_iter().flat_map(requests).try_for_each(|request| match request {
                Request::RequestPut(put) => check_size(&put.key, &put.value),
                Request::RequestTxn(txn) => check([&txn.success, &txn.failure]),
                Request::RequestRange(_) | Request::RequestDeleteRange(_) => Ok(()),
            })
        }
        match &self.command {
            Command::Put(put) => check_size(&put.key, &put.value),
            Command::Txn(txn) => check([&txn.success, &txn.failure]),
            _ => Ok(()),
        }
    }
}

/// Brings a converted keyspace up to the end of etcd's log.
pub struct Replay(Machine);

impl Replay {
    /// Loads the converted keyspace. etcd's `alarms` restrict the requests, but are not stored.
    pub fn new(rows: &dyn Rows, alarms: Vec<AlarmMember>) -> Result<Self, Error> {
        let mut machine = Machine::default();
        machine.load(rows)?;
        machine.controls.alarms = Arc::new(Alarms { active: alarms });
        Ok(Replay(machine))
    }

    /// Returns the rows to commit before the next request; none if etcd rejected this one.
    pub fn apply(&mut self, rows: impl Rows, request: &Logged) -> Result<Vec<RowWrite>, Error> {
        request.check()?;
        // `false`: watch events need no previous values.
        let (mut batch, command) = (Batch::new(&mut self.0, rows, false), &request.command);
        if matches!(command, Command::Grant(_)) && Proposal::new(command).is_err() {
            return Ok(Vec::new());
        }
        // The etcd release is unknown, so fail if only older releases would admit the request.
        let admitted = batch.admit_as_etcd(request, true);
        if admitted.is_err() && batch.admit_as_etcd(request, false).is_ok() {
            let why = "whether its user may do this depends on etcd's patch release";
            return Err(Error::new(Code::FailedPrecondition, why));
        }
        // `Error::Other` comes from our own limits or our store. Any other error is one of etcd's,
        // which means that etcd rejected the request too.
        if let Err(error @ Error::Other(..)) = admitted.and_then(|()| batch.execute(command)) {
            return Err(error);
        }
        let mut writes = batch.finish().map(|(writes, _)| writes).unwrap_or_default();
        writes.retain(|(row, _)| row[..] != [ALARMS]);
        Ok(writes)
    }
}

impl<R: Rows> Batch<'_, R> {
    /// Checks alarms and permissions as etcd does. `is_strict` selects recent releases, which also
    /// check nested transactions, and the leases and previous values of a transaction's puts.
    fn admit_as_etcd(&self, request: &Logged, is_strict: bool) -> Result<(), Error> {
        let Logged { command, user, auth_revision } = request;
        let may_grow = match command {
            Command::Txn(txn) => outermost(txn).any(|it| matches!(it, Request::RequestPut(_))),
            other => matches!(other, Command::Put(_) | Command::Grant(_)),
        };
        self.check_alarms(command, may_grow)?;
        let Controls { auth, alarms, .. } = &self.machine.controls;
        // The principal has epoch 0, so `rights` only looks the user up. `current_rights` also
        // rejects a request that was authenticated before the latest change of users or roles.
        let rights = || auth.rights(&Principal { name: user.clone(), ..Principal::default() });
        let current_rights = || {
            // In older etcd releases, a NOSPACE alarm skips the check of the auth revision.
            let is_exempt = !auth.is_enabled() || !is_strict && alarms.has(AlarmType::Nospace);
            let is_current = is_exempt || *auth_revision >= auth.revision();
            is_current.ok_or(Error::PermissionDenied).and_then(|()| rights())
        };
        let mut leases = Vec::new();
        match command {
            Command::Auth(_) => return rights()?.check_root(),
            Command::Txn(txn) if is_strict => current_rights()?.check_txn(txn, &mut leases)?,
            Command::Txn(txn) => check_outermost(current_rights()?, txn)?,
            Command::DeleteRange(delete) => current_rights()?.check_delete(delete)?,
            Command::Put(put) => current_rights()?.check_put(put, &mut leases)?,
            // Root may revoke any lease, and anyone may revoke a lease without keys. Otherwise the
            // user needs current rights, with write access to all of the lease's keys.
            Command::Revoke(_) if rights().is_ok_and(|it| it.is_root()) => {}
            Command::Revoke(id) if self.machine.index.attached(*id).next().is_some() => {
                leases.push(*id)
            }
            _ => {}
        }
        if leases.is_empty() { Ok(()) } else { self.authorize_leases(current_rights()?, leases) }
    }
}

/// The operations in both branches of a transaction, without descending into nested ones.
fn outermost(txn: &TxnRequest) -> impl Iterator<Item = &Request> {
    requests(&txn.success).chain(requests(&txn.failure))
}

/// Checks a transaction's permissions as older etcd releases do.
fn check_outermost(rights: Rights, txn: &TxnRequest) -> Result<(), Error> {
    txn.compare.iter().try_for_each(|it| rights.check_read(&it.key, &it.range_end))?;
    outermost(txn).try_for_each(|request| match request {
        Request::RequestRange(range) => rights.check_read(&range.key, &range.range_end),
        Request::RequestPut(put) => rights.check_write(&put.key, &[]),
        Request::RequestDeleteRange(delete) => rights.check_delete(delete),
        Request::RequestTxn(_) => Ok(()),
    })
}
