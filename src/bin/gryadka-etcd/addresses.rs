//! The URLs that a member listens at and advertises.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use gryadka::config::HttpUrl;
use gryadka::node::{Endpoint, Listeners, Serves};

use crate::given::{Given, invalid};

const DASHBOARD: &str = "listen-dashboard-urls";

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
        (DASHBOARD, Serves::Dashboard),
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
    check_dashboards(&listeners.endpoints)?;
    let hosts = given.list("host-whitelist");
    listeners.hosts = if hosts.iter().any(|host| host == "*") { Vec::new() } else { hosts };
    listeners.has_gateway = given.is_on("enable-grpc-gateway");
    listeners.checks_peer_hosts = !given.is_on("peer-skip-client-san-verification");
    Ok(listeners)
}

/// A dashboard shows keys, so it must admit nobody whom the client listeners keep out.
fn check_dashboards(endpoints: &[Endpoint]) -> Result<(), String> {
    for dashboard in endpoints.iter().filter(|it| it.serves == Serves::Dashboard) {
        let ip = dashboard.address.ip();
        let is_as_open = |client: &Endpoint| {
            let own = client.address.ip();
            matches!(client.serves, Serves::Clients | Serves::Grpc | Serves::Http)
                && client.is_tls == dashboard.is_tls
                && (ip.is_loopback() || own.is_unspecified() || own == ip)
        };
        if !endpoints.iter().any(is_as_open) {
            let why = format!(
                "{} must have the scheme of a client listener, and either its IP address or a \
                 loopback address",
                dashboard.address
            );
            return Err(invalid(DASHBOARD, why));
        }
    }
    Ok(())
}

fn address(name: &str, url: &HttpUrl) -> Result<SocketAddr, String> {
    let ip = match url.host() {
        "localhost" => Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        host => host.parse(),
    };
    let why = |_| invalid(name, format!("{url} must have an IP address or localhost"));
    Ok(SocketAddr::new(ip.map_err(why)?, url.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dashboard_is_never_more_open_than_a_client_listener() {
        let endpoint = |serves, text: &str| {
            let url = url(DASHBOARD, &format!("{text}:1")).unwrap();
            Endpoint { serves, address: address(DASHBOARD, &url).unwrap(), is_tls: url.is_tls() }
        };
        for (clients, dashboard, expected) in [
            ("http://localhost", "http://localhost", true),
            ("http://10.0.0.1", "http://localhost", true),
            ("https://0.0.0.0", "https://10.0.0.1", true),
            ("https://10.0.0.1,http://localhost", "http://localhost", true),
            ("https://10.0.0.1,http://localhost", "http://10.0.0.1", false),
            ("https://localhost", "http://localhost", false),
            ("http://localhost", "https://localhost", false),
            ("http://localhost", "http://10.0.0.1", false),
            ("https://10.0.0.1", "https://0.0.0.0", false),
        ] {
            let mut all: Vec<_> =
                clients.split(',').map(|it| endpoint(Serves::Clients, it)).collect();
            all.push(endpoint(Serves::Metrics, "http://0.0.0.0"));
            all.push(endpoint(Serves::Dashboard, dashboard));
            assert_eq!(check_dashboards(&all).is_ok(), expected, "{clients} {dashboard}");
        }
    }
}
