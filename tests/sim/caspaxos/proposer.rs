//! A proposer with its lives, and what its effects tell of the paths taken.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use caspaxos::{
    AcceptorId, Ancestry, Ballot, Caller, Change, ChangeFunction, CommandId, Configuration, Effect,
    Event, Lifetime, Proposer, Quorum, RegisterRequest, RegisterValue, Reply, Request,
};
use identity::{ClusterId, RestoreMark};
use kv::Key;

use super::statistics::Statistics;

/// A change that was sent to acceptors, and who waited for it.
struct Attempt {
    change: Change,
    waiting: BTreeSet<CommandId>,
}

/// What a submitted command brings besides its event.
#[derive(Default)]
pub struct CommandOptions {
    pub lifetime: Option<Lifetime>,
    pub run: Option<RestoreMark>,
    /// Replaces the command.
    pub function: Option<ChangeFunction>,
}

pub struct SimProposer {
    proposer: Proposer,
    /// Grows with each restart.
    pub life: u64,
    pub is_down: bool,
    /// The speed of its clock relative to real time.
    pub clock_rate: f64,
    /// Until then its process stands still.
    pub sleeps_until: u64,
    /// The configuration that it keeps on its disk, and its cluster.
    pub kept_configuration: Option<Configuration>,
    pub kept_cluster: Option<ClusterId>,
    /// The commands that wait for its answer.
    pub serving: BTreeSet<CommandId>,
    attempts: BTreeMap<Key, Vec<Attempt>>,
    waiting: BTreeMap<Key, BTreeSet<CommandId>>,
    /// The acceptors that its node was told of, and so can reach.
    reached: BTreeSet<AcceptorId>,
}

impl SimProposer {
    pub fn new(proposer: Proposer) -> SimProposer {
        SimProposer {
            reached: proposer.configuration().acceptors().cloned().collect(),
            proposer,
            life: 0,
            is_down: false,
            clock_rate: 1.0,
            sleeps_until: 0,
            kept_configuration: None,
            kept_cluster: None,
            serving: BTreeSet::new(),
            attempts: BTreeMap::new(),
            waiting: BTreeMap::new(),
        }
    }

    pub fn configuration(&self) -> &Configuration {
        self.proposer.configuration()
    }

    pub fn core(&mut self) -> &mut Proposer {
        &mut self.proposer
    }

    pub fn local_time(&self, real: Duration) -> Duration {
        real.mul_f64(self.clock_rate)
    }

    pub fn caller(&self) -> Caller {
        self.proposer.caller()
    }

    /// Forgets everything but the configuration that it kept; returns the commands that
    /// nobody will answer.
    pub fn crash(&mut self) -> BTreeSet<CommandId> {
        self.life += 1;
        self.is_down = true;
        self.sleeps_until = 0;
        self.attempts.clear();
        self.waiting.clear();
        std::mem::take(&mut self.serving)
    }

    pub fn restart(&mut self, proposer: Proposer) {
        self.reached = proposer.configuration().acceptors().cloned().collect();
        self.proposer = proposer;
        self.is_down = false;
    }

