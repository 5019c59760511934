//! Responses whose events are encoded once and shared between watchers.

use bytes::Bytes;
use etcd_proto::{Event, ResponseHeader, WatchResponse};
use prost::Message;

use super::WatchId;

/// The watch ID that addresses a whole stream.
pub(super) const WHOLE_STREAM: WatchId = -1;

/// A `WatchResponse`. Its wire format is `head` followed by `events`.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Response {
    /// All fields but the events. The header has only the revision.
    pub head: WatchResponse,
    /// One encoded `events` field for each event.
    pub events: Vec<Bytes>,
}

impl Response {
    /// Without events or flags, this is a progress notification.
    pub(super) fn new(watch_id: WatchId, revision: i64) -> Self {
        let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
        let head = WatchResponse { header, watch_id, ..WatchResponse::default() };
        Response { head, events: Vec::new() }
    }

    /// The size of the wire format.
    pub fn encoded_len(&self) -> usize {
        self.head.encoded_len() + self.events.iter().map(Bytes::len).sum::<usize>()
    }

    /// The message as a client decodes it.
    pub fn decode(&self) -> WatchResponse {
        let mut message = self.head.clone();
        for event in &self.events {
            message.merge(event.clone()).expect("the hub encoded this event");
        }
        message
    }

    /// Splits the events into fragments of at most `max_bytes`, or of one larger event.
    pub(super) fn split_into(self, max_bytes: usize, responses: &mut Vec<Response>) {
        let (mut events, mut bytes) = (Vec::new(), 0);
        for event in self.events {
            if bytes > 0 && bytes + event.len() > max_bytes {
                let head = WatchResponse { fragment: true, ..self.head.clone() };
                responses.push(Response { head, events: std::mem::take(&mut events) });
                bytes = 0;
            }
            bytes += event.len();
            events.push(event);
        }
        responses.push(Response { head: self.head, events });
    }
}

/// Encodes an event as a field of a response. Concatenated protobuf messages merge.
pub(super) fn encode(mut event: Event, with_previous: bool) -> Bytes {
    event.prev_kv = event.prev_kv.filter(|_| with_previous);
    WatchResponse { events: vec![event], ..WatchResponse::default() }.encode_to_vec().into()
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
