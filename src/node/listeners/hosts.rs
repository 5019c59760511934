//! etcd's two host checks: a request's `Host` header must be allowed, and a peer must connect from
//! a host that its certificate names.

use std::net::IpAddr;

use actix_web::dev::RequestHead;
use actix_web::http::header::HOST;
use actix_web::http::uri::Authority;

use crate::http::ApiError;

/// The most names of one certificate that are resolved.
const MAX_LOOKUPS: usize = 64;

/// Requires a request's `Host` to be one of `allowed`, unless that is empty.
pub fn check_host(allowed: &[String], head: &RequestHead) -> Result<(), ApiError> {
    if allowed.is_empty() {
        return Ok(());
    }
    let header = || Authority::try_from(head.headers().get(HOST)?.as_bytes()).ok();
    let authority = head.uri.authority().cloned().or_else(header);
    let host = authority.as_ref().map_or("", |it| it.host().trim_matches(['[', ']']));
    match allowed.iter().any(|name| name.eq_ignore_ascii_case(host)) {
        true => Ok(()),
        false => Err(ApiError::Forbidden(format!("Host {host:?} is not in --host-whitelist"))),
    }
}

/// Whether `address` belongs to one of the hosts that a peer's certificate names. A certificate
/// without hosts passes, as in etcd. So does a wildcard, which cannot be resolved.
pub async fn is_among(address: IpAddr, hosts: &[String]) -> bool {
    let address = address.to_canonical();
    let matches = |host: &String| host.starts_with("*.") || host.parse() == Ok(address);
    if hosts.is_empty() || hosts.iter().any(matches) {
        return true;
    }
    let names = hosts.iter().filter(|host| host.parse::<IpAddr>().is_err()).take(MAX_LOOKUPS);
    resolver::resolves_to(&names.map(String::as_str).collect::<Vec<_>>(), address).await
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn only_listed_hosts_are_served() {
        let allowed = ["etcd.example".to_owned(), "::1".to_owned()];
        for (host, expected) in
            [("ETCD.example:2379", true), ("[::1]:2379", true), ("other", false), ("", false)]
        {
            let request = TestRequest::default().insert_header((HOST, host)).to_http_request();
            assert_eq!(check_host(&allowed, request.head()).is_ok(), expected, "{host}");
            assert!(check_host(&[], request.head()).is_ok());
        }
    }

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
