//! The acceptor: it checks each caller, and serves the request from its registers.
//!
//! The rules for prepare and accept are in [`step`] (`steps.rs`). Read that first.
//!
//! A *register* is one key's Paxos state. The *membership* says which cluster and which proposers
//! the acceptor serves. Rule numbers refer to the list in the crate's `lib.rs`. `is_planted!` marks
//! deliberate bugs that only tests turn on.

pub mod bootstrap_guard;
mod feed;
pub(crate) mod membership;
pub(crate) mod page_builder;
pub(crate) mod registers;
mod steps;
pub(crate) mod torn_tail;

use feed::Feed;
use identity::{ClusterId, Nonce, is_planted};
use kv::{Command, Key, apply};
pub use steps::{Step, step};

use crate::acceptor::membership::Membership;
use crate::acceptor::registers::{MemoryRegisters, Registers};
use crate::ballot::Ballot;
use crate::configuration::{AcceptorAddress, AcceptorId, Configuration};
use crate::fence::Fence;
use crate::message::observe::{Coverage, Hint, Observe, Observed};
use crate::message::page::{ListKind, ListRequest};
use crate::message::{Call, MembershipRequest, RegisterRequest, Reply, Request};
pub use crate::register::Register;
use crate::register::RegisterValue;

/// An acceptor: its membership, and the registers of all keys.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Acceptor<R> {
    membership: Membership,
    registers: R,
    /// The recent accepts on keys with a TTL (a *lease*), which proposers poll to expire keys.
    leased_feed: Feed,
    /// The recent accepts on all keys, which proposers poll to serve watches.
    full_feed: Feed,
}

/// The result of serving a call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Served {
    /// The reply. It may be sent only once all earlier writes to the registers are durable.
    pub reply: Reply,
    /// Whether two values arrived under one ballot, which shows that a proposer broke rule 2.
    pub is_alarm: bool,
}

impl<R: Registers> Acceptor<R> {
    /// Creates an acceptor from its stored state.
    pub fn new(membership: Membership, registers: R) -> Self {
        let (leased_feed, full_feed) = Default::default();
        Acceptor { membership, registers, leased_feed, full_feed }
    }

    /// The acceptor's membership in its cluster.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Records whether opening the store has found a torn tail, which is an incomplete last write
    /// ([`Membership::note_tail`]).
    pub fn note_tail(&mut self, is_torn: bool, self_repair: bool) {
        let is_torn = is_torn && !is_planted!(TrustsTornStore);
        self.membership.note_tail(is_torn, self_repair);
        self.registers.set_membership(&self.membership);
    }

    /// The storage of the acceptor's registers.
    pub fn registers(&self) -> &R {
        &self.registers
    }

    /// Mutable access to the storage, for work other than serving calls.
    pub fn registers_mut(&mut self) -> &mut R {
        &mut self.registers
    }

    /// The highest modified index that the acceptor knows of, on any key. Reads every register.
    pub fn highest_index(&mut self) -> Result<u64, R::Error> {
        let fence = &self.membership.fence;
        let index_floor = fence.configuration.as_ref().map_or(0, Configuration::index_floor);
        let (mut highest, mut after) = (index_floor.max(fence.floor.index), None);
        loop {
            let (kind, prefix, limit_bytes) = (ListKind::Accepted, String::new(), u32::MAX);
            let page = self.registers.list(&ListRequest { kind, prefix, after, limit_bytes })?;
            let indices = page.entries.iter().map(|entry| entry.record.modified_index);
            (highest, after) = (indices.fold(highest, u64::max), page.more_after);
            if after.is_none() {
                return Ok(highest);
            }
        }
    }

    /// Makes this acceptor the only member of a new cluster, and keeps its accepted values. Returns
    /// the new configuration, and also writes it to the reserved configuration key, as every
    /// [configuration step](super::ReconfigurationError) does. Later changes get indices above
    /// `index_floor`, which is at most [`Configuration::MAX_INDEX_FLOOR`].
    pub fn recover(
        &mut self,
        cluster: ClusterId,
        own: &AcceptorId,
        address: AcceptorAddress,
        index_floor: u64,
    ) -> Result<Configuration, R::Error> {
        let configuration = self.membership.bootstrap_again(cluster, own, address, index_floor);
        let text = serde_json::to_vec(&configuration).expect("a configuration can be written");
        self.registers.set_membership(&self.membership);
        self.registers.update(&Key::configuration(), |register| {
            let Register { value, .. } = register;
            let seen = register.seen();
            let ballot = Ballot { counter: seen.counter + 1, ..seen };
            let index = value.record.modified_index + 1;
            let written = apply(&value.record, &Command::Set(text.into()), index);
            let value = RegisterValue {
                record: written.after,
                lineage: value.lineage.extended(ballot),
                requests: value.requests.clone(),
            };
            (Some(Register { promise: ballot, accepted: ballot, value }), ())
        })?;
        Ok(configuration)
    }

