//! Protection against cross-site requests from browsers. Every request on every listener passes
//! this check before it is routed.
//!
//! Any web page can make its visitor's browser send requests to any address, including 127.0.0.1
//! and hosts behind a firewall. The page cannot read the responses, since they have no
//! `Access-Control-*` headers, but a write has taken effect by then. Three headers distinguish
//! such a request from a real client's:
//!
//! - **`Origin`** is the page's origin (RFC 6454 §7). Browsers send it with every method except GET
//!   and HEAD.
//! - **`Sec-Fetch-Site`** says how the page's site relates to the node's (W3C Fetch Metadata §2.3).
//!   Another port on the same machine is the same *site* but a different origin, so only
//!   `same-origin` and `none` (the user typed the address) pass. The one exception is a link to the
//!   dashboard.
//! - **`Host`** is the name under which the node was reached. A page can point its own name at
//!   127.0.0.1 (DNS rebinding) and then shares the node's origin, but `Host` shows the page's name.
//!   So a request with an `Origin` must use an IP address, localhost, or a name without a dot,
//!   which may come from /etc/hosts and cannot be registered. A page's reads have no `Origin`, so
//!   a separate check of `Host` against the listener's trusted names (`HostRule`) stops them.
//!
//! Clients that are not browsers send neither of the first two.

use std::net::{Ipv4Addr, Ipv6Addr};

use actix_web::dev::RequestHead;
use actix_web::guard::GuardContext;
use actix_web::http::Method;
use actix_web::http::header::{
    CONTENT_TYPE, HOST, HeaderMap, HeaderName, ORIGIN, REFERER, USER_AGENT,
};
use actix_web::http::uri::Authority;
use peer::BATCH_CONTENT_TYPE;

use crate::frontend::ApiError;

/// The media type of most bodies.
pub const JSON: &str = "application/json";

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// Paths that reveal nothing useful to a web page, and that other sites may link to.
pub(crate) const OPEN_PATHS: [&str; 4] = ["/health", "/readyz", "/livez", "/version"];

/// The cross-site request check for one listener.
#[derive(Clone, Copy, Debug)]
pub struct Guard {
    is_tls: bool,
}

impl Guard {
    /// Creates the guard for a listener with or without TLS.
    pub fn new(is_tls: bool) -> Self {
        Guard { is_tls }
    }

    /// Rejects a request that a browser must not send.
    /// With `any_name`, a browser's same-origin write may use a DNS name.
    pub(crate) fn check(&self, head: &RequestHead, any_name: bool) -> Result<(), ApiError> {
        let host = host(head);
        let is_read = head.method == Method::GET || head.method == Method::HEAD;
        if is_read && (OPEN_PATHS.contains(&head.uri.path()) || is_link_to_dashboard(head)) {
            return Ok(());
        }
        let headers = head.headers();
        for origin in texts(headers, ORIGIN) {
            if !host
                .is_some_and(|host| self.is_of(origin, host) && (any_name || is_an_address(host)))
            {
                let host = host.unwrap_or("none");
                return Err(ApiError::Forbidden(format!(
                    "Origin {origin:?} is not this node under an IP address or localhost (Host is \
                     {host}); web pages may not use it: send the request from a program, without \
                     an Origin"
                )));
            }
        }
        match texts(headers, SEC_FETCH_SITE).find(|site| !["none", "same-origin"].contains(site)) {
            Some(site) => Err(ApiError::Forbidden(format!(
                "Sec-Fetch-Site is {site:?}: another site's page sent this; web pages may not use \
                 this node: send the request from a program"
            ))),
            None => Ok(()),
        }
    }

    /// Whether `origin` is this node's own origin when it is reached as `host`.
    fn is_of(&self, origin: &str, host: &str) -> bool {
        let authority = origin.strip_prefix(if self.is_tls { "https://" } else { "http://" });
        authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host))
    }
}

