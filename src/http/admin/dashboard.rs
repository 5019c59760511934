//! The cluster dashboard, at `/` on the admin listener. Its files are embedded in the binary, and
//! it sends requests only to this node.
//!
//! The files need no login. The dashboard has its own login form, and marks its requests with
//! `X-Requested-With: gryadka-dashboard`. Marked requests get no Basic challenge, and are shown
//! separately in the client list. Every user may read `/viewer`, so a rejection there tells the
//! dashboard that its login has ended.
//!
//! The *gateway* is etcd's v3 API as JSON over HTTP. The HTTP/1 server asks this module which of
//! the gateway's methods the dashboard may use.

use std::time::Duration;

use actix_web::dev::{RequestHead, ServiceResponse};
use actix_web::http::StatusCode;
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderValue, WWW_AUTHENTICATE,
};
use actix_web::{HttpResponse, body, web};
use awc::error::SendRequestError;
use client::{Bounds, ErrorKind, http_client};
use futures::future::join_all;
use load::charts::uplot;
use peer::transport::error::CallError;
use serde_json::{Value, json};
use service::node::context::Context;

use crate::grpc::gateway;
use crate::http::State;
use crate::http::api::members;
use crate::http::monitoring::metrics;
use crate::http::resources::readable;

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// jsdiff 10.0.1 from the npm package `diff`, preceded by its licence. It defines `Diff`.
const JSDIFF: &str = concat!(
    "/*\n",
    include_str!("dashboard/jsdiff/LICENSE"),
    "*/\n",
    include_str!("dashboard/jsdiff/diff.min.js")
);

/// Concatenates scripts into one file, to save requests.
macro_rules! scripts {
    ($($name:literal),+) => { concat!($(include_str!(concat!("dashboard/", $name, ".js"))),+) };
}

/// Each file's URL path, content and content type.
const FILES: [(&str, &str, &str); 15] = [
    ("/", include_str!("dashboard/index.html"), "text/html; charset=utf-8"),
    ("/page.css", include_str!("dashboard/page.css"), "text/css; charset=utf-8"),
    ("/views.js", scripts!("views", "values", "compare", "dialogs"), SCRIPT),
    ("/store.js", scripts!("login", "store", "history", "writes"), SCRIPT),
    ("/redis.js", scripts!("redis"), SCRIPT),
    ("/page.js", scripts!("page", "chaos"), SCRIPT),
    ("/keys.js", scripts!("keys", "detail", "changes", "activity"), SCRIPT),
    ("/editor.js", scripts!("editor", "undo", "revert"), SCRIPT),
    ("/locks.js", scripts!("locks"), SCRIPT),
    ("/usage.js", scripts!("usage"), SCRIPT),
    ("/clients.js", scripts!("clients"), SCRIPT),
    ("/start.js", scripts!("start"), SCRIPT),
    ("/uplot.css", uplot::STYLE, "text/css; charset=utf-8"),
    ("/uplot.js", uplot::SCRIPT, SCRIPT),
    ("/diff.js", JSDIFF, SCRIPT),
];

/// The v3 methods that the dashboard's listener always serves. None of them changes anything.
const V3_READS: [&str; 9] = [
    "kv/range",
    "kv/rangestream",
    "watch",
    "lease/leases",
    "lease/timetolive",
    "auth/user/get",
    "auth/role/get",
    "dashboard/changes",
    "dashboard/intervals",
];

/// The only v3 method that the dashboard writes with, because all its writes are conditional.
const V3_WRITE: &str = "kv/txn";

/// Whether the dashboard's listener serves this method of the gateway.
pub fn serves_v3(method: &str, accepts_writes: bool) -> bool {
    V3_READS.contains(&method) || method == V3_WRITE && accepts_writes
}

/// Whether a request with an `Origin` header may use a DNS name. The cross-site guard otherwise
/// rejects that, because a hostile page can pose as the dashboard by DNS rebinding.
///
/// v3 reads have an `Origin` only because they are POSTs, so they are treated like GETs, which only
/// the listener's `HostRule` restricts. Writes of keys need `may_write`, which the caller sets only
/// under TLS, where rebinding is impossible.
pub fn allows_dns_name(head: &RequestHead, may_write: bool) -> bool {
    match gateway::path(head) {
        Some(method) => V3_READS.contains(&method) || may_write && method == V3_WRITE,
        None => may_write && head.uri.path().starts_with("/v2/keys/"),
    }
}

/// The header that marks the requests of the page, and those that a node sends on its behalf.
const MARK: (&str, &str) = ("x-requested-with", "gryadka-dashboard");

/// Whether a request is a dashboard's own. Any client can claim that, so it must grant nothing.
pub fn is_own_request(head: &RequestHead, serves_page: bool) -> bool {
    head.headers.get(MARK.0).is_some_and(|it| it == MARK.1)
        || serves_page && FILES.iter().any(|(path, ..)| *path == head.uri.path())
}

