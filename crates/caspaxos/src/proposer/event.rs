//! A proposer's inputs (`Event`) and outputs (`Effect`). The proposer does no I/O: its caller, the
//! server or the simulator, passes each event to `Proposer::handle` and executes the effects.

use std::time::Duration;

use identity::ClusterId;
use kv::{Key, Outcome, Submission};

use crate::ballot::Ballot;
use crate::configuration::{AcceptorId, Configuration, ConfigurationStep, Epoch};
use crate::fence::Fence;
use crate::message::{Call, Caller, Reply, Request};
use crate::proposer::error::{Failure, ReconfigurationError, Unidentified};
use crate::store_version::StoreVersion;

/// Time since an origin of the caller's choice; it must never go back.
pub type Instant = Duration;

/// Identifies a command from its submission to its response. The caller chooses it.
pub type CommandId = u64;

/// Identifies a round on a key. Replies and timers carry it back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    /// The key of the round. Cluster-wide tasks mostly use the reserved configuration key.
    pub key: Key,
    /// The round's number, which is unique within one incarnation of a proposer.
    pub round: u64,
}

/// An input to a proposer.
#[derive(Clone, Debug)]
pub enum Event {
    /// The proposer has started.
    Started,
    /// A client has submitted a command on a key.
    Submitted {
        /// The caller's ID for the command, which `Effect::Answer` returns.
        id: CommandId,
        /// The key that the command reads or changes.
        key: Key,
        /// The command and its request ID.
        submission: Submission,
        /// Deadline of the client's request.
        deadline: Instant,
    },
    /// A write to this key will probably be submitted soon. This event is optional and changes no
    /// value: it only saves that write a round trip.
    WriteExpected(Key),
    /// An acceptor has answered.
    Replied {
        /// The token of the `Effect::Send` that sent the request.
        token: Token,
        /// The acceptor that replied.
        from: AcceptorId,
        /// The reply, or `None` if no reply will come. The request may still have been served.
        reply: Option<Reply>,
    },
    /// The caller has seen an acceptor's `Fence`. The proposer adopts the parts that are newer.
    FenceLearned(Fence),
    /// An acceptor rejected a call that was made on this proposer's behalf but was not one of its
    /// effects, such as a request for a page of a listing.
    TurnedAway {
        /// The acceptor that rejected the call.
        by: AcceptorId,
        /// The acceptor's reply.
        reply: Reply,
    },
    /// It is time to advance the generations of the acceptors' stores, so that stale copies can be
    /// detected. Send this about once a second.
    MarkDue,
    /// Another proposer has asked a nearby acceptor to promise a ballot. This event is optional.
    /// It saves a round trip, and lets distant proposers take turns on the key.
    Preempted {
        /// The key that the other proposer is writing.
        key: Key,
        /// The other proposer's ballot.
        by: Ballot,
    },
    /// An operator requests a step to another configuration.
    Reconfigure {
        /// The caller's ID for the request, which `Effect::Reconfigured` returns.
        id: CommandId,
        /// The new acceptor lists and quorum sizes.
        step: ConfigurationStep,
        /// Deadline of the operator's request.
        deadline: Instant,
    },
    /// A timer has run out.
    TimerFired {
        /// The token of the `Effect::SetTimer` that set the timer.
        token: Token,
    },
}

impl Event {
    /// Returns a `TurnedAway` event if the proposer must act on a reply to a call made for it.
    pub fn lesson_of(by: &AcceptorId, reply: &Reply) -> Option<Event> {
        let is_rejection = match reply {
            Reply::Fenced(_) | Reply::Behind | Reply::Unconfirmed(_) => true,
            // An unconfirmed acceptor rejects reads and writes.
            Reply::Status(status) => !status.is_confirmed,
            _ => false,
        };
        is_rejection.then(|| Event::TurnedAway { by: by.clone(), reply: reply.clone() })
    }
}

/// An action that the proposer's caller must perform.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Send a request to an acceptor.
    Send {
        /// The acceptor to send it to.
        to: AcceptorId,
        /// To be passed back with the reply.
        token: Token,
        /// The request, with the proposer's cluster ID, epoch and age.
        call: Call,
        /// Whether the call may be delayed to share a batch, because its reply is needed only if
        /// another acceptor fails.
        may_wait: bool,
    },
    /// Set a timer.
    SetTimer {
        /// To be passed back when the timer fires.
        token: Token,
        /// How long from now the timer fires.
        after: Duration,
    },
    /// Persist the ID of the cluster that the proposer belongs to.
    Identified(ClusterId),
    /// Report why the proposer does not know its cluster yet.
    Unidentified(Unidentified),
    /// Report an acceptor that is excluded because its store is a stale copy.
    FoundOldCopy(StaleStore),
    /// Connect to this configuration's acceptors, which will be called although it is not active.
    Seeks(Configuration),
    /// Persist the configuration, which is active from now on.
    Configured(Configuration),
    /// Report the step's result to the operator, once every earlier [`Effect::Configured`] has
    /// been persisted.
    Reconfigured {
        /// The ID from the request.
        id: CommandId,
        /// The active version, or the reason why the step failed.
        result: Result<Epoch, ReconfigurationError>,
    },
    /// A sweep of deleted registers, or the raising of a watermark, has ended.
    Collected {
        /// The ID from the request.
        id: CommandId,
        /// How many keys were removed, and how many are left.
        collected: Collected,
    },
    /// Answer a client.
    Answer {
        /// The ID from the submission.
        id: CommandId,
        /// The command's outcome, or the reason why it has none.
        result: Result<Outcome, Failure>,
    },
}

/// An acceptor whose store is a stale copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StaleStore {
    /// The acceptor that runs on the stale copy.
    pub acceptor: AcceptorId,
    /// The version that its store reports.
    pub told: StoreVersion,
    /// An acceptor that has recorded a later version of that store.
    pub witness: AcceptorId,
    /// The later version that `witness` has recorded.
    pub known: StoreVersion,
}

/// The result of a garbage collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Collected {
    /// The number of keys whose registers all acceptors have removed.
    pub removed: usize,
    /// The number of keys that are left for a later collection.
    pub left: usize,
}

impl Caller {
    /// Builds the effect that sends a request to an acceptor.
    pub(super) fn send(self, to: &AcceptorId, token: &Token, request: Request) -> Effect {
        let (to, token) = (to.clone(), token.clone());
        Effect::Send { to, token, call: self.call(request), may_wait: false }
    }
}
