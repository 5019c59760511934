//! GET requests to the peer listeners of other members, which work before this member has a
//! replica. A `gryadka-etcd` member that joins a cluster uses `discover` to learn its own member
//! ID.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use os::address::HttpUrl;
use raft::ReplicaId;
use serde_json::Value;
use service::RepeatedWarning;
use service::node::context::Context;
use tokio::time::{Instant, sleep, timeout};

use super::timeouts;
use super::transport::error::CallError;
use super::transport::pool::Pool;
use super::transport::schemes;

/// The peer listener's path that lists the members, as a JSON object of peer URLs by ID.
pub const MEMBERS_PATH: &str = "/peer/v1/members";
/// The peer listener's path that reports the node's cluster, or its progress in bootstrapping one.
pub const FOUNDING_PATH: &str = "/peer/v1/founding";

const MAX_RESPONSE_BYTES: usize = 1 << 20;

type Members = BTreeMap<ReplicaId, HttpUrl>;
type Reply = (StatusCode, Bytes);

enum Failure {
    /// Another member, or another attempt, may succeed.
    Transient(String),
    Permanent(String),
}

/// Asks the peers at `others` for the member list, retrying until `limit` has passed. Returns the
/// ID of the member that has one of the `own` peer URLs, and the whole list.
pub async fn discover(
    context: &Arc<Context>,
    own: &[HttpUrl],
    others: &[HttpUrl],
    limit: Duration,
) -> Result<(ReplicaId, Members), String> {
    let (pool, deadline) = (DiscoveryClient::new(context), Instant::now() + limit);
    let mut warning = RepeatedWarning::default();
    loop {
        let mut responses: FuturesUnordered<_> = others.iter().map(|it| ask(&pool, it)).collect();
        let mut reasons = Vec::new();
        while let Some(response) = responses.next().await {
            match response {
                Ok(members) => {
                    if let Some((id, _)) = members.iter().find(|(_, url)| own.contains(url)) {
                        return Ok((*id, members));
                    }
                    let own = own.first().map_or_default(HttpUrl::to_string);
                    reasons = vec![format!(
                        "no member has the peer URL {own}; add it with `etcdctl member add`"
                    )];
                    break;
                }
                Err(Failure::Transient(why)) => reasons.push(why),
                Err(Failure::Permanent(why)) => return Err(why),
            }
        }
        reasons.sort();
        let why = format!("cannot join the cluster: {}", reasons.join("; "));
        if Instant::now() >= deadline {
            return Err(why);
        }
        warning.say(&why);
        sleep(timeouts::RETRY_PAUSE).await;
    }
}

async fn ask(pool: &DiscoveryClient, peer: &HttpUrl) -> Result<Members, Failure> {
    let transient = |why: String| Failure::Transient(format!("{peer}: {why}"));
    match pool.get(peer, MEMBERS_PATH, "").await.map_err(transient)? {
        (StatusCode::OK, body) => serde_json::from_slice(&body)
            .map_err(|error| transient(format!("invalid member list: {error}"))),
        // The server lacks this path. If it is etcd itself, retrying cannot help.
        (StatusCode::NOT_FOUND, _) => {
            let (_, version) = pool.get(peer, "/version", "").await.map_err(transient)?;
            let version: Value = serde_json::from_slice(&version).unwrap_or_default();
            if version["etcdserver"].is_string() && version["gryadka"].is_null() {
                return Err(Failure::Permanent(format!(
                    "{peer} runs etcd, whose clusters gryadka-etcd cannot join; stop all members \
                     and start gryadka-etcd on their data directories (docs/etcd/from-etcd.md)"
                )));
            }
            Err(transient("not a peer listener of gryadka-etcd".into()))
        }
        (status, body) => {
            let start: String = String::from_utf8_lossy(&body).chars().take(200).collect();
            Err(transient(format!("{status}: {:?}", start.trim_end())))
        }
    }
}

/// An HTTP client for GET requests to peer listeners, using this process's peer certificate.
pub struct DiscoveryClient {
    pub context: Arc<Context>,
    /// How long a request may take.
    pub timeout: Duration,
    pool: Pool,
    /// When this client was created, or last dropped its connections.
    connected: Cell<Instant>,
}

impl DiscoveryClient {
    pub fn new(context: &Arc<Context>) -> Self {
        let (pool, connected) = (Pool::new(context), Cell::new(Instant::now()));
        DiscoveryClient {
            context: context.clone(),
            timeout: timeouts::discovery(context),
            pool,
            connected,
        }
    }

    /// Sends a GET and returns its status and body. `body` is for an etcd route that expects one.
    pub async fn get(&self, peer: &HttpUrl, path: &str, body: &str) -> Result<Reply, String> {
        self.call(peer, path, body).await.map_err(|error| error.text)
    }

    /// Like [`Self::get`], but the error also carries the TLS cause, if any.
    pub async fn call(&self, peer: &HttpUrl, path: &str, body: &str) -> Result<Reply, CallError> {
        // Reconnect regularly to follow DNS changes. This member has no cluster ID yet, so it would
        // not notice that an old address now leads to another cluster.
        if self.connected.get().elapsed() >= timeouts::election(&self.context) {
            self.connected.set(Instant::now());
            self.pool.disconnect();
        }
        let url = schemes::peer_url(&self.context, &peer.to_string());
        let attempt = async || {
            let connection = self.pool.connection(&schemes::choose(&self.context, &url)).await?;
            let request = connection.request("GET", path, body.to_owned().into());
            connection.exchange(request, MAX_RESPONSE_BYTES).await
        };
        // If the failure shows that the peer uses the other scheme (TLS or plain HTTP), try once
        // more. A TLS listener rejects plain HTTP with status 400.
        let exchange = async {
            let first = attempt().await;
            let failure = match &first {
                Ok(it) if it.status == StatusCode::BAD_REQUEST => {
                    &CallError::rejected(String::new(), it)
                }
                Ok(_) => return first,
                Err(why) => why,
            };
            if schemes::learn(&url, failure) { attempt().await } else { first }
        };
        let limit = self.timeout;
        let silent = |_| Err(format!("no response within {limit:?}").into());
        timeout(limit, exchange).await.unwrap_or_else(silent).map(|it| (it.status, it.body))
    }
}
