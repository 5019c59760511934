//! Finds the hosts of removed acceptors, whose DNS names no longer have to resolve.

use std::collections::BTreeSet;

use caspaxos::AcceptorAddress;

use super::AcceptorAdmin;
use crate::operations::location::Location;

fn hosts<'a>(addresses: impl Iterator<Item = &'a AcceptorAddress>) -> BTreeSet<String> {
    let host = |location| match location {
        Location::Peer(url) => url.host().to_owned(),
        Location::Redis { address, .. } => address.host,
    };
    addresses.filter_map(|address| address.0.parse().ok()).map(host).collect()
}

impl AcceptorAdmin {
    /// The hosts that had an acceptor, and have none in the current configuration.
    pub(crate) fn former_hosts(&self) -> BTreeSet<String> {
        let all = hosts(self.view.addresses().iter().chain(self.initial.values()));
        let now = self.configuration();
        let addresses = |id| [self.deployed_address(id), now.addresses.get(id)];
        &all - &hosts(now.acceptors().flat_map(addresses).flatten())
    }
}
