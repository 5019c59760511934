//! A command's connection `Settings`, which `Nodes::settings` resolves from its options and the
//! environment. They open a `ClusterHandle`, through which the command sends its requests.
//!
//! The calls to `hints` only record facts for the notes that may follow an error message.

use std::time::Duration;

use cli::{ClusterHandle, ControlError, Timeouts, boxed};
use client::{Endpoint, Security, secure};
use config::{Cluster, EXIT_BAD_CONFIG};
use gryadka::process::fail;
use net::tls::Tls;
use os::terminal::warn;
use tokio::time::{Instant, sleep};

use super::address::{Address, needs_tls};
use super::hints;
use super::variables::addresses_of;

const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The nodes, in the form in which they were given.
pub enum Chosen {
    Addresses(Vec<Address>),
    Cluster(Box<Cluster>),
}

/// How an address without a scheme is reached.
pub enum BareScheme {
    Http,
    Https,
    /// Uses TLS with these certificates if the nodes require it, and otherwise plain HTTP.
    Either(Tls),
}

pub struct Settings {
    pub nodes: Chosen,
    /// The option or variable that names the nodes.
    pub source: &'static str,
    pub security: Security,
    /// Whether there is a login other than `GRYADKA_TOKEN`. `report` warns if it is not sent
    /// because a URL has no TLS.
    pub has_password: bool,
    pub bare_scheme: BareScheme,
    pub timeouts: Timeouts,
    /// Whether a command may look for the members that were not named.
    pub discovers: bool,
    pub is_verbose: bool,
}

impl Chosen {
    /// The client listeners' addresses.
    pub fn addresses(&self) -> Vec<Address> {
        match self {
            Chosen::Addresses(addresses) => addresses.clone(),
            Chosen::Cluster(cluster) => addresses_of(cluster),
        }
    }

    /// The client listeners' URLs. An address without a scheme gets `http://`.
    pub fn urls(&self) -> Vec<String> {
        match self {
            Chosen::Addresses(addresses) => addresses.iter().map(Address::url).collect(),
            Chosen::Cluster(cluster) => cluster.endpoints().into_iter().map(|it| it.1).collect(),
        }
    }
}

impl Settings {
    /// Returns the client endpoints, at least one. If the scheme must be probed, waits up to
    /// `within` for a node to start.
    pub async fn endpoints(&self, within: Duration) -> Vec<Endpoint> {
        let endpoints = match &self.nodes {
            Chosen::Addresses(addresses) => {
                let has_tls = self.has_tls(addresses, within).await;
                addresses.iter().map(|it| it.resolve(has_tls)).collect()
            }
            Chosen::Cluster(cluster) => endpoints_of(cluster),
        };
        self.report(endpoints.iter().map(Endpoint::url).collect());
        endpoints
    }

    async fn has_tls(&self, addresses: &[Address], within: Duration) -> bool {
        let BareScheme::Either(tls) = &self.bare_scheme else {
            return matches!(self.bare_scheme, BareScheme::Https);
        };
        let began = Instant::now();
        loop {
            match needs_tls(addresses, tls, within.max(self.timeouts.dial)).await {
                Some(true) => {
                    secure(Security { tls: Some(tls.clone()), ..self.security.clone() });
                    return true;
                }
                None if began.elapsed() < within => sleep(RETRY_AFTER).await,
                Some(false) | None => return false,
            }
        }
    }

    /// Warns if the password is withheld from a URL without TLS. With `--debug`, prints each URL.
    pub fn report(&self, urls: Vec<&str>) {
        hints::note_urls(&urls);
        // Warn, because etcdctl would send the password, and its users would not expect a 401.
        if let Some(url) =
            urls.iter().find(|url| self.has_password && !Security::may_send_token_to(url))
        {
            warn(format!(
                "warning: the password is not sent to {url}, which has no TLS; to send it anyway, \
                 set GRYADKA_PLAINTEXT_TOKEN=1"
            ));
        }
        for url in urls.iter().filter(|_| self.is_verbose) {
            let login = if Security::sends_token_to(url) { "with" } else { "without" };
            warn(format!("debug: connecting to {url}, from {}, {login} a login", self.source));
        }
    }

    /// Returns a handle on the client listeners, without checking that they form one cluster.
    pub async fn handle(&self) -> ClusterHandle {
        let cluster =
            ClusterHandle::new(&self.endpoints(self.timeouts.request).await, self.timeouts);
        hints::expect_listeners(&cluster, "client");
        cluster.with_discovery(self.discovers)
    }

    /// Returns a handle on the client listeners, after checking that they form one cluster.
    pub async fn open(&self) -> Result<ClusterHandle, ControlError> {
        checked(self.handle().await).await
    }

    /// Connects to the cluster, and [announces](announce) its ID before data is destroyed.
    pub async fn open_destructive(&self) -> Result<ClusterHandle, ControlError> {
        let cluster = self.handle().await;
        announce(&cluster, self.source).await?;
        Ok(cluster)
    }

    /// Returns a handle on `urls`, such as admin listeners, after checking that they are a cluster.
    pub async fn open_at(&self, urls: Vec<String>) -> Result<ClusterHandle, ControlError> {
        self.report(urls.iter().map(String::as_str).collect());
        checked(ClusterHandle::at(urls).with_timeouts(self.timeouts)).await
    }
}

/// Checks that the nodes form one cluster, and prints its ID. `source` is the option or variable
/// that named them.
pub async fn announce(cluster: &ClusterHandle, source: &str) -> Result<(), ControlError> {
    boxed::check(cluster).await.map_err(ControlError::Refused)?;
    let id = boxed::cluster_id(cluster).await;
    let name = id.map_or("a cluster whose ID is unknown".into(), |id| format!("cluster {id}"));
    warn(format!("using {name} at {}, from {source}", cluster.urls().join(", ")));
    Ok(())
}

async fn checked(cluster: ClusterHandle) -> Result<ClusterHandle, ControlError> {
    boxed::check(&cluster).await.map_err(ControlError::Refused)?;
    Ok(cluster)
}

pub fn admin_urls(cluster: &Cluster) -> Vec<String> {
    cluster.in_order().filter_map(|node| Some(node.admin_url()?.to_string())).collect()
}

fn endpoints_of(cluster: &Cluster) -> Vec<Endpoint> {
    let endpoints = cluster.endpoints().into_iter();
    let endpoints: Result<Vec<_>, _> =
        endpoints.map(|(name, url)| Endpoint::new(&name, &url)).collect();
    match endpoints {
        Ok(endpoints) if !endpoints.is_empty() => endpoints,
        Ok(_) => fail(EXIT_BAD_CONFIG, "the cluster file has no node that serves clients"),
        Err(error) => fail(EXIT_BAD_CONFIG, error),
    }
}
