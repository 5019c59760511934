//! A watch of all keys whose memory does not grow with the size of a revision.
//!
//! The node sends a large revision in fragments. Their events are decoded one at a time, because a
//! decoded deletion takes ten times the room of its encoding.

use bytes::Bytes;
use client::v3::{Bidirectional, Client, Duplex, Status, prefix_range};
use etcd_proto::{Event, KeyValue, WatchCreateRequest, WatchRequest};
use prost::Message;

use super::changes::{WatchEnd, prepare_watch, state_after};

/// A `WatchRequest` that creates a watcher.
#[derive(Message)]
struct Create {
    #[prost(message, optional, tag = "1")]
    request: Option<WatchCreateRequest>,
}

impl Bidirectional for Create {
    const PATH: &'static str = WatchRequest::PATH;
    type Response = Fragment;
}

/// A `WatchResponse` whose events are still encoded.
#[derive(Message)]
pub struct Fragment {
    #[prost(bool, tag = "4")]
    canceled: bool,
    #[prost(int64, tag = "5")]
    compact_revision: i64,
    #[prost(string, tag = "6")]
    cancel_reason: String,
    /// Whether the last revision in `events` may continue in the next response.
    #[prost(bool, tag = "7")]
    pub is_split: bool,
    #[prost(bytes = "bytes", repeated, tag = "11")]
    events: Vec<Bytes>,
}

impl Fragment {
    pub(crate) fn events(&self) -> impl Iterator<Item = Result<Event, Status>> {
        let malformed = |_| Status::internal("an event is malformed");
        self.events.iter().map(move |event| Event::decode(event.clone()).map_err(malformed))
    }

    pub fn changes(&self) -> impl Iterator<Item = Result<KeyValue, Status>> {
        self.events().map(|event| state_after(event?))
    }
}

pub struct Fragments(Duplex<Create>);

impl Fragments {
    pub async fn open(client: &Client, start_revision: i64) -> Result<Fragments, Status> {
        Fragments::create(client, start_revision, false).await
    }

    /// Watches all keys from `start_revision` on, with each key's previous state in its events.
    pub async fn with_previous(client: &Client, start_revision: i64) -> Result<Fragments, Status> {
        Fragments::create(client, start_revision, true).await
    }

    async fn create(
        client: &Client,
        start_revision: i64,
        prev_kv: bool,
    ) -> Result<Fragments, Status> {
        let (client, request) = prepare_watch(client, prefix_range(""), start_revision, prev_kv);
        client.open(Create { request: Some(request) }).await.map(Fragments)
    }

    /// Waits for a response with events, without a timeout. Cancel-safe.
    pub async fn next(&mut self) -> Result<Fragment, WatchEnd> {
        loop {
            let response = self.0.next().await?;
            if response.canceled || response.compact_revision > 0 {
                return Err(WatchEnd::canceled(response.compact_revision, response.cancel_reason));
            } else if !response.events.is_empty() {
                return Ok(response);
            }
        }
    }
}
