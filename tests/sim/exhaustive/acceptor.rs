//! An acceptor whose every step is durable at once.
//!
//! States are told apart by an acceptor in memory. Each step that one takes for the first time
//! is taken [on a log](super::stored) too, and must have the same reply there.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;

use caspaxos::{
    AcceptorStatus, Call, Configuration, Membership, MembershipRequest, MemoryAcceptor,
    RegisterRequest, Reply, Request,
};
use identity::{ClusterId, Nonce};
use xxhash_rust::xxh3::xxh3_128;

use super::stored::Stored;

#[derive(Clone, Default)]
pub struct Acceptor(MemoryAcceptor, Stored);

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

thread_local! {
    /// What the steps have left on the log, by the hash of the acceptor before and the call.
    static STEPS: RefCell<HashMap<u128, Stored>> = RefCell::default();
}

/// The cluster that is explored.
pub const CLUSTER: Option<ClusterId> = ClusterId::new(7);

/// A reply without what tells one store from another, and how often it was started.
fn without_starts(reply: Reply) -> Reply {
    let claim = Membership::default().claim();
    match reply {
        Reply::Status(status) => Reply::Status(AcceptorStatus { claim, nonce: Nonce(0), ..status }),
        Reply::Unconfirmed(_) => Reply::Unconfirmed(claim),
        Reply::Confirmed(_) => Reply::Confirmed(claim.store_version()),
        reply => reply,
    }
}

impl Acceptor {
    /// One that founded the cluster.
    pub fn founder(configuration: Configuration) -> Acceptor {
        let cluster = CLUSTER.expect("it is no zero");
        let founder = MemoryAcceptor::of_founder(Nonce(1), cluster, configuration);
        let fence = founder.membership().fence.clone();
        let (epoch, age) = (fence.epoch, fence.age);
        let admit = MembershipRequest::Admit { fence, counter: 0, is_founding: true };
        let call = Call { cluster: CLUSTER, epoch, age, request: Request::Membership(admit) };
        Acceptor(founder, Stored::default().serve(&call, false).0)
    }

    /// True when a call could not change anything, now or later: a register
    /// that is removed stands behind the fence of its age.
    pub fn is_past(&self, call: &Call) -> bool {
        let fence = &self.0.membership().fence;
        if call.epoch < fence.epoch || call.age < fence.age {
            return true;
        }
        let Request::Register(key, request) = &call.request else { return false };
        let register = self.0.registers().get(key);
        match request {
            RegisterRequest::Prepare { ballot } => *ballot <= register.seen(),
            RegisterRequest::Accept { ballot, .. } => {
                *ballot < register.promise || *ballot <= register.accepted
            }
            RegisterRequest::Read => call.epoch == fence.epoch,
            RegisterRequest::Remove { .. } => false,
        }
    }

    /// Runs a call. An error is an alarm.
    pub fn serve(&mut self, call: &Call) -> Result<Reply, String> {
        let (membership, registers) = (self.0.membership(), &self.0.registers().0);
        let step = xxh3_128(&storage::encode(&(membership, registers, call)));
        let is_confirmed = membership.generations.serves();
        let Ok(served) = self.0.serve(call);
        let on_log = || {
            let (stored, reply) = self.1.serve(call, is_confirmed);
            let [reply, in_memory] = [reply, served.reply.clone()].map(without_starts);
            assert_eq!(reply, in_memory, "on the log and in memory, to {call:?}");
            stored
        };
        self.1 = STEPS.with_borrow_mut(|steps| steps.entry(step).or_insert_with(on_log).clone());
        match served.is_alarm {
            true => Err(format!("alarm: two values under one ballot: {call:?}")),
            false => Ok(served.reply),
        }
    }
}
