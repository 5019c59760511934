//! What is said: requests to acceptors, what they make of them, and what becomes
//! of each message on its way.

use caspaxos::{AcceptorId, Call, Event, MembershipRequest, Reply, Request, Token};
use rand::RngExt;

use super::super::acceptor::PendingCall;
use super::super::network::Fate;
use super::{Flaw, Happening, World};

impl World {
    /// Sends a request of a life of a proposer, or of the operator, that is on
    /// its way after a while.
    pub(super) fn send(
        &mut self,
        (requester, life): (usize, u64),
        wait: u64,
        to: AcceptorId,
        token: Token,
        mut call: Call,
    ) {
        // The previous release bootstraps clusters without a feature level.
        if self.starts_at_base_level()
            && let Request::Membership(MembershipRequest::AdmitStore {
                fence,
                is_founding: true,
                ..
            }) = &mut call.request
        {
            fence.configuration = Some(self.parameters.configuration.clone());
        }
        let acceptor = self.names.iter().position(|name| *name == to).expect("it is listed");
        let fate = self.network.request(&mut self.random, requester, acceptor);
        self.deliver(fate, Some(call), |world, after, call| {
            let token = token.clone();
            let happening = match call {
                Some(call) => Happening::Request { requester, life, acceptor, token, call },
                None => Happening::Reply { requester, life, acceptor, token, reply: None },
            };
            world.plan(wait + after, happening);
        });
    }

    pub(super) fn on_request(
        &mut self,
        requester: usize,
        life: u64,
        acceptor: usize,
        token: Token,
        call: Call,
    ) -> Result<(), String> {
        if self.acceptors[acceptor].is_down() {
            return Ok(());
        }
        self.note(|_| format!("a{} serves p{requester}: {call:?}", acceptor + 1));
        self.watch_admission(acceptor, &call);
        self.tell_neighbour(requester, acceptor, &call)?;
        if self.acceptors[acceptor].take(PendingCall { requester, life, token, call }) {
            self.plan_group(acceptor);
        }
        match self.crashes_now() {
            true => self.crash_acceptor_for_a_while(acceptor),
            false => Ok(()),
        }
    }

    /// The proposer beside an acceptor hears which ballots others ask it for.
    fn tell_neighbour(
        &mut self,
        requester: usize,
        acceptor: usize,
        call: &Call,
    ) -> Result<(), String> {
        let neighbour = acceptor % self.proposers.len();
        let claims = call.request.promise().filter(|_| neighbour != requester);
        let Some((key, by)) = claims.filter(|_| self.parameters.has_neighbours) else {
            return Ok(());
        };
        self.statistics.preemptions_told += 1;
        let life = self.proposers[neighbour].life;
        self.give(neighbour, life, Event::Preempted { key: key.clone(), by })
    }

    /// Whether somebody crashes at this very point.
    pub(super) fn crashes_now(&mut self) -> bool {
        !self.is_settling && self.random.random_bool(self.parameters.crash_point)
    }

    /// Plans the end of a group of calls that an acceptor has begun to serve.
    fn plan_group(&mut self, acceptor: usize) {
        let fsync = self.parameters.fsync;
        let after = match self.acceptors[acceptor].has_writes() {
            true if self.is_settling => fsync.0,
            true => fsync.draw(&mut self.random),
            false => 0,
        };
        let life = self.acceptors[acceptor].life;
        self.plan(after, Happening::GroupEnds { acceptor, life });
    }

    pub(super) fn on_group_end(&mut self, acceptor: usize, life: u64) -> Result<(), String> {
        if self.acceptors[acceptor].life != life {
            return Ok(());
        }
        let age = self.acceptors[acceptor].stored().membership.fence.age;
        let (answers, begins_group) = self.acceptors[acceptor].end_group()?;
        let membership = &self.acceptors[acceptor].stored().membership;
        self.statistics.ages_dropped += u64::from(membership.fence.age < age);
        let store = membership.nonce;
        if begins_group {
            self.plan_group(acceptor);
        }
        for (PendingCall { requester, life, token, call }, reply) in answers {
            // A planted bug must show in the history itself.
            if self.flaw == Flaw::Nothing
                && matches!(reply, Reply::Prepared { .. } | Reply::Accepted)
            {
                self.invariants.one_store.serves(acceptor, call.epoch, store)?;
            }
            self.statistics.fenced += u64::from(matches!(reply, Reply::Fenced(_)));
            self.statistics.registers_removed +=
                u64::from(reply == Reply::Removed { is_gone: true });
            self.note(|_| format!("a{} answers p{requester}: {reply:?}", acceptor + 1));
            let fate = self.network.reply(&mut self.random, requester, acceptor);
            let plan = |world: &mut World, after, reply| {
                let token = token.clone();
                world.plan(after, Happening::Reply { requester, life, acceptor, token, reply });
            };
            self.deliver(fate, Some(reply), plan);
        }
        Ok(())
    }

    /// Plans what becomes of a message; a told loss is a message of `None`.
    fn deliver<M: Clone>(
        &mut self,
        fate: Fate,
        message: Option<M>,
        plan: impl Fn(&mut World, u64, Option<M>),
    ) {
        self.statistics.messages += 1;
        match fate {
            Fate::Arrives(first, second) => {
                if let Some(second) = second {
                    self.statistics.messages_duplicated += 1;
                    plan(self, second, message.clone());
                }
                plan(self, first, message);
            }
            Fate::Lost(told) => {
                self.statistics.messages_lost += 1;
                if let Some(after) = told {
                    plan(self, after, None);
                }
            }
        }
    }
}