/// Whether the browser is opening `/` in a window of its own, not in a frame. The page is
/// static, and the linking site can neither read nor control it.
fn is_link_to_dashboard(head: &RequestHead) -> bool {
    let has =
        |name: &str, value: &str| head.headers().get(name).is_some_and(|found| found == value);
    head.uri.path() == "/" && has("sec-fetch-mode", "navigate") && has("sec-fetch-dest", "document")
}

/// The values of a header. A value that is not text becomes `?`, so that it is not ignored.
fn texts(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    headers.get_all(name).map(|value| value.to_str().unwrap_or("?"))
}

/// The name under which the node was reached. The request target's authority takes precedence
/// over the `Host` header (RFC 9112 §3.2.2).
pub(crate) fn host(head: &RequestHead) -> Option<&str> {
    let authority = head.uri.authority().map(|authority| authority.as_str());
    authority.or_else(|| texts(head.headers(), HOST).next())
}

/// Whether `host` is an IP address, localhost or a name without a dot, with an optional port.
/// An attacker cannot point such a name at this node.
pub(crate) fn is_an_address(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host();
    // Text before the host name would be a user name (`user@host`), which is rejected.
    let Some(port) = host.strip_prefix(name) else { return false };
    let port = port.strip_prefix(':').unwrap_or(port);
    let is_label = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_known = name.parse::<Ipv4Addr>().is_ok()
        || name.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok()
        || !name.is_empty() && name.bytes().all(is_label)
        || name.to_ascii_lowercase().ends_with(".localhost");
    is_known && is_port(port)
}

fn is_port(text: &str) -> bool {
    text.is_empty() || text.parse::<u16>().is_ok()
}

/// Requires browsers to declare a body as JSON, which a page cannot do across origins
/// without the node's permission. Other clients may send any content type, as `curl -d` does.
pub fn check_json(headers: &HeaderMap) -> Result<(), ApiError> {
    match is_said_to_be(JSON, headers) || !is_from_browser(headers) {
        true => Ok(()),
        false => Err(ApiError::MediaType(JSON)),
    }
}

/// Requires a browser that posts a form to name its origin, which [`Guard`] has checked.
pub fn check_form(headers: &HeaderMap) -> Result<(), ApiError> {
    match headers.contains_key(ORIGIN) || !is_from_browser(headers) {
        true => Ok(()),
        false => Err(ApiError::Forbidden("a POST from a browser needs an Origin header".into())),
    }
}

/// Guesses whether a browser sent this. Old ones omit `Origin`, but forms cannot set `User-Agent`.
fn is_from_browser(headers: &HeaderMap) -> bool {
    [ORIGIN, SEC_FETCH_SITE, REFERER].iter().any(|name| headers.contains_key(name))
        || texts(headers, USER_AGENT)
            .any(|agent| agent.starts_with("Mozilla/") || agent.starts_with("Opera/"))
}

/// Whether the `Content-Type` declares a batch of calls from another node.
pub fn is_batch(context: &GuardContext<'_>) -> bool {
    is_said_to_be(BATCH_CONTENT_TYPE, context.head().headers())
}

