//! One round on a key: how it begins, how it handles the acceptors' replies, and how it ends.
//!
//! `Round::begin` chooses a read (`reading.rs`), a prepare, or an accept under a cached promise.
//!
//! A cached promise is discarded if its round does not complete, because the proposer could
//! otherwise propose two values under one ballot, as Gryadka JS can after a timeout.
//!
//! A *cached promise* is a ballot that a prepare quorum has already promised, with the previous
//! accept or with an early prepare (`ahead.rs`). A *rival* is another proposer that writes the same
//! key. The submodules `fairness`, `turns` and `yielding` only decide how long to wait for rivals,
//! and do not affect safety. Rule numbers refer to the list in the crate's `lib.rs`.

mod ahead;
mod backoff;
pub mod ballot_floor;
pub(crate) mod contention;
mod fairness;
pub(crate) mod large_keys;
pub(crate) mod line;
pub(crate) mod queue;
mod reading;
pub(crate) mod state;
mod thrifty;
mod timeout_extension;
mod turns;
mod yielding;

use std::time::Duration;

use identity::is_planted;
use kv::Key;
use queue::Proposal;
use state::{Phase, ReadState, Recipients, Turn, Work, note};

use super::context::{CachedPromise, Context};
use crate::ballot::Ballot;
use crate::configuration::AcceptorId;
use crate::message::observe::Observed;
use crate::message::{RegisterRequest, Reply, Request};
use crate::proposer::event::{Effect, Token};
use crate::register::RegisterValue;
use crate::register::annotation::Version;

/// How often waiting commands check whether the cluster is known and the proposer is not halted.
const PAUSE: Duration = Duration::from_millis(100);

/// A key's round, borrowed together with the proposer's shared state to take its next step.
pub struct Round<'a> {
    pub(super) key: &'a Key,
    pub(super) work: &'a mut Work,
    pub(super) context: &'a mut Context,
}

