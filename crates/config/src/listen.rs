//! Where a node listens.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::address;

/// The listeners of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object with client, peer and admin")]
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
}

impl Listen {
    /// The configured listeners, with their names.
    pub(super) fn each(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let all = [("client", self.client), ("peer", self.peer), ("admin", self.admin)];
        all.into_iter().filter_map(|(name, address)| Some((name, address?)))
    }

    /// The configured listeners with their names, followed by the Redis listener.
    pub(super) fn each_with(
        &self,
        redis: Option<SocketAddr>,
    ) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        self.each().chain(redis.map(|address| ("redis", address)))
    }

    pub(super) fn is_nowhere(&self) -> bool {
        self.each().next().is_none()
    }
}

/// The `listen` field of a file: the listeners of [`Listen`], plus `redis`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object with client, peer, admin and redis")]
pub(super) struct ListenFields {
    #[serde(deserialize_with = "address::listener")]
    pub client: Option<SocketAddr>,
    #[serde(deserialize_with = "address::listener")]
    pub peer: Option<SocketAddr>,
    #[serde(deserialize_with = "address::listener")]
    pub admin: Option<SocketAddr>,
    /// The Redis listener, which is kept in `NodeOptions`.
    #[serde(deserialize_with = "address::listener")]
    pub redis: Option<SocketAddr>,
}

impl ListenFields {
    pub fn without_redis(self) -> Listen {
        Listen { client: self.client, peer: self.peer, admin: self.admin }
    }
}
