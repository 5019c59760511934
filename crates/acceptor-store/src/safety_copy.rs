//! A store that saves a [safety copy](caspaxos::repair::safety_copy) before self-repair overwrites
//! it.

use caspaxos::repair::safety_copy::{Cause, announced_by, cause};
use caspaxos::{AcceptorId, Call, Reply, Request, StoreClaim};

use super::store::{AcceptorStore, StoreError};

/// Saves safety copies of one kind of store.
pub trait SaveCopy<Store>: Send {
    /// Saves a copy durably, or returns a message for the operator.
    fn save(&mut self, store: &mut Store, cause: Cause) -> Result<(), String>;
}

/// Wraps a store, and saves a copy of it before serving a call that needs one. If the copy cannot
/// be saved, that call gets [`Reply::Full`].
pub struct SafetyCopyStore<Store, Copies> {
    id: AcceptorId,
    store: Store,
    copies: Copies,
    /// The store's version at the last saved copy, so that the same version is not saved twice.
    saved: Option<StoreClaim>,
    /// Why the latest batch could not save a copy.
    failure: Option<String>,
}

impl<Store: AcceptorStore, Copies: SaveCopy<Store>> SafetyCopyStore<Store, Copies> {
    /// Protects the store of the acceptor `id`.
    pub fn new(id: AcceptorId, store: Store, copies: Copies) -> Self {
        SafetyCopyStore { id, store, copies, saved: None, failure: None }
    }

    /// The store that it wraps.
    pub fn inner(&self) -> &Store {
        &self.store
    }

    /// Saves a copy if the call needs one, and returns whether the call may be served.
    fn prepare_for(&mut self, call: &Call) -> Result<bool, StoreError> {
        let question = Call { request: Request::Status, ..*call };
        let Some(Reply::Status(status)) = self.store.serve(&[question])?.pop() else {
            // The store belongs to another cluster or acceptor, and rejects the call too.
            return Ok(true);
        };
        let cause = cause(&self.id, &status, call);
        let Some(cause) = cause.filter(|_| self.saved.as_ref() != Some(&status.claim)) else {
            return Ok(true);
        };
        self.failure = self.copies.save(&mut self.store, cause).err();
        self.saved = self.failure.is_none().then_some(status.claim);
        Ok(self.failure.is_none())
    }
}

impl<Store: AcceptorStore, Copies: SaveCopy<Store>> AcceptorStore
    for SafetyCopyStore<Store, Copies>
{
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        self.failure = None;
        if calls.iter().all(|call| announced_by(call).is_none()) {
            return self.store.serve(calls);
        }
        // Split the batch before each call that may need a copy, so the copy has earlier writes.
        let mut replies = Vec::with_capacity(calls.len());
        for mut group in calls.chunk_by(|_, next| announced_by(next).is_none()) {
            if announced_by(&group[0]).is_some() && !self.prepare_for(&group[0])? {
                replies.push(Reply::Full);
                group = &group[1..];
            }
            replies.extend(self.store.serve(group)?);
        }
        Ok(replies)
    }

    fn why_full(&self) -> String {
        self.failure.clone().unwrap_or_else(|| self.store.why_full())
    }
}
