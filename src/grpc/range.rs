//! The response to Range, the most frequent and the largest message.

use etcd_proto::RangeResponse;
use etcd_proto::encoding::put_range;
use prost::Message;

use super::codec::{Output, Response};

/// A response within both limits is encoded on the event loop, in about a millisecond at most.
const MAX_QUICK_KEYS: usize = 4096;
const MAX_QUICK_BYTES: usize = 2 << 20;

pub struct Range(pub RangeResponse);

impl Response for Range {
    fn protobuf_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        put_range(output.buffer(), &self.0);
    }

    fn write_json(&self, output: &mut Output) {
        self.0.write_json(output);
    }

    fn is_quick(&self, length: usize) -> bool {
        self.0.kvs.len() <= MAX_QUICK_KEYS && length <= MAX_QUICK_BYTES
    }
}
