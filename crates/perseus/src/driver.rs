//! Clients for each product's API, and finding a cluster's leader.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

pub use ::load::driver::{Api, Client};

use crate::cluster::Cluster;

/// The number of the node that leads a cluster, if one does and tells.
pub fn leader(api: Api, cluster: &Cluster) -> Option<usize> {
    match api {
        Api::EtcdV2 | Api::EtcdV3 => cluster.leader(),
        Api::Zookeeper => cluster.urls().iter().position(|url| {
            server_state(url).is_some_and(|state| state.contains("\nMode: leader"))
        }),
    }
}

/// What a ZooKeeper server answers to the one word that it serves everybody.
fn server_state(url: &str) -> Option<String> {
    const TIMEOUT: Duration = Duration::from_secs(2);
    let address = address::Address::parse(url)?.authority().parse().ok()?;
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.write_all(b"srvr").ok()?;
    let mut state = String::new();
    stream.take(1 << 16).read_to_string(&mut state).ok()?;
    Some(state)
}
