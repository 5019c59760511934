//! What a node has learned about the nodes of the other acceptors, such as where they serve clients.
//!
//! The configuration holds only peer addresses, because each change of it fences all proposers. So
//! a node asks the others for the rest. An entry leaves the book only when its acceptor leaves the
//! cluster: clients must not forget a node because it is down.

use std::collections::BTreeMap;

use identity::{ClusterId, is_planted};
use serde::{Deserialize, Serialize};

use crate::configuration::{AcceptorId, Configuration};

/// A node's response when another asks for its addresses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Introduction<Addresses> {
    /// The node's acceptor.
    pub acceptor: AcceptorId,
    /// Where the node serves clients, and for which cluster. `None` if it serves none.
    pub clients: Option<(ClusterId, Addresses)>,
}

/// The addresses of the acceptors' nodes. A node that serves no clients has an entry without any.
#[derive(Clone, Debug)]
pub struct AddressBook<Addresses>(pub BTreeMap<AcceptorId, Option<Addresses>>);

impl<Addresses> AddressBook<Addresses> {
    /// Records what was heard at the peer address of the acceptor `asked`, if anything.
    pub fn note(
        &mut self,
        ours: ClusterId,
        asked: &AcceptorId,
        heard: Option<Introduction<Addresses>>,
    ) {
        if heard.is_none() && is_planted!(ForgetsSilentNodes) {
            self.0.remove(asked);
        }
        // The address may belong to another node by now.
        let Some(heard) = heard.filter(|it| it.acceptor == *asked) else { return };
        match heard.clients {
            Some((cluster, addresses)) if cluster == ours || is_planted!(ListsStrangers) => {
                self.0.insert(heard.acceptor, Some(addresses));
            }
            Some(_) => {}
            // Keep earlier addresses, because a node that is starting serves no clients yet.
            None => drop(self.0.entry(heard.acceptor).or_default()),
        }
    }

    /// Forgets the nodes whose acceptors have been removed.
    pub fn follow(&mut self, now: &Configuration) {
        let members = now.members();
        self.0.retain(|id, _| members.contains(id));
    }
}
