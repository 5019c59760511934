//! The clients of the load generator. Start with `Client`, below, which runs commands on one node
//! through an `Api`. `etcd3.rs` and `zookeeper.rs` each implement one; v2 is in `../perform.rs`.

mod etcd3;
// The unit tests always compile the real driver, so that it is linted.
#[cfg_attr(not(any(test, feature = "zookeeper")), path = "zookeeper_disabled.rs")]
mod zookeeper;

use std::str::FromStr;
use std::time::Duration;

use client::{ClientError, Connection};
use kv::{Command, Key};
use linearizability::{IndexOrder, Observation};
use serde::Deserialize;

use self::etcd3::Etcd3;
use self::zookeeper::ZooKeeper;
use crate::perform;

/// The protocol that clients use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Api {
    /// etcd's v2 keys API, which gryadka also serves.
    EtcdV2,
    /// etcd's v3 API, over its JSON gateway.
    EtcdV3,
    /// ZooKeeper's protocol.
    Zookeeper,
}

const NO_ZOOKEEPER: &str =
    "this build has no ZooKeeper client; use bin/lab, or build with `--features zookeeper`";

impl Api {
    /// Fails if this build has no client for the API.
    pub fn require_client(self) -> Result<(), &'static str> {
        let is_missing = self == Api::Zookeeper && !cfg!(feature = "zookeeper");
        if is_missing { Err(NO_ZOOKEEPER) } else { Ok(()) }
    }
}

impl FromStr for Api {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "etcd-v2" => Ok(Api::EtcdV2),
            "etcd-v3" => Ok(Api::EtcdV3),
            "zookeeper" => Ok(Api::Zookeeper),
            _ => Err(format!("there is no API \"{text}\"; choose etcd-v2, etcd-v3 or zookeeper")),
        }
    }
}

/// A connection to one node. Every variant supports the commands that a counter needs: get,
/// create, and compare-and-swap on the index that was read.
pub enum Client {
    /// A connection over etcd's v2 API, which gryadka also serves.
    EtcdV2(Box<Connection>),
    /// A connection over the JSON gateway of etcd's v3 API.
    EtcdV3(Etcd3),
    /// A ZooKeeper session. Its requests fail in a build without the `zookeeper` feature.
    ZooKeeper(ZooKeeper),
}

impl Client {
    /// Creates a client for the node at `http://HOST:PORT`.
    pub fn new(api: Api, url: &str, timeout: Duration) -> Client {
        match api {
            Api::EtcdV2 => {
                Client::EtcdV2(Box::new(Connection::new(url, timeout).with_retries(None)))
            }
            Api::EtcdV3 => Client::EtcdV3(Etcd3::new(url, timeout)),
            Api::Zookeeper => Client::ZooKeeper(ZooKeeper::new(url, timeout)),
        }
    }

    /// Makes reads return the node's local state, which may be stale. A ZooKeeper client is
    /// unaffected, and still syncs with the leader first.
    pub fn with_stale_reads(self) -> Client {
        match self {
            Client::EtcdV2(connection) => Client::EtcdV2(Box::new(connection.with_stale_reads())),
            Client::EtcdV3(client) => Client::EtcdV3(client.with_stale_reads()),
            Client::ZooKeeper(client) => Client::ZooKeeper(client),
        }
    }

    /// Runs a command, without retries, and returns what the response reveals about its outcome.
    pub async fn perform(
        &mut self,
        key: &Key,
        command: &Command,
    ) -> Result<Observation, ClientError> {
        match self {
            // `IndexOrder` says how the server numbers its changes. `Global` suits any server: it
            // only discards a rejection's index, which is not needed.
            Client::EtcdV2(connection) => {
                perform(connection, key, command, IndexOrder::Global).await
            }
            Client::EtcdV3(client) => client.perform(key, command).await,
            Client::ZooKeeper(client) => client.perform(key, command).await,
        }
    }
}
