//! Where a node listens.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::address;

/// The listeners of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object with client, peer, admin and redis")]
pub struct Listen {
    /// The listener for the key-value APIs.
    #[serde(deserialize_with = "address::listener", skip_serializing_if = "Option::is_none")]
    pub client: Option<SocketAddr>,
    /// The listener for messages from other nodes.
    #[serde(deserialize_with = "address::listener", skip_serializing_if = "Option::is_none")]
    pub peer: Option<SocketAddr>,
    /// The listener for configuration, fault injection and debugging.
    #[serde(deserialize_with = "address::listener", skip_serializing_if = "Option::is_none")]
    pub admin: Option<SocketAddr>,
    /// The listener at which the node's proposer serves Redis clients.
    #[serde(deserialize_with = "address::listener", skip_serializing_if = "Option::is_none")]
    pub redis: Option<SocketAddr>,
}

impl Listen {
    /// The configured listeners, with their names.
    pub fn each(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let Listen { client, peer, admin, redis } = *self;
        let all = [("client", client), ("peer", peer), ("admin", admin), ("redis", redis)];
        all.into_iter().filter_map(|(name, address)| Some((name, address?)))
    }

    pub(super) fn is_nowhere(&self) -> bool {
        self.each().next().is_none()
    }
}
