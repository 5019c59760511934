//! Takes the place of the ZooKeeper client in a build without the `zookeeper` feature.

use std::time::Duration;

use client::{ClientError, ErrorKind};
use kv::{Command, Key};
use linearizability::Observation;

/// A client whose every request fails, naming the missing feature.
pub struct ZooKeeper {
    url: String,
}

impl ZooKeeper {
    /// Creates a stub for the server at `http://HOST:PORT`.
    pub fn new(url: &str, _timeout: Duration) -> ZooKeeper {
        ZooKeeper { url: url.to_owned() }
    }

    /// Fails without sending anything.
    pub async fn perform(
        &mut self,
        _key: &Key,
        command: &Command,
    ) -> Result<Observation, ClientError> {
        let kind = ErrorKind::Connect(super::NO_ZOOKEEPER.into());
        Err(ClientError { endpoint: self.url.clone(), kind, mutation: !command.is_read() })
    }
}
