//! Parses etcd's URL settings into the listeners of `gryadka-etcd`, the server that takes etcd's
//! flags. `given` holds the operator's settings by flag name.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::{Endpoint, HostNames, Listeners, Serves};
use os::address::HttpUrl;

use crate::etcd::raw_settings::{RawSettings, invalid};

const DASHBOARD: &str = "listen-dashboard-urls";

/// A URL that other members do not connect to, so it may have port 0 or be a Unix socket's path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{text}")]
pub struct Url {
    text: String,
    pub is_tls: bool,
    /// The host name or IP address, which is `localhost` for a Unix socket.
    pub host: String,
    port: u16,
    path: Option<String>,
}

impl Url {
    fn parse(name: &str, text: &str) -> Result<Url, String> {
        let (is_tls, host, port, path) = match text.split_once("://") {
            // As in etcd, `unix://HOST:PORT` is a file of that name in the working directory.
            Some((scheme @ ("unix" | "unixs"), path)) if !path.is_empty() => {
                (scheme == "unixs", "localhost".into(), 0, Some(path.into()))
            }
            _ => {
                // `HttpUrl` rejects port 0, so parse such a URL with port 1 in its place.
                let any_port = text.strip_suffix(":0").map(|it| format!("{it}:1"));
                let url = match any_port.as_ref().and_then(|it| it.parse().ok()) {
                    Some(url) => url,
                    None => peer_url(name, text)?,
                };
                let port = if any_port.is_some() { 0 } else { url.port() };
                (url.is_tls(), url.host().into(), port, None)
            }
        };
        Ok(Url { text: text.into(), is_tls, host, port, path })
    }

    fn endpoint(&self, name: &str, serves: Serves) -> Result<Endpoint, String> {
        let ip = match self.host.as_str() {
            "localhost" => Ok(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            host => host.parse(),
        };
        let why = |_| invalid(name, format!("{self} must have an IP address or localhost"));
        let (address, path) = (SocketAddr::new(ip.map_err(why)?, self.port), self.path.clone());
        let (path, is_tls) = (path.map(Into::into), self.is_tls);
        Ok(Endpoint { serves, address, path, is_tls, is_also_plain: false })
    }
}

/// Parses one peer URL of the setting `name`.
pub fn peer_url(name: &str, text: &str) -> Result<HttpUrl, String> {
    text.parse().map_err(|error| match text.starts_with("unix") {
        true => invalid(name, "members call Unix sockets only by names like unix://HOST:PORT"),
        false => invalid(name, error),
    })
}

/// Parses a setting's URLs. As in etcd, they are sorted as text and deduplicated.
pub fn urls(given: &RawSettings, name: &str) -> Result<Vec<Url>, String> {
    let mut texts = given.list(name);
    texts.sort();
    texts.dedup();
    if texts.is_empty() && given.has(name) {
        return Err(invalid(name, "lists no URL"));
    }
    texts.iter().map(|text| Url::parse(name, text)).collect()
}

/// Builds the listeners from the `--listen-*-urls` settings.
pub fn listeners(given: &RawSettings) -> Result<Listeners, String> {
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
            let endpoint = url.endpoint(name, serves)?;
            let is_any_port = url.port == 0 && url.path.is_none();
            let is_taken = |other: &&mut Endpoint| {
                !is_any_port && (other.address, &other.path) == (endpoint.address, &endpoint.path)
            };
            match listeners.endpoints.iter_mut().find(is_taken) {
                None => listeners.endpoints.push(endpoint),
                Some(other) if *other == endpoint => {}
                // An http and an https client URL with the same address share one listener.
                Some(other) if other.serves == serves && serves.is_for_clients() => {
                    other.is_also_plain |= other.is_tls != endpoint.is_tls;
                    other.is_tls = true;
                }
                Some(_) => {
                    let why = format!("{url} is in another listen URL too; give each its own port");
                    return Err(invalid(name, why));
                }
            }
        }
    }
    check_dashboards(&listeners.endpoints)?;
    listeners.hosts = HostNames { whitelist: given.list("host-whitelist"), own: own_hosts(given) };
    listeners.has_gateway = given.is_on("enable-grpc-gateway");
    listeners.checks_peer_hosts = !given.is_on("peer-skip-client-san-verification");
    Ok(listeners)
}

/// The names by which clients may address the member: its own name, and the hosts in the advertised
/// URLs and in `--initial-cluster`.
fn own_hosts(given: &RawSettings) -> Vec<String> {
    let settings = ["advertise-client-urls", "initial-advertise-peer-urls", "initial-cluster"];
    let items = settings.into_iter().flat_map(|name| given.list(name));
    let urls = items.filter_map(|item| Url::parse("", item.rsplit('=').next()?).ok());
    urls.map(|url| url.host).chain([given.text("name").to_owned()]).collect()
}

/// The dashboard shows keys, so it must not be more exposed than the clients' API. Each dashboard
/// listener needs one client listener that is at least as open in all of these ways:
///
/// - it is a TCP listener, unless the dashboard is a Unix socket (has a `path`) too;
/// - it uses TLS exactly if the dashboard does, so that the same certificate checks apply;
/// - it listens on the dashboard's IP address or on all addresses. For a dashboard on loopback,
///   any address will do.
fn check_dashboards(endpoints: &[Endpoint]) -> Result<(), String> {
    for dashboard in endpoints.iter().filter(|it| it.serves == Serves::Dashboard) {
        let ip = dashboard.address.ip();
        let is_as_open = |client: &Endpoint| {
            let own = client.address.ip();
            client.serves.is_for_clients()
                && (client.path.is_none() || dashboard.path.is_some())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dashboard_is_never_more_open_than_a_client_listener() {
        let endpoint = |serves, text: &str| {
            Url::parse(DASHBOARD, &format!("{text}:1"))
                .unwrap()
                .endpoint(DASHBOARD, serves)
                .unwrap()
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
            ("unix://clients", "http://localhost", false),
            ("unix://clients", "unix://dashboard", true),
        ] {
            let mut all: Vec<_> =
                clients.split(',').map(|it| endpoint(Serves::Clients, it)).collect();
            all.push(endpoint(Serves::Metrics, "http://0.0.0.0"));
            all.push(endpoint(Serves::Dashboard, dashboard));
            assert_eq!(check_dashboards(&all).is_ok(), expected, "{clients} {dashboard}");
        }
    }
}
