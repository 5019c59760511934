//! The links on which one node calls another.

use std::time::Duration;

use caspaxos::{Call, Event, Token};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::{Happening, SECOND, World, name};

/// After this long without a reply, the caller's link reports a failure.
const TIMEOUT: Duration = SECOND;

/// What is wrong with the calls of one node to another. Calls in the other direction may work.
#[derive(Clone, Copy, Debug)]
pub enum Link {
    DropsRequests,
    DropsReplies,
    /// It drops this share of the messages.
    Lossy(f64),
    /// Messages cross it one at a time, so a backlog builds up.
    Slow {
        per_message: Duration,
        busy_until: Duration,
    },
}

#[derive(Clone, Copy, PartialEq)]
pub enum Leg {
    Request,
    Reply,
}

impl Link {
    pub fn draw(random: &mut SmallRng) -> Link {
        match random.random_range(0..4) {
            0 => Link::DropsRequests,
            1 => Link::DropsReplies,
            2 => Link::Lossy(random.random_range(0.05..0.6)),
            _ => Link::Slow {
                per_message: Duration::from_millis(random.random_range(5..200)),
                busy_until: Duration::ZERO,
            },
        }
    }
}

impl World {
    /// How long a message of a call takes; `None` if it is lost.
    pub(super) fn transit(&mut self, caller: usize, callee: usize, leg: Leg) -> Option<Duration> {
        let delay = Duration::from_micros(self.random.random_range(100..2_000));
        match self.links.get_mut(&(caller, callee)) {
            None => Some(delay),
            Some(Link::DropsRequests) => (leg != Leg::Request).then_some(delay),
            Some(Link::DropsReplies) => (leg != Leg::Reply).then_some(delay),
            Some(Link::Lossy(share)) => (!self.random.random_bool(*share)).then_some(delay),
            Some(Link::Slow { per_message, busy_until }) => {
                *busy_until = self.now.max(*busy_until) + *per_message;
                Some(*busy_until - self.now)
            }
        }
    }

    pub(super) fn call(&mut self, from: usize, to: usize, token: Token, call: Call) {
        match self.transit(from, to, Leg::Request) {
            Some(after) => self.plan(to, after, Happening::Call { from, token, call }),
            None => self.time_out(from, to, token),
        }
    }

    pub(super) fn on_call(&mut self, caller: usize, node: usize, token: Token, call: Call) {
        if let Some((key, by)) = call.request.promise().filter(|_| caller != node && self.has_tasks)
        {
            self.give(node, Event::Preempted { key: key.clone(), by });
        }
        if self.processes[node].as_ref().is_some_and(|it| it.has_hung_disk) {
            return self.time_out(caller, node, token);
        }
        let reply = self.serve(node, call);
        let Some(after) = self.transit(caller, node, Leg::Reply) else {
            return self.time_out(caller, node, token);
        };
        let event = Event::Replied { token, from: name(node), reply };
        self.plan(caller, after, Happening::Event(event));
    }

    fn time_out(&mut self, caller: usize, callee: usize, token: Token) {
        let event = Event::Replied { token, from: name(callee), reply: None };
        self.plan(caller, TIMEOUT, Happening::Event(event));
    }
}
