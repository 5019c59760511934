//! Decides under which names a listener serves plain HTTP/1, as a protection against DNS rebinding.
//!
//! A web page can point its own name at 127.0.0.1, and then read whatever a listener there returns.
//! Only the `Host` header, which shows the page's name, gives it away. TLS needs no such check,
//! because the browser compares the name with the certificate. Neither does gRPC, because browsers
//! speak HTTP/2 only over TLS.

use actix_web::dev::RequestHead;
use actix_web::http::uri::Authority;
use config::HostNames;

use crate::frontend::cross_site::{host, is_an_address};
use crate::http::ApiError;

/// A special entry of the operator's host whitelist, which applies `HostRule::Local` to every
/// connection, and not only to loopback ones. A container needs it, because it cannot see that its
/// ports are published only on loopback.
const LOCAL: &str = "local";
/// Nobody can register a name below these, so no web page has one.
const PRIVATE_DOMAINS: [&str; 5] = [".internal", ".local", ".localdomain", ".consul", ".svc"];

/// The values of `Host` that one listener accepts.
#[derive(Debug)]
pub enum HostRule {
    Any,
    /// Accepts these names, and all names that no web page can have: IP addresses, names without a
    /// dot, and private domains. Health checks and logins may use any name. Unless `is_everywhere`,
    /// it applies only to connections to a loopback address.
    Local {
        names: Vec<String>,
        is_everywhere: bool,
    },
    /// Only these names, for every request, as in etcd.
    Only(Vec<String>),
}

impl HostRule {
    /// The rule for a listener. As in etcd, a whitelist restricts only the listeners that serve
    /// keys. On the others it adds names, so that a list of the names that clients use locks out no
    /// peer or probe.
    pub fn new(names: &HostNames, serves_keys: bool) -> HostRule {
        let HostNames { whitelist, own } = names;
        let lists = |entry: &str| whitelist.iter().any(|it| it == entry);
        if lists("*") {
            HostRule::Any
        } else if serves_keys && !whitelist.is_empty() && !lists(LOCAL) {
            HostRule::Only(whitelist.clone())
        } else {
            let mut names = [&whitelist[..], own, &["localhost".into()]].concat();
            names.extend(own.iter().flat_map(|host| service_names(host)));
            HostRule::Local { names, is_everywhere: lists(LOCAL) }
        }
    }

    /// Rejects a request under a foreign name. `is_exempt` says whether it may use any name.
    pub fn check(
        &self,
        head: &RequestHead,
        is_on_loopback: bool,
        is_exempt: impl FnOnce() -> bool,
    ) -> Result<(), ApiError> {
        let is_accepted = match self {
            HostRule::Any => true,
            HostRule::Local { is_everywhere: false, .. } if !is_on_loopback => true,
            // HTTP/1.0 requests may lack a Host, but browsers do not use HTTP/1.0.
            HostRule::Local { names, .. } => {
                host(head).is_none_or(|host| is_private(host) || is_listed(host, names))
                    || is_exempt()
            }
            HostRule::Only(names) => host(head).is_some_and(|host| is_listed(host, names)),
        };
        match is_accepted {
            true => Ok(()),
            false => Err(ApiError::Misdirected(name(host(head).unwrap_or_default()))),
        }
    }
}

/// The short names under which Kubernetes resolves the pod `POD.SERVICE.NAMESPACE.svc`, its Service,
/// and the Helm chart's Service for clients. A sidecar proxy forwards such requests on loopback.
fn service_names(host: &str) -> Vec<String> {
    let labels = Vec::from_iter(host.split('.'));
    let [_, service, namespace, "svc", ..] = labels[..] else { return Vec::new() };
    let names = [&labels[..2], &labels[..3], &labels[1..3]].map(|it| it.join("."));
    [&names[..], &[format!("{service}-client.{namespace}")]].concat()
}

