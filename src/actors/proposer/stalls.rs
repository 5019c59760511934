//! Detects the acceptors that block a proposer's writes. No I/O. An acceptor is *stalled* once at
//! least `MIN_CALLS` prepares or accepts, sent over `STALL_TIME` or more, have had no reply.
//!
//! Reads and probes are small and need no disk, so they may succeed while no write does. The
//! CASPaxos proposer actor passes the calls and replies of its rounds to `note_call` and
//! `note_reply`, and uses the result for its warnings and its status.

use std::time::Duration;

use caspaxos::{AcceptorId, Call, Configuration, RegisterRequest, Reply, Request};
use raft::STALL_TIME;

/// An acceptor's unanswered calls are forgotten once it has been sent no write for this long.
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// The fewest unanswered calls that make a stall. One lost call plus one in flight is too few.
const MIN_CALLS: u32 = 3;
const PREPARE: usize = 0;
const ACCEPT: usize = 1;

/// An acceptor's consecutive unanswered calls of one phase: their count, and when the first and the
/// latest were sent.
#[derive(Clone, Copy)]
struct Unanswered {
    first: Duration,
    latest: Duration,
    calls: u32,
    /// Whether the acceptor has answered a read since the stall began.
    has_read: bool,
    /// Whether a write was sent after that read. If so, the acceptor is up and fails only writes.
    /// The read alone does not show that: the acceptor may just have returned from an outage.
    is_selective: bool,
}

impl Unanswered {
    fn is_stalled(&self) -> bool {
        self.calls >= MIN_CALLS && self.latest - self.first >= STALL_TIME
    }
}

/// Each acceptor's unanswered prepares and accepts.
#[derive(Default)]
pub struct WriteStalls(Vec<(AcceptorId, [Option<Unanswered>; 2])>);

impl WriteStalls {
    pub fn note_call(&mut self, now: Duration, to: &AcceptorId, call: &Call) {
        let phase = match call.request {
            Request::Register(_, RegisterRequest::Prepare { .. }) => PREPARE,
            Request::Register(_, RegisterRequest::Accept { .. }) => ACCEPT,
            _ => return,
        };
        self.note_phase(now, to, phase);
    }

    fn note_phase(&mut self, now: Duration, to: &AcceptorId, phase: usize) {
        let at = self.0.iter().position(|(id, _)| id == to).unwrap_or_else(|| {
            self.0.push((to.clone(), [None; 2]));
            self.0.len() - 1
        });
        let owed = &mut self.0[at].1[phase];
        let earlier = owed.filter(|it| now - it.latest < FORGET_AFTER);
        let (first, calls) = earlier.map_or((now, 1), |it| (it.first, it.calls.saturating_add(1)));
        let has_read = earlier.is_some_and(|it| it.has_read);
        *owed = Some(Unanswered { first, latest: now, calls, has_read, is_selective: has_read });
    }

    pub fn note_reply(&mut self, from: &AcceptorId, reply: &Reply) {
        let Some((_, owed)) = self.0.iter_mut().find(|(id, _)| id == from) else { return };
        match reply {
            // A promise leaves the unanswered accepts, which carry values and may still be failing.
            Reply::Prepared { .. } => owed[PREPARE] = None,
            // A conflict is not the acceptor's fault, and a full acceptor is reported separately.
            Reply::Accepted | Reply::Conflict { .. } | Reply::Full => *owed = [None; 2],
            // Any other reply counts as a read: the acceptor is up, but has stored nothing.
            _ => owed.iter_mut().flatten().for_each(|it| it.has_read = it.is_stalled()),
        }
    }

    /// The acceptors that have stored no write for [`STALL_TIME`]. The result is empty if the other
    /// acceptors can form the quorums without them.
    pub fn blocking(&self, now: Duration, configuration: &Configuration) -> Vec<AcceptorId> {
        self.blocking_by(now, configuration, Unanswered::is_stalled)
    }

    /// Whether writes keep failing although the acceptors that block them answer reads.
    pub fn stops_only_writes(&self, now: Duration, configuration: &Configuration) -> bool {
        !self.blocking_by(now, configuration, |it| it.is_selective).is_empty()
    }

    fn blocking_by(
        &self,
        now: Duration,
        configuration: &Configuration,
        counts: fn(&Unanswered) -> bool,
    ) -> Vec<AcceptorId> {
        let is_stalled = |it: &Unanswered| counts(it) && now - it.latest < FORGET_AFTER;
        let stalled = self.0.iter().filter(|(id, owed)| {
            owed.iter().flatten().any(is_stalled) && configuration.acceptors().any(|it| it == id)
        });
        let stalled = Vec::from_iter(stalled.map(|(id, _)| id.clone()));
        let Configuration { prepare, accept, .. } = configuration;
        let is_needed = [prepare, accept].iter().any(|it| it.is_out_of_reach_without(&stalled));
        if is_needed { stalled } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use caspaxos::{Ballot, Epoch};

    use super::*;

    #[test]
    fn acceptors_block_writes_only_while_the_others_are_no_quorum() {
        let ids = ["a1", "a2", "a3"].map(AcceptorId::from);
        let configuration = Configuration::uniform(Epoch(1), &ids, 2, 2);
        let (mut stalls, at) = (WriteStalls::default(), Duration::from_secs);
        let prepared = Reply::Prepared { accepted: Ballot::ZERO, value: Default::default() };
        for second in 0..=10 {
            assert_eq!(stalls.blocking(at(second), &configuration), []);
            ids.iter().for_each(|id| stalls.note_phase(at(second), id, ACCEPT));
            ids.iter().for_each(|id| stalls.note_reply(id, &prepared));
            stalls.note_reply(&ids[0], &Reply::Accepted);
        }
        assert_eq!(stalls.blocking(at(10), &configuration), ids[1..]);
        assert_eq!(stalls.blocking(at(40), &configuration), [], "nobody writes any more");
        stalls.note_reply(&ids[2], &Reply::Accepted);
        assert_eq!(stalls.blocking(at(10), &configuration), []);
    }

    #[test]
    fn an_outage_that_has_ended_does_not_stop_writes() {
        let ids = [AcceptorId::from("a1")];
        let configuration = Configuration::uniform(Epoch(1), &ids, 1, 1);
        let (mut stalls, at) = (WriteStalls::default(), Duration::from_secs);
        (0..=10).for_each(|second| stalls.note_phase(at(second), &ids[0], PREPARE));
        stalls.note_reply(&ids[0], &Reply::Behind);
        assert!(!stalls.stops_only_writes(at(11), &configuration));
        stalls.note_phase(at(11), &ids[0], PREPARE);
        assert!(stalls.stops_only_writes(at(11), &configuration));
    }
}
