//! Garbage collection: a batch of deleted registers is removed from all acceptors
//! (CASPaxos §3.1), driven by one proposer.
//!
//! 1. **Replicate**: each tombstone is accepted by *all* acceptors under a
//!    ballot of this collection, so no older value is left anywhere. A key that turns out to be
//!    live, or to have been re-created since, is dropped from the batch.
//! 2. **Age**: all acceptors raise the minimum age that they serve, and raise the floor above
//!    everything in the batch. From then on, no earlier message is served. On its next call, every
//!    proposer learns the floor, moves its counter above it and drops its cached promises.
//! 3. **Remove**: each acceptor removes the register if it still holds that
//!    tombstone and promised nothing above the floor.
//!
//! The first two steps wait for all acceptors. An acceptor that missed the first could bring back
//! an older value. An acceptor that missed the second could serve a late message for a register
//! that the others have removed. So collection fails while an acceptor is down, and the tombstones
//! stay. The third step may fail anywhere, because a tombstone is equivalent to an absent register.
//!
//! The *age* numbers the collections, and every call carries it. The *floor* is an upper bound on
//! the ballot counters and indices of all removed registers.

use std::collections::BTreeMap;

use super::super::planted::Bug;
use super::super::{
    AcceptorId, Ballot, Caller, Collected, CollectedKeys, CommandId, Fence, Instant,
    MembershipRequest, RegisterRequest, RegisterValue, Reply, Request, Token, TombstoneFloor,
};
use super::context::Context;
use super::work::note;
use kv::Key;

/// Steps 1 to 3 in the module's list. `aged` holds the acceptors that have raised their age.
#[derive(Clone, Debug)]
enum Stage {
    Replicating,
    Aging { floor: TombstoneFloor, aged: Vec<AcceptorId> },
    Removing { floor: TombstoneFloor },
}

#[derive(Clone, Debug, Default)]
struct Item {
    /// The modified index of the tombstone that is to be removed.
    deleted: u64,
    ballot: Ballot,
    /// The highest accepted ballot found, and its value. It starts as an absent register.
    found: (Ballot, RegisterValue),
    promised: Vec<AcceptorId>,
    accepted: Vec<AcceptorId>,
    removed: Vec<AcceptorId>,
    /// How many acceptors have replied to the removal.
    answers: usize,
}

impl Item {
    /// Whether the key is live, or was re-created after the deletion that is being collected.
    fn has_lived_since(&self) -> bool {
        let (accepted, RegisterValue { record, .. }) = &self.found;
        let is_there = *accepted > Ballot::ZERO;
        record.is_live() || is_there && record.modified_index > self.deleted
    }
}

/// A collection in progress.
#[derive(Clone, Debug)]
pub struct Collection {
    id: CommandId,
    round: u64,
    caller: Caller,
    acceptors: Vec<AcceptorId>,
    stage: Stage,
    items: BTreeMap<Key, Item>,
    left: usize,
}

/// The next action that a collection needs from its proposer.
pub enum CollectionProgress {
    /// It needs more replies.
    Waits,
    /// All acceptors have this fence. The proposer must adopt it too, and then call
    /// [`Collection::remove`].
    Aged(Fence),
    Ended(Collected),
}

impl Collection {
    /// Starts a collection that is given up at `deadline`.
    pub fn start(
        id: CommandId,
        keys: Vec<(Key, u64)>,
        deadline: Instant,
        context: &mut Context,
    ) -> Self {
        let round = context.next_round();
        let item = |(key, deleted)| {
            let (ballot, found) = (context.next_ballot(), (Ballot::ZERO, context.floor.value()));
            (key, Item { deleted, ballot, found, ..Item::default() })
        };
        let items = keys.into_iter().map(item).collect();
        let collection = Collection {
            id,
            round,
            caller: context.caller(),
            acceptors: context.configuration.acceptors().cloned().collect(),
            stage: Stage::Replicating,
            items,
            left: 0,
        };
        for (key, item) in &collection.items {
            collection.ask(key, RegisterRequest::Prepare { ballot: item.ballot }, context);
        }
        let token = Token { key: Key::configuration(), round };
        context.set_timer(token, deadline.saturating_sub(context.now));
        collection
    }

    /// The caller's ID for the collection.
    pub fn id(&self) -> CommandId {
        self.id
    }

