//! Reads the v3 changes from a given revision on through a watch, one whole revision at a time.

use std::time::Duration;

use bytes::Bytes;
use client::v3::{Client, Duplex, Status};
use etcd_proto::event::EventType;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    Event, KeyValue, RangeRequest, ResponseHeader, WatchCreateRequest, WatchProgressRequest,
    WatchRequest, WatchResponse,
};

/// How long a watch may send nothing although it has pending events.
pub const EVENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Builds a watch request that allows fragments, so that a revision may be of any size. Returns it
/// with the client on which to send it.
pub(super) fn prepare_watch(
    client: &Client,
    (key, range_end): (Bytes, Bytes),
    start_revision: i64,
    prev_kv: bool,
) -> (Client, WatchCreateRequest) {
    let fragment = true;
    let create =
        WatchCreateRequest { key, range_end, start_revision, prev_kv, fragment, ..<_>::default() };
    // With `hasleader`, a partitioned node ends the stream instead of stalling it.
    (client.clone().with_metadata("hasleader", "true"), create)
}

/// Why a watch has ended.
#[derive(derive_more::From)]
pub enum WatchEnd {
    /// The history now starts at this revision.
    Compacted(i64),
    #[from]
    Failed(Status),
}

impl WatchEnd {
    pub(super) fn canceled(compact_revision: i64, reason: String) -> Self {
        match compact_revision {
            1.. if reason.is_empty() => WatchEnd::Compacted(compact_revision),
            // The member lacks the memory for these events, but they still exist.
            1.. => Status::unavailable(reason).into(),
            _ => Status::failed_precondition(reason).into(),
        }
    }

    pub fn stalled() -> WatchEnd {
        Status::unavailable("its watch has stalled").into()
    }
}

/// A watch that delivers the events of one revision together. In a watch of all keys, the current
/// revision always has an event, unless it is the compacted revision.
pub struct Changes {
    stream: Duplex<WatchRequest>,
    /// The events so far of a revision that arrives in fragments, which save memory on the node.
    fragments: Vec<Event>,
}

impl Changes {
    pub async fn open(
        client: &Client,
        range: (Bytes, Bytes),
        start_revision: i64,
        prev_kv: bool,
    ) -> Result<Changes, Status> {
        let (client, create) = prepare_watch(client, range, start_revision, prev_kv);
        Ok(Changes { stream: client.watch(create).await?, fragments: Vec::new() })
    }

    /// Waits, without a timeout, for the next response, and joins its fragments. Cancel-safe.
    pub async fn next(&mut self) -> Result<WatchResponse, WatchEnd> {
        let mut response = self.stream.next().await?;
        while response.fragment {
            self.fragments.append(&mut response.events);
            response = self.stream.next().await?;
        }
        response.events.splice(..0, std::mem::take(&mut self.fragments));
        if response.canceled || response.compact_revision > 0 {
            return Err(WatchEnd::canceled(response.compact_revision, response.cancel_reason));
        }
        Ok(response)
    }

    /// Asks for a response without events, which follows all events up to its revision.
    pub(crate) async fn request_progress(&mut self) -> Result<(), Status> {
        let request_union = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        self.stream.send(WatchRequest { request_union }).await
    }
}

/// The state of a key after an event. A deleted key has version 0.
pub fn state_after(event: Event) -> Result<KeyValue, Status> {
    let is_put = event.r#type() == EventType::Put;
    let pair = event.kv.ok_or_else(|| Status::internal("an event has no key"))?;
    Ok(KeyValue { version: if is_put { pair.version } else { 0 }, ..pair })
}

/// Builds the event that left a key in this state: a deletion if its version is 0, or else a put.
pub fn event_of(pair: KeyValue) -> Event {
    let kind = if pair.version == 0 { EventType::Delete } else { EventType::Put };
    Event { r#type: kind.into(), kv: Some(pair), prev_kv: None }
}

/// Reads `key` linearizably, which needs the permission for it, and returns the response header.
pub async fn header(client: &Client, key: &Bytes) -> Result<ResponseHeader, Status> {
    let probe = RangeRequest { key: key.clone(), count_only: true, ..Default::default() };
    Ok(client.call(probe).await?.header.unwrap_or_default())
}
