//! Parses the addresses of a node's listeners and of Redis servers.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::str::FromStr;

use os::address::{Address, check_host, write_authority};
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

#[cfg(test)]
mod tests {
    use super::*;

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