    /// Whether a reply or a timer belongs to this collection.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.round == token.round
    }

    pub fn on_reply(
        &mut self,
        key: &Key,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> CollectionProgress {
        match (&mut self.stage, reply) {
            (Stage::Replicating, Some(Reply::Prepared { accepted, value })) => {
                self.on_prepared(key, from, accepted, value, context);
            }
            (Stage::Replicating, Some(Reply::Accepted)) => {
                if let Some(item) = self.items.get_mut(key) {
                    note(&mut item.accepted, from);
                }
            }
            (Stage::Replicating, _) => self.leave(key),
            (Stage::Aging { floor, aged }, Some(Reply::FenceRaised { is_aged: true, .. })) => {
                note(aged, from);
                if aged.len() == self.acceptors.len() {
                    let floor = *floor;
                    self.stage = Stage::Removing { floor };
                    return CollectionProgress::Aged(self.fence(floor));
                }
                return CollectionProgress::Waits;
            }
            // This is a late reply for a key that was dropped from the batch.
            (Stage::Aging { .. }, _) if !key.is_reserved() => return CollectionProgress::Waits,
            // Another proposer is collecting, or an acceptor is down. Try again later.
            (Stage::Aging { .. }, _) => return self.give_up(),
            (Stage::Removing { .. }, reply) => {
                if let Some(item) = self.items.get_mut(key) {
                    item.answers += 1;
                    if reply == Some(Reply::Removed { is_gone: true }) {
                        note(&mut item.removed, from);
                    }
                }
                return self.after_removal();
            }
        }
        self.after_replication(context)
    }

    fn on_prepared(
        &mut self,
        key: &Key,
        from: AcceptorId,
        accepted: Ballot,
        value: RegisterValue,
        context: &mut Context,
    ) {
        let Some(item) = self.items.get_mut(key) else { return };
        if accepted > item.found.0 {
            item.found = (accepted, value);
        }
        note(&mut item.promised, from);
        if item.promised.len() < self.acceptors.len() || !item.accepted.is_empty() {
            return;
        }
        let (ballot, value) = (item.ballot, item.found.1.clone());
        // Write the value to all acceptors even if it is live: the key looked deleted, so some
        // acceptor has missed the value. `next` equals `ballot`, so nothing higher is promised.
        self.ask(key, RegisterRequest::Accept { ballot, value, next: ballot }, context);
    }

    /// Raises the age once all acceptors have accepted every key that is still in the batch.
    fn after_replication(&mut self, context: &mut Context) -> CollectionProgress {
        let all = self.acceptors.len();
        if self.items.is_empty() {
            return self.give_up();
        }
        if self.items.values().any(|item| item.accepted.len() < all) {
            return CollectionProgress::Waits;
        }
        let stay = self.items.iter().filter(|(_, item)| item.has_lived_since());
        let stay: Vec<Key> = stay.map(|(key, _)| key.clone()).collect();
        stay.iter().for_each(|key| self.leave(key));
        if self.items.is_empty() {
            return self.give_up();
        }
        let floors = self.items.values().map(|item| TombstoneFloor {
            counter: item.ballot.counter,
            index: item.found.1.record.modified_index,
        });
        let floor = floors.fold(TombstoneFloor::default(), TombstoneFloor::max);
        if context.is_planted(Bug::CollectsWithoutAges) {
            self.stage = Stage::Removing { floor };
            self.remove(context);
            return CollectionProgress::Waits;
        }
        self.stage = Stage::Aging { floor, aged: Vec::new() };
        let fence = self.fence(floor);
        let raise = Request::Membership(MembershipRequest::RaiseFence { fence });
        self.ask_all(&Key::configuration(), raise, context);
        CollectionProgress::Waits
    }

    fn fence(&self, floor: TombstoneFloor) -> Fence {
        let Caller { epoch, age, .. } = self.caller;
        let collected = CollectedKeys::of(age, self.items.keys());
        Fence { epoch, configuration: None, age: age.next_in(epoch), floor, collected }
    }

    /// Asks all acceptors to remove the batch's registers, once they all have raised their age.
    pub fn remove(&mut self, context: &mut Context) {
        let Stage::Removing { floor } = self.stage else { return };
        if !context.is_planted(Bug::CollectsWithoutAges) {
            self.caller.age = self.caller.age.next_in(self.caller.epoch);
        }
        let forgets_promises = context.is_planted(Bug::ForgetsPromises);
        let floor = if forgets_promises { u64::MAX } else { floor.counter };
        for (key, item) in &self.items {
            let accepted = item.ballot;
            self.ask(key, RegisterRequest::Remove { accepted, floor }, context);
        }
    }

    fn after_removal(&self) -> CollectionProgress {
        let all = self.acceptors.len();
        match self.items.values().all(|item| item.answers >= all) {
            true => self.give_up(),
            false => CollectionProgress::Waits,
        }
    }

    /// Ends the collection with its results so far. Late replies are ignored.
    pub fn give_up(&self) -> CollectionProgress {
        let all = self.acceptors.len();
        let removed = self.items.values().filter(|item| item.removed.len() == all).count();
        let left = self.left + self.items.len() - removed;
        CollectionProgress::Ended(Collected { removed, left })
    }

    fn leave(&mut self, key: &Key) {
        self.left += usize::from(self.items.remove(key).is_some());
    }

    fn ask(&self, key: &Key, request: RegisterRequest, context: &mut Context) {
        self.ask_all(key, Request::Register(key.clone(), request), context);
    }

    fn ask_all(&self, key: &Key, request: Request, context: &mut Context) {
        let token = Token { key: key.clone(), round: self.round };
        let acceptors = self.acceptors.iter();
        let asked = acceptors.map(|to| self.caller.send(to, &token, request.clone()));
        context.effects.extend(asked);
    }
}
