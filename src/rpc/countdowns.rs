//! Asks another node for its running countdowns. Nodes before release 0.4.0 respond with 404.

use std::time::Duration;

use actix_web::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::batch::{BATCH_CONTENT_TYPE, decode, encode};
use super::pool::{Pool, raised};
use crate::caspaxos::Countdown;
use crate::chaos::{Chaos, Delivery};
use crate::client::{ErrorKind, peer_url};
use crate::kv::Key;

/// Where a peer listener takes a [`CountdownRequest`], encoded like a batch.
pub const COUNTDOWNS_PATH: &str = "/peer/v1/countdowns";

/// The time in transit is added to each TTL, so a late page is requested again.
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Countdowns in key order, and the key after which the next page starts.
pub type CountdownPage = (Vec<Countdown>, Option<Key>);

/// Asks for the page after a key.
#[derive(Serialize, Deserialize)]
pub struct CountdownRequest {
    pub cluster: String,
    pub after: Option<Key>,
}

/// The way to the countdowns of one peer.
pub struct CountdownClient {
    cluster: String,
    url: String,
    chaos: Chaos,
    pool: Pool,
}

impl CountdownClient {
    pub fn new(cluster: &str, url: &str, chaos: Chaos) -> Self {
        CountdownClient { cluster: cluster.into(), url: peer_url(url), chaos, pool: Pool::new() }
    }

    /// The page is empty if the peer has no countdowns to offer.
    pub async fn page(&self, after: Option<Key>) -> Result<CountdownPage, String> {
        let exchange = tokio::time::timeout(raised(TIMEOUT), self.exchange(after)).await;
        let page = exchange.unwrap_or_else(|_| Err("no response in time".into()));
        page.map_err(|why| format!("{}: {why}", self.url))
    }

    async fn exchange(&self, after: Option<Key>) -> Result<CountdownPage, String> {
        let url = Some(self.url.as_str());
        let deliveries = [self.chaos.call_delivery(url), self.chaos.reply_delivery(url)];
        if deliveries.iter().any(|delivery| matches!(delivery, Delivery::Drop)) {
            return Err("dropped by fault injection".into());
        }
        let body = encode(&CountdownRequest { cluster: self.cluster.clone(), after });
        let request = self.pool.post(&format!("{}{COUNTDOWNS_PATH}", self.url));
        let sent = request.content_type(BATCH_CONTENT_TYPE).send_body(body).await;
        let mut response = sent.map_err(|error| ErrorKind::from(error).to_string())?;
        let body = response.body().limit(MAX_RESPONSE_BYTES).await;
        match (response.status(), body.map_err(|error| error.to_string())?) {
            (StatusCode::OK, body) => decode(&body).map_err(|error| error.to_string()),
            (StatusCode::NOT_FOUND, _) => Ok(CountdownPage::default()),
            (status, _) => {
                self.pool.disconnect();
                Err(status.to_string())
            }
        }
    }
}
