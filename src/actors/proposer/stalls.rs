//! Which acceptors keep a proposer's writes from succeeding. No I/O.
//!
//! Reads and probes are small and need no disk, so they may pass while no write does.

use std::time::Duration;

use crate::caspaxos::{AcceptorId, Call, Configuration, RegisterRequest, Reply, Request};
use crate::raft::STALL_TIME;

/// An acceptor owes nothing once no write has been tried on it for this long.
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// One lost call and the next one, which is on its way, are no stall.
const MIN_CALLS: u32 = 3;
const PREPARE: usize = 0;
const ACCEPT: usize = 1;

/// The first and the latest call of a phase since the acceptor last answered one.
#[derive(Clone, Copy)]
struct Unanswered {
    first: Duration,
    latest: Duration,
    calls: u32,
}

/// What each acceptor owes of each phase.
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
        *owed = Some(Unanswered { first, latest: now, calls });
    }

    pub fn note_reply(&mut self, from: &AcceptorId, reply: &Reply) {
        let Some((_, owed)) = self.0.iter_mut().find(|(id, _)| id == from) else { return };
        match reply {
            Reply::Prepared { .. } => owed[PREPARE] = None,
            // A conflict shows a rival, and says nothing against the acceptor.
            Reply::Accepted | Reply::Conflict { .. } => *owed = [None; 2],
            _ => {}
        }
    }

    /// The acceptors that have taken no write for [`STALL_TIME`], if the others are no quorum.
    pub fn blocking(&self, now: Duration, configuration: &Configuration) -> Vec<AcceptorId> {
        let is_stalled = |it: &Unanswered| {
            it.calls >= MIN_CALLS
                && it.latest - it.first >= STALL_TIME
                && now - it.latest < FORGET_AFTER
        };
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
    use super::*;
    use crate::caspaxos::{Ballot, Epoch};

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
}
