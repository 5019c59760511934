//! Parses `SCHEME://HOST:PORT` into an `Address`, without changing its spelling.
//!
//! Addresses are stored, compared between nodes and hashed into the cluster ID, so a
//! normalized address would not match the one that a cluster was bootstrapped with.

mod http_url;

use url::{Host, Url};

pub use self::http_url::{BadUrl, HttpUrl, check_host, write_authority};

/// A prefix for the scheme, added before parsing. It avoids the URL Standard's rules for `http` and
/// `https`, which lowercase hosts, drop default ports and reject names such as `node.1`.
const OPAQUE: &str = "x-";

/// The parts of an address, as they were written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The scheme, in lowercase.
    pub scheme: String,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The port, which must be explicit.
    pub port: u16,
}

impl Address {
    /// Returns `None` if a part is missing, or if there is a user, path, query or fragment.
    pub fn parse(text: &str) -> Option<Address> {
        // The parser would silently drop white space and an empty user name.
        if !text.bytes().all(|byte| byte.is_ascii_graphic() && !b"@\\".contains(&byte)) {
            return None;
        }
        let url = Url::parse(&format!("{OPAQUE}{text}")).ok()?;
        if !url.path().is_empty() || url.query().or(url.fragment()).is_some() {
            return None;
        }
        let scheme = url.scheme().strip_prefix(OPAQUE).filter(|scheme| text.starts_with(scheme))?;
        let host = match url.host()? {
            Host::Ipv6(_) => text.split(['[', ']']).nth(1)?,
            Host::Domain(_) | Host::Ipv4(_) => url.host_str()?,
        };
        Some(Address { scheme: scheme.to_owned(), host: host.to_owned(), port: url.port()? })
    }

    /// `HOST:PORT`, with an IPv6 address in brackets.
    pub fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_is_kept() {
        for authority in
            ["Node_1:80", "node.1:443", "127.1:1", "xn--:1", "[0:0::A]:1", "[::ffff:1.2.3.4]:1"]
        {
            let address = Address::parse(&format!("http://{authority}")).expect(authority);
            assert_eq!((&*address.scheme, &*address.authority()), ("http", authority));
        }
    }

    #[test]
    fn nothing_is_ignored() {
        for rest in ["h", "h:", ":1", "h:1/", "h:1?", "h:1#", "@h:1", "h:1 ", "h\t:1", "h:1\\"] {
            assert_eq!(Address::parse(&format!("http://{rest}")), None, "{rest}");
        }
    }
}
