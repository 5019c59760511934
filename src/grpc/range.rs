//! Encodes the response to Range, the most frequent and the largest message.
//!
//! prost clones every key and value before it copies them, which costs an allocation each.

use etcd_proto::{KeyValue, RangeResponse};
use prost::Message;

use super::codec::{Output, Response};

/// A response within both limits is encoded on the event loop, in about a millisecond at most.
const MAX_QUICK_KEYS: usize = 4096;
const MAX_QUICK_BYTES: usize = 2 << 20;

const VARINT: u8 = 0;
const DELIMITED: u8 = 2;

pub struct Range(pub RangeResponse);

impl Response for Range {
    fn protobuf_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        let (RangeResponse { header, kvs, more, count }, buffer) = (&self.0, output.buffer());
        if let Some(header) = header {
            put_field(buffer, 1, DELIMITED, header.encoded_len() as u64);
            header.encode(buffer).expect("a vector grows");
        }
        for kv in kvs {
            let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
            put_field(buffer, 2, DELIMITED, kv.encoded_len() as u64);
            put_bytes(buffer, 1, key);
            put_integer(buffer, 2, *create_revision);
            put_integer(buffer, 3, *mod_revision);
            put_integer(buffer, 4, *version);
            put_bytes(buffer, 5, value);
            put_integer(buffer, 6, *lease);
        }
        put_integer(buffer, 3, i64::from(*more));
        put_integer(buffer, 4, *count);
    }

    fn write_json(&self, output: &mut Output) {
        self.0.write_json(output);
    }

    fn is_quick(&self, length: usize) -> bool {
        self.0.kvs.len() <= MAX_QUICK_KEYS && length <= MAX_QUICK_BYTES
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
    use etcd_proto::ResponseHeader;

    use super::*;

    #[test]
    fn the_encoding_is_that_of_prost() {
        let numbers = [0, 1, 127, 128, 1 << 14, i64::MAX, -1, i64::MIN];
        let kv = |at: usize| KeyValue {
            key: vec![1; at].into(),
            create_revision: numbers[at],
            mod_revision: numbers[(at + 1) % 8],
            version: numbers[(at + 2) % 8],
            value: vec![2; (7 - at) * 64].into(),
            lease: numbers[(at + 3) % 8],
        };
        let kvs = (0..8).map(kv).chain([KeyValue::default()]).collect();
        let header = Some(ResponseHeader { revision: 300, ..ResponseHeader::default() });
        let full = RangeResponse { header, kvs, more: true, count: 9 };
        for response in [full, RangeResponse::default()] {
            let (mut output, expected) = (Output::default(), response.encode_to_vec());
            Range(response).write_protobuf(&mut output);
            assert_eq!(*output.buffer(), expected);
        }
    }
}
