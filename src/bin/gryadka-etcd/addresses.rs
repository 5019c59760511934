//! The URLs that a member listens at and advertises.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use gryadka::config::HttpUrl;
use gryadka::node::{Endpoint, Listeners, Serves};

use crate::given::{Given, invalid};

/// One URL of the setting `name`.
pub fn url(name: &str, text: &str) -> Result<HttpUrl, String> {
    match text.starts_with("unix") {
        true => Err(invalid(name, "Unix sockets are not supported; use a loopback address")),
        false => text.parse().map_err(|error| invalid(name, error)),
    }
}

/// Sorted as text and without duplicates, as etcd has them.
pub fn urls(given: &Given, name: &str) -> Result<Vec<HttpUrl>, String> {
    let mut texts = given.list(name);
    texts.sort();
    texts.dedup();
    if texts.is_empty() && given.has(name) {
        return Err(invalid(name, "lists no URL"));
    }
    texts.iter().map(|text| url(name, text)).collect()
}

pub fn listeners(given: &Given) -> Result<Listeners, String> {
    let clients = if given.has("listen-client-http-urls") { Serves::Grpc } else { Serves::Clients };
    let mut listeners = Listeners::default();
    for (name, serves) in [
        ("listen-peer-urls", Serves::Peers),
        ("listen-client-urls", clients),
        ("listen-client-http-urls", Serves::Http),
        ("listen-metrics-urls", Serves::Metrics),
    ] {
        for url in urls(given, name)? {
            let address = address(name, &url)?;
            let endpoint = Endpoint { serves, address, is_tls: url.is_tls() };
            match listeners.endpoints.iter().find(|other| other.address == address) {
                None => listeners.endpoints.push(endpoint),
                Some(other) if *other == endpoint => {}
                Some(_) => {
                    let why =
                        format!("{address} is in another listen URL too; give each its own port");
                    return Err(invalid(name, why));
                }
            }
        }
    }
    let hosts = given.list("host-whitelist");
    listeners.hosts = if hosts.iter().any(|host| host == "*") { Vec::new() } else { hosts };
    listeners.has_gateway = given.is_on("enable-grpc-gateway");
    listeners.checks_peer_hosts = !given.is_on("peer-skip-client-san-verification");
    Ok(listeners)
}

fn address(name: &str, url: &HttpUrl) -> Result<SocketAddr, String> {
    let ip = match url.host() {
        "localhost" => Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        host => host.parse(),
    };
    let why = |_| invalid(name, format!("{url} must have an IP address or localhost"));
    Ok(SocketAddr::new(ip.map_err(why)?, url.port()))
}
