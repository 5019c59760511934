//! The settings that a drop-in replacement for etcd needs beyond its deployment.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use config::EtcdOptions;
use identity::ClusterId;
use net::tls::Tls;
use os::address::HttpUrl;

use super::listeners::host_rule::{HostNames, is_loopback};

/// Replaces the listeners, certificates and users of a deployment.
#[derive(Clone, Debug, Default)]
pub struct EtcdFront {
    /// How the v3 API behaves.
    pub options: Arc<EtcdOptions>,
    /// Where the node listens.
    pub listeners: Listeners,
    /// The certificates of the client, metrics and dashboard listeners that use TLS.
    pub client_tls: Option<Tls>,
    /// The certificates of the peer listeners that use TLS.
    pub peer_tls: Option<Tls>,
    /// The JSON record of the cluster's bootstrap, for initial members that start later, or null.
    pub charter: serde_json::Value,
    /// The cluster that this member has bootstrapped, if that cluster began without data.
    pub empty_cluster: Option<ClusterId>,
    /// Instructions for replacing this member, for error messages.
    pub replacement: String,
    /// A line for the log, for whenever the member loses its quorum.
    pub advice_without_quorum: Option<String>,
    /// One peer URL for each member that `--initial-cluster` is known to list.
    pub initial_urls: Vec<HttpUrl>,
}

/// The addresses of a node, and the rules for requests there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listeners {
    /// The addresses to listen on, without duplicates.
    pub endpoints: Vec<Endpoint>,
    /// Whether client listeners serve the JSON gateway.
    pub has_gateway: bool,
    /// The names that decide which values of `Host` are served without TLS.
    pub hosts: HostNames,
    /// Whether a peer must connect from a host that its certificate names.
    pub checks_peer_hosts: bool,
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
    /// Whether this machine's browsers reach it without TLS, and no other machine does.
    pub fn is_plain_loopback(&self) -> bool {
        (!self.is_tls || self.is_also_plain) && self.path.is_none() && is_loopback(self.address)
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
    pub(super) fn name(self) -> &'static str {
        match self {
            Serves::Peers => "peer",
            Serves::Clients | Serves::Grpc | Serves::Http => "client",
            Serves::Metrics => "metrics",
            Serves::Dashboard => "dashboard",
        }
    }
}
