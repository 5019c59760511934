//! Compares the current acceptors with the deployment file, which a node reads only at its start.
//!
//! The file still names the nodes of removed acceptors, which no longer have to run or to resolve.
//! It lacks the nodes of acceptors that were added later.

use std::collections::BTreeSet;

use caspaxos::{AcceptorAddress, AcceptorId};

use super::AcceptorAdmin;
use crate::operations::location::Location;

fn host(address: &AcceptorAddress) -> Option<String> {
    Some(match address.0.parse().ok()? {
        Location::Peer(url) => url.host().to_owned(),
        Location::Redis { address, .. } => address.host,
    })
}

impl AcceptorAdmin {
    /// The hosts that had an acceptor, and have none in the current configuration.
    pub(crate) fn former_hosts(&self) -> BTreeSet<String> {
        self.former(host)
    }

    /// Whether this node had an acceptor, and has none in the current configuration.
    pub(crate) fn is_former_node(&self, name: &str) -> bool {
        let former = self.former(|address| Some(address.0.clone()));
        self.peers.get(name).is_some_and(|address| former.contains(&address.0))
    }

    /// The built-in acceptors whose nodes are not in the deployment file.
    pub(crate) fn unlisted(&self) -> Vec<AcceptorId> {
        let now = self.configuration();
        let is_unlisted = |id: &&AcceptorId| match self.location(&now, id) {
            Some(peer @ Location::Peer(_)) if self.deployed_address(id).is_none() => {
                let address = AcceptorAddress::from(&peer);
                self.peers.values().all(|listed| *listed != address)
            }
            Some(_) | None => false,
        };
        now.members().iter().filter(is_unlisted).cloned().collect()
    }

    /// Maps the addresses of all acceptors so far to places, and returns the places that have no
    /// acceptor now. One that is being repaired leaves the lists for a while, but is not removed.
    fn former<T: Ord + Clone>(&self, place: fn(&AcceptorAddress) -> Option<T>) -> BTreeSet<T> {
        let (seen, now) = (self.view.addresses(), self.configuration());
        let all = BTreeSet::from_iter(seen.iter().chain(self.initial.values()).filter_map(place));
        let addresses = |id| [self.deployed_address(id), now.addresses.get(id)];
        let repaired = now.repairing().and_then(|target| target.address);
        let present = now.acceptors().flat_map(addresses).flatten().chain(&repaired);
        &all - &present.filter_map(place).collect()
    }
}
