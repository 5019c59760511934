//! Checks commands against permissions and alarms, and applies changes to users, roles and alarms.

use std::sync::Arc;

use etcd_proto::{AlarmRequest, AlarmType, Error};

use super::Batch;
use crate::auth::{AuthChange, AuthCommand, Principal, Rights};
use crate::command::Command;
use crate::index::work;
use crate::key_range::Span;
use crate::rows::Rows;

impl<R: Rows> Batch<'_, R> {
    /// Activates the users and roles that a restore has uploaded. Call it only when the cluster
    /// admits clients again, because activating them earlier could lock out the restoring tool.
    pub fn end_restore(&mut self) {
        let controls = &mut self.machine.controls;
        let staged = std::mem::take(&mut controls.staged);
        if let Some(restored) = controls.auth.restored_from(&staged) {
            controls.auth = Arc::new(restored);
        }
    }

    pub(super) fn authorize(&self, command: &Command, principal: &Principal) -> Result<(), Error> {
        let auth = &self.machine.controls.auth;
        if !auth.is_enabled() || !command.is_from_client() {
            return Ok(());
        }
        let (rights, mut leases) = (auth.rights(principal)?, Vec::new());
        match command {
            Command::Txn(txn) => rights.check_txn(txn, &mut leases)?,
            Command::Put(put) => rights.check_put(put, &mut leases)?,
            Command::DeleteRange(delete) => rights.check_delete(delete)?,
            Command::Compact(_) => rights.check_write(Span::ALL.key, Span::ALL.end)?,
            Command::Grant(_) => {}
            Command::Revoke(id) | Command::Renew(id) => leases.push(*id),
            _ => rights.check_root()?,
        }
        self.authorize_leases(rights, leases)
    }

    /// Requires write access to all keys of the leases, since a lease controls their expiry.
    pub(crate) fn authorize_leases(
        &self,
        rights: Rights,
        mut leases: Vec<i64>,
    ) -> Result<(), Error> {
        if leases.is_empty() || rights.check_write(Span::ALL.key, Span::ALL.end).is_ok() {
            return Ok(());
        }
        leases.sort_unstable();
        leases.dedup();
        for id in leases {
            // One check covers all of the lease's keys within a permitted range.
            let next_key = |from| self.machine.index.read().leases.keys(id, from).next();
            let mut unchecked = next_key(&[]);
            while let Some(key) = unchecked {
                work::count(1);
                unchecked = rights.writable_until(&key)?.and_then(next_key);
            }
        }
        Ok(())
    }

    pub(crate) fn check_alarms(&self, command: &Command, may_grow: bool) -> Result<(), Error> {
        use Command::{Compact, DeleteRange, Grant, Put, Revoke, Txn};
        let alarms = &self.machine.controls.alarms;
        if !matches!(command, Txn(_) | Put(_) | DeleteRange(_) | Compact(_) | Grant(_) | Revoke(_))
        {
            return Ok(());
        }
        (!alarms.has(AlarmType::Corrupt)).ok_or(Error::Corrupt)?;
        (!(may_grow && alarms.has(AlarmType::Nospace))).ok_or(Error::NoSpace)
    }

    pub(super) fn change_auth(&mut self, command: &AuthCommand) -> Result<(), Error> {
        let change = command.change.as_ref().ok_or(Error::InvalidAuthManagement)?;
        let controls = &mut self.machine.controls;
        let auth = match change {
            AuthChange::Stage(_) => &mut controls.staged,
            _ => &mut controls.auth,
        };
        Arc::make_mut(auth).apply(change)
    }

    pub(super) fn change_alarm(&mut self, request: AlarmRequest) -> Result<bool, Error> {
        Arc::make_mut(&mut self.machine.controls.alarms).apply(request)
    }
}
