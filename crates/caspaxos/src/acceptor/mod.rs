//! The acceptor: its checks on callers, and one pure step per request on a key's register.
//!
//! A step takes the current register, and returns a write and a reply. The write is made durable
//! before the reply is sent (rules 1-4).

pub mod bootstrap_guard;
mod feed;
pub(crate) mod membership;
pub(crate) mod page_builder;
pub(crate) mod registers;
pub(crate) mod torn_tail;

use feed::Feed;
use identity::{ClusterId, Nonce};
use kv::{Command, Key, apply};

use super::planted::{Bug, Planted, is_planted};
use super::{
    AcceptorAddress, AcceptorId, Ballot, Call, Configuration, Coverage, Fence, Hint, ListKind,
    ListRequest, Membership, MembershipRequest, MemoryRegisters, Observe, Observed,
    RegisterRequest, RegisterValue, Registers, Reply, Request,
};
pub use crate::register::Register;

/// An acceptor: its membership, and the registers of all keys.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Acceptor<R> {
    membership: Membership,
    registers: R,
    leased_feed: Feed,
    full_feed: Feed,
    planted: Planted,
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
        let (leased_feed, full_feed, planted) = Default::default();
        Acceptor { membership, registers, leased_feed, full_feed, planted }
    }

    /// The acceptor's membership in its cluster.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Records whether opening the store has found a torn tail ([`Membership::note_tail`]).
    pub fn note_tail(&mut self, is_torn: bool, self_repair: bool) {
        let is_torn = is_torn && !is_planted!(self.planted, TrustsTornStore);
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

    /// Plants a bug, to show that the simulator finds it.
    #[cfg(feature = "planted-bugs")]
    pub fn plant(&mut self, bug: Bug) {
        self.planted.plant(bug);
    }

    /// Whether this bug is planted. It is for the bugs that the storage layer has to simulate.
    pub fn is_planted(&self, bug: Bug) -> bool {
        self.planted.is(bug)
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
                    let planted = self.planted;
                    return self.registers.update(key, |register| {
                        let Step { write, reply, is_alarm } = match planted.is(Bug::GrantsEqual) {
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
        let holds_registers = is_admission && self.registers.count()?.0 > 0;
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
        if self.planted.is(Bug::IgnoresEpochs) {
            call.to_mut().epoch = call.epoch.max(fence.epoch);
        }
        if self.planted.is(Bug::IgnoresClusters) {
            call.to_mut().cluster = self.membership.cluster.or(call.cluster);
        }
        if self.planted.is(Bug::StrangersRaiseFence) && call.epoch > fence.epoch {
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

/// The result of a step: a write, and the reply to send after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Step {
    /// The register to make durable before the reply is sent. A register in its initial state is
    /// removed instead.
    pub write: Option<Register>,
    /// The reply to the proposer.
    pub reply: Reply,
    /// Whether two values arrived under one ballot, which shows that a proposer broke the protocol.
    pub is_alarm: bool,
}

impl Step {
    fn answer(reply: Reply) -> Step {
        Step { write: None, reply, is_alarm: false }
    }

    fn refuse(register: &Register) -> Step {
        Step::answer(Reply::Conflict { seen: register.seen() })
    }
}

/// Applies a request to a register.
///
/// ```
/// use caspaxos::acceptor::{Register, step};
/// use caspaxos::{Ballot, RegisterRequest, Reply};
///
/// let ballot = |counter| Ballot { counter, ..Ballot::ZERO };
/// let prepared = step(&Register::default(), &RegisterRequest::Prepare { ballot: ballot(2) });
/// let register = prepared.write.expect("the promise is to be made durable");
/// // A lower ballot is refused from then on.
/// let refused = step(&register, &RegisterRequest::Prepare { ballot: ballot(1) });
/// assert_eq!(refused.reply, Reply::Conflict { seen: ballot(2) });
/// ```
pub fn step(register: &Register, request: &RegisterRequest) -> Step {
    let step = match request {
        RegisterRequest::Prepare { ballot } => prepare(register, *ballot),
        RegisterRequest::Accept { ballot, value, next } => accept(register, *ballot, value, *next),
        RegisterRequest::Read => read(register),
        RegisterRequest::Remove { accepted, floor } => remove(register, *accepted, *floor),
    };
    if let Some(write) = step.write.as_ref().filter(|write| !write.is_new()) {
        assert!(write.promise >= register.seen(), "rules 1 and 2: promises only rise");
        assert!(write.promise >= write.accepted, "rule 2: what is accepted is promised");
    }
    step
}

/// Rule 1: promises a ballot only if it is higher than every ballot that the register has seen.
fn prepare(register: &Register, ballot: Ballot) -> Step {
    if ballot <= register.promise || ballot <= register.accepted {
        return Step::refuse(register);
    }
    let reply = Reply::Prepared { accepted: register.accepted, value: register.value.clone() };
    Step { write: Some(Register { promise: ballot, ..register.clone() }), reply, is_alarm: false }
}

/// Rule 2: accepts a value unless a higher ballot is promised, or an equal or higher ballot is
/// accepted. The same value under the same ballot is a duplicate message, and gets the same reply.
fn accept(register: &Register, ballot: Ballot, value: &RegisterValue, next: Ballot) -> Step {
    if ballot == register.accepted && !ballot.is_zero() {
        if *value == register.value {
            return Step::answer(Reply::Accepted);
        }
        return Step { is_alarm: true, ..Step::refuse(register) };
    }
    if ballot < register.promise || ballot <= register.accepted {
        return Step::refuse(register);
    }
    let accepted = Register {
        promise: register.promise.max(next).max(ballot),
        accepted: ballot,
        value: value.clone(),
    };
    Step { write: Some(accepted), reply: Reply::Accepted, is_alarm: false }
}

fn read(register: &Register) -> Step {
    Step::answer(Reply::was_read(register.accepted, &register.value))
}

/// Removes the register if it still holds the tombstone that was accepted
/// under `accepted`, and has promised no ballot with a counter above `floor`.
///
/// Garbage collection has already made the acceptor reject proposers that may use counters up to
/// `floor`. So a promise above `floor` means that the key is in use again, and must be kept.
fn remove(register: &Register, accepted: Ballot, floor: u64) -> Step {
    let is_that = register.is_dead() && register.accepted == accepted;
    if is_that && register.promise.counter <= floor {
        let reply = Reply::Removed { is_gone: true };
        return Step { write: Some(Register::default()), reply, is_alarm: false };
    }
    Step::answer(Reply::Removed { is_gone: register.is_new() })
}

#[cfg(test)]
mod tests {
    use kv::Record;

    use super::*;

    fn ballot(counter: u64) -> Ballot {
        Ballot { counter, proposer: "p1".parse().unwrap(), ..Ballot::ZERO }
    }

    fn value(text: &'static str) -> RegisterValue {
        let record = Record { value: Some(text.into()), created_index: 1, modified_index: 1 };
        RegisterValue { record, ..RegisterValue::default() }
    }

    /// A register with promise 5 and "a" accepted at 3.
    fn register() -> Register {
        Register { promise: ballot(5), accepted: ballot(3), value: value("a") }
    }

    #[test]
    fn prepare_is_strict() {
        for counter in [1, 3, 5] {
            let step = prepare(&register(), ballot(counter));
            assert_eq!(step, Step::answer(Reply::Conflict { seen: ballot(5) }), "{counter}");
        }
        let step = prepare(&register(), ballot(6));
        assert_eq!(step.reply, Reply::Prepared { accepted: ballot(3), value: value("a") });
        assert_eq!(step.write, Some(Register { promise: ballot(6), ..register() }));
    }

    #[test]
    fn prepare_refuses_what_is_accepted_even_without_a_promise() {
        let register = Register { promise: Ballot::ZERO, ..register() };
        assert_eq!(prepare(&register, ballot(3)).reply, Reply::Conflict { seen: ballot(3) });
    }

    #[test]
    fn accept_at_the_promise_or_above() {
        assert_eq!(
            accept(&register(), ballot(4), &value("b"), ballot(9)).reply,
            Reply::Conflict { seen: ballot(5) }
        );
        for (counter, next, promise) in [(5, 6, 6), (5, 5, 5), (7, 7, 7), (7, 2, 7)] {
            let step = accept(&register(), ballot(counter), &value("b"), ballot(next));
            let expected =
                Register { promise: ballot(promise), accepted: ballot(counter), value: value("b") };
            assert_eq!((step.write, step.reply), (Some(expected), Reply::Accepted));
        }
    }

    #[test]
    fn a_repeated_accept_is_answered_alike_and_another_value_is_an_alarm() {
        let again = accept(&register(), ballot(3), &value("a"), ballot(4));
        assert_eq!(again, Step::answer(Reply::Accepted));
        let other = accept(&register(), ballot(3), &value("b"), ballot(4));
        assert!(other.is_alarm && other.write.is_none());
        assert_eq!(other.reply, Reply::Conflict { seen: ballot(5) });
    }

    #[test]
    fn a_read_changes_nothing() {
        let step = read(&register());
        assert_eq!(step.write, None);
        let record = value("a").record;
        assert_eq!(step.reply, Reply::WasRead { accepted: ballot(3), record });
    }

    #[test]
    fn only_the_tombstone_that_is_meant_is_removed() {
        let gone = Register { value: RegisterValue::default(), ..register() };
        let removed = |is_gone| Reply::Removed { is_gone };
        let step = remove(&gone, ballot(3), 5);
        assert_eq!((step.write, step.reply), (Some(Register::default()), removed(true)));
        for (register, accepted, floor) in
            [(register(), 3, 9), (gone.clone(), 2, 9), (gone.clone(), 4, 9), (gone.clone(), 3, 4)]
        {
            assert_eq!(remove(&register, ballot(accepted), floor), Step::answer(removed(false)));
        }
        let nothing = Register::default();
        assert_eq!(remove(&nothing, ballot(3), 5), Step::answer(removed(true)));
    }
}