/// Whether no web page can have this name.
fn is_private(host: &str) -> bool {
    let name = name(host).to_ascii_lowercase();
    is_an_address(host) || PRIVATE_DOMAINS.iter().any(|domain| bare(&name).ends_with(domain))
}

fn is_listed(host: &str, names: &[String]) -> bool {
    let own = name(host);
    names.iter().any(|listed| bare(listed).eq_ignore_ascii_case(bare(&own)))
}

/// A value of `Host` without its port, as a whitelist must have it.
fn name(host: &str) -> String {
    host.parse::<Authority>().map_or_else(|_| host.to_owned(), |it| it.host().to_owned())
}

/// A host without the brackets of an IPv6 address, and without the final dot of an absolute name.
fn bare(host: &str) -> &str {
    host.trim_matches(['[', ']']).trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    fn rule(whitelist: &str, serves_keys: bool) -> HostRule {
        let whitelist = whitelist.split_whitespace().map(str::to_owned).collect();
        let own = vec!["own.example".into(), "kv-0.kv.shop.svc".into()];
        HostRule::new(&HostNames { whitelist, own }, serves_keys)
    }

    #[test]
    fn private_domains_and_the_own_services_pass_but_similar_names_do_not() {
        let passes = |whitelist, host| {
            let request = TestRequest::default().insert_header(("host", host)).to_http_request();
            rule(whitelist, true).check(request.head(), true, || false).is_ok()
        };
        let private = "host.docker.internal:1 A.LOCAL a.local.:1 localhost.localdomain a.service.consul \
                       a.b.svc a.b.svc.cluster.local kv.shop kv-client.shop:1 kv-0.kv kv-0.kv.shop";
        for host in private.split(' ') {
            assert!(passes("", host) && passes("local", host), "{host}");
            assert!(!passes("proxy.example", host), "{host}");
        }
        let public = "a.local.example a.notlocal a.svc.example page.shop kv-client.example \
                      kv-client.shop.example kv-client.shop.svc.example a.kv.shop";
        public.split(' ').for_each(|host| assert!(!passes("", host), "{host}"));
    }

    #[test]
    fn each_listener_accepts_its_names() {
        let hosts = ["[::1]:1", "localhost.", "OWN.example:1", "proxy.example.:1", "page.example"];
        // The last column is for an exempt request under the page's name.
        for (whitelist, is_loopback, serves_keys, expected) in [
            ("", true, true, "yyynny"),
            ("", true, false, "yyynny"),
            ("", false, true, "yyyyyy"),
            ("*", true, true, "yyyyyy"),
            ("local *", false, true, "yyyyyy"),
            ("local", false, true, "yyynny"),
            ("local proxy.example", false, false, "yyyyny"),
            ("proxy.example ::1", true, true, "ynnynn"),
            ("proxy.example", false, true, "nnnynn"),
            ("proxy.example", true, false, "yyyyny"),
            ("proxy.example", false, false, "yyyyyy"),
        ] {
            let rule = rule(whitelist, serves_keys);
            let cases = hosts.map(|host| (host, false)).into_iter().chain([(hosts[4], true)]);
            let found = String::from_iter(cases.map(|(host, is_exempt)| {
                let request = TestRequest::default().insert_header(("host", host));
                let checked =
                    rule.check(request.to_http_request().head(), is_loopback, || is_exempt);
                if checked.is_ok() { 'y' } else { 'n' }
            }));
            assert_eq!(found, expected, "{whitelist:?} {is_loopback} {serves_keys}");
        }
    }

    #[test]
    fn the_target_counts_before_the_header_and_only_a_whitelist_needs_either() {
        let bare = TestRequest::default().to_http_request();
        assert!(rule("", true).check(bare.head(), true, || false).is_ok());
        assert!(rule("localhost", true).check(bare.head(), true, || false).is_err());
        let both = TestRequest::with_uri("http://page.example/k").insert_header(("host", "[::1]"));
        assert!(rule("", true).check(both.to_http_request().head(), true, || false).is_err());
    }
}
