//! Decides which store may join the cluster under the name of a new acceptor.
//!
//! An empty store must never stand in for one that has promised or accepted something under
//! the next configuration. So a proposer, in this order:
//!
//! 1. asks the newcomer for the nonce of its store;
//! 2. reads the configuration register from a prepare quorum. An earlier store of that name is gone
//!    by now, and can have served only if the read shows a configuration that lists the name;
//! 3. admits the store with that nonce. A delayed or duplicated request cannot admit a later one.

use std::collections::BTreeMap;

use identity::{ClusterId, Nonce, is_planted};

use crate::configuration::{AcceptorId, Configuration};
use crate::fence::Fence;
use crate::message::{AcceptorStatus, MembershipRequest, Request};
use crate::proposer::context::Context;

/// The stores of the acceptors that a step adds, and the configurations that may name them.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    stores: BTreeMap<AcceptorId, Store>,
    /// Next configurations that some acceptor has accepted. One of them may be chosen.
    proposed: Vec<Configuration>,
}

#[derive(Clone, Copy, Debug)]
struct Store {
    nonce: Nonce,
    was_admitted: bool,
}

impl Admission {
    /// Records a new acceptor's store. Returns true if no store was known for it, in which case the
    /// configuration register must be read again.
    pub(crate) fn identify(
        &mut self,
        id: AcceptorId,
        status: &AcceptorStatus,
        ours: ClusterId,
    ) -> bool {
        let is_new = !self.stores.contains_key(&id);
        let store = Store { nonce: status.nonce, was_admitted: status.cluster == Some(ours) };
        self.stores.entry(id).or_insert(store);
        is_new
    }

    /// Forgets a store that has been replaced.
    pub(crate) fn forget(&mut self, id: &AcceptorId) {
        self.stores.remove(id);
    }

    /// The nonce of a newcomer's store, once it has responded.
    pub(crate) fn nonce(&self, id: &AcceptorId) -> Option<Nonce> {
        self.stores.get(id).map(|store| store.nonce)
    }

    /// Records a next configuration that an acceptor has accepted.
    pub(crate) fn note_proposed(&mut self, next: Configuration) {
        if !self.proposed.contains(&next) {
            self.proposed.push(next);
        }
    }

    /// Returns a proposed configuration under which an earlier store of acceptor `id` may have
    /// served, which forbids admitting the new store. The caller must first have read the
    /// configuration register from a prepare quorum of `old`.
    pub(crate) fn obstacle(&self, id: &AcceptorId, old: &Configuration) -> Option<&Configuration> {
        if self.stores.get(id)?.was_admitted {
            return None;
        }
        self.proposed.iter().find(|next| {
            // An accept under `next` follows a prepare under `next`. If the two prepare quorums
            // must overlap, that prepare would have made an acceptor reject the caller's read. The
            // read succeeded, so there was no such accept.
            let may_have_accepted =
                next.accept.acceptors.contains(id) && !old.prepare.meets(&next.prepare);
            next.prepare.acceptors.contains(id) || may_have_accepted
        })
    }
}

impl Context {
    pub(super) fn admit(&self, nonce: Nonce, fence: Fence, is_founding: bool) -> Request {
        let counter = if is_founding { 0 } else { self.last.counter };
        Request::Membership(match is_planted!(AdmitsAnyStore) {
            true => MembershipRequest::Admit { fence, counter, is_founding },
            false => MembershipRequest::AdmitStore { nonce, fence, counter, is_founding },
        })
    }
}