impl Round<'_> {
    /// Starts the next round, or ends the work when nothing waits.
    pub(crate) fn begin(&mut self) {
        self.work.turn.wanted_since.get_or_insert(self.context.now);
        let is_full = self.context.full_quorum().is_some();
        if is_full {
            self.work.waiting.refuse_changes(self.context);
        }
        self.work.waiting.sweep(self.context);
        // After a failure, reads take a full round (prepare and accept), with two exceptions. If
        // acceptors are full, they would reject that round. And if this proposer has waited for a
        // rival, the rival's write may have made the acceptors agree, so a plain read may succeed.
        let may_read = self.work.failures == 0 || is_full || self.work.yielding_since.is_some();
        if self.work.waiting.is_empty() {
            self.work.phase = Phase::Idle;
        } else if self.context.is_halted {
            self.halt();
        } else if self.context.cluster.is_none() {
            self.pause(PAUSE);
        } else if may_read && self.work.waiting.are_reads() {
            let asking = self.work.waiting.len();
            self.work.phase = Phase::Reading(ReadState { asking, ..ReadState::default() });
            self.start(RegisterRequest::Read);
        } else if is_full && self.work.failures > 0 && self.work.waiting.may_need_no_write() {
            // Try a read (rule 10), which can answer a delete of an absent key. That delete could
            // never end otherwise, because full acceptors reject a prepare for a key they lack.
            let asking = self.work.waiting.len();
            let reading = ReadState { asking, needs_absence: true, ..ReadState::default() };
            self.work.phase = Phase::Reading(reading);
            self.start(RegisterRequest::Read);
        } else if self.context.large_keys.needs_probe(self.key) {
            // This read answers no command. It only tests whether the large replies get through.
            self.work.phase = Phase::Reading(ReadState::default());
            self.start(RegisterRequest::Read);
        } else if let Some(time) = self.wait_for_turn() {
            self.pause(time);
        } else {
            self.begin_change();
        }
    }

    fn halt(&mut self) {
        self.work.is_contended = false;
        self.pause(PAUSE);
    }

    /// Begins a write with an accept under the cached promise, or else with a prepare, unless a
    /// rival goes first.
    pub(super) fn begin_change(&mut self) {
        if self.wait_in_line() {
            return;
        }
        let cached = self.context.cached.take(self.key);
        if is_planted!(CachedPromiseSurvivesTimeout)
            && let Some(cached) = &cached
        {
            self.context.cached.insert(self.key.clone(), cached.clone());
        }
        self.work.is_on_cached_promise = cached.is_some();
        if let Some(CachedPromise { ballot, value }) = cached {
            return self.propose(ballot, value);
        }
        if self.yield_to_rival() {
            return;
        }
        self.work.yielding_since = None;
        self.leap();
        self.prepare();
    }

    fn prepare(&mut self) {
        let is_ahead = self.work.waiting.is_empty();
        let ballot = self.context.next_ballot();
        let (promised, highest, value) = (Vec::new(), Ballot::ZERO, RegisterValue::default());
        self.work.phase =
            Phase::Preparing { ballot, promised, holders: Vec::new(), highest, value, is_ahead };
        self.start(RegisterRequest::Prepare { ballot });
    }

    /// Applies the waiting commands to the current value and sends the result
    /// to the acceptors, even when no command changed it (rule 6).
    fn propose(&mut self, ballot: Ballot, base: RegisterValue) {
        if self.context.is_halted {
            return self.halt();
        }
        self.work.waiting.check_restore_mark(self.context);
        self.work.waiting.sweep(self.context);
        if self.work.waiting.is_empty() {
            self.work.phase = Phase::Idle;
            return;
        }
        let Proposal { value, outcomes } = self.work.waiting.apply(base, ballot, self.context);
        let next = self.context.next_ballot();
        assert!(ballot.same_author(&next) && ballot < next, "rule 5: ballots only rise");
        self.context.large_keys.note_value(self.key, value.size_bytes());
        let accepted = Vec::new();
        self.work.phase = Phase::Accepting { next, value: value.clone(), accepted, outcomes };
        self.start(RegisterRequest::Accept { ballot, value, next });
        self.return_ticket(line::DONE);
    }

    /// Sends a phase's request. Reads and prepares may go to a quorum only. Accepts go to all, but
    /// the calls outside that quorum may wait to share a batch (`may_wait`).
    fn start(&mut self, request: RegisterRequest) {
        let Round { key, work, context } = self;
        let accepts = matches!(request, RegisterRequest::Accept { .. });
        let is_read = matches!(request, RegisterRequest::Read);
        context.has_written |= accepts;
        // On a contested or slow key, ask all acceptors, so that rivals overhear the round.
        let asks_all = context.is_contested(key)
            || work.turn.ticket.is_some()
            || (!is_read && context.large_keys.slow(key).is_some());
        let Recipients { asked, left_out } = context.ask_first(accepts, asks_all);
        // Size the timeout by the value. A prepare's reply is not known yet, so use the size of the
        // waiting commands: the old value is usually as large, and queues behind similar replies.
        let value_bytes = match &request {
            RegisterRequest::Accept { value, .. } => value.size_bytes(),
            RegisterRequest::Prepare { .. }
            | RegisterRequest::Read
            | RegisterRequest::Remove { .. } => work.waiting.size_bytes(),
        };
        work.round = context.next_round();
        context.counts.phases += 1;
        work.began_at = context.now;
        work.gives_up_at = context.now + context.round_timeout(value_bytes, work.timeouts);
        work.lost.clear();
        (work.is_contended, work.awaits_confirmation) = (false, false);
        self.send(&asked, &request, false);
        if accepts {
            self.send(&left_out, &request, true);
        }
        (self.work.left_out, self.work.asked_rest_at) = (left_out, None);
        self.wait();
    }

    pub(super) fn token(&self) -> Token {
        Token { key: self.key.clone(), round: self.work.round }
    }

    pub(super) fn send(&mut self, to: &[AcceptorId], request: &RegisterRequest, may_wait: bool) {
        let (token, caller) = (self.token(), self.context.caller());
        for to in to {
            let call = caller.call(Request::Register(self.key.clone(), request.clone()));
            let (to, token) = (to.clone(), token.clone());
            self.context.effects.push(Effect::Send { to, token, call, may_wait });
        }
    }

    /// Sets a timer for the earliest of three events: a command's deadline, the time to ask the
    /// acceptors that were left out, and the round's timeout.
    pub(super) fn wait(&mut self) {
        let Round { work, context, .. } = self;
        let now = context.now;
        let mut after = work.gives_up_at.saturating_sub(now);
        if let Some(first) = work.waiting.until_first_deadline(now) {
            after = after.min(first);
        }
        if matches!(work.phase, Phase::Reading(_) | Phase::Preparing { .. }) && work.is_thrifty() {
            after = after.min((work.began_at + context.asks_rest_after()).saturating_sub(now));
        }
        let token = self.token();
        self.context.set_timer(token, after);
    }

    pub(crate) fn on_timer(&mut self) {
        let now = self.context.now;
        let is_over = now >= self.work.gives_up_at;
        if !is_over
            && self.work.is_thrifty()
            && now >= self.work.began_at + self.context.asks_rest_after()
        {
            self.ask_the_rest();
        }
        match &self.work.phase {
            Phase::BackingOff if is_over => self.begin(),
            Phase::Reading(reading) if reading.read_deadline.is_some_and(|until| until <= now) => {
                self.begin_change();
            }
            Phase::Reading(_) | Phase::Preparing { .. } | Phase::Accepting { .. } if is_over => {
                self.work.timeouts += u32::from(!self.work.is_contended);
                self.back_off();
            }
            // A command has run out of time; the round goes on for the others.
            Phase::BackingOff
            | Phase::Reading(_)
            | Phase::Preparing { .. }
            | Phase::Accepting { .. } => {
                self.work.waiting.expire(self.context);
                self.wait();
            }
            Phase::Idle => {}
        }
    }

    /// Handles an acceptor's reply, which is `None` if no reply will come.
    pub(crate) fn on_reply(&mut self, from: AcceptorId, reply: Option<Reply>) {
        match reply {
            Some(Reply::Prepared { accepted, value }) => self.on_prepared(from, accepted, value),
            Some(Reply::Accepted) => self.on_accepted(from),
            Some(Reply::WasRead { accepted, record }) => {
                self.on_was_read(from, accepted, Version::new(record, None));
            }
            Some(Reply::Observed(Observed::WasRead(accepted, record, annotation))) => {
                self.on_was_read(from, accepted, Version::new(record, Some(annotation)));
            }
            Some(Reply::Conflict { seen }) => {
                if self.work.is_accepting_after_prepare() {
                    let now = self.context.now;
                    self.context.large_keys.update(self.key, |it| it.note_rival(now, seen));
                }
                self.context.counts.conflicts += 1;
                self.context.cached.take(self.key);
                self.work.is_contended = true;
                self.on_lost(from);
            }
            Some(Reply::Unconfirmed(_)) => {
                self.work.awaits_confirmation = true;
                self.on_lost(from);
            }
            // Any other reply is a rejection, or does not match the round's request.
            Some(_) | None => self.on_lost(from),
        }
    }

    fn on_prepared(&mut self, from: AcceptorId, accepted: Ballot, reported: RegisterValue) {
        let Round { key, work, context } = self;
        context.large_keys.note_value(key, reported.size_bytes());
        let asked_at = work.asked_at(&from);
        let Phase::Preparing { ballot, promised, holders, highest, value, is_ahead } =
            &mut work.phase
        else {
            return;
        };
        if context.resumption.is_some() && !accepted.is_zero() {
            note(holders, from.clone());
        }
        if accepted > *highest {
            (*highest, *value) = (accepted, reported);
        }
        note(promised, from);
        if context.configuration.prepare.is_met_by(promised) {
            if work.prolonged_since.is_none() {
                context.note_round_trip(asked_at);
            }
            let ballot = *ballot;
            // After all acceptors were restored from copies, a value that only older copies hold
            // may belong to a key that was deleted and collected since. It then counts as absent.
            let is_ignored = context.resumption.as_ref().is_some_and(|it| {
                it.ignores(&context.configuration, holders) && !is_planted!(RevivesCollectedKeys)
            });
            let base = match highest.is_zero() || is_ignored {
                true => context.floor.value(),
                false => std::mem::take(value),
            };
            if *is_ahead {
                // This prepare ran ahead of its write. Cache the promise and begin again, so that a
                // read that has arrived meanwhile does not become a write.
                context.cached.insert(key.clone(), CachedPromise { ballot, value: base });
                return self.begin();
            }
            self.note_phase_time(true);
            // Do not send a large value over a slow link if a higher ballot is already promised.
            if self.is_outbid(ballot) {
                self.work.is_contended = true;
                return self.back_off();
            }
            self.propose(ballot, base);
        }
    }

    fn on_accepted(&mut self, from: AcceptorId) {
        let Round { key, work, context } = self;
        let asked_at = work.asked_at(&from);
        let Phase::Accepting { next, value, accepted, outcomes } = &mut work.phase else { return };
        note(accepted, from);
        if !context.configuration.accept.is_met_by(accepted) {
            return;
        }
        if work.prolonged_since.is_none() {
            context.note_round_trip(asked_at);
        }
        context.large_keys.note_newest(key, value.size_bytes());
        context.large_keys.update(key, |it| it.note_accept(*next));
        context.counts.accepts += 1;
        context.counts.one_round_accepts += u64::from(work.is_on_cached_promise);
        context.report_chosen(key, &value.record, value.lineage.annotation());
        // Rule 7: cache the piggybacked promise only if these acceptors are also a prepare quorum.
        if context.configuration.prepare.is_met_by(accepted) {
            let cached = CachedPromise { ballot: *next, value: std::mem::take(value) };
            context.cached.insert(key.clone(), cached);
        }
        work.waiting.answer_first(outcomes.drain(..), context);
        self.note_phase_time(true);
        self.succeed();
    }

    fn succeed(&mut self) {
        (self.work.failures, self.work.timeouts, self.work.turn_at) = (0, 0, None);
        self.work.prolonged_since = None;
        self.work.yielding_since = None;
        self.return_ticket(line::DONE);
        self.work.turn = Turn::default();
        self.begin();
    }

    /// Records that `from` will not agree in this round, and backs off if no quorum is left.
    fn on_lost(&mut self, from: AcceptorId) {
        note(&mut self.work.lost, from);
        self.ask_the_rest();
        let quorum = match self.work.phase {
            Phase::Reading(_) | Phase::Preparing { .. } => &self.context.configuration.prepare,
            Phase::Accepting { .. } => &self.context.configuration.accept,
            Phase::BackingOff | Phase::Idle => return,
        };
        if quorum.is_out_of_reach_without(&self.work.lost) {
            self.back_off();
        } else if self.work.is_contended {
            self.wait_for_the_rest();
        }
    }
}
