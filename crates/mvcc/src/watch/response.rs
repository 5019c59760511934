//! etcd watch responses, whose events are encoded once and shared between watchers.
//!
//! A *fragment* is a response that ends within a revision. etcd's clients can opt in to them, and
//! merge them with the responses that follow.

use bytes::Bytes;
use etcd_proto::encoding::{event_bytes, put_event};
use etcd_proto::{Event, ResponseHeader, WatchResponse};
use prost::Message;

use super::WatchId;

/// The watch ID that addresses a whole stream.
pub(super) const WHOLE_STREAM: WatchId = -1;
/// gRPC copies the events of a response up to this size, and may send larger ones as they are.
const MAX_SHARED_EVENT_BYTES: usize = 4 << 10;

/// The revision and the wire format of an event.
pub(super) type Encoded = (i64, Bytes);

/// A `WatchResponse`. Its wire format is `head` followed by `events`.
#[derive(Clone, PartialEq, Debug)]
pub struct Response {
    /// All fields but the events. The header has only the revision.
    pub head: WatchResponse,
    /// One encoded `events` field for each event.
    pub events: Vec<Bytes>,
}

impl Response {
    /// Creates a response without events or flags, which as it stands is a progress notification.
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

    /// Splits `events`, which must be whole revisions, into responses and appends them. The last
    /// response has the header of `self`; each earlier one has the revision of its own last event.
    ///
    /// A response ends before the event that would make it larger than `max_bytes`. The fragments
    /// of a revision include no later one, because clients merge them under the first header.
    pub(super) fn fill(
        self,
        events: Vec<Encoded>,
        max_bytes: usize,
        responses: &mut Vec<Response>,
    ) {
        let (mut taken, mut bytes, mut last, mut is_split) = (Vec::new(), 0, 0, false);
        for (revision, event) in events {
            if bytes > 0 && (bytes + event.len() > max_bytes || (is_split && revision > last)) {
                is_split = revision == last;
                let mut response = Response::new(self.head.watch_id, last);
                (response.head.fragment, response.events) = (is_split, std::mem::take(&mut taken));
                responses.push(response);
                bytes = 0;
            }
            (bytes, last) = (bytes + event.len(), revision);
            taken.push(event);
        }
        responses.push(Response { head: self.head, events: taken });
    }
}

/// Encodes an event as a field of a response. Concatenated protobuf messages merge.
pub(super) fn encode(event: &Event, with_previous: bool) -> Bytes {
    let mut buffer = Vec::with_capacity(event_bytes(event, with_previous));
    put_event(&mut buffer, event, with_previous);
    buffer.into()
}

/// Like [`encode`], for a page of events that was read from the store. Small events share one
/// allocation, which is freed once the transport has copied them. Large events and the last event
/// get their own, because the transport holds them for longer and would keep the shared one alive.
pub(super) fn encode_all(events: &[Event]) -> Vec<Encoded> {
    let shared_bytes = |(at, event): (usize, &Event)| {
        let bytes = event_bytes(event, true);
        (bytes <= MAX_SHARED_EVENT_BYTES && at + 1 < events.len()).then_some(bytes)
    };
    let lengths = Vec::from_iter(events.iter().enumerate().map(shared_bytes));
    let mut buffer = Vec::with_capacity(lengths.iter().flatten().sum());
    for (event, _) in events.iter().zip(&lengths).filter(|(_, length)| length.is_some()) {
        put_event(&mut buffer, event, true);
    }
    let mut rest = Bytes::from(buffer);
    let encoded = events.iter().zip(lengths).map(|(event, length)| {
        let bytes = length.map_or_else(|| encode(event, true), |length| rest.split_to(length));
        (revision_of(event), bytes)
    });
    encoded.collect()
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

#[cfg(test)]
mod tests {
    use etcd_proto::KeyValue;

    use super::*;

    #[test]
    fn a_large_event_and_the_last_one_keep_no_others_alive() {
        let events = [1, 2, MAX_SHARED_EVENT_BYTES, 3, 4].map(|length| {
            let kv = Some(KeyValue { value: vec![7; length].into(), ..KeyValue::default() });
            Event { kv, ..Event::default() }
        });
        let page = encode_all(&events);
        assert!(page.iter().zip(&events).all(|((_, bytes), event)| *bytes == encode(event, true)));
        let is_alone = Vec::from_iter(page.iter().map(|(_, bytes)| bytes.is_unique()));
        assert_eq!(is_alone, [false, false, true, false, true]);
    }
}
