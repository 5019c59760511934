//! Permission checks: a principal may access a key range only if its roles cover all of it.
//!
//! `Auth::rights` looks a principal up among etcd's users and roles, and `Rights` then checks each
//! request. An empty `range_end` means a single key.

use etcd_proto::request_op::Request;
use etcd_proto::{DeleteRangeRequest, Error, PutRequest, TxnRequest};
use prost::Message;

use super::ranges::{End, Ranges, cover};
use super::state::{Auth, IndexedRole, ROOT, UserEntry};
use crate::validation::requests;

/// The identity on whose behalf a request is made. The default is an anonymous client.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Principal {
    /// The user name, which is empty for an anonymous client.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The version of the password used to log in ([`UserEntry::epoch`]); 0 for a certificate
    /// login.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Whether the request comes from a cluster member itself, which may do everything.
    #[prost(bool, tag = "3")]
    pub is_member: bool,
}

/// The permissions of a principal.
#[derive(Clone, Copy)]
pub struct Rights<'a> {
    auth: &'a Auth,
    /// The user. `None` for a member, if auth is off, or if a certificate names an unknown user.
    account: Option<&'a UserEntry>,
    is_root: bool,
}

impl Auth {
    /// Returns a principal's rights, which are root's while authentication is disabled. Otherwise
    /// the call fails for an anonymous principal, or if the password has changed since the login.
    pub fn rights(&self, principal: &Principal) -> Result<Rights<'_>, Error> {
        if !self.is_enabled() || principal.is_member {
            return Ok(Rights { auth: self, account: None, is_root: true });
        }
        (!principal.name.is_empty()).ok_or(Error::UserEmpty)?;
        let account = self.account(&principal.name).ok();
        let is_current = account.is_some_and(|it| it.epoch == principal.epoch);
        (is_current || principal.epoch == 0).ok_or(Error::InvalidAuthToken)?;
        Ok(Rights { auth: self, account, is_root: account.is_some_and(|it| it.has_role(ROOT)) })
    }
}

impl<'a> Rights<'a> {
    /// Whether nothing is denied.
    pub fn is_root(self) -> bool {
        self.is_root
    }

    /// The principal's user, if it has one and authentication is enabled.
    pub fn account(self) -> Option<&'a UserEntry> {
        self.account
    }

    /// Requires the role root.
    pub fn check_root(self) -> Result<(), Error> {
        let error = self.account.map_or(Error::UserNotFound, |_| Error::PermissionDenied);
        self.is_root.ok_or(error)
    }

    /// Requires read access to every key that the range can hold.
    pub fn check_read(self, key: &[u8], range_end: &[u8]) -> Result<(), Error> {
        self.check(|role| &role.readable, key, range_end)
    }

    /// Requires write access to every key that the range can hold.
    pub(crate) fn check_write(self, key: &[u8], range_end: &[u8]) -> Result<(), Error> {
        self.check(|role| &role.writable, key, range_end)
    }

    /// Checks a transaction's comparisons and both branches. Adds its puts' leases to `leases`, for
    /// which the caller must then require write access to all attached keys.
    pub fn check_txn(self, txn: &TxnRequest, leases: &mut Vec<i64>) -> Result<(), Error> {
        if self.is_root {
            return Ok(());
        }
        txn.compare.iter().try_for_each(|it| self.check_read(&it.key, &it.range_end))?;
        requests(&txn.success).chain(requests(&txn.failure)).try_for_each(|request| match request {
            Request::RequestRange(range) => self.check_read(&range.key, &range.range_end),
            Request::RequestPut(put) => self.check_put(put, leases),
            Request::RequestDeleteRange(delete) => self.check_delete(delete),
            Request::RequestTxn(nested) => self.check_txn(nested, leases),
        })
    }

    pub(crate) fn check_put(self, put: &PutRequest, leases: &mut Vec<i64>) -> Result<(), Error> {
        leases.extend((put.lease != 0).then_some(put.lease));
        self.check_write(&put.key, &[])?;
        if put.prev_kv { self.check_read(&put.key, &[]) } else { Ok(()) }
    }

    pub(crate) fn check_delete(self, delete: &DeleteRangeRequest) -> Result<(), Error> {
        self.check_write(&delete.key, &delete.range_end)?;
        if delete.prev_kv { self.check_read(&delete.key, &delete.range_end) } else { Ok(()) }
    }

    /// Requires write access to a key, and returns the end of a writable range that contains it.
    /// `None` if that range has no end.
    pub(crate) fn writable_until(self, key: &[u8]) -> Result<Option<&'a [u8]>, Error> {
        match self.roles().filter_map(|role| role.writable.end_after(key)).max() {
            _ if self.is_root => Ok(None),
            Some(End::Before(end)) => Ok(Some(end)),
            Some(End::Open) => Ok(None),
            None => Err(Error::PermissionDenied),
        }
    }

    fn roles(self) -> impl Iterator<Item = &'a IndexedRole> + Clone {
        let names = self.account.into_iter().flat_map(|account| &account.user.roles);
        names.filter_map(move |name| self.auth.roles.get(name)).map(|role| &**role)
    }

    fn check(self, set: fn(&IndexedRole) -> &Ranges, key: &[u8], end: &[u8]) -> Result<(), Error> {
        (self.is_root || cover(self.roles().map(set), key, end)).ok_or(Error::PermissionDenied)
    }
}
