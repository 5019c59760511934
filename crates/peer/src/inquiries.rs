//! Queries between nodes outside consensus: a peer's free memory and disk space, and its timings.
//! A CASPaxos node also asks where a peer serves clients and, after it starts, for the remaining
//! TTLs (*countdowns*) of keys and whether the peer can reach its acceptor.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use caspaxos::Countdown;
use caspaxos::address_book::Introduction;
use caspaxos::repair::readiness::ReachRequest;
use health::Timings;
use kv::Key;
use net::chaos::{Chaos, Delivery};
use os::address::HttpUrl;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use service::limits::accountant::CapacityReport;
use service::node::context::Context;

use super::batch::{BATCH_CONTENT_TYPE, decode, encode};
use super::timeouts;
use super::transport::pool::Pool;
use super::transport::schemes::peer_url;

/// The path that returns the `CountdownPage` after a given key. On all of these paths, the body is
/// the cluster's name and the request, in the wire format of batches.
pub const COUNTDOWNS_PATH: &str = "/peer/v1/countdowns";

/// The path that takes a [`ReachRequest`], and returns whether the peer can call that acceptor.
pub const REACH_PATH: &str = "/peer/v1/reach";

/// The path that returns a [`CapacityReport`].
pub const ROOM_PATH: &str = "/peer/v1/room";

/// The path that returns the node's name and its [`Timings`].
pub const TIMINGS_PATH: &str = "/peer/v1/timings";

/// The path that returns an [`Introduction`] of a node with an embedded acceptor.
pub const INTRODUCTION_PATH: &str = "/peer/v1/introduction";

/// A node's name, and its client listener.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientListener {
    pub node: String,
    /// The address to which the listener is bound.
    pub bound: IpAddr,
    /// The URL that the node advertises.
    pub url: HttpUrl,
}

const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Countdowns in key order, and the key after which the next page starts.
pub type CountdownPage = (Vec<Countdown>, Option<Key>);

/// Sends these queries to one peer.
pub struct InquiryClient {
    context: Arc<Context>,
    url: String,
    /// Fault injection, which may drop a query or its response.
    chaos: Chaos,
    pool: Pool,
}

impl InquiryClient {
    pub fn new(context: &Arc<Context>, url: &str, chaos: Chaos) -> Self {
        let (url, pool) = (peer_url(context, url), Pool::new(context));
        InquiryClient { context: context.clone(), url, chaos, pool }
    }

    /// Fetches the peer's countdowns for the keys after `after`; empty if it has none to offer. A
    /// late response is an error, because the time in transit lengthens each TTL.
    pub async fn page(&self, after: Option<Key>) -> Result<CountdownPage, String> {
        Ok(self.ask(COUNTDOWNS_PATH, after, self.timeout()).await?.unwrap_or_default())
    }

    /// Whether the peer reports that it cannot reach the acceptor. False if the peer does not
    /// respond.
    pub async fn misses(&self, request: ReachRequest) -> bool {
        // Allow twice the timeout: the peer's own call to the acceptor may time out first.
        self.ask(REACH_PATH, request, 2 * self.timeout()).await == Ok(Some(false))
    }

    /// Fetches the peer's free memory and disk space.
    pub async fn room(&self) -> Option<CapacityReport> {
        self.ask(ROOM_PATH, (), self.timeout()).await.ok()?
    }

    /// Fetches the peer's name and timings.
    pub async fn timings(&self) -> Option<(String, Timings)> {
        self.ask(TIMINGS_PATH, (), self.timeout()).await.ok()?
    }

    /// Asks the peer for its acceptor's name, and where it serves clients.
    pub async fn introduction(&self) -> Option<Introduction<ClientListener>> {
        self.ask(INTRODUCTION_PATH, (), self.timeout()).await.ok()?
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    fn timeout(&self) -> Duration {
        timeouts::inquiry(&self.context, &self.url)
    }

    /// Sends one query. Returns `Ok(None)` if the peer responds with 404.
    async fn ask<T: DeserializeOwned>(
        &self,
        path: &str,
        request: impl Serialize,
        timeout: Duration,
    ) -> Result<Option<T>, String> {
        let cluster = &self.context.config.deployment.cluster;
        let exchange = self.exchange(path, encode(&(cluster, request)).into());
        let response = tokio::time::timeout(timeout, exchange).await;
        response
            .unwrap_or_else(|_| Err("no response in time".into()))
            .map_err(|why| format!("{}: {why}", self.url))
    }

    async fn exchange<T: DeserializeOwned>(
        &self,
        path: &str,
        body: bytes::Bytes,
    ) -> Result<Option<T>, String> {
        let url = Some(self.url.as_str());
        let deliveries = [self.chaos.call_delivery(url), self.chaos.reply_delivery(url)];
        if deliveries.iter().any(|delivery| matches!(delivery, Delivery::Drop)) {
            return Err("dropped by fault injection".into());
        }
        let connection = self.pool.connection(&self.url).await.map_err(|error| error.text)?;
        let mut request = connection.request("POST", path, body);
        request.add_header("content-type", BATCH_CONTENT_TYPE);
        let response =
            connection.exchange(request, MAX_RESPONSE_BYTES).await.map_err(|error| error.text)?;
        match (response.status, response.body) {
            (StatusCode::OK, body) => decode(&body).map(Some).map_err(|error| error.to_string()),
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (status, _) => {
                self.pool.disconnect();
                Err(status.to_string())
            }
        }
    }
}
