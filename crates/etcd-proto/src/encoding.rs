//! Encodes the messages that carry many keys: the response to Range, and watch events.
//!
//! The output is identical to prost's, but prost clones every key and value before it copies them,
//! which costs an allocation each. The numbers below are the field numbers in etcd's `.proto`
//! files. As in proto3, a field with its default value is omitted.

use prost::encoding::int32;
use prost::{Message, length_delimiter_len};

use crate::{Event, KeyValue, RangeResponse};

// Protobuf's wire types.
const VARINT: u8 = 0;
const DELIMITED: u8 = 2;

/// Appends a response to `buffer`.
pub fn put_range(buffer: &mut Vec<u8>, RangeResponse { header, kvs, more, count }: &RangeResponse) {
    if let Some(header) = header {
        put_field(buffer, 1, DELIMITED, header.encoded_len() as u64);
        header.encode(buffer).expect("a vector grows");
    }
    kvs.iter().for_each(|kv| put_key_value(buffer, 2, kv));
    put_integer(buffer, 3, i64::from(*more));
    put_integer(buffer, 4, *count);
}

/// How many bytes [`put_event`] appends.
pub fn event_bytes(event: &Event, with_previous: bool) -> usize {
    field_bytes(content_bytes(event, with_previous))
}

/// Appends an event as a field of a `WatchResponse`. Its `prev_kv` is left out unless
/// `with_previous` is set.
pub fn put_event(buffer: &mut Vec<u8>, event: &Event, with_previous: bool) {
    put_field(buffer, 11, DELIMITED, content_bytes(event, with_previous) as u64);
    put_integer(buffer, 1, event.r#type.into());
    key_values(event, with_previous).for_each(|(field, kv)| put_key_value(buffer, field, kv));
}

/// The pairs of an event, each with its field number.
fn key_values(event: &Event, with_previous: bool) -> impl Iterator<Item = (u8, &KeyValue)> {
    let previous = event.prev_kv.as_ref().filter(|_| with_previous);
    event.kv.iter().map(|kv| (2, kv)).chain(previous.map(|kv| (3, kv)))
}

fn content_bytes(event: &Event, with_previous: bool) -> usize {
    let pairs = key_values(event, with_previous).map(|(_, kv)| field_bytes(kv.encoded_len()));
    let type_bytes = if event.r#type == 0 { 0 } else { int32::encoded_len(1, &event.r#type) };
    type_bytes + pairs.sum::<usize>()
}

fn field_bytes(content_bytes: usize) -> usize {
    1 + length_delimiter_len(content_bytes) + content_bytes
}

fn put_key_value(buffer: &mut Vec<u8>, field: u8, kv: &KeyValue) {
    put_field(buffer, field, DELIMITED, kv.encoded_len() as u64);
    let KeyValue { ref key, create_revision, mod_revision, version, ref value, lease } = *kv;
    KeyValueRef { key, create_revision, mod_revision, version, value, lease }.put(buffer);
}

/// A [`KeyValue`] that borrows its key and its value.
#[derive(Clone, Copy, Default)]
#[expect(missing_docs, reason = "the fields are those of `KeyValue`")]
pub struct KeyValueRef<'a> {
    pub key: &'a [u8],
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
    pub value: &'a [u8],
    pub lease: i64,
}

impl KeyValueRef<'_> {
    /// Appends the message to `buffer`, without its length.
    pub fn put(&self, buffer: &mut Vec<u8>) {
        put_bytes(buffer, 1, self.key);
        put_integer(buffer, 2, self.create_revision);
        put_integer(buffer, 3, self.mod_revision);
        put_integer(buffer, 4, self.version);
        put_bytes(buffer, 5, self.value);
        put_integer(buffer, 6, self.lease);
    }
}

fn put_bytes(buffer: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        put_field(buffer, field, DELIMITED, bytes.len() as u64);
        buffer.extend_from_slice(bytes);
    }
}

fn put_integer(buffer: &mut Vec<u8>, field: u8, value: i64) {
    if value != 0 {
        put_field(buffer, field, VARINT, value as u64);
    }
}

/// Appends a field's one-byte tag (`field` must be below 16), and then `number` as a varint.
fn put_field(buffer: &mut Vec<u8>, field: u8, wire_type: u8, mut number: u64) {
    buffer.push(field << 3 | wire_type);
    while number >= 0x80 {
        buffer.push(number as u8 | 0x80);
        number >>= 7;
    }
    buffer.push(number as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ResponseHeader, WatchResponse};

    fn samples() -> Vec<KeyValue> {
        let numbers = [0, 1, 127, 128, 1 << 14, i64::MAX, -1, i64::MIN];
        let kv = |at: usize| KeyValue {
            key: vec![1; at].into(),
            create_revision: numbers[at],
            mod_revision: numbers[(at + 1) % 8],
            version: numbers[(at + 2) % 8],
            value: vec![2; (7 - at) * 64].into(),
            lease: numbers[(at + 3) % 8],
        };
        (0..8).map(kv).chain([KeyValue::default()]).collect()
    }

    #[test]
    fn a_range_has_the_encoding_of_prost() {
        let header = Some(ResponseHeader { revision: 300, ..ResponseHeader::default() });
        let full = RangeResponse { header, kvs: samples(), more: true, count: 9 };
        for response in [full, RangeResponse::default()] {
            let mut buffer = Vec::new();
            put_range(&mut buffer, &response);
            assert_eq!(buffer, response.encode_to_vec());
        }
    }

    #[test]
    fn an_event_has_the_encoding_of_prost() {
        let pairs = Vec::from_iter(samples().into_iter().map(Some).chain([None]));
        for (kv, prev_kv) in pairs.iter().flat_map(|kv| pairs.iter().map(move |it| (kv, it))) {
            for (r#type, with_previous) in [(0, false), (0, true), (1, false), (1, true)] {
                let mut event = Event { r#type, kv: kv.clone(), prev_kv: prev_kv.clone() };
                let mut buffer = Vec::new();
                put_event(&mut buffer, &event, with_previous);
                assert_eq!(buffer.len(), event_bytes(&event, with_previous));
                event.prev_kv.take_if(|_| !with_previous);
                let response = WatchResponse { events: vec![event], ..WatchResponse::default() };
                assert_eq!(buffer, response.encode_to_vec());
            }
        }
    }
}
