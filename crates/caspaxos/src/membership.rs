//! Where an acceptor stands towards its cluster, and whom it lets in.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    AcceptorAddress, AcceptorId, AcceptorStatus, Age, Call, Configuration, Epoch, Fence,
    MembershipRequest, RegisterRequest, Reply, Request, StoreClaim, StoreVersion,
};
use identity::generation::{Claim, Generations};
use identity::{ClusterId, FeatureLevel, Nonce, Raise};

/// Where an acceptor stands towards the cluster; durable like its registers.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Membership {
    /// Whom it serves.
    pub fence: Fence,
    /// The cluster that it is an acceptor of: none before it is admitted, and
    /// none when it has lost its memory, until it is admitted as an empty one.
    pub cluster: Option<ClusterId>,
    /// Drawn when its store was created.
    pub nonce: Nonce,
    /// A lower bound of the highest counter of a ballot that it has met, by which
    /// [`MAX_LEAP`] is kept. It is written only when a ballot is more than half of that
    /// above it.
    pub counter: u64,
    /// The epoch in which it was admitted.
    pub admitted: Epoch,
    /// The generations of its store.
    pub generations: Generations,
    /// The newest store versions of the other acceptors that it was told.
    pub known: BTreeMap<AcceptorId, StoreVersion>,
    /// Which acceptor it is, as whoever opens the store knows.
    #[serde(skip)]
    pub id: Option<AcceptorId>,
}

/// The furthest that a number of a request may be above what an acceptor knows.
/// Counting so far takes half a year at 60,000 ballots a second; and as many
/// requests of a hostile caller reach the end of the numbers as 2^64 has such
/// leaps, 16 million, each of which is logged.
pub const MAX_LEAP: u64 = 1 << 40;

impl Membership {
    /// That of an acceptor with a new store.
    pub fn new(nonce: Nonce) -> Self {
        Membership { nonce, ..Membership::default() }
    }

    /// The store was opened: it begins its next generation, and must be
    /// confirmed. `tag` is random.
    pub fn open(&mut self, tag: u64) {
        self.generations.open(tag);
    }

