//! A host name that stands for an IPv6 address in a handshake.
//!
//! The HTTP client gives rustls a URL's host with its brackets, which is not a valid server name,
//! and a URL cannot hold the address without them. So the client uses an alias, and the verifier
//! checks the certificate against the address.

use std::net::Ipv6Addr;

use rustls::pki_types::ServerName;

/// No name under `invalid` resolves (RFC 6761), so an alias cannot be a real host.
const SUFFIX: &str = ".ipv6.invalid";

/// The server name under which a certificate is verified against `address`.
pub fn ipv6_alias(address: Ipv6Addr) -> String {
    format!("{:032x}{SUFFIX}", address.to_bits())
}

/// The address behind an alias, or any other name as it is.
pub(crate) fn unalias(name: &ServerName<'_>) -> ServerName<'static> {
    let bits = name.to_str().strip_suffix(SUFFIX).and_then(|it| u128::from_str_radix(it, 16).ok());
    bits.map_or_else(|| name.to_owned(), |bits| Ipv6Addr::from_bits(bits).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_alias_becomes_an_address() {
        let unaliased = |name: &str| unalias(&name.try_into().unwrap()).to_str().into_owned();
        for address in ["::1", "::", "2001:db8::3"] {
            assert_eq!(unaliased(&ipv6_alias(address.parse().unwrap())), address);
        }
        for name in ["node.example", "10.0.0.1", "node.ipv6.invalid"] {
            assert_eq!(unaliased(name), name);
        }
    }
}
