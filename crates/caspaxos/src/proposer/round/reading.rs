//! Reads that write nothing (rule 10 in the crate's `lib.rs`).
//!
//! A read succeeds if a prepare quorum replies and an accept quorum holds the newest value.
//! Otherwise it needs a *write-back*: a prepare and an accept that store the newest value again.

use identity::is_planted;
use kv::{ByteSize, Outcome, Verdict};

use super::Round;
use super::state::{Phase, ReadState};
use crate::ballot::Ballot;
use crate::configuration::{AcceptorId, Configuration};
use crate::message::RegisterRequest;
use crate::register::annotation::Version;

impl Round<'_> {
    /// Handles a reply to a read. Once a prepare quorum has replied, the read succeeds if an accept
    /// quorum holds the newest value. Otherwise it waits briefly for more holders, or writes back.
    /// A read that only probes the links (`asking` is 0) is followed by the real round. One with
    /// `needs_absence` answers its writes only if the key has no register.
    pub(super) fn on_was_read(&mut self, from: AcceptorId, accepted: Ballot, version: Version) {
        let Round { key, work, context } = self;
        let Phase::Reading(reading) = &mut work.phase else { return };
        context.large_keys.note_value(key, version.record.size_bytes());
        let Configuration { prepare, accept, .. } = &context.configuration;
        // Full acceptors reject the write-back of a value that only a minority has. So use the
        // replies that agree on an older value, if they are a quorum: rule 10 holds for any subset.
        let is_full = context.full_quorum().is_some();
        let lower = (is_full && accepted < reading.highest).then(|| version.clone());
        if context.large_keys.contains(key) {
            reading.note_caught_up(&from, accepted);
        }
        reading.note(from, accepted, version);
        if let Some(lower) = lower.map(|version| reading.only(accepted, version))
            && prepare.is_met_by(&lower.holders)
            && accept.is_met_by(&lower.holders)
        {
            *reading = lower;
        }
        let is_newest_seen = prepare.is_met_by(&reading.answered);
        if is_newest_seen && reading.read_deadline.is_none() {
            context.large_keys.update(key, |it| it.note_quorum(context.now - work.began_at));
        }
        // This read only tested the links, so begin the real round without resetting the timeouts.
        if is_newest_seen && reading.asking == 0 {
            return self.begin();
        }
        let is_chosen = accept.is_met_by(&reading.holders);
        if is_newest_seen && is_chosen && reading.needs_absence {
            let asking = reading.asking;
            if reading.highest.is_zero() && work.waiting.answer_for_absent_key(asking, context) {
                return self.succeed();
            }
            return self.begin_change();
        }
        if (is_newest_seen && is_chosen) || (is_planted!(ReadsFromOne) && !reading.needs_absence) {
            let Version { record, annotation } = match reading.highest.is_zero() {
                true => Version::new(context.floor.record(), None),
                false => std::mem::take(&mut reading.version),
            };
            context.report_chosen(key, &record, annotation);
            work.waiting.found(annotation.and_then(|annotation| annotation.lease));
            let verdict = if record.is_live() { Verdict::Done } else { Verdict::NotFound };
            let outcome = Outcome { verdict, before: record.clone(), after: record };
            context.counts.reads += 1;
            work.waiting.answer_first(std::iter::repeat_n(outcome, reading.asking), context);
            return self.succeed();
        }
        if !is_newest_seen {
            return;
        }
        // Write back once the wait is over, or if too few acceptors are left that could hold the
        // newest value. With full acceptors, wait even then: they may reject the write-back, and
        // further replies may still form a quorum on an older value.
        let is_late = reading.read_deadline.is_some_and(|until| until <= context.now);
        if is_late || !(is_full || reading.can_still_be_held_by(accept, &work.lost)) {
            return self.begin_change();
        }
        // The newest value may be on its way to the other acceptors, so wait a round trip. A
        // write-back would take the key from its writer and make other readers disagree too.
        let timeout = context.settings.read_timeout.max((context.now - work.began_at) * 3 / 2);
        if reading.read_deadline.is_none() {
            reading.read_deadline = Some(context.now + timeout);
            if context.large_keys.slow(key).is_some() {
                let until = context.now + timeout;
                work.gives_up_at = work.gives_up_at.max(until);
                self.postpone_deadlines(until);
            }
            self.read_nearest_again();
        }
        self.ask_the_rest();
        let token = self.token();
        self.context.set_timer(token, timeout);
    }

    /// Repeats the read of a large key at the nearest acceptor if its reply was outdated. The
    /// newest value may have reached it since, and asking again is much cheaper than a write-back.
    pub(super) fn read_nearest_again(&mut self) {
        if let Phase::Reading(ReadState { read_deadline: Some(_), outdated, .. }) = &self.work.phase
            && self.context.large_keys.contains(self.key)
            && let Some(nearest) = self.context.settings.nearest.clone()
            && outdated.iter().any(|it| it.acceptor == nearest)
        {
            self.send(&[nearest], &RegisterRequest::Read, false);
        }
    }
}
