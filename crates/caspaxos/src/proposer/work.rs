//! The state of the work on one key, and of its round.

use smallvec::SmallVec;

use super::super::{AcceptorId, Ballot, Instant, Quorum, RegisterValue, Version};
use super::waiting::Waiting;
use kv::Outcome;

/// Acceptors of one round. The usual three need no allocation.
pub type Acceptors = SmallVec<[AcceptorId; 3]>;

/// What a round is doing.
#[derive(Clone, Debug, Default)]
pub enum Phase {
    /// There is no round: nothing waits.
    #[default]
    Idle,
    /// A read without a write (rule 10).
    Reading(Reading),
    /// Phase one, with the highest ballot that was accepted so far and its value. While the cluster
    /// resumes from copies, `holders` are those that have accepted anything.
    Preparing {
        ballot: Ballot,
        promised: Vec<AcceptorId>,
        holders: Vec<AcceptorId>,
        highest: Ballot,
        value: RegisterValue,
    },
    /// Phase two; an outcome for each of the first commands that wait.
    Accepting {
        next: Ballot,
        value: RegisterValue,
        accepted: Vec<AcceptorId>,
        outcomes: Vec<Outcome>,
    },
    /// Between two rounds.
    BackingOff,
}

/// The work on one key.
#[derive(Clone, Debug, Default)]
pub struct Work {
    /// Names the round; late replies carry another name.
    pub round: u64,
    /// When the round began.
    pub began_at: Instant,
    /// When it is given up if it has not come to an end, or the back-off is
    /// over.
    pub gives_up_at: Instant,
    pub phase: Phase,
    /// Acceptors that will not agree in this round.
    pub lost: Vec<AcceptorId>,
    /// Acceptors whose answer is not needed unless another's fails.
    pub left_out: Acceptors,
    /// When they were asked after all.
    pub asked_rest_at: Option<Instant>,
    /// In this round, or in the last one while it backs off, an acceptor told
    /// of a higher ballot: somebody else is at work on the key.
    pub is_contended: bool,
    /// When it stops leaving the key to a rival, once it has begun to.
    pub turn_at: Option<Instant>,
    /// Since when it has been [yielding](super::yielding) instead of preparing.
    pub yielding_since: Option<Instant>,
    /// An acceptor waits to be confirmed.
    pub awaits_confirmation: bool,
    /// The round began with a cached promise.
    pub is_on_cached_promise: bool,
    /// The commands, those of the round first.
    pub waiting: Waiting,
    /// Rounds in a row that came to nothing.
    pub failures: u32,
    /// How many of them ran out of time.
    pub timeouts: u32,
    /// When it was first [prolonged](super::prolonging) since its last success.
    pub prolonged_since: Option<Instant>,
}

impl Work {
    /// When `id` was asked in this round.
    pub fn asked_at(&self, id: &AcceptorId) -> Instant {
        self.asked_rest_at.filter(|_| self.left_out.contains(id)).unwrap_or(self.began_at)
    }

    /// Whether it has sent an accept that follows its own prepare. Only a conflict of such an accept
    /// shows that the rival is at work now.
    pub fn is_accepting_after_prepare(&self) -> bool {
        matches!(self.phase, Phase::Accepting { .. }) && !self.is_on_cached_promise
    }

    /// Whether it has left somebody out until now.
    pub fn is_thrifty(&self) -> bool {
        !self.left_out.is_empty() && self.asked_rest_at.is_none()
    }
}

/// A record that a read found, and who reported it.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// How many of the waiting commands the read will answer.
    pub asking: usize,
    /// Whether those are changes, which it can answer only if the key has no register.
    pub needs_absence: bool,
    /// Who has answered.
    pub answered: Acceptors,
    /// The highest ballot that was reported.
    pub highest: Ballot,
    /// The version under it.
    pub version: Version,
    /// Who reported it.
    pub holders: Acceptors,
    /// Who reported a lower ballot, and which.
    pub outdated: Vec<(Ballot, AcceptorId)>,
    /// A quorum has answered differently; it waits until then for the rest.
    pub read_deadline: Option<Instant>,
}

impl Reading {
    /// Takes an answer in.
    pub fn note(&mut self, from: AcceptorId, accepted: Ballot, version: Version) {
        if self.answered.contains(&from) {
            return;
        }
        if accepted > self.highest || self.answered.is_empty() {
            self.outdated.extend(self.holders.drain(..).map(|id| (self.highest, id)));
            (self.highest, self.version) = (accepted, version);
        }
        match accepted == self.highest {
            true => self.holders.push(from.clone()),
            false => self.outdated.push((accepted, from.clone())),
        }
        self.answered.push(from);
    }

    /// Counts an acceptor as a holder if its second reply shows the highest ballot. Rule 10 holds for
    /// any replies that were given during the read.
    pub fn note_caught_up(&mut self, from: &AcceptorId, accepted: Ballot) {
        if accepted == self.highest
            && let Some(at) = self.outdated.iter().position(|(_, id)| id == from)
        {
            self.holders.push(self.outdated.remove(at).1);
        }
    }

    /// The read as if only the acceptors that reported this lower ballot had replied.
    pub fn only(&self, ballot: Ballot, version: Version) -> Reading {
        let holders = self.outdated.iter().filter(|(it, _)| *it == ballot);
        let holders: Acceptors = holders.map(|(_, id)| id.clone()).collect();
        Reading {
            asking: self.asking,
            needs_absence: self.needs_absence,
            answered: holders.clone(),
            highest: ballot,
            version,
            holders,
            ..Reading::default()
        }
    }

    /// Whether an accept quorum may yet turn out to hold the highest value.
    pub fn can_still_be_held_by(&self, accept: &Quorum, lost: &[AcceptorId]) -> bool {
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
