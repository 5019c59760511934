//! An acceptor's membership in its cluster, and the checks that it applies to every call.
//!
//! The *fence* holds the lowest epoch (configuration version) and age (garbage collection number)
//! that the acceptor serves. A *store version* is the epoch in which a store was admitted, with its
//! generation. Acceptors record each other's versions, to detect a restart on a stale copy.
//!
//! The *generation* is a counter with a random tag, which advances as the store is reopened and
//! used. A store is *confirmed* once a proposer has found no record of a later version of it
//! (`proposer/cluster/confirmation.rs`). A *step* is a change from one configuration to the next.

use std::collections::BTreeMap;

use identity::generation::{Claim, Generations};
use identity::{ClusterId, FeatureLevel, Nonce, Raise};
use serde::{Deserialize, Serialize};

use crate::configuration::age::Age;
use crate::configuration::{AcceptorAddress, AcceptorId, Configuration, Epoch};
use crate::fence::Fence;
use crate::message::{AcceptorStatus, Call, MembershipRequest, RegisterRequest, Reply, Request};
use crate::store_version::{StoreClaim, StoreVersion};

/// An acceptor's membership state, which is as durable as its registers.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Membership {
    /// Determines which proposers the acceptor serves.
    pub fence: Fence,
    /// The acceptor's cluster. It is `None` until the acceptor is admitted, and again after it has
    /// lost its data, until it is readmitted as an empty acceptor.
    pub cluster: Option<ClusterId>,
    /// A random number that was generated when the store was created.
    pub nonce: Nonce,
    /// A lower bound on the highest ballot counter seen, which is used to enforce [`MAX_LEAP`].
    /// It is updated only when a ballot exceeds it by more than half of that limit.
    pub counter: u64,
    /// The epoch in which the acceptor was admitted to its cluster.
    pub admitted: Epoch,
    /// The store's generation counter, by which the other acceptors detect a stale copy of it.
    pub generations: Generations,
    /// The newest store versions of the other acceptors that were reported to this one.
    pub known: BTreeMap<AcceptorId, StoreVersion>,
    /// The acceptor's ID, which is supplied by the code that opens the store.
    #[serde(skip)]
    pub id: Option<AcceptorId>,
}

/// How far a number in a request may exceed the value that an acceptor knows. Counting this far
/// takes half a year at 60,000 ballots a second. A hostile caller needs 16 million such leaps to
/// exhaust 64 bits, and each of them is logged.
pub const MAX_LEAP: u64 = 1 << 40;

impl Membership {
    /// The membership of an acceptor with a new store.
    pub fn new(nonce: Nonce) -> Self {
        Membership { nonce, ..Membership::default() }
    }

    /// Records that the store was opened: it begins a generation with the random `tag`, and does
    /// not serve until a proposer has confirmed that it is not a stale copy.
    pub fn open(&mut self, tag: u64) {
        self.generations.open(tag);
    }

    /// Makes the acceptor the only member of a new cluster, and returns its configuration.
    pub(super) fn bootstrap_again(
        &mut self,
        cluster: ClusterId,
        own: &AcceptorId,
        address: AcceptorAddress,
        index_floor: u64,
    ) -> Configuration {
        let epoch = self.fence.epoch.next();
        let mut configuration = Configuration::uniform(epoch, std::slice::from_ref(own), 1, 1);
        configuration.addresses.insert(own.clone(), address);
        configuration.raise(Raise::FeatureLevel(FeatureLevel::NEWEST));
        configuration.raise(Raise::IndexFloor(index_floor));
        if let Some(previous) = &self.fence.configuration {
            configuration.raise(Raise::Restore(previous.restore_mark()));
        }
        (self.cluster, self.admitted) = (Some(cluster), epoch);
        (self.fence.epoch, self.fence.configuration) = (epoch, Some(configuration.clone()));
        self.known.clear();
        configuration
    }

    /// The store's admission epoch and generation, for the other acceptors to record.
    pub fn claim(&self) -> StoreClaim {
        StoreClaim { epoch: self.admitted, claim: self.generations.claim() }
    }

