//! The name and URL of a node.

use std::str::FromStr;

use awc::http::Uri;
use awc::http::uri::Authority;

use super::security::usual_scheme;

/// A node as its clients see it: a display name, and a base URL (`http://HOST:PORT` or
/// `https://HOST:PORT`, without a path).
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
#[display("{name}={url}")]
pub struct Endpoint {
    name: String,
    url: String,
}

/// Why a string is not a valid endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadEndpoint {
    /// Anything but `http://HOST:PORT`, `https://HOST:PORT` and `HOST:PORT`.
    #[error("\"{url}\" is not the address of a node; write http://HOST:PORT or HOST:PORT")]
    Address {
        /// The invalid address.
        url: String,
    },
    /// A name that would break the columns of the output.
    #[error("\"{name}\" is not a node's name; use letters, digits, '.', ':', '-' and '_'")]
    Name {
        /// The invalid name.
        name: String,
    },
}

impl Endpoint {
    /// Creates an endpoint. The address is `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`,
    /// with an optional trailing slash.
    pub fn new(name: &str, address: &str) -> Result<Endpoint, BadEndpoint> {
        let (scheme, authority) = parse_address(address)?;
        let url = format!("{scheme}://{authority}");
        let is_plain = |c: char| c.is_alphanumeric() || "[].:-_".contains(c);
        if name.is_empty() || !name.chars().all(is_plain) {
            return Err(BadEndpoint::Name { name: name.to_owned() });
        }
        Ok(Endpoint { name: name.to_owned(), url })
    }

    /// The node's display name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The base URL, without a trailing slash.
    pub fn url(&self) -> &str {
        &self.url
    }
}

/// Returns an address's scheme and `HOST:PORT`. It uses the HTTP client's own parser, which unlike
/// the URL Standard allows IPv6 zone IDs.
fn parse_address(address: &str) -> Result<(&'static str, Authority), BadEndpoint> {
    let bad = || BadEndpoint::Address { url: address.to_owned() };
    let text = address.strip_suffix('/').unwrap_or(address);
    let uri: Uri = text.parse().map_err(|_| bad())?;
    let scheme = match uri.scheme_str() {
        Some("http") => "http",
        Some("https") => "https",
        Some(_) => return Err(bad()),
        None => usual_scheme(),
    };
    let authority = uri.authority().ok_or_else(bad)?;
    let is_bare = text == authority.as_str() || text == format!("{scheme}://{authority}");
    let is_complete = !authority.host().is_empty() && uri.port_u16().is_some_and(|port| port > 0);
    (is_bare && is_complete && !text.contains('@'))
        .then(|| (scheme, authority.clone()))
        .ok_or_else(bad)
}

/// Parses `NAME=ADDRESS`, or a bare address, whose host and port then serve as the name.
impl FromStr for Endpoint {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Endpoint, BadEndpoint> {
        if let Some((name, address)) = text.split_once('=') {
            return Endpoint::new(name, address);
        }
        let (_, authority) = parse_address(text)?;
        Endpoint::new(authority.as_str(), text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses() {
        for (text, name, url) in [
            ("n1=http://127.0.0.1:8001", "n1", "http://127.0.0.1:8001"),
            ("n1=127.0.0.1:8001", "n1", "http://127.0.0.1:8001"),
            ("http://localhost:80/", "localhost:80", "http://localhost:80"),
            ("localhost:8001", "localhost:8001", "http://localhost:8001"),
            ("https://node-1:8001", "node-1:8001", "https://node-1:8001"),
            ("n1=[fe80::1%2]:1/", "n1", "http://[fe80::1%2]:1"),
            ("[::1]:8001", "[::1]:8001", "http://[::1]:8001"),
        ] {
            let endpoint: Endpoint = text.parse().unwrap();
            assert_eq!((endpoint.name(), endpoint.url()), (name, url), "{text}");
        }
    }

    #[test]
    fn what_is_refused_is_named() {
        for text in [
            "",
            "n1=",
            "n1",
            "localhost",
            "localhost:0",
            "localhost:99999",
            "localhost:x",
            ":80",
            "ftp://localhost:80",
            "https://localhost:80/v2",
            "http://me@localhost:80",
            "n 1=localhost:80",
            "a|b=localhost:80",
            "=localhost:80",
        ] {
            let error = text.parse::<Endpoint>().unwrap_err().to_string();
            let name_or_address = text.split_once('=').map_or(text, |(name, address)| {
                if error.contains("name") { name } else { address }
            });
            assert!(error.contains(&format!("\"{name_or_address}\"")), "{text}: {error}");
        }
    }
}
