//! Parses the addresses of a node's listeners, of other nodes, and of Redis servers.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};

use ::address::Address;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

/// For `deserialize_with`: the address of a listener, or null.
pub(super) fn listener<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<SocketAddr>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    let address: SocketAddr = text.parse().map_err(|_| {
        D::Error::custom(format!("{text:?} is not IP:PORT; write it like 127.0.0.1:8001"))
    })?;
    if address.port() == 0 {
        return Err(D::Error::custom(format!("{text:?} has port 0; use 1 to 65535")));
    }
    Ok(Some(address))
}

/// For `deserialize_with`: the IP address of a listener, or null.
pub(super) fn ip<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<IpAddr>, D::Error> {
    let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
    let ip = text.parse().map_err(|_| {
        D::Error::custom(format!("{text:?} is not an IP address; write it like 127.0.0.1"))
    })?;
    Ok(Some(ip))
}

/// A validated host, for objects with separate `host` and `port` fields.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Host(#[serde(deserialize_with = "host")] pub String);

/// A validated port, for objects with separate `host` and `port` fields.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Port(#[serde(deserialize_with = "port")] pub u16);

/// For `deserialize_with`: a nonzero port.
pub(super) fn port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u16, D::Error> {
    NonZeroU16::deserialize(deserializer).map(NonZeroU16::get)
}

/// For `deserialize_with`: an IP address or a host name, or null.
pub(super) fn optional_host<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    Ok(Option::<Host>::deserialize(deserializer)?.map(|Host(host)| host))
}

fn host<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let host = String::deserialize(deserializer)?;
    check_host(&host).map_err(D::Error::custom)?;
    Ok(host)
}

fn check_host(host: &str) -> Result<(), String> {
    match host.parse::<IpAddr>().is_ok() || is_host_name(host) {
        true => Ok(()),
        false => Err(format!("{host:?} is not a host; write an IP address or a host name")),
    }
}

/// Whether the text has RFC 1123's characters and length. `_` is allowed for container networks.
fn is_host_name(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    (1..=253).contains(&text.len()) && text.bytes().all(allowed) && !text.starts_with(['-', '.'])
}

/// Where a Redis server listens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with host and port")]
pub struct RedisAddress {
    /// An IP address or a host name.
    #[serde(deserialize_with = "host")]
    pub host: String,
    /// Its port, never 0.
    #[serde(deserialize_with = "port")]
    pub port: u16,
}

impl RedisAddress {
    /// Validates a host and a port. The error says what is wrong.
    pub fn checked(host: &str, port: u16) -> Result<Self, String> {
        check_host(host)?;
        match port {
            0 => Err("0 is not a port; use 1 to 65535".into()),
            _ => Ok(RedisAddress { host: host.into(), port }),
        }
    }
}

/// Parses `HOST:PORT`.
impl FromStr for RedisAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(address) = Address::parse(&format!("redis://{text}")) {
            return RedisAddress::checked(&address.host, address.port);
        }
        // Redis prints IPv6 addresses without brackets (`::1:6379`), which no URL allows.
        let (host, port) = text.rsplit_once(':').ok_or("use HOST:PORT")?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let port = port.parse().map_err(|_| format!("{port:?} is not a port; use 1 to 65535"))?;
        RedisAddress::checked(host, port)
    }
}

impl fmt::Display for RedisAddress {
    /// Writes `host:port`, with an IPv6 host in brackets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_authority(f, &self.host, self.port)
    }
}

fn write_authority(f: &mut fmt::Formatter<'_>, host: &str, port: u16) -> fmt::Result {
    match host.contains(':') {
        true => write!(f, "[{host}]:{port}"),
        false => write!(f, "{host}:{port}"),
    }
}

/// The URL of another node: `http://host:port` or `https://host:port`, without a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HttpUrl {
    is_tls: bool,
    /// Whether `HOST:PORT` names a Unix socket in the working directory ([`HttpUrl::allow_unix`]).
    is_unix: bool,
    host: String,
    port: u16,
}