    /// Runs the event and counts what the effects show.
    pub fn handle(
        &mut self,
        now: Duration,
        mut event: Event,
        CommandOptions { lifetime, run, function }: CommandOptions,
        is_running: impl Fn(&CommandId) -> bool,
        statistics: &mut Statistics,
    ) -> Vec<Effect> {
        if let Event::Submitted { id, key, .. } = &event {
            self.waiting.entry(key.clone()).or_default().insert(*id);
        }
        if let Event::Reconfigure { step, .. } = &event {
            let Quorum { acceptors, .. } = &step.accept;
            self.reached.extend(step.prepare.acceptors.iter().chain(acceptors).cloned());
        }
        // A refusal of the operator's listing arrives over a link, even if it outlasts a restart.
        if let Event::TurnedAway { by, .. } = &event {
            self.reached.insert(by.clone());
        }
        let reply = match &event {
            Event::Replied { reply, .. } => reply.clone(),
            Event::Started
            | Event::Submitted { .. }
            | Event::TurnedAway { .. }
            | Event::WriteExpected(_)
            | Event::MarkDue
            | Event::FenceLearned(_)
            | Event::Preempted { .. }
            | Event::Reconfigure { .. }
            | Event::TimerFired { .. } => None,
        };
        let mut effects = Vec::new();
        if let Event::Submitted { deadline, .. } | Event::Reconfigure { deadline, .. } = &mut event
        {
            *deadline = self.local_time(*deadline);
        }
        let now = self.local_time(now);
        let is_ahead = matches!(event, Event::WriteExpected(_));
        let ticket = match &event {
            Event::Preempted { by, .. } if by.incarnation == Ballot::ZERO.incarnation => Some(*by),
            _ => None,
        };
        match (event, function, lifetime.or(run.map(|_| Lifetime::Permanent))) {
            (Event::Submitted { id, key, deadline, .. }, Some(function), _) => {
                self.proposer.submit_function(now, id, key, function, deadline, &mut effects);
            }
            (event, _, Some(lifetime)) => {
                self.proposer.handle_with(now, event, lifetime, run, &mut effects);
            }
            (event, _, None) => self.proposer.handle(now, event, &mut effects),
        }
        let sends = || effects.iter().any(|effect| matches!(effect, Effect::Send { .. }));
        statistics.prepares_ahead += u64::from(is_ahead && sends());
        statistics.tickets_heard += u64::from(ticket.is_some_and(|it| it.counter > 0));
        let sets_timer = effects.iter().any(|effect| matches!(effect, Effect::SetTimer { .. }));
        statistics.turns_handed_over += u64::from(ticket.is_some() && sets_timer);
        for effect in &effects {
            if let Effect::Seeks(told) | Effect::Configured(told) = effect {
                self.reached.extend(told.acceptors().cloned());
            }
        }
        let mut proposed = None;
        for effect in &effects {
            match effect {
                Effect::Answer { id, result } => {
                    self.waiting.values_mut().for_each(|ids| {
                        ids.remove(id);
                    });
                    let was_read = matches!(reply, Some(Reply::WasRead { .. }));
                    statistics.reads_without_write += u64::from(was_read && result.is_ok());
                }
                Effect::Send { to, call, .. } => {
                    assert!(self.reached.contains(to), "nobody has said where {to} is");
                    if let Request::Register(key, RegisterRequest::Accept { ballot, value, .. }) =
                        &call.request
                    {
                        proposed = Some((key, *ballot, value));
                    }
                }
                Effect::SetTimer { .. }
                | Effect::Identified(_)
                | Effect::Unidentified(_)
                | Effect::FoundOldCopy(_)
                | Effect::Seeks(_)
                | Effect::Configured(_)
                | Effect::Reconfigured { .. }
                | Effect::Collected { .. } => {}
            }
        }
        if let Some((key, ballot, value)) = proposed {
            match reply {
                Some(Reply::Prepared { .. }) => statistics.rounds_of_two_trips += 1,
                Some(_) | None => statistics.rounds_of_one_trip += 1,
            }
            self.note_proposal(key, ballot, value, is_running, statistics);
        }
        effects
    }

    fn note_proposal(
        &mut self,
        key: &Key,
        ballot: Ballot,
        value: &RegisterValue,
        is_running: impl Fn(&CommandId) -> bool,
        statistics: &mut Statistics,
    ) {
        let attempts = self.attempts.entry(key.clone()).or_default();
        attempts.retain(|attempt| attempt.waiting.iter().any(&is_running));
        let last = value.lineage.last();
        let made_now = last.filter(|change| change.ballot == ballot);
        let fates = || attempts.iter().map(|attempt| value.lineage.fate_of(attempt.change));
        // A run of one proposer shows its end only: then this cannot tell.
        let is_hidden = attempts
            .iter()
            .any(|attempt| made_now.is_some_and(|made| attempt.change.version < made.version));
        if fates().any(|fate| fate == Ancestry::Included) {
            statistics.settled_as_included += 1;
        } else if made_now.is_some() && !attempts.is_empty() && !is_hidden {
            statistics.settled_as_excluded += 1;
        }
        if let Some(change) = made_now {
            let waiting = self.waiting.get(key).cloned().unwrap_or_default();
            attempts.push(Attempt { change, waiting });
        }
    }
}
