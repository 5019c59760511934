//! etcd's check that a peer connects from a host that its certificate names.

use std::net::IpAddr;

/// The most names of one certificate that are resolved.
const MAX_LOOKUPS: usize = 64;

/// Whether `address` belongs to one of the hosts that a peer's certificate names. A certificate
/// without hosts passes, as in etcd. So does a wildcard, which cannot be resolved.
pub async fn is_among(address: IpAddr, hosts: &[String]) -> bool {
    let address = address.to_canonical();
    let matches = |host: &String| host.starts_with("*.") || host.parse() == Ok(address);
    if hosts.is_empty() || hosts.iter().any(matches) {
        return true;
    }
    let names = hosts.iter().filter(|host| host.parse::<IpAddr>().is_err()).take(MAX_LOOKUPS);
    net::dns::resolves_to(&names.map(String::as_str).collect::<Vec<_>>(), address).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix::test]
    async fn a_peer_must_connect_from_a_host_of_its_certificate() {
        for (address, hosts, expected) in [
            ("192.0.2.1", &[][..], true),
            ("::ffff:192.0.2.1", &["192.0.2.1"], true),
            ("192.0.2.1", &["192.0.2.2"], false),
            ("127.0.0.1", &["192.0.2.2", "localhost"], true),
            ("192.0.2.1", &["localhost"], false),
        ] {
            let hosts: Vec<_> = hosts.iter().map(|host| host.to_string()).collect();
            assert_eq!(is_among(address.parse().unwrap(), &hosts).await, expected, "{hosts:?}");
        }
    }
}
