//! Clients for each product's API, and finding a cluster's leader.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use load::cluster::Cluster;
pub use load::driver::{Api, Client};

/// The index of the cluster's leader, if a node reports being one.
pub fn leader(api: Api, cluster: &Cluster) -> Option<usize> {
    match api {
        Api::EtcdV2 | Api::EtcdV3 => cluster.leader(),
        Api::Zookeeper => cluster.urls().iter().position(|url| {
            server_state(url).is_some_and(|state| state.contains("\nMode: leader"))
        }),
    }
}

/// Returns a ZooKeeper server's response to `srvr`, the only command that it allows by default.
fn server_state(url: &str) -> Option<String> {
    const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
    let address = os::address::Address::parse(url)?.authority().parse().ok()?;
    let mut stream = TcpStream::connect_timeout(&address, PROBE_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT)).ok()?;
    stream.write_all(b"srvr").ok()?;
    let mut state = String::new();
    stream.take(1 << 16).read_to_string(&mut state).ok()?;
    Some(state)
}