    /// Becomes that of the only acceptor of a new cluster. Gives the configuration of that.
    pub(super) fn found_anew(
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

    /// What it tells of its store.
    pub fn claim(&self) -> StoreClaim {
        StoreClaim { epoch: self.admitted, claim: self.generations.claim() }
    }

    /// How an acceptor stands that holds so many registers, `dead` ones among them.
    pub fn status(&self, registers: u64, dead: u64) -> AcceptorStatus {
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

    /// Lets a call in, or gives the answer that says why not; a caller that is turned
    /// away changes nothing.
    ///
    /// An acceptor serves its own cluster alone. It belongs to none until it is
    /// admitted, as an empty one: when the cluster is founded, or by the step
    /// that adds it. So one that lost its memory serves nobody, be it asked
    /// under the founding epoch by a proposer that slept, or forgot all itself.
    ///
    /// Its epoch rises only with a configuration that has it.
    ///
    /// When its store was opened it serves nobody until it is confirmed: it may be
    /// an old copy, which lacks what the acceptor promised and accepted since
    /// (see `confirmation`). So it does when it missed a step, since then it may have been
    /// taken out, and another one added under its name.
    pub fn check(&self, call: &Call) -> Option<Reply> {
        use MembershipRequest::{Admit, AdmitStore, Confirm, Mark, Note, RaiseFence, Wipe};
        let (is_for_strangers, is_for_unconfirmed) = match &call.request {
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
            None if call.cluster.is_none() || !is_for_strangers => return Some(Reply::NotAMember),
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
                // An acceptor of no cluster takes over the cluster's count.
                let counted = if self.cluster.is_none() { *counter } else { 0 };
                self.refuse_fence(call.epoch, fence, self.counter.max(counted))
            }
            Request::Membership(Note { of, claim }) => self.refuse_note(call.epoch, of, claim),
            // It may be too far behind to be told of the epoch before.
            Request::Membership(Confirm { store_version, .. }) => {
                let own = self.claim();
                let is_it = self.generations.serves() || *store_version == own.store_version();
                (!is_it).then_some(Reply::Unconfirmed(own))
            }
            // One that belongs to no cluster cannot be told of an epoch.
            Request::Membership(Wipe) if self.cluster.is_none() => None,
            _ if is_behind => Some(Reply::Behind),
            Request::Register(_, request) => self.refuse_numbers(request),
            Request::Membership(Mark { .. } | Wipe)
            | Request::List(_)
            | Request::Status
            | Request::Observe(_) => None,
        }
    }

    /// Serves what [`Membership::check`] has let in from a proposer of a cluster.
    /// The store says whether it `holds_registers`, which matters for
    /// [`MembershipRequest::Admit`] alone, and removes them for
    /// [`MembershipRequest::Wipe`].
    pub fn serve(
        &mut self,
        cluster: Option<ClusterId>,
        request: &MembershipRequest,
        holds_registers: bool,
    ) -> Reply {
        match request {
            MembershipRequest::RaiseFence { fence } => self.raise(fence),
            MembershipRequest::Admit { fence, counter, is_founding }
            | MembershipRequest::AdmitStore { fence, counter, is_founding, .. } => {
                // One that founded the cluster is an acceptor of it already.
                let is_founder = self.cluster.is_some() && *is_founding;
                if holds_registers && !is_founder {
                    // They are of an earlier membership: deleted ones would come back.
                    return Reply::NotEmpty;
                }
                if self.cluster.is_none() {
                    self.counter = self.counter.max(*counter);
                }
                if !is_founder {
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
                // The others may never have come to that age.
                (self.fence.age, self.fence.collected) = Default::default();
                Reply::Wiped
            }
        }
    }

    /// Why the fence is not raised so, if it is not.
    fn refuse_fence(&self, epoch: Epoch, fence: &Fence, counter: u64) -> Option<Reply> {
        let known = &self.fence;
        let carried = fence.configuration.as_ref().map_or(Epoch(0), |told| told.epoch);
        if epoch.max(fence.epoch) > known.epoch.max(carried) {
            return Some(Reply::Behind);
        }
        let is_valid = fence.configuration.as_ref().is_none_or(Configuration::is_usable);
        let age = known.age.max(Age::before(known.epoch.max(carried)));
        let is_near = is_near(known.epoch.0, carried.0)
            && is_near(age.0, fence.age.0)
            && is_near(known.floor.index, fence.floor.index)
            && is_near(counter, fence.floor.counter);
        (!is_valid || !is_near).then_some(Reply::TooHigh)
    }

    /// Refuses what no proposer can have come to.
    fn refuse_numbers(&self, request: &RegisterRequest) -> Option<Reply> {
        let counter = request.promise().map_or(0, |promise| promise.counter);
        let is_plausible = request.is_consistent() && is_near(self.counter, counter);
        (!is_plausible).then_some(Reply::TooHigh)
    }

    /// Takes note of how far the ballot of a request counts, which [`Membership::check`]
    /// has let in. True when that is to be made durable, which is seldom.
    pub fn note_counter(&mut self, request: &RegisterRequest) -> bool {
        let counter = request.promise().map_or(0, |promise| promise.counter);
        let is_far = counter.saturating_sub(self.counter) > MAX_LEAP / 2;
        if is_far {
            self.counter = counter;
        }
        is_far
    }

    /// Why it takes no note of another acceptor, if it does not.
    fn refuse_note(&self, epoch: Epoch, of: &AcceptorId, told: &StoreClaim) -> Option<Reply> {
        let configuration = self.fence.configuration.as_ref();
        let is_member = configuration.is_some_and(|it| it.acceptors().any(|id| id == of));
        if epoch > self.fence.epoch || !is_member {
            return Some(Reply::Behind);
        }
        let known = self.known.get(of).copied().unwrap_or_default();
        let is_plausible = told.epoch <= epoch
            && told.claim.tried.len() <= Claim::MAX_TRIED
            && is_near(known.generation.count, told.claim.generation.count);
        (!is_plausible).then_some(Reply::TooHigh)
    }

    /// Serves from now on, in a generation with this tag.
    pub fn confirm(&mut self, tag: u64) -> Reply {
        if !self.generations.serves() {
            self.generations.serve(tag);
        }
        Reply::Confirmed(self.claim().store_version())
    }

    /// Raises the fence. An acceptor that is not confirmed is told of it, so that it
    /// can take note of others, and does not count as one that has raised it: its
    /// store may be exchanged for the newest one.
    fn raise(&mut self, fence: &Fence) -> Reply {
        if fence.epoch > self.fence.epoch && !self.has_stayed(fence.epoch) {
            self.generations.doubt();
        }
        // The cluster resumes from this store, though it may be an old copy.
        let resumption = fence.configuration.as_ref().and_then(Configuration::resumption);
        if let Some(resumption) = resumption.filter(|it| it.epoch > self.admitted) {
            self.admitted = resumption.epoch;
            self.generations.doubt();
        }
        let raised = self.raise_fence(fence);
        match self.generations.serves() {
            true => raised,
            false => Reply::Unconfirmed(self.claim()),
        }
    }

    /// Whether it was a member all the time until a later epoch, for sure.
    fn has_stayed(&self, epoch: Epoch) -> bool {
        let configuration = self.fence.configuration.as_ref();
        let is_member = self.id.as_ref().zip(configuration).is_none_or(|(own, known)| {
            // It was told when it was taken out.
            known.acceptors().any(|member| member == own)
        });
        is_member && epoch == self.fence.epoch.next()
    }

    /// Whoever comes by a configuration was admitted after the last one without it: an older
    /// store of the same name is none of the cluster any more.
    fn note_newcomers(&mut self, fence: &Fence) {
        let (Some(known), Some(told)) = (&self.fence.configuration, &fence.configuration) else {
            return;
        };
        let least = StoreVersion { epoch: known.epoch, ..StoreVersion::default() };
        let is_new = |id: &&AcceptorId| !known.acceptors().any(|member| member == *id);
        for id in told.acceptors().filter(|_| told.epoch > known.epoch).filter(is_new) {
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

/// Whether `number` is no further above what is known than by counting.
fn is_near(known: u64, number: u64) -> bool {
    number <= known.saturating_add(MAX_LEAP)
}

#[cfg(test)]
mod tests;
