//! Parses and formats acceptor addresses, which CASPaxos itself treats as opaque strings.

use std::fmt;
use std::str::FromStr;

use caspaxos::AcceptorAddress;
use config::RedisAddress;
use os::address::HttpUrl;

/// Where an acceptor is, written as `http://HOST:PORT`, `redis://HOST:PORT` or
/// `redis://HOST:PORT?isTransient=true`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Location {
    /// On the node whose peer listener has this URL.
    Peer(HttpUrl),
    /// In a Redis server, driven from every proposer's node.
    Redis {
        /// The server's address.
        address: RedisAddress,
        /// Whether the server may lose acknowledged writes.
        is_transient: bool,
    },
}

const REDIS: &str = "redis://";
const TRANSIENT: &str = "?isTransient=true";

impl Location {
    /// Whether both locations name the same server, regardless of `is_transient`.
    pub fn is_same_server(&self, other: &Location) -> bool {
        match (self, other) {
            (Location::Peer(one), Location::Peer(other)) => one == other,
            (Location::Redis { address: one, .. }, Location::Redis { address: other, .. }) => {
                one == other
            }
            (Location::Peer(_), Location::Redis { .. })
            | (Location::Redis { .. }, Location::Peer(_)) => false,
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Location::Peer(url) => write!(f, "{url}"),
            Location::Redis { address, is_transient } => {
                write!(f, "{REDIS}{address}{}", if *is_transient { TRANSIENT } else { "" })
            }
        }
    }
}

impl From<&Location> for AcceptorAddress {
    fn from(location: &Location) -> Self {
        AcceptorAddress(location.to_string().into())
    }
}

/// Parses the format that `Display` writes.
impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some(server) = text.strip_prefix(REDIS) else {
            let url = text.parse().and_then(HttpUrl::over_tcp);
            return url.map(Location::Peer).map_err(|error| format!("{error}"));
        };
        let transient = server.strip_suffix(TRANSIENT);
        let server = transient.unwrap_or(server);
        let address =
            server.parse().map_err(|why| format!("{text:?} is not {REDIS}HOST:PORT: {why}"))?;
        Ok(Location::Redis { address, is_transient: transient.is_some() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_read_as_they_are_written() {
        for text in [
            "http://[::1]:8101",
            "http://node-1:8101",
            "redis://[::1]:6379",
            "redis://10.0.0.1:6379",
            "redis://redis:6379?isTransient=true",
        ] {
            assert_eq!(text.parse::<Location>().unwrap().to_string(), text);
        }
        for bad in ["", "redis://", "redis://h", "redis://h:0", "redis://h:x", "redis://a b:1"] {
            assert!(bad.parse::<Location>().is_err(), "{bad}");
        }
    }
}
