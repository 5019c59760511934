//! A proposer's state for one key with pending commands (`Work`), and the phase of its current
//! round. `round/mod.rs` has the transitions.
//!
//! A *round* is one attempt to read or change the key, and a *rival* is another proposer that
//! writes the same key. Rule numbers refer to the list in the crate's `lib.rs`.

use kv::Outcome;
use smallvec::SmallVec;

use super::queue::CommandQueue;
use crate::ballot::Ballot;
use crate::configuration::{AcceptorId, Quorum};
use crate::proposer::event::Instant;
use crate::register::RegisterValue;
use crate::register::annotation::Version;

/// Acceptors of one round. The usual three need no allocation.
pub type Acceptors = SmallVec<AcceptorId, 3>;

/// The acceptors of a phase: those to ask now, and those to ask only if one of them fails.
pub struct Recipients {
    pub asked: Acceptors,
    pub left_out: Acceptors,
}

/// The current phase of a round.
#[derive(Clone, Debug, Default)]
pub enum Phase {
    /// No round is running, because no command is waiting.
    #[default]
    Idle,
    /// A read without a write (rule 10).
    Reading(ReadState),
    /// Phase one, with the highest ballot that was accepted so far and its value. While the cluster
    /// restarts from old copies, `holders` lists the acceptors that have accepted any value.
    Preparing {
        ballot: Ballot,
        promised: Vec<AcceptorId>,
        holders: Vec<AcceptorId>,
        highest: Ballot,
        value: RegisterValue,
        /// Whether the phase began before any command was waiting (`ahead.rs`).
        is_ahead: bool,
    },
    /// Phase two. `next` is the ballot that the accept also asks to have promised. `outcomes` has
    /// the results of the commands at the front of the queue, in order.
    Accepting {
        next: Ballot,
        value: RegisterValue,
        accepted: Vec<AcceptorId>,
        outcomes: Vec<Outcome>,
    },
    /// Between two rounds.
    BackingOff,
}

/// A proposer's state for a key with pending commands: their queue, and the current round.
#[derive(Clone, Debug, Default)]
pub struct Work {
    /// Identifies the current phase of the round. Late replies carry an earlier number.
    pub round: u64,
    /// When the round began.
    pub began_at: Instant,
    /// When the round times out, or when the back-off ends.
    pub gives_up_at: Instant,
    pub phase: Phase,
    /// Acceptors that will not agree in this round.
    pub lost: Vec<AcceptorId>,
    /// The acceptors whose replies are needed only if another acceptor fails.
    pub left_out: Acceptors,
    /// When the acceptors in `left_out` were asked after all.
    pub asked_rest_at: Option<Instant>,
    /// Whether an acceptor reported a rival's higher ballot in this round. During a back-off, it
    /// describes the round before.
    pub is_contended: bool,
    /// When the proposer will prepare even if a rival is still writing the key (`fairness.rs`).
    pub turn_at: Option<Instant>,
    pub turn: Turn,
    /// When the proposer began [waiting](super::yielding) for a rival's large value to arrive.
    pub yielding_since: Option<Instant>,
    /// Whether an acceptor rejected this round because it may be running on a stale copy.
    pub awaits_confirmation: bool,
    /// Whether the round began with a cached promise.
    pub is_on_cached_promise: bool,
    /// The queued commands, starting with those in the current round.
    pub waiting: CommandQueue,
    /// The number of consecutive failed rounds.
    pub failures: u32,
    /// How many rounds have timed out without a conflict since the last success. It lengthens the
    /// round timeout.
    pub timeouts: u32,
    /// When the deadlines were first [extended](super::timeout_extension) since the last successful
    /// round.
    pub prolonged_since: Option<Instant>,
}

impl Work {
    /// When `id` was asked in this round.
    pub(crate) fn asked_at(&self, id: &AcceptorId) -> Instant {
        self.asked_rest_at.filter(|_| self.left_out.contains(id)).unwrap_or(self.began_at)
    }

    /// Whether the round's accept follows its own prepare, rather than using a cached promise. Only
    /// then does a conflict show that a rival is active right now.
    pub(crate) fn is_accepting_after_prepare(&self) -> bool {
        matches!(self.phase, Phase::Accepting { .. }) && !self.is_on_cached_promise
    }

