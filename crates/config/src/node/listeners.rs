//! Where a node listens, and under which names.

use std::net::SocketAddr;
use std::path::PathBuf;

/// The addresses of a node, and the rules for requests there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listeners {
    /// The addresses to listen on, without duplicates. If there are any, they take the place of the
    /// deployment's listeners, certificates and users.
    pub endpoints: Vec<Endpoint>,
    /// Whether client listeners serve the JSON gateway.
    pub has_gateway: bool,
    /// The names that decide which values of `Host` are served without TLS.
    pub hosts: HostNames,
    /// Whether a peer must connect from a host that its certificate names.
    pub checks_peer_hosts: bool,
}

/// The host names that a node's settings mention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostNames {
    /// The entries of `--host-whitelist`, if it is set.
    pub whitelist: Vec<String>,
    /// The node's name, and the hosts that it advertises.
    pub own: Vec<String>,
}

/// One address that the node listens on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The kind of traffic that this address accepts.
    pub serves: Serves,
    /// An unspecified IP means all IPv4 and IPv6 interfaces, and port 0 means any free port.
    pub address: SocketAddr,
    /// A Unix socket that takes the place of `address`.
    pub path: Option<PathBuf>,
    /// Whether the listener uses TLS.
    pub is_tls: bool,
    /// Whether a TLS listener also serves plaintext clients on the same address.
    pub is_also_plain: bool,
}

impl Endpoint {
    /// Whether it accepts connections without TLS on a loopback address.
    pub fn is_plain_loopback(&self) -> bool {
        let has_loopback = is_loopback(self.address) || self.address.ip().is_unspecified();
        (!self.is_tls || self.is_also_plain) && self.path.is_none() && has_loopback
    }
}

/// What an [`Endpoint`] serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serves {
    /// Other members.
    Peers,
    /// Clients, by gRPC and HTTP/1.
    Clients,
    /// Clients, by gRPC only.
    Grpc,
    /// Clients, by HTTP/1 only.
    Http,
    /// Metrics and probes.
    Metrics,
    /// The dashboard, under the TLS and login rules of clients.
    Dashboard,
}

impl Serves {
    /// Whether it serves keys to clients.
    pub fn is_for_clients(self) -> bool {
        matches!(self, Serves::Clients | Serves::Grpc | Serves::Http)
    }

    /// The listener's name in logs and errors.
    pub fn name(self) -> &'static str {
        match self {
            Serves::Peers => "peer",
            Serves::Clients | Serves::Grpc | Serves::Http => "client",
            Serves::Metrics => "metrics",
            Serves::Dashboard => "dashboard",
        }
    }
}

/// Whether only this machine can reach the address.
pub fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
