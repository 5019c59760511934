//! The members that form a node's quorums.

use config::Deployment;
use service::Service;

use crate::operations::{AcceptorAdmin, Location};

/// A Raft voter or an acceptor.
pub enum Voter {
    Own,
    Peer(String),
    /// An acceptor in a Redis server, or one whose address is unknown.
    External,
}

/// The parts of a node that know the current voters.
#[derive(Clone)]
pub struct Voters {
    pub deployment: Deployment,
    pub services: Vec<Service>,
    pub acceptors: Option<AcceptorAdmin>,
}

impl Voters {
    /// Returns the voters of the current configuration.
    pub fn list(&self) -> Vec<Voter> {
        if let Some(v3) = self.services.iter().find_map(Service::v3) {
            let is_voter = !v3.replica().state().members().is_learner(v3.member_id());
            let others = v3.replica().other_voters().into_iter().map(|(url, _)| Voter::Peer(url));
            return others.chain(is_voter.then_some(Voter::Own)).collect();
        }
        let Some(admin) = &self.acceptors else { return Vec::new() };
        let configuration = admin.configuration();
        let own = self.deployment.actors.acceptor.as_ref().map(|acceptor| &acceptor.id);
        let voters = configuration.acceptors().map(|id| match admin.location(&configuration, id) {
            _ if Some(id) == own => Voter::Own,
            Some(Location::Peer(url)) => Voter::Peer(url.to_string()),
            Some(Location::Redis { .. }) | None => Voter::External,
        });
        voters.collect()
    }
}