fn is_said_to_be(wanted: &str, headers: &HeaderMap) -> bool {
    let given = headers.get(CONTENT_TYPE);
    let given = given.and_then(|given| given.to_str().ok()).unwrap_or_default();
    given.split(';').next().is_some_and(|given| given.trim().eq_ignore_ascii_case(wanted))
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    fn status(method: Method, target: &str, headers: &[(&str, &str)]) -> u16 {
        let mut request = TestRequest::default().method(method).uri(target);
        for header in headers {
            request = request.append_header(*header);
        }
        let request = request.to_http_request();
        let checked = Guard::new(false).check(request.head(), false);
        checked.map_or_else(|error| error.response().finish().status().as_u16(), |()| 200)
    }

    #[test]
    fn names_that_nobody_else_can_have() {
        for host in [
            "127.0.0.1",
            "127.0.0.1:8001",
            "10.1.2.3:80",
            "[::1]",
            "[::1]:8001",
            "localhost",
            "LOCALHOST:8001",
            "node-1:8001",
            "x",
            "a.b.localhost:8001",
        ] {
            assert!(is_an_address(host), "{host}");
        }
        for host in [
            "",
            ":8001",
            "evil.example",
            "evil.example:8001",
            "127.0.0.1.evil.example",
            "127.0.0.1:evil",
            "127.0.0.1:8001:evil",
            "me@127.0.0.1",
            "ai.",
            "notlocalhost.",
            "localhost.evil.example",
            "[::1]evil.example",
            "[evil]:1",
            "0x7f.1",
        ] {
            assert!(!is_an_address(host), "{host}");
        }
    }

    #[test]
    fn requests_of_browsers() {
        let here = ("host", "127.0.0.1:8001");
        let origin = |origin| [here, ("origin", origin)];
        let site = |site| [here, ("sec-fetch-site", site)];
        for (method, target, headers, expected) in [
            (Method::PUT, "/k", [here, here], 200),
            (Method::PUT, "/k", origin("http://127.0.0.1:8001"), 200),
            (Method::PUT, "/k", origin("http://127.0.0.1:8002"), 403),
            (Method::PUT, "/k", origin("https://127.0.0.1:8001"), 403),
            (Method::PUT, "/k", origin("http://evil.example"), 403),
            (Method::PUT, "/k", origin("null"), 403),
            (Method::PUT, "/k", origin("\u{e9}"), 403),
            (Method::PUT, "/k", site("same-origin"), 200),
            (Method::PUT, "/k", site("same-site"), 403),
            (Method::GET, "/k", site("cross-site"), 403),
            (Method::GET, "/k", site("none"), 200),
            (Method::GET, "/k", site("anything new"), 403),
            (Method::GET, "/health", site("cross-site"), 200),
            (Method::GET, "/he%61lth", site("cross-site"), 403),
            (Method::PUT, "/health", origin("null"), 403),
        ] {
            let found = status(method.clone(), target, &headers[1..]);
            // Without a Host no origin is the node's.
            let expected_alone = if headers[1].0 == "origin" { 403 } else { expected };
            assert_eq!(found, expected_alone, "{method} {target} {:?}", headers[1]);
            let found = status(method.clone(), target, &headers);
            assert_eq!(found, expected, "{method} {target} {headers:?}");
        }
    }

    #[test]
    fn another_site_may_link_only_to_the_dashboard() {
        for (method, target, destination, expected) in [
            (Method::GET, "/", "document", 200),
            (Method::GET, "/", "iframe", 403),
            (Method::GET, "/v2/admin/backup", "document", 403),
            (Method::POST, "/", "document", 403),
        ] {
            let headers = [
                ("sec-fetch-site", "cross-site"),
                ("sec-fetch-mode", "navigate"),
                ("sec-fetch-dest", destination),
            ];
            assert_eq!(status(method, target, &headers), expected, "{target}");
        }
    }

    #[test]
    fn a_post_that_only_reads_may_use_a_name_but_no_other_origin() {
        for (origin, expected) in
            [("http://node.example:8001", true), ("http://other.example:8001", false)]
        {
            let request = TestRequest::post().insert_header((HOST, "node.example:8001"));
            let request = request.insert_header((ORIGIN, origin)).to_http_request();
            let guard = Guard::new(false);
            assert_eq!(guard.check(request.head(), true).is_ok(), expected, "{origin}");
            assert!(guard.check(request.head(), false).is_err());
        }
    }

    #[test]
    fn only_a_program_may_write_under_a_foreign_name() {
        let rebound = [("host", "evil.example:8001"), ("origin", "http://evil.example:8001")];
        assert_eq!(status(Method::PUT, "/k", &rebound[..1]), 200);
        assert_eq!(status(Method::PUT, "/k", &rebound), 403);
    }
}