/// Removes the Basic challenge from a response to the page, which has its own login form. A browser
/// would ask for a password itself, and then keep it with no way to log out.
pub fn prevent_login_prompt(response: &mut ServiceResponse) {
    if response.status() == StatusCode::UNAUTHORIZED
        && is_own_request(response.request().head(), false)
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
}

/// The timeout for fetching another node's metrics, including that node's probes of its acceptors.
const METRICS_TIMEOUT: Duration = Duration::from_millis(1400);
const MAX_BYTES: usize = 1 << 20;

/// Registers the routes for the dashboard's files.
pub fn routes(config: &mut web::ServiceConfig) {
    for (path, content, content_type) in FILES {
        let file = move || async move {
            HttpResponse::Ok()
                .content_type(content_type)
                .insert_header((CACHE_CONTROL, "no-cache"))
                // This policy keeps a value from running scripts, even if it is rendered as markup.
                .insert_header((
                    CONTENT_SECURITY_POLICY,
                    "default-src 'self'; img-src data:; frame-ancestors 'none'",
                ))
                .body(content)
        };
        config.service(readable(path, file));
    }
}

/// `GET /nodes`: each node's `GET /metrics` response, or the error from fetching it.
pub async fn nodes(state: State) -> HttpResponse {
    let mut urls = members::client_urls(&state);
    // Always list this node, which knows no members if it has lost its store.
    urls.entry(state.node.clone()).or_default();
    let client = node_client(state.context(), urls.len());
    let each = urls.into_iter().map(async |(node, url)| {
        let metrics = match node == state.node {
            true => own_metrics(state.clone()).await,
            false => fetch(state.context(), client.get(format!("{url}/metrics"))).await,
        };
        match metrics {
            Ok(metrics) => json!({ "node": node, "url": url, "metrics": metrics }),
            Err(why) => json!({ "node": node, "url": url, "error": why }),
        }
    });
    let mut each: Vec<Value> = join_all(each).await;
    let members = state.members().unwrap_or_default().into_iter();
    each.extend(members.filter(|it| it.name.is_empty()).map(|it| {
        json!({ "node": format!("{:x}", it.id), "url": it.peer_url, "error": "added, but not started" })
    }));
    HttpResponse::Ok().json(each)
}

/// Reads the metrics directly: a node may lack the credentials for its own client listener.
async fn own_metrics(state: State) -> Result<String, String> {
    let response = tokio::time::timeout(METRICS_TIMEOUT, metrics::all(state)).await;
    let response = response.map_err(|_| "no answer in time")?;
    let is_success = response.status().is_success();
    let body = body::to_bytes(response.into_body()).await.map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&body).into_owned();
    if is_success { Ok(text) } else { Err(text) }
}

/// Returns a client that can call this many nodes concurrently.
pub(super) fn node_client(context: &Context, nodes: usize) -> awc::Client {
    // One connection per node, so that a slow node cannot make requests to the others time out.
    let connections = nodes.max(1);
    let timeout = fetch_timeout(context);
    http_client(Bounds { connections, connect: timeout, handshake: timeout, idle: METRICS_TIMEOUT })
}

/// The timeout for a request to another node. It adds four round trips to the farthest node: for
/// TCP, for TLS, for the request and for that node's own probes.
fn fetch_timeout(context: &Context) -> Duration {
    METRICS_TIMEOUT + 4 * context.distances.farthest()
}

/// The body of a node's successful response.
pub(super) async fn fetch(
    context: &Context,
    request: awc::ClientRequest,
) -> Result<String, String> {
    let answer = request.insert_header(MARK).send();
    let answer = tokio::time::timeout(fetch_timeout(context), answer)
        .await
        .map_err(|_| "no answer in time")?;
    let mut answer = answer.map_err(|error| match error {
        SendRequestError::Connect(error) => CallError::from(error).text,
        error => ErrorKind::from(error).to_string(),
    })?;
    let body = tokio::time::timeout(fetch_timeout(context), answer.body().limit(MAX_BYTES)).await;
    let body = body.map_err(|_| "no answer in time")?.map_err(|error| error.to_string())?;
    match answer.status().is_success() {
        true => Ok(String::from_utf8_lossy(&body).into_owned()),
        false => Err(answer.status().to_string()),
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::allows_dns_name;

    #[test]
    fn a_page_under_a_dns_name_may_at_most_write_keys() {
        for (target, expected) in [
            ("/v3/kv/range", [true, true]),
            ("/v3/kv/txn", [false, true]),
            ("/v2/keys/a", [false, true]),
            ("/v3/kv/compaction", [false, false]),
            ("/v2/members", [false, false]),
            ("/chaos/cluster", [false, false]),
        ] {
            let request = TestRequest::post().uri(target).to_http_request();
            let found = [false, true].map(|may_write| allows_dns_name(request.head(), may_write));
            assert_eq!(found, expected, "{target}");
        }
    }
}
