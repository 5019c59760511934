//! `HttpUrl`, the validated URL of another node.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Address;

/// The URL of another node: `http://host:port` or `https://host:port`, without a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HttpUrl {
    is_tls: bool,
    /// Whether `HOST:PORT` names a Unix socket in the working directory (etcd's `unix://`).
    is_unix: bool,
    host: String,
    port: u16,
}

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
        "unix" | "unixs" => (scheme == "unixs", true),
        _ => return None,
    };
    (port != 0 && check_host(&host).is_ok()).then_some(HttpUrl { is_tls, is_unix, host, port })
}

impl HttpUrl {
    pub fn new(is_tls: bool, host: String, port: u16) -> HttpUrl {
        HttpUrl { is_tls, is_unix: false, host, port }
    }

    /// Rejects etcd's schemes `unix` and `unixs`, which only `gryadka-etcd` takes from its users.
    pub fn over_tcp(self) -> Result<HttpUrl, BadUrl> {
        if self.is_unix { Err(BadUrl(self.into())) } else { Ok(self) }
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
    pub fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    /// Whether the host is `localhost`, in any letter case.
    pub fn is_localhost(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost")
    }

    /// Its port, never 0.
    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn with_port(&self, port: u16) -> HttpUrl {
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

/// Checks that `host` is an IP address or a host name.
pub fn check_host(host: &str) -> Result<(), String> {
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

/// Writes `HOST:PORT`, with an IPv6 address in brackets.
pub fn write_authority(f: &mut fmt::Formatter<'_>, host: &str, port: u16) -> fmt::Result {
    match host.contains(':') {
        true => write!(f, "[{host}]:{port}"),
        false => write!(f, "{host}:{port}"),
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
}
