//! Reads the CASPaxos configurations of the first release (commit 900dea8), and derives the
//! cluster's acceptors and its *epoch* (configuration number) from them.
//!
//! The migration runs on each host separately. `KnownCluster` merges what that host can read: the
//! operator's files, such as a node's `Deployment`, and the configurations that were stored.

use std::collections::BTreeMap;

use caspaxos::{AcceptorAddress, AcceptorId, Configuration, Epoch, Quorum};
use config::{AcceptorLocation, Deployment, RedisAddress};
use identity::ClusterId;
use serde::Deserialize;

/// A configuration in the format of 900dea8. Proposers, Redis and the configuration register stored
/// it as JSON, and embedded acceptors as postcard.
#[derive(Clone, Deserialize)]
pub struct OldConfiguration {
    epoch: Epoch,
    prepare: Quorum,
    accept: Quorum,
    /// The accept quorums of earlier configurations, which may be the only holders of a value.
    held: Vec<Quorum>,
    places: BTreeMap<AcceptorId, Place>,
}

/// An acceptor's location: inside a node, or in a Redis server. A *transient* server may lose data.
#[derive(Clone, Deserialize)]
enum Place {
    Peer { url: String },
    Redis { host: String, port: u16, is_transient: bool },
}

impl From<OldConfiguration> for Configuration {
    fn from(old: OldConfiguration) -> Self {
        let OldConfiguration { epoch, prepare, accept, held, places } = old;
        let address = |place| match place {
            Place::Peer { url } => AcceptorAddress(url.into()),
            Place::Redis { host, port, is_transient } => {
                redis_url(&RedisAddress { host, port }, is_transient)
            }
        };
        let addresses = places.into_iter().map(|(id, place)| (id, address(place))).collect();
        Configuration { epoch, prepare, accept, held, addresses }
    }
}

fn redis_url(address: &RedisAddress, is_transient: bool) -> AcceptorAddress {
    let query = if is_transient { "?isTransient=true" } else { "" };
    AcceptorAddress(format!("redis://{address}{query}").into())
}

/// Acceptors as a cluster or deployment file declares them.
pub type Declared = Vec<(AcceptorId, AcceptorLocation)>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RedisAcceptor {
    pub id: AcceptorId,
    pub address: RedisAddress,
}

/// What one host can find out about its cluster.
pub struct KnownCluster {
    pub id: ClusterId,
    /// The configuration of epoch 1, which 900dea8 did not store.
    pub initial: Option<Configuration>,
    /// The configuration with the highest epoch seen so far.
    newest: Option<Configuration>,
    /// The Redis addresses from the operator's files. They override `stored`, as in a proposer.
    declared: BTreeMap<AcceptorId, RedisAddress>,
    /// The Redis addresses from stored configurations.
    stored: BTreeMap<AcceptorId, RedisAddress>,
}

impl KnownCluster {
    pub fn new(id: ClusterId, node: Option<&Deployment>) -> Self {
        let initial = node.and_then(initial_configuration);
        let (declared, stored) = Default::default();
        let mut cluster = KnownCluster { id, newest: initial.clone(), initial, declared, stored };
        if let Some(proposer) = node.and_then(|node| node.actors.proposer.as_ref()) {
            let acceptors = proposer.acceptors.iter().cloned();
            cluster.declare(acceptors.map(|acceptor| (acceptor.id, acceptor.place)).collect());
        }
        cluster
    }

    /// Records the Redis acceptors among those that an operator's file lists.
    pub fn declare(&mut self, acceptors: Declared) {
        for (id, place) in acceptors {
            if let AcceptorLocation::Redis { storage, .. } = place {
                self.declared.insert(id, storage);
            }
        }
    }

    /// Adopts a stored configuration if it is newer than all seen so far.
    pub fn learn(&mut self, configuration: OldConfiguration) {
        if configuration.epoch <= self.epoch() {
            return;
        }
        for (id, place) in configuration.places.clone() {
            if let Place::Redis { host, port, .. } = place {
                self.stored.insert(id, RedisAddress { host, port });
            }
        }
        self.newest = Some(configuration.into());
    }

    /// A lower bound of the cluster's epoch.
    pub fn epoch(&self) -> Epoch {
        self.newest.as_ref().map_or(Epoch::FOUNDING, |newest| newest.epoch)
    }

    pub fn has_member(&self, id: &AcceptorId) -> bool {
        self.newest.iter().flat_map(Configuration::acceptors).any(|member| member == id)
    }

    /// Lists the Redis acceptors, current members first. The order matters because a removed
    /// acceptor's server may have been reused under a new name, and a server permanently keeps the
    /// first name that it is migrated under.
    pub fn redis_acceptors(&self) -> Vec<RedisAcceptor> {
        let mut all = self.stored.clone();
        all.extend(self.declared.clone());
        let mut all =
            Vec::from_iter(all.into_iter().map(|(id, address)| RedisAcceptor { id, address }));
        all.sort_by_key(|acceptor| !self.has_member(&acceptor.id));
        all
    }
}

/// Builds the configuration of epoch 1 from a node's file. `None` if the node has no proposer.
fn initial_configuration(node: &Deployment) -> Option<Configuration> {
    let proposer = node.actors.proposer.as_ref()?;
    let addresses = proposer.acceptors.iter().filter_map(|acceptor| {
        let address = match &acceptor.place {
            AcceptorLocation::Redis { storage, is_transient } => redis_url(storage, *is_transient),
            AcceptorLocation::Node { node: name } => {
                let url = node.peers.get(name).cloned().or_else(|| node.peer_url())?;
                AcceptorAddress(url.to_string().into())
            }
        };
        Some((acceptor.id.clone(), address))
    });
    Some(Configuration { addresses: addresses.collect(), ..proposer.configuration() })
}
