//! `Call`, the context of a v3 method's handler: the node, the caller and the caller's permissions.
//!
//! The permissions come either from gryadka's users file or from etcd's Auth service. The users
//! file may restrict a user to one *directory*: a key and all keys below it. The `authorize` and
//! `require` methods check only the users file, and pass if there is none. The `V3` handle, which
//! runs the requests, enforces etcd's Auth.

use std::cell::{Ref, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use config::{Role, Users};
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Error, ResponseHeader, TxnRequest};
use futures::stream::LocalBoxStream;
use service::RaftBackend;
use service::V3;
use service::node::context::Context;
use service::v3::v3_error;

use super::codec::{Format, offload};
use super::error::Result;
use super::identity::{Grant, is_within};
use crate::frontend::ClientState;
use crate::frontend::credentials::BOTH_KINDS_OF_USERS;

/// The requests or responses of a stream. An error ends it.
pub type Messages<T> = LocalBoxStream<'static, Result<T>>;

/// The undecoded requests of a call.
pub enum Requests {
    /// The call has this message and no other.
    One(Bytes),
    Stream(Messages<Bytes>),
}

/// The state shared by all calls on one thread of a Raft node.
pub struct Node {
    pub state: ClientState,
    pub raft: RaftBackend,
    /// `None` if the node does not authenticate its clients.
    pub users: Option<Rc<RefCell<Users>>>,
}

/// One call, with its caller and its node. Clones are cheap.
#[derive(Clone)]
pub struct Call {
    pub(super) node: Rc<Node>,
    /// The rights from the users file that this call relies on. `None` if the call needs none.
    pub(super) grant: Option<Rc<Grant>>,
    /// The v3 handle with the caller's login, which enforces the permissions of etcd's Auth.
    pub(super) v3: Rc<V3>,
    pub(super) format: Format,
}

impl Call {
    pub fn v3(&self) -> &V3 {
        &self.v3
    }

    pub fn raft(&self) -> &RaftBackend {
        &self.node.raft
    }

    pub fn state(&self) -> &ClientState {
        &self.node.state
    }

    pub fn context(&self) -> &Arc<Context> {
        self.state().context()
    }

    pub fn users(&self) -> Option<Ref<'_, Users>> {
        self.node.users.as_ref().map(|users| users.borrow())
    }

    /// A header with this member's current revision.
    pub fn header(&self) -> ResponseHeader {
        self.v3().header(self.v3().status().revision)
    }

    /// Fails if the user, its credentials or a right that the call has used were revoked meanwhile.
    pub fn check_user(&self) -> Result<()> {
        self.v3.check_login()?;
        let Some((grant, users)) = self.grant.as_ref().zip(self.users()) else { return Ok(()) };
        grant.check(&users).map(drop)
    }

    /// Admits the caller as a user of etcd's Auth service, if that is enabled.
    pub(super) async fn admit_login(&self) -> Result<()> {
        if self.node.users.is_some() && self.v3.auth().is_enabled() {
            return Err(Error::new(Code::FailedPrecondition, BOTH_KINDS_OF_USERS));
        }
        self.v3.admit_login().await
    }

    pub fn require_role(&self, role: Role) -> Result<()> {
        self.require(role, |_| true)
    }

    /// Requires `role` on every key that the range can hold.
    pub fn authorize(&self, role: Role, key: &[u8], range_end: &[u8]) -> Result<()> {
        self.require(role, |directory| is_within(directory, key, range_end))
    }

    pub async fn authorize_txn(&self, txn: &TxnRequest) -> Result<()> {
        let mut leases = Vec::new();
        self.authorize_keys(txn, &mut leases)?;
        self.authorize_leases(&leases).await
    }

    /// Checks the comparisons and both branches, and collects the leases that they put keys on.
    fn authorize_keys(&self, txn: &TxnRequest, leases: &mut Vec<i64>) -> Result<()> {
        for compare in &txn.compare {
            self.authorize(Role::Read, &compare.key, &compare.range_end)?;
        }
        let operations = txn.success.iter().chain(&txn.failure);
        operations.flat_map(|operation| &operation.request).try_for_each(|request| match request {
            Request::RequestRange(it) => self.authorize(Role::Read, &it.key, &it.range_end),
            Request::RequestDeleteRange(it) => self.authorize(Role::Write, &it.key, &it.range_end),
            Request::RequestPut(put) => {
                leases.extend((put.lease != 0).then_some(put.lease));
                self.authorize(Role::Write, &put.key, &[])
            }
            Request::RequestTxn(nested) => self.authorize_keys(nested, leases),
        })
    }

    /// Requires that all keys attached to a lease are in the user's directory. 0 means no lease.
    pub async fn authorize_lease(&self, id: i64) -> Result<()> {
        self.authorize_leases((id != 0).then_some(id).as_slice()).await
    }

    /// Like `authorize_lease` for several leases, with a single read.
    pub async fn authorize_leases(&self, ids: &[i64]) -> Result<()> {
        if ids.is_empty() {
            return Ok(());
        }
        let Some(directory) = self.directory()? else { return Ok(()) };
        // Boxed to keep the futures of ordinary requests small.
        Box::pin(self.v3().catch_up()).await?;
        permit(self.first_foreign_lease(directory, ids).await?.is_none())
    }

    /// Checks the leases like [`Call::authorize_leases`]. On an error, `ids` keeps only the leases
    /// before the first denied one.
    pub async fn authorize_renewals(&self, ids: &mut Vec<i64>) -> Result<()> {
        let Some(directory) = self.directory().inspect_err(|_| ids.clear())? else { return Ok(()) };
        let foreign = async {
            self.v3().catch_up_to_renew().await?;
            self.first_foreign_lease(directory, ids).await
        };
        let foreign = foreign.await.inspect_err(|_| ids.clear())?;
        ids.truncate(foreign.unwrap_or(ids.len()));
        permit(foreign.is_none())
    }

    /// The position of the first lease that has a key outside the directory.
    async fn first_foreign_lease(&self, directory: String, ids: &[i64]) -> Result<Option<usize>> {
        let (replica, ids) = (self.v3().replica().clone(), ids.to_vec());
        offload(self.context(), move || {
            // `seen` skips repeated IDs, and 0, which means no lease.
            let (reader, mut seen) =
                (replica.state().try_v3().map_err(v3_error)?, BTreeSet::from([0]));
            let is_own =
                |id| reader.iter_lease_keys(id).all(|key| is_within(&directory, &key, &[]));
            Ok(ids.into_iter().position(|id| seen.insert(id) && !is_own(id)))
        })
        .await
    }

    fn require(&self, role: Role, sufficient: impl FnOnce(&str) -> bool) -> Result<()> {
        let Some((grant, users)) = self.grant.as_ref().zip(self.users()) else { return Ok(()) };
        grant.require(&users, role, sufficient)
    }

    /// The directory to which the user is currently restricted, if any.
    fn directory(&self) -> Result<Option<String>> {
        let Some((grant, users)) = self.grant.as_ref().zip(self.users()) else { return Ok(None) };
        Ok(grant.check(&users)?.keys.clone())
    }
}

fn permit(is_permitted: bool) -> Result<()> {
    if is_permitted { Ok(()) } else { Err(Error::PermissionDenied) }
}