    /// The status of an acceptor with this many registers, of which `dead` have no live record.
    pub(crate) fn status(&self, registers: u64, dead: u64) -> AcceptorStatus {
        AcceptorStatus {
            fence: self.fence.clone(),
            cluster: self.cluster,
            nonce: self.nonce,
            claim: self.claim(),
            is_confirmed: self.generations.serves(),
            known: self.known.clone(),
            registers,
            dead,
        }
    }

    /// Returns `None` if a call may be served, and otherwise the rejection. A rejected call changes
    /// nothing.
    ///
    /// An acceptor serves only its own cluster. It has none until it is admitted while empty,
    /// either at bootstrap or by the step that adds it. So an acceptor that lost its data serves
    /// nobody, not even a proposer that is still at the first epoch or has lost its own state.
    ///
    /// Its epoch rises only when it receives the configuration of the new epoch.
    ///
    /// After its store is opened, it serves nobody until it is confirmed: the store may be a stale
    /// copy that lacks later promises and values (see `confirmation`). The same applies after it
    /// has missed a step, because it may have been removed and replaced under the same name. A
    /// store with a torn tail cannot be confirmed (`torn_tail.rs`).
    pub fn check(&self, call: &Call) -> Option<Reply> {
        use MembershipRequest::{Admit, AdmitStore, Confirm, Mark, Note, RaiseFence, Wipe};
        // Whether an acceptor without a cluster serves the request, and whether an unconfirmed one
        // does.
        let (is_for_nonmembers, is_for_unconfirmed) = match &call.request {
            Request::Status => return None,
            Request::Membership(Admit { .. } | AdmitStore { .. } | Wipe) => (true, true),
            Request::Membership(Note { .. } | Confirm { .. } | RaiseFence { .. }) => (false, true),
            Request::Membership(Mark { .. })
            | Request::Register(..)
            | Request::List(_)
            | Request::Observe(_) => (false, false),
        };
        match self.cluster {
            Some(held) if call.cluster != Some(held) => {
                return Some(Reply::OtherCluster { held });
            }
            None if call.cluster.is_none() || !is_for_nonmembers => return Some(Reply::NotAMember),
            Some(_) if !self.generations.serves() && !is_for_unconfirmed => {
                return Some(Reply::Unconfirmed(self.claim()));
            }
            Some(_) | None => {}
        }
        if call.epoch < self.fence.epoch || call.age < self.fence.age {
            return Some(Reply::Fenced(self.fence.clone()));
        }
        let is_behind = call.epoch > self.fence.epoch;
        match &call.request {
            Request::Membership(RaiseFence { fence }) => {
                self.refuse_fence(call.epoch, fence, self.counter)
            }
            Request::Membership(AdmitStore { nonce, .. }) if *nonce != self.nonce => {
                Some(Reply::NotAMember)
            }
            Request::Membership(
                Admit { fence, counter, .. } | AdmitStore { fence, counter, .. },
            ) => {
                // An acceptor without a cluster will adopt the proposer's ballot counter, so check
                // the fence against that counter.
                let counted = if self.cluster.is_none() { *counter } else { 0 };
                self.refuse_fence(call.epoch, fence, self.counter.max(counted))
            }
            Request::Membership(Note { of, claim }) => self.refuse_note(call.epoch, of, claim),
            // Skip the epoch check: the acceptor may be unable to catch up until it is confirmed.
            Request::Membership(Confirm { store_version, .. }) => {
                let own = self.claim();
                // Confirm only the version that the proposer has checked, because the store may
                // have been reopened since. For a store that serves, the request changes nothing.
                let is_it = self.generations.serves() || *store_version == own.store_version();
                (!is_it || self.is_torn()).then_some(Reply::Unconfirmed(own))
            }
            // An acceptor without a cluster cannot learn an epoch, so skip the epoch check.
            Request::Membership(Wipe) if self.cluster.is_none() => None,
            _ if is_behind => Some(Reply::Behind),
            Request::Register(_, request) => self.refuse_numbers(request),
            Request::Membership(Mark { .. } | Wipe)
            | Request::List(_)
            | Request::Status
            | Request::Observe(_) => None,
        }
    }

