//! Thrifty rounds, which ask no more acceptors than they need, as in
//! EPaxos (Moraru et al., SOSP 2013).
//!
//! A quorum is enough, and an acceptor that is left out does less work, in larger batches. Accepts
//! go to all, but those outside the quorum may be delayed
//! ([`may_wait`](crate::Effect::Send::may_wait)). The acceptors outside it get a prepare or
//! a read only if another acceptor fails or is slow. An unresponsive acceptor is left out until it
//! responds. None of this affects safety, because any quorum will do.

use std::time::Duration;

use super::Round;
use super::state::{Acceptors, Phase, Recipients};
use crate::configuration::AcceptorId;
use crate::message::RegisterRequest;
use crate::proposer::context::Context;

/// The minimum wait before the acceptors that were left out are asked.
const PROMPT: Duration = Duration::from_millis(2);
/// How long an unresponsive acceptor is left out before it is tried again.
const AVOIDED_FOR: Duration = Duration::from_secs(1);
/// If a round trip takes this long, all acceptors are asked, so that the nearest quorum decides.
const DISTANT: Duration = Duration::from_millis(10);

impl Context {
    /// Records that an acceptor has replied, or that no reply will come.
    pub(crate) fn note_answer(&mut self, from: &AcceptorId, has_come: bool) {
        self.awaited.retain(|(id, _)| id != from);
        self.unreachable.retain(|id| id != from);
        if !has_come {
            self.unreachable.push(from.clone());
            self.awaited.push((from.clone(), self.now.saturating_sub(AVOIDED_FOR / 2)));
        }
    }

    /// Chooses a phase's recipients, and starts timing the replies of those that are asked.
    pub(crate) fn ask_first(&mut self, accepts: bool, asks_all: bool) -> Recipients {
        let (prepare, accept) = (&self.configuration.prepare, &self.configuration.accept);
        let mut all = Acceptors::from(&if accepts { accept } else { prepare }.acceptors[..]);
        // During a membership change, all acceptors are asked.
        let is_settled = prepare.acceptors == accept.acceptors;
        let is_near = self.fastest_round_trip.is_none_or(|fastest| fastest < DISTANT);
        let Some(nearest) =
            self.settings.nearest.as_ref().filter(|_| is_settled && is_near && !asks_all)
        else {
            return Recipients { asked: all, left_out: Acceptors::new() };
        };
        let needed = prepare.size.max(accept.size);
        let first = all.iter().position(|id| id == nearest);
        all.rotate_left(first.unwrap_or(0));
        let (now, timeout) = (self.now, self.asks_rest_after());
        let awaited = &mut self.awaited;
        awaited.retain(|(_, since)| now.saturating_sub(*since) < AVOIDED_FOR);
        let is_silent = |id: &AcceptorId| {
            let since = awaited.iter().find(|(awaited, _)| awaited == id);
            since.is_some_and(|(_, since)| now.saturating_sub(*since) > timeout)
        };
        all.sort_by_key(is_silent);
        let left_out = all.drain(needed.min(all.len())..).collect();
        for id in &all {
            if !awaited.iter().any(|(awaited, _)| awaited == id) {
                awaited.push((id.clone(), now));
            }
        }
        Recipients { asked: all, left_out }
    }

    /// How long a round waits before it asks the acceptors that it has left out.
    ///
    /// The round trip is capped, because a slow acceptor in the first quorum raises it. Otherwise
    /// that acceptor would always seem on time, and a faster one would never be asked in its place.
    pub(crate) fn asks_rest_after(&self) -> Duration {
        (self.round_trip.min(DISTANT) * 4).max(PROMPT)
    }
}

impl Round<'_> {
    pub(crate) fn ask_the_rest(&mut self) {
        if !self.work.is_thrifty() {
            return;
        }
        let request = match &self.work.phase {
            Phase::Reading(_) => RegisterRequest::Read,
            Phase::Preparing { ballot, .. } => RegisterRequest::Prepare { ballot: *ballot },
            // An accept was already sent to all acceptors.
            Phase::Accepting { .. } | Phase::BackingOff | Phase::Idle => return,
        };
        self.work.asked_rest_at = Some(self.context.now);
        let left_out = std::mem::take(&mut self.work.left_out);
        self.send(&left_out, &request, false);
        self.work.left_out = left_out;
    }
}