    /// Checks a call against the membership and the free space, and executes it if it passes.
    pub fn serve(&mut self, call: &Call) -> Result<Served, R::Error> {
        let reply = match self.check(call) {
            Some(rejection) => rejection,
            None if !self.has_space_for(&call.request)? => Reply::Full,
            None => match &call.request {
                Request::Register(key, request) => {
                    if self.membership.note_counter(request) {
                        self.registers.set_membership(&self.membership);
                    }
                    return self.registers.update(key, |register| {
                        let Step { write, reply, is_alarm } = match is_planted!(GrantsEqual) {
                            true => grant_equal(register, request),
                            false => step(register, request),
                        };
                        if let Some(new) = write.as_ref().filter(|_| reply == Reply::Accepted) {
                            let hint = || Hint::new(key.clone(), new.accepted, &new.value);
                            self.full_feed.record(hint);
                            if [register, new].iter().any(|it| it.value.lineage.lease().is_some()) {
                                self.leased_feed.record(hint);
                            }
                        }
                        (write, Served { reply, is_alarm })
                    });
                }
                Request::List(request) => Reply::Listed(self.registers.list(request)?),
                Request::Membership(request) => self.serve_membership(call, request)?,
                Request::Observe(request) => Reply::Observed(self.observe(request)?),
                Request::Status => {
                    let (registers, dead) = self.registers.count()?;
                    Reply::Status(self.membership.status(registers, dead))
                }
            },
        };
        Ok(Served { reply, is_alarm: false })
    }

    /// Whether there is space to serve the request. A full acceptor still allows deletes and TTL
    /// refreshes. A prepare does not say which change follows, so prepares on existing registers
    /// pass too. So does an accept of the unchanged record, which a failed condition produces.
    fn has_space_for(&mut self, request: &Request) -> Result<bool, R::Error> {
        if !request.needs_space() || !self.registers.is_full() {
            return Ok(true);
        }
        let Request::Register(key, request) = request else { return Ok(false) };
        // After an absent acceptor's removal, garbage collection can free space only once every key
        // has been rewritten. So those writes may use the reserve.
        if self.membership.fence.awaits_rescan_after_retirement() && self.registers.has_reserve() {
            return Ok(true);
        }
        let takes_refreshes = self.registers.has_space_for_refreshes();
        let adds_no_data = |register: &Register| match request {
            // A prepare on a key with a TTL counts as a refresh, because it takes space too and
            // clients retry rejected refreshes.
            RegisterRequest::Prepare { .. } if register.value.lineage.lease().is_some() => {
                takes_refreshes
            }
            RegisterRequest::Prepare { .. } => !register.is_new(),
            RegisterRequest::Accept { value, .. } => {
                let (old, new) = (&register.value.record, &value.record);
                let is_refresh = value.lineage.lease().is_some() && new.value == old.value;
                !new.is_live() || new == old || (is_refresh && takes_refreshes)
            }
            RegisterRequest::Read | RegisterRequest::Remove { .. } => true,
        };
        Ok(self.registers.has_space_for_deletes()
            && self.registers.update(key, |register| (None, adds_no_data(register)))?)
    }

    fn observe(&mut self, request: &Observe) -> Result<Observed, R::Error> {
        let generation = self.membership.claim().store_version().generation;
        // The feeds are in memory, so their ID must change at each restart, which makes readers see
        // a gap and scan. The store's generation changes whenever the store is opened.
        let id = generation.tag ^ generation.count.rotate_left(32);
        match request {
            Observe::Feed(Coverage::Leased, from) => Ok(self.leased_feed.read(*from, id)),
            Observe::Feed(Coverage::All, from) => Ok(self.full_feed.read(*from, id)),
            Observe::Scan(coverage, request) => self.registers.scan(*coverage, request),
        }
    }

    fn serve_membership(
        &mut self,
        call: &Call,
        request: &MembershipRequest,
    ) -> Result<Reply, R::Error> {
        let is_admission = matches!(
            request,
            MembershipRequest::Admit { .. } | MembershipRequest::AdmitStore { .. }
        );
        let holds_registers =
            is_admission && self.registers.count()?.0 > 0 && !is_planted!(ReadmitsWithRegisters);
        let before = self.membership.clone();
        let reply = self.membership.serve(call.cluster, request, holds_registers);
        if self.membership != before {
            self.registers.set_membership(&self.membership);
        }
        if reply == Reply::Wiped {
            self.registers.clear()?;
        }
        Ok(reply)
    }

    /// Returns the rejection for a call that must not be served.
    fn check(&mut self, call: &Call) -> Option<Reply> {
        let mut call = std::borrow::Cow::Borrowed(call);
        let fence = &mut self.membership.fence;
        if is_planted!(IgnoresEpochs) {
            call.to_mut().epoch = call.epoch.max(fence.epoch);
        }
        if is_planted!(IgnoresClusters) {
            call.to_mut().cluster = self.membership.cluster.or(call.cluster);
        }
        if is_planted!(StrangersRaiseFence) && call.epoch > fence.epoch {
            fence.epoch = call.epoch;
            self.registers.set_membership(&self.membership);
        }
        self.membership.check(&call)
    }
}

/// A planted bug: grants a prepare whose ballot was already promised, against rule 1.
fn grant_equal(register: &Register, request: &RegisterRequest) -> Step {
    let mut step = step(register, request);
    if *request == (RegisterRequest::Prepare { ballot: register.seen() }) {
        let (accepted, value) = (register.accepted, register.value.clone());
        step.reply = Reply::Prepared { accepted, value };
    }
    step
}

/// An in-memory acceptor for tests and examples. It forgets its promises when it is dropped.
pub type MemoryAcceptor = Acceptor<MemoryRegisters>;

impl MemoryAcceptor {
    /// Creates an empty initial member of a cluster. Each acceptor needs a different nonce.
    pub fn of_founder(nonce: Nonce, cluster: ClusterId, configuration: Configuration) -> Self {
        let (epoch, configuration) = (configuration.epoch, Some(configuration));
        let fence = Fence { epoch, configuration, ..Fence::default() };
        let mut membership = Membership { fence, cluster: Some(cluster), ..Membership::new(nonce) };
        membership.confirm(nonce.0);
        Acceptor::new(membership, MemoryRegisters::default())
    }
}
