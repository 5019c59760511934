//! A node that has started asks its peers whether they reach its acceptor.

use std::collections::BTreeMap;

use caspaxos::repair::readiness;
use caspaxos::repair::readiness::{
    BlockingPeer, NotReady, OwnAcceptor, ReachRequest, Reachability,
};

use super::links::Leg;
use super::tasks::{Purpose, Task};
use super::{Happening, Process, World, name};

impl World {
    /// The check that `/readyz` makes after a successful read.
    pub(super) fn readiness(&mut self, node: usize) -> Result<(), NotReady> {
        let process = self.process(node);
        let own = OwnAcceptor {
            id: name(node),
            counts_in: readiness::counts_in(process.membership()),
            reach: process.tasks.reach.clone(),
        };
        readiness::check(process.proposer.cluster(), process.proposer.configuration(), Some(own))
    }

    pub(super) fn ask_peers(&mut self, node: usize) {
        let round = self.next_serial();
        let process = self.process(node);
        let counts_in = readiness::counts_in(process.membership());
        let Some(cluster) = counts_in.filter(|it| Some(*it) == process.proposer.cluster()) else {
            return self.plan_task(node, Task::AskPeers);
        };
        let request =
            ReachRequest { cluster, acceptor: name(node), nonce: process.membership().nonce };
        process.tasks.asking = Some((round, BTreeMap::new()));
        for peer in self.nodes().filter(|peer| *peer != node) {
            if let Some(after) = self.transit(node, peer, Leg::Request) {
                let request = request.clone();
                self.plan(peer, after, Happening::ReachAsked { from: node, round, request });
            }
        }
        self.plan_task(node, Task::EndAsking(round));
    }

    pub(super) fn on_reach_asked(
        &mut self,
        node: usize,
        requester: usize,
        round: u64,
        request: ReachRequest,
    ) {
        match self.processes[node].as_ref().and_then(|it| it.proposer.cluster()) {
            Some(_) => self.survey(node, Purpose::Reach { requester, round, request }),
            None => self.respond_to_reach(node, requester, round, None),
        }
    }

    pub(super) fn respond_to_reach(
        &mut self,
        node: usize,
        requester: usize,
        round: u64,
        response: Option<bool>,
    ) {
        if let Some(after) = self.transit(requester, node, Leg::Reply) {
            self.plan(requester, after, Happening::ReachResponded { from: node, round, response });
        }
    }

    pub(super) fn on_reach_response(
        &mut self,
        node: usize,
        from: usize,
        round: u64,
        response: Option<bool>,
    ) {
        let asking = self.processes[node].as_mut().and_then(|it| it.tasks.asking.as_mut());
        let Some((_, responses)) = asking.filter(|(current, _)| *current == round) else { return };
        responses.insert(from, response);
        if responses.len() + 1 == self.volumes.len() {
            self.end_asking(node, round);
        }
    }

    pub(super) fn end_asking(&mut self, node: usize, round: u64) {
        let Some(Process { tasks, proposer, .. }) = &mut self.processes[node] else { return };
        let Some((_, mut responses)) = tasks.asking.take_if(|(it, _)| *it == round) else { return };
        responses.retain(|_, response| *response == Some(false));
        let objector =
            |peer| BlockingPeer { url: name(peer).to_string(), acceptor: Some(name(peer)) };
        let objectors = responses.into_keys().map(objector).collect();
        tasks.reach = tasks.reach.after(self.now, proposer.configuration(), objectors);
        if tasks.reach != Reachability::Settled {
            self.plan_task(node, Task::AskPeers);
        }
    }
}
