//! Gives every proposer its turn on a key, however distant it is.
//!
//! A distant proposer needs the key to itself for a round trip between its prepare and its accept,
//! and nearby writers never pause that long. So a proposer that has lost to its rivals for a while
//! takes a numbered ticket, as in Lamport's bakery algorithm (CACM 17(8), 1974). The rivals
//! overhear it at their local acceptors (`line.rs`), and begin no change while a lower ticket is
//! out. The lowest ticket waits for nobody. Its holder returns it when it sends its accept.
//!
//! A ticket is a prepare whose ballot has the number as its counter, and no incarnation. No round
//! uses such a ballot, and an acceptor treats it like any other prepare. It is nearly always too
//! low. Only an acceptor without the key promises it, which leaves a register for the collector.
//!
//! There is no leader. A ticket covers one key and one round, and expires unless it is repeated, so
//! a dead rival costs one wait. A rival that wastes its turns is ignored for a while. Renewals and
//! expiries do not wait at all. None of this affects safety, because ballots still decide between
//! proposers that go ahead together.

use identity::is_planted;
use kv::Key;

use super::Round;
use super::line::{GAVE_UP, URGENT};
use super::state::{Phase, Turn};
use crate::ballot::{Ballot, Incarnation};
use crate::message::{RegisterRequest, Request};
use crate::proposer::Proposer;

/// The incarnation in a ticket's ballot, which sets it apart from the ballots of rounds.
const OF_TICKETS: Incarnation = Incarnation(0);
/// How many lost rounds a ticket survives. Its first ballot may be too low, and its next round may
/// meet a rival that had not heard of it yet.
const MAX_LOST_ROUNDS: u32 = 3;

impl Proposer {
    /// Handles a ballot that a rival has asked this node's acceptor to promise.
    pub(in crate::proposer) fn on_rival_ballot(&mut self, key: Key, by: Ballot) {
        self.context.hears_rivals = true;
        if by.incarnation != OF_TICKETS {
            self.observer.iter_mut().for_each(|it| it.on_preempted(&key, &self.context));
            return self.context.on_preempted(key, by);
        }
        // A ticket must outlast one phase, during which the rival does not repeat it.
        let expires_at = self.context.now + self.context.settings.round_timeout * 3 / 2;
        let phase_time = self.context.lines.note(&key, by, expires_at);
        self.at_work(&key, |round| {
            // A number below `URGENT` means that the rival has returned its ticket.
            if by.counter < URGENT && matches!(round.work.phase, Phase::BackingOff) {
                // The pause keeps the next prepare from overtaking the rival's accept.
                round.pause(phase_time.min(round.context.settings.round_timeout) / 8);
            }
        });
    }
}

impl Round<'_> {
    /// Pauses instead of beginning a change if a rival is ahead in line. Returns whether it did.
    pub(super) fn wait_in_line(&mut self) -> bool {
        self.take_ticket();
        let own = self.work.turn.ticket.map(|number| self.ticket(number));
        let is_ahead = |it: &Ballot| {
            it.counter >= URGENT
                && (own.is_none_or(|own| *it < own) || is_planted!(WaitsForLaterTickets))
        };
        let first = self.rival_tickets().into_iter().filter(is_ahead).min();
        let first = first.filter(|_| !self.work.waiting.cannot_wait());
        // Repeat a waiting ticket rarely, because on a congested link the copies would queue up and
        // keep arriving long afterwards.
        let repeats_at = |sent_at| sent_at + self.context.settings.round_timeout / 2;
        let is_due =
            self.work.turn.announced_at.is_none_or(|it| self.context.now >= repeats_at(it));
        if let Some(number) = self.work.turn.ticket.filter(|_| is_due || first.is_none()) {
            self.announce(number);
            self.allow_for_the_line();
        }
        let Some(first) = first else { return false };
        self.context.lines.note_pause(self.key, first, self.context.now);
        self.work.is_contended = true;
        self.pause(self.context.settings.longest_backoff);
        true
    }

    /// Takes a ticket if rivals have kept the key from this proposer for longer than any back-off,
    /// or will have after one more round trip.
    fn take_ticket(&mut self) {
        let Round { key, work, context } = self;
        let waited = context.now - work.turn.wanted_since.unwrap_or(context.now);
        let is_overdue = waited + context.distance() >= context.settings.longest_backoff;
        // A proposer without a quorum would waste its turn. One that has never seen a rival's
        // request cannot see their tickets either, so it cannot take part.
        if !is_overdue || !context.hears_rivals || context.is_cut_off() {
            return;
        }
        let has_rivals = work.is_contended
            || matches!(work.phase, Phase::Reading(_))
            || !context.lines.tickets(key, context.now).is_empty();
        if has_rivals && work.waiting.cannot_wait() {
            work.turn.ticket = Some(URGENT);
        } else if has_rivals && work.turn.ticket.is_none() {
            work.turn.ticket = Some(context.lines.next_number(key));
        }
    }

    /// Decides after a failed round whether the line replaces the random back-off.
    pub(super) fn retries_in_line(&mut self) -> bool {
        self.work.turn.lost_rounds += u32::from(self.work.turn.ticket.is_some());
        if self.work.is_contended && self.work.turn.lost_rounds <= MAX_LOST_ROUNDS {
            self.take_ticket();
        } else {
            self.return_ticket(GAVE_UP);
            self.work.turn = Turn { wanted_since: self.work.turn.wanted_since, ..Turn::default() };
        }
        self.work.turn.ticket.is_some()
    }

    /// Lets the next rival go ahead. `number` is `DONE` or `GAVE_UP`.
    pub(in crate::proposer) fn return_ticket(&mut self, number: u64) {
        if self.work.turn.announced_at.is_some() {
            self.announce(number);
        }
    }

    /// Whether a command that cannot wait has found its key's work waiting in line.
    pub(in crate::proposer) fn must_leave_line(&mut self) -> bool {
        matches!(self.work.phase, Phase::BackingOff)
            && !self.rival_tickets().is_empty()
            && self.work.waiting.cannot_wait()
    }

    fn rival_tickets(&mut self) -> Vec<Ballot> {
        self.context.lines.tickets(self.key, self.context.now)
    }

    fn ticket(&self, number: u64) -> Ballot {
        Ballot { counter: number, incarnation: OF_TICKETS, ..self.context.last }
    }

    fn announce(&mut self, number: u64) {
        self.work.turn.announced_at = (number >= URGENT).then_some(self.context.now);
        let prepare = RegisterRequest::Prepare { ballot: self.ticket(number) };
        self.context.send_to_all(Request::Register(self.key.clone(), prepare));
    }
}