    /// Serves a request from a proposer of `cluster` that has passed [`Membership::check`].
    /// `holds_registers` says whether the store has data, which prevents an
    /// [`MembershipRequest::Admit`]. After a [`MembershipRequest::Wipe`], the caller must remove
    /// the registers itself.
    pub(crate) fn serve(
        &mut self,
        cluster: Option<ClusterId>,
        request: &MembershipRequest,
        holds_registers: bool,
    ) -> Reply {
        match request {
            MembershipRequest::RaiseFence { fence } => self.raise(fence),
            MembershipRequest::Admit { fence, counter, is_founding }
            | MembershipRequest::AdmitStore { fence, counter, is_founding, .. } => {
                // A repeated bootstrap admission may find registers that another proposer wrote.
                let is_initial = self.cluster.is_some() && *is_founding;
                if holds_registers && !is_initial {
                    // Reject registers from an earlier membership: they could revive deleted keys.
                    return Reply::NotEmpty;
                }
                if self.cluster.is_none() {
                    self.counter = self.counter.max(*counter);
                }
                if !is_initial {
                    self.admitted = fence.epoch;
                }
                assert!(
                    self.cluster.is_none() || self.cluster == cluster,
                    "rule 12: the cluster ID changes"
                );
                self.cluster = cluster;
                self.raise_fence(fence)
            }
            MembershipRequest::Note { of, claim } => {
                // Record the claim only if that store has everything that it had at the recorded
                // version (`continues`). Otherwise the reply shows the proposer that it is stale.
                let known = self.known.entry(of.clone()).or_default();
                if claim.continues(*known) {
                    *known = claim.store_version();
                }
                Reply::Noted(*known)
            }
            MembershipRequest::Confirm { tag, .. } => self.confirm(*tag),
            MembershipRequest::Mark { tag } => {
                self.generations.mark(*tag);
                Reply::Marked(self.claim().store_version())
            }
            MembershipRequest::Wipe => {
                self.cluster = None;
                // Clear any record of a torn tail, because the data that it concerns is being
                // removed.
                self.note_tail(false, false);
                // Reset the age, since the cluster that admits it next may be at a lower one.
                (self.fence.age, self.fence.collected) = Default::default();
                Reply::Wiped
            }
        }
    }

    /// Rejects `fence` if it is invalid, implausibly high, or lacks a new epoch's configuration.
    fn refuse_fence(&self, epoch: Epoch, fence: &Fence, counter: u64) -> Option<Reply> {
        let known = &self.fence;
        let carried = fence.configuration.as_ref().map_or(Epoch(0), |sent| sent.epoch);
        if epoch.max(fence.epoch) > known.epoch.max(carried) {
            return Some(Reply::Behind);
        }
        let is_valid = fence.configuration.as_ref().is_none_or(Configuration::is_usable);
        // Compare each number with the highest start that is legitimate: ages jump with each epoch,
        // and indices jump to a configuration's index floor.
        let age = known.age.max(Age::before(known.epoch.max(carried)));
        let configurations = known.configuration.iter().chain(&fence.configuration);
        let index =
            configurations.map(Configuration::index_floor).fold(known.floor.index, u64::max);
        let is_near = is_near(known.epoch.0, carried.0)
            && is_near(age.0, fence.age.0)
            && is_near(index, fence.floor.index)
            && is_near(counter, fence.floor.counter);
        (!is_valid || !is_near).then_some(Reply::TooHigh)
    }

    /// Rejects numbers that no correct proposer can have reached.
    fn refuse_numbers(&self, request: &RegisterRequest) -> Option<Reply> {
        let counter = request.promise().map_or(0, |promise| promise.counter);
        let is_plausible = request.is_consistent() && is_near(self.counter, counter);
        (!is_plausible).then_some(Reply::TooHigh)
    }

