//! The address of a node, in every form that etcdctl accepts for TCP.

use std::env;
use std::str::FromStr;
use std::time::Duration;

use client::{BadEndpoint, Endpoint, Operator, OperatorError, Security};
use futures::future::select_ok;
use net::tls::Tls;

/// A node's address as typed. If it has no scheme, the credentials decide between http and https.
#[derive(Clone)]
pub struct Address {
    endpoint: Endpoint,
    pub has_scheme: bool,
}

impl FromStr for Address {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Address, BadEndpoint> {
        // On failure, parse the original text, so that the error quotes what was typed.
        let endpoint = normalized(text).parse().or_else(|_| text.parse())?;
        Ok(Address { endpoint, has_scheme: text.contains("://") })
    }
}

/// Rewrites the forms that Go also accepts: any host in brackets, an empty host, and a URL path. An
/// address may begin with `NAME=`, which is kept.
fn normalized(text: &str) -> String {
    let (name, url) = text.trim().split_at(text.trim().find('=').map_or(0, |at| at + 1));
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let authority = if scheme.is_empty() { rest } else { rest.split('/').next().unwrap_or(rest) };
    let (host, port) = authority.split_at(authority.rfind(':').unwrap_or(authority.len()));
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(inner) if !inner.contains(':') => inner,
        _ if host.is_empty() => "localhost",
        _ => host,
    };
    format!("{name}{}{host}{port}", scheme.to_lowercase())
}

impl Address {
    /// Parses the comma-separated addresses in a variable. The list is empty if it is not set.
    pub fn list_in(variable: &str) -> Result<Vec<Address>, BadEndpoint> {
        let list = env::var_os(variable).unwrap_or_default();
        list.to_string_lossy().split_terminator(',').map(|text| text.trim().parse()).collect()
    }

    /// The address as a URL. The default scheme is `http://`.
    pub fn url(&self) -> String {
        self.resolve(false).url().to_owned()
    }

    /// Returns the endpoint. If the address has no scheme, `has_tls` chooses https.
    pub fn resolve(&self, has_tls: bool) -> Endpoint {
        if self.has_scheme {
            return self.endpoint.clone();
        }
        let scheme = if has_tls { "https" } else { "http" };
        let url = format!("{scheme}://{}", authority(self.endpoint.url()));
        Endpoint::new(self.endpoint.name(), &url).expect("only the scheme has changed")
    }

    /// Whether `url` has this host and port. Names other than `localhost` are not resolved, because
    /// one IP address may serve several clusters by name.
    pub fn is_at(&self, url: &str) -> bool {
        let [ours, theirs] = [self.endpoint.url(), url].map(|it| authority(it).to_lowercase());
        let is_alias = |name: &str, address: &str| {
            let port = name.strip_prefix("localhost:");
            let address = address.strip_prefix("127.0.0.1:").or(address.strip_prefix("[::1]:"));
            port.is_some() && port == address
        };
        ours == theirs || is_alias(&ours, &theirs) || is_alias(&theirs, &ours)
    }
}

fn authority(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, authority)| authority)
}

/// Probes the addresses that have no scheme, and returns whether the first to respond requires TLS.
/// Returns `None` if none responds. No login is sent.
pub async fn needs_tls(addresses: &[Address], tls: &Tls, timeout: Duration) -> Option<bool> {
    let security = Security { tls: Some(tls.clone()), token: None };
    let responds = async |address: &Address, has_tls| {
        let node = Operator::new(address.resolve(has_tls).url()).with_security(&security);
        match node.download("/version", timeout, |_| Ok(())).await {
            // Go's servers respond with 400 to plain text on a TLS port.
            Err(OperatorError::Refused { status: 400, .. } | OperatorError::Silent { .. }) => false,
            Ok(()) | Err(OperatorError::Refused { .. }) => true,
        }
    };
    let probe = async |address| match responds(address, false).await {
        true => Ok(false),
        false => responds(address, true).await.then_some(true).ok_or(()),
    };
    let bare = addresses.iter().filter(|address| !address.has_scheme);
    let probes = Vec::from_iter(bare.map(|address| Box::pin(probe(address))));
    if probes.is_empty() {
        return Some(false);
    }
    Some(tokio::time::timeout(timeout, select_ok(probes)).await.ok()?.ok()?.0)
}