static ALLOWS_UNIX: AtomicBool = AtomicBool::new(false);

/// The error for a string that is not an [`HttpUrl`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not http://HOST:PORT; write it like http://127.0.0.1:8101, without a path")]
pub struct BadUrl(String);

impl FromStr for HttpUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        parse_url(text).ok_or_else(|| BadUrl(text.to_owned()))
    }
}

fn parse_url(text: &str) -> Option<HttpUrl> {
    let Address { scheme, host, port, .. } = Address::parse(text)?;
    let (is_tls, is_unix) = match scheme.as_str() {
        "http" => (false, false),
        "https" => (true, false),
        "unix" | "unixs" if ALLOWS_UNIX.load(Ordering::Relaxed) => (scheme == "unixs", true),
        _ => return None,
    };
    (port != 0 && check_host(&host).is_ok()).then_some(HttpUrl { is_tls, is_unix, host, port })
}

impl HttpUrl {
    pub(super) fn new(is_tls: bool, host: String, port: u16) -> HttpUrl {
        HttpUrl { is_tls, is_unix: false, host, port }
    }

    /// From now on, this process also accepts etcd's schemes `unix` and `unixs`.
    pub fn allow_unix() {
        ALLOWS_UNIX.store(true, Ordering::Relaxed);
    }

    /// The name or address of its host.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Whether its scheme is https.
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// The host's IP address, or `None` if the host is a name.
    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Whether the host is `localhost`, in any letter case.
    pub(super) fn is_localhost(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
    }

    /// Its port, never 0.
    pub fn port(&self) -> u16 {
        self.port
    }

    pub(super) fn with_port(&self, port: u16) -> HttpUrl {
        HttpUrl { port, ..self.clone() }
    }
}

impl TryFrom<String> for HttpUrl {
    type Error = BadUrl;

    fn try_from(text: String) -> Result<Self, BadUrl> {
        text.parse()
    }
}

impl From<HttpUrl> for String {
    fn from(url: HttpUrl) -> String {
        url.to_string()
    }
}

impl fmt::Display for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_unix { "unix" } else { "http" })?;
        f.write_str(if self.is_tls { "s://" } else { "://" })?;
        write_authority(f, &self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_a_host_and_a_port() {
        for good in ["http://127.0.0.1:8101", "https://[::1]:1", "http://node-1.example_net:65535"]
        {
            assert_eq!(good.parse::<HttpUrl>().unwrap().to_string(), good);
        }
        for bad in [
            "",
            "127.0.0.1:8101",
            "ftp://h:1",
            "HTTP://h:1",
            "http://h",
            "http://h:0",
            "http://h:65536",
            "http://h:+1",
            "http://h:1/",
            "http://h:1/path",
            "http://u@h:1",
            "http://:1",
            "http://::1:1",
            "http://[h]:1",
            "http://h h:1",
        ] {
            let message = bad.parse::<HttpUrl>().unwrap_err().to_string();
            assert!(message.contains("write it like http://127.0.0.1:8101"), "{message}");
        }
    }

    #[test]
    fn redis_addresses_are_checked() {
        let address = |json: &str| serde_json::from_str::<RedisAddress>(json);
        let given = address(r#"{"host":"::1","port":6379}"#).unwrap();
        assert_eq!(given.to_string(), "[::1]:6379");
        for bad in [
            r#"{"host":"","port":1}"#,
            r#"{"host":"a b","port":1}"#,
            r#"{"host":"h\nbind *","port":1}"#,
            r#"{"host":"-h","port":1}"#,
            r#"{"host":"h","port":0}"#,
            r#"{"host":"h","port":65536}"#,
            r#"{"host":"h","port":"1"}"#,
            r#"{"host":"h"}"#,
            r#"{"host":"h","port":1,"db":2}"#,
        ] {
            assert!(address(bad).is_err(), "{bad}");
        }
    }
}