    /// Records the ballot counter of a request that has passed [`Membership::check`]. Returns true
    /// if the membership must be persisted, which is rare.
    pub(crate) fn note_counter(&mut self, request: &RegisterRequest) -> bool {
        let counter = request.promise().map_or(0, |promise| promise.counter);
        let is_far = counter.saturating_sub(self.counter) > MAX_LEAP / 2;
        if is_far {
            self.counter = counter;
        }
        is_far
    }

    /// Returns the rejection if another acceptor's store version must not be recorded.
    fn refuse_note(&self, epoch: Epoch, of: &AcceptorId, sent: &StoreClaim) -> Option<Reply> {
        let configuration = self.fence.configuration.as_ref();
        let is_member = configuration.is_some_and(|it| it.has(of));
        if epoch > self.fence.epoch || !is_member {
            return Some(Reply::Behind);
        }
        let known = self.known.get(of).copied().unwrap_or_default();
        let is_plausible = sent.epoch <= epoch
            && sent.claim.tried.len() <= Claim::MAX_TRIED
            && is_near(known.generation.count, sent.claim.generation.count);
        (!is_plausible).then_some(Reply::TooHigh)
    }

    /// Confirms the acceptor, which serves from now on in a generation with this tag.
    pub fn confirm(&mut self, tag: u64) -> Reply {
        if !self.generations.serves() {
            self.generations.serve(tag);
        }
        Reply::Confirmed(self.claim().store_version())
    }

    /// Raises the fence. An unconfirmed acceptor raises it too, so that it can record the others'
    /// store versions. But it replies `Unconfirmed`, so that the proposer does not count it: its
    /// store may still be replaced by a newer copy.
    ///
    /// `doubt` makes the store unconfirmed. That is needed after a missed step, during which the
    /// acceptor may have been removed and replaced under the same name.
    fn raise(&mut self, fence: &Fence) -> Reply {
        if fence.epoch > self.fence.epoch && !self.has_stayed(fence.epoch) {
            self.generations.doubt();
        }
        // A restart of the cluster from old copies (`repair/resumption.rs`) readmits this store.
        let resumption = fence.configuration.as_ref().and_then(Configuration::resumption);
        if let Some(resumption) = resumption.filter(|it| it.epoch > self.admitted) {
            self.admitted = resumption.epoch;
            self.generations.doubt();
        }
        let raised = self.raise_fence(fence);
        self.note_torn_rescan();
        match self.generations.serves() {
            true => raised,
            false => Reply::Unconfirmed(self.claim()),
        }
    }

    /// Whether the acceptor has certainly been a member all the time up to this later epoch: it is
    /// in the configuration that it has stored, and no other configuration lies in between.
    fn has_stayed(&self, epoch: Epoch) -> bool {
        let configuration = self.fence.configuration.as_ref();
        let is_member = self.id.as_ref().zip(configuration).is_none_or(|(own, known)| {
            // A removed acceptor is missing from the configuration that it has stored.
            known.has(own)
        });
        is_member && epoch == self.fence.epoch.next()
    }

    /// For each acceptor that the fence's configuration adds, records that its store was admitted
    /// no earlier than the current epoch. An older store with the same name is then detected as
    /// stale.
    fn note_newcomers(&mut self, fence: &Fence) {
        let (Some(known), Some(sent)) = (&self.fence.configuration, &fence.configuration) else {
            return;
        };
        let least = StoreVersion { epoch: known.epoch, ..StoreVersion::default() };
        let is_new = |id: &&AcceptorId| !known.has(id);
        for id in sent.acceptors().filter(|_| sent.epoch > known.epoch).filter(is_new) {
            let noted = self.known.entry(id.clone()).or_default();
            if noted.epoch < least.epoch {
                *noted = least;
            }
        }
    }

    fn raise_fence(&mut self, fence: &Fence) -> Reply {
        let is_aged = fence.age > self.fence.age;
        self.note_newcomers(fence);
        self.fence.raise(fence);
        self.counter = self.counter.max(fence.floor.counter);
        Reply::FenceRaised { is_aged, fence: self.fence.clone() }
    }
}

fn is_near(known: u64, number: u64) -> bool {
    number <= known.saturating_add(MAX_LEAP)
}

#[cfg(test)]
mod tests;
