//! What goes into a proposer and what comes out of it.

use std::time::Duration;

use super::{
    AcceptorId, Ballot, Call, Caller, Configuration, ConfigurationStep, Epoch, Failure, Fence,
    ReconfigurationError, Reply, Request, StoreVersion, Unidentified,
};
use identity::ClusterId;
use kv::{Key, Outcome, Submission};

/// Time since an origin of the caller's choice; it must never go back.
pub type Instant = Duration;

/// Names a command from its submission to its answer; chosen by the caller.
pub type CommandId = u64;

/// Names a round of a key; replies and timers carry it back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    /// The key.
    pub key: Key,
    /// The round; unique in the life of a proposer.
    pub round: u64,
}

/// What happens to a proposer.
#[derive(Clone, Debug)]
pub enum Event {
    /// The proposer begins.
    Started,
    /// A client asks for a command on a key.
    Submitted {
        /// Comes back with the answer.
        id: CommandId,
        /// The key.
        key: Key,
        /// The command, and the name of the request.
        submission: Submission,
        /// Deadline of the client's request.
        deadline: Instant,
    },
    /// An acceptor has answered.
    Replied {
        /// As in the effect that sent the request.
        token: Token,
        /// Who answered.
        from: AcceptorId,
        /// What it answered; `None` when it is known that no answer will
        /// come, though the request may have been served.
        reply: Option<Reply>,
    },
    /// An acceptor's fence came to be known.
    FenceLearned(Fence),
    /// An acceptor turned away a call that was made in the name of this proposer and
    /// is no effect of it, such as a page of a listing.
    TurnedAway {
        /// The acceptor.
        by: AcceptorId,
        /// What it answered.
        reply: Reply,
    },
    /// It is time to mark the acceptors, so that old copies of their stores can be
    /// told. To come again and again, each second or so.
    MarkDue,
    /// Another proposer has asked an acceptor that is near for a ballot. To be
    /// told spares a round trip and is never needed.
    Preempted {
        /// The register.
        key: Key,
        /// Its ballot.
        by: Ballot,
    },
    /// An operator makes a step to another configuration.
    Reconfigure {
        /// Comes back with the end of it.
        id: CommandId,
        /// The step.
        step: ConfigurationStep,
        /// Deadline of the operator's request.
        deadline: Instant,
    },
    /// Deleted registers are to be removed from the acceptors. Each such batch restarts every round
    /// in the cluster, so gryadka's nodes sweep instead (`proposer/sweeping.rs`).
    Collect {
        /// Comes back with the end of it.
        id: CommandId,
        /// Keys whose records are deleted, as far as is known, each with the modified
        /// index of its deletion. One that was deleted anew since stays: a request that
        /// changed it in between may come again.
        keys: Vec<(Key, u64)>,
        /// When it is given up.
        deadline: Instant,
    },
    /// A timer has run out.
    TimerFired {
        /// As in the effect that set it.
        token: Token,
    },
}

impl Event {
    /// What a proposer must learn from the reply to a call that was made in its name.
    #[doc(hidden)]
    pub fn lesson_of(by: &AcceptorId, reply: &Reply) -> Option<Event> {
        let is_refusal = match reply {
            Reply::Fenced(_) | Reply::Behind | Reply::Unconfirmed(_) => true,
            // It refuses everything else.
            Reply::Status(status) => !status.is_confirmed,
            _ => false,
        };
        is_refusal.then(|| Event::TurnedAway { by: by.clone(), reply: reply.clone() })
    }
}

/// What a proposer wants done.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Send a request to an acceptor.
    Send {
        /// The acceptor.
        to: AcceptorId,
        /// To come back with the reply.
        token: Token,
        /// The request.
        call: Call,
        /// The answer is not needed unless another acceptor fails: it may wait
        /// for other calls.
        may_wait: bool,
    },
    /// Fire a timer.
    SetTimer {
        /// To come back when it fires.
        token: Token,
        /// After this long.
        after: Duration,
    },
    /// Keep the cluster that the proposer belongs to.
    Identified(ClusterId),
    /// Tell people why it does not know its cluster yet.
    Unidentified(Unidentified),
    /// Tell people of an acceptor whose store is an old copy: it is left out.
    FoundOldCopy(OldCopy),
    /// The acceptors of this configuration will be asked, which is not in force
    /// here.
    Seeks(Configuration),
    /// Keep the configuration that is in force from now on.
    Configured(Configuration),
    /// Tell the operator how the step ended; what was [`Effect::Configured`]
    /// before is kept by then.
    Reconfigured {
        /// As asked for.
        id: CommandId,
        /// The version that is in force, or why the step was not made.
        result: Result<Epoch, ReconfigurationError>,
    },
    /// A collection of deleted registers has ended.
    Collected {
        /// As asked for.
        id: CommandId,
        /// What it came to.
        collected: Collected,
    },
    /// Answer a client.
    Answer {
        /// As submitted.
        id: CommandId,
        /// The result.
        result: Result<Outcome, Failure>,
    },
}

/// An acceptor whose store is an old copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OldCopy {
    /// The acceptor.
    pub acceptor: AcceptorId,
    /// What its store tells.
    pub told: StoreVersion,
    /// One that knows better.
    pub witness: AcceptorId,
    /// What that one knows.
    pub known: StoreVersion,
}

/// What a collection came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Collected {
    /// Keys whose registers all acceptors have removed.
    pub removed: usize,
    /// Keys that stay for another collection.
    pub left: usize,
}

impl Caller {
    /// Sends an acceptor a request of this proposer.
    pub(super) fn send(self, to: &AcceptorId, token: &Token, request: Request) -> Effect {
        let (to, token) = (to.clone(), token.clone());
        Effect::Send { to, token, call: self.call(request), may_wait: false }
    }
}
