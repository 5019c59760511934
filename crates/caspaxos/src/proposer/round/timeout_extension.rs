//! Extends the timeout of a round whose messages are still crossing a slow link.
//!
//! A restart would send the value a second time, alongside the copy that is in transit. Only the
//! caller sees the links, so it reports such transfers. No safety rule depends on this.

use std::time::Duration;

use kv::ByteSize;

use super::Round;
use super::state::Phase;
use crate::configuration::AcceptorId;
use crate::proposer::Proposer;
use crate::proposer::event::{Instant, Token};

/// A key's deadlines are extended for at most this long without a successful round.
const MAX_PROLONGATION: Duration = Duration::from_secs(60);
/// The same for a wait in line. Seven nodes that are 500 ms apart need about 6 s for a turn each.
const MAX_TIME_IN_LINE: Duration = Duration::from_secs(10);
/// Once a transfer has ended, the commands' deadlines allow for this many more round timeouts.
const PHASES: u32 = 3;
/// How long a read waits, per byte of the value, for a reply that would save it from rewriting the
/// value. This allows for a 1 Mbit/s link that is shared with one other value.
const READ_TIME_PER_BYTE: Duration = Duration::from_micros(20);

impl Proposer {
    /// Reports that a round's timer is about to fire while large transfers to or from these
    /// acceptors are advancing. If the round would time out waiting for one of them, the round and
    /// its commands get more time.
    pub fn prolong(&mut self, now: Instant, token: &Token, transferring: &[AcceptorId]) {
        self.context.now = self.context.now.max(now);
        self.in_round(token, |round| round.prolong(transferring));
    }
}

impl Round<'_> {
    fn prolong(&mut self, transferring: &[AcceptorId]) {
        let Round { key, work, context } = self;
        let (now, timeout) = (context.now, context.round_timeout(0, 0));
        let answered: &[AcceptorId] = match &work.phase {
            Phase::Reading(reading) => &reading.answered,
            Phase::Preparing { promised, .. } => promised,
            Phase::Accepting { accepted, .. } => accepted,
            Phase::BackingOff | Phase::Idle => return,
        };
        let is_awaited = |id| !answered.contains(id) && !work.lost.contains(id);
        if !transferring.iter().any(is_awaited) {
            return;
        }
        let is_due = work.gives_up_at <= now
            || work.waiting.until_first_deadline(now).is_some_and(|left| left.is_zero());
        if is_due
            && (!work.is_contended || context.large_keys.contains(key))
            && self.postpone_deadlines(now)
        {
            self.work.gives_up_at = self.work.gives_up_at.max(now + timeout);
        }
        self.prolong_read(now + timeout);
    }

    /// Lets a read of a large value wait longer for the acceptors to agree, since an outdated
    /// acceptor's small reply arrives before the large ones. A write-back would waste the transfer
    /// in flight, and need two more transfers.
    fn prolong_read(&mut self, until: Instant) {
        let Round { key, work, context } = self;
        if let Phase::Reading(reading) = &mut work.phase
            && let Some(deadline) = &mut reading.read_deadline
            && context.large_keys.contains(key)
            && context.settings.nearest.as_ref().is_some_and(|id| reading.holders.contains(id))
        {
            let bytes = reading.version.record.size_bytes() as u32;
            *deadline = until.min(work.began_at + READ_TIME_PER_BYTE * bytes).max(*deadline);
        }
    }

    /// Keeps the commands from timing out in a [line](super::turns) of distant rivals. A deadline
    /// that fell into their own turn would leave their outcome unknown.
    pub(super) fn allow_for_the_line(&mut self) {
        let Round { work, context, .. } = self;
        if work.turn.wanted_since.is_some_and(|since| context.now <= since + MAX_TIME_IN_LINE) {
            work.waiting.postpone_deadlines(context.now + PHASES * context.round_timeout(0, 0));
        }
    }

    /// Extends the commands' deadlines beyond a transfer that lasts until `until`. Returns false if
    /// the work has been prolonged for too long.
    pub(super) fn postpone_deadlines(&mut self, until: Instant) -> bool {
        let Round { work, context, .. } = self;
        let limit = *work.prolonged_since.get_or_insert(context.now) + MAX_PROLONGATION;
        let is_allowed = context.now <= limit;
        if is_allowed {
            work.waiting
                .postpone_deadlines(until.min(limit) + PHASES * context.round_timeout(0, 0));
        }
        is_allowed
    }
}
