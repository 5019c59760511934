//! A client of one node, in the words of its product.

mod etcd3;
// The unit tests always compile the real driver, so that it is linted.
#[cfg_attr(not(any(test, feature = "zookeeper")), path = "zookeeper_disabled.rs")]
mod zookeeper;

use std::str::FromStr;
use std::time::Duration;

use ::client::{ClientError, Connection};
use kv::{Command, Key};
use serde::Deserialize;

use self::etcd3::Etcd3;
use self::zookeeper::ZooKeeper;
use crate::perform;
use linearizability::{IndexOrder, Observation};

/// How clients speak to a product.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Api {
    /// etcd's v2 keys API, which ours has too.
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

/// One connection to one node. All of them know the commands of a counter: get, create,
/// and compare-and-swap by what was read.
pub enum Client {
    /// Over etcd's v2 API.
    EtcdV2(Box<Connection>),
    /// Over etcd's v3 API.
    EtcdV3(Etcd3),
    /// To a ZooKeeper.
    ZooKeeper(ZooKeeper),
}

impl Client {
    /// Of the node that serves clients at `http://HOST:PORT`.
    pub fn new(api: Api, url: &str, timeout: Duration) -> Client {
        match api {
            Api::EtcdV2 => {
                Client::EtcdV2(Box::new(Connection::new(url, timeout).with_retries(None)))
            }
            Api::EtcdV3 => Client::EtcdV3(Etcd3::new(url, timeout)),
            Api::Zookeeper => Client::ZooKeeper(ZooKeeper::new(url, timeout)),
        }
    }

    /// Reads what the node has by itself, which may be old. That of a ZooKeeper
    /// catches up with its leader first all the same.
    pub fn with_stale_reads(self) -> Client {
        match self {
            Client::EtcdV2(connection) => Client::EtcdV2(Box::new(connection.with_stale_reads())),
            Client::EtcdV3(client) => Client::EtcdV3(client.with_stale_reads()),
            Client::ZooKeeper(client) => Client::ZooKeeper(client),
        }
    }

    /// Does a command, once.
    pub async fn perform(
        &mut self,
        key: &Key,
        command: &Command,
    ) -> Result<Observation, ClientError> {
        match self {
            // No index of a refusal is of use here.
            Client::EtcdV2(connection) => {
                perform(connection, key, command, IndexOrder::Global).await
            }
            Client::EtcdV3(client) => client.perform(key, command).await,
            Client::ZooKeeper(client) => client.perform(key, command).await,
        }
    }
}