    /// Whether some acceptors have been left out so far.
    pub(crate) fn is_thrifty(&self) -> bool {
        !self.left_out.is_empty() && self.asked_rest_at.is_none()
    }
}

/// A proposer's claim to its next [turn](super::turns) on a key.
#[derive(Clone, Debug, Default)]
pub struct Turn {
    /// When the proposer began trying to complete a round.
    pub wanted_since: Option<Instant>,
    /// The number of its ticket, which is its position in the key's line of waiting proposers.
    pub ticket: Option<u64>,
    /// When the ticket was last sent. After an accept, it is kept unsent in case that fails.
    pub announced_at: Option<Instant>,
    /// How many rounds it has lost while holding the ticket.
    pub lost_rounds: u32,
}

/// The state of a read: the newest record found, and the acceptors that reported it.
#[derive(Clone, Debug, Default)]
pub struct ReadState {
    /// How many of the waiting commands the read will answer.
    pub asking: usize,
    /// Whether those commands are writes, which a read can answer only if the key has no register.
    pub needs_absence: bool,
    /// The acceptors that have replied.
    pub answered: Acceptors,
    /// The highest ballot that was reported.
    pub highest: Ballot,
    /// The version that was accepted under that ballot.
    pub version: Version,
    /// The acceptors that reported the highest ballot.
    pub holders: Acceptors,
    /// The acceptors that reported a lower ballot.
    pub outdated: Vec<Outdated>,
    /// When the read stops waiting for further replies, after a quorum has disagreed.
    pub read_deadline: Option<Instant>,
}

/// A reply to a read that another acceptor's reply has superseded.
#[derive(Clone, Debug)]
pub struct Outdated {
    pub acceptor: AcceptorId,
    pub accepted: Ballot,
}

impl ReadState {
    /// Records an acceptor's reply.
    pub fn note(&mut self, from: AcceptorId, accepted: Ballot, version: Version) {
        if self.answered.contains(&from) {
            return;
        }
        if accepted > self.highest || self.answered.is_empty() {
            let outdated = |acceptor| Outdated { acceptor, accepted: self.highest };
            self.outdated.extend(self.holders.drain(..).map(outdated));
            (self.highest, self.version) = (accepted, version);
        }
        match accepted == self.highest {
            true => self.holders.push(from.clone()),
            false => self.outdated.push(Outdated { acceptor: from.clone(), accepted }),
        }
        self.answered.push(from);
    }

    /// Counts an acceptor as a holder if its second reply shows the highest ballot. Rule 10 holds
    /// for any replies that were given during the read.
    pub(crate) fn note_caught_up(&mut self, from: &AcceptorId, accepted: Ballot) {
        if accepted == self.highest
            && let Some(at) = self.outdated.iter().position(|it| it.acceptor == *from)
        {
            self.holders.push(self.outdated.remove(at).acceptor);
        }
    }

    /// The read as if only the acceptors that reported this lower ballot had replied.
    pub(crate) fn only(&self, ballot: Ballot, version: Version) -> ReadState {
        let holders = self.outdated.iter().filter(|it| it.accepted == ballot);
        let holders: Acceptors = holders.map(|it| it.acceptor.clone()).collect();
        ReadState {
            asking: self.asking,
            needs_absence: self.needs_absence,
            answered: holders.clone(),
            highest: ballot,
            version,
            holders,
            ..ReadState::default()
        }
    }

    /// Whether an accept quorum may yet turn out to hold the highest value.
    pub(crate) fn can_still_be_held_by(&self, accept: &Quorum, lost: &[AcceptorId]) -> bool {
        let differs = self.answered.iter().filter(|id| !self.holders.contains(id));
        let without: Vec<AcceptorId> = differs.chain(lost).cloned().collect();
        !accept.is_out_of_reach_without(&without)
    }
}

/// Adds an acceptor to a list, once.
pub fn note(list: &mut Vec<AcceptorId>, id: AcceptorId) {
    if !list.contains(&id) {
        list.push(id);
    }
}
