//! Encodes and decodes v3 messages as protobuf or JSON. Large ones are converted on a blocking
//! thread, so that they do not stall an event loop, which may also send Raft's heartbeats.

use std::collections::VecDeque;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::future::LocalBoxFuture;
use mvcc::RequestLimits;
use prost::Message;
use serde::{Serialize, Serializer};
use service::memory::{Reservation, Reserved};
use service::node::context::Context;
use service::v3::decoding::{Request, from_json, from_protobuf};

use super::error::Result;

/// Messages up to this size are converted on the event loop.
const INLINE_BYTES: usize = 64 << 10;
/// Buffers from this size on are sent as chunks of their own. Smaller ones are cheaper to copy.
const SHARED_BYTES: usize = 8 << 10;
/// gRPC's prefix of a message: a compression flag and the length.
pub const PREFIX_BYTES: usize = 5;
/// The largest message that gRPC clients accept.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Protobuf,
    Json,
    /// The gateway's streams: one `{"result": message}` per line.
    JsonLines,
}

/// A message that a handler returns. Most are prost messages. Others, such as watch events, have
/// their own implementation, so that bytes that are already encoded need no copy.
pub trait Response: Send + 'static {
    fn protobuf_len(&self) -> usize;
    fn write_protobuf(&self, output: &mut Output);
    fn write_json(&self, output: &mut Output);

    /// Whether the response is already encoded as protobuf, so that writing it takes no work.
    fn is_encoded(&self) -> bool {
        false
    }

    /// Whether encoding this many bytes on the event loop is cheaper than using another thread.
    fn is_quick(&self, _length: usize) -> bool {
        self.is_encoded()
    }

    /// Takes the memory reservation of the response, so that the caller can reuse it for the bytes.
    fn take_memory(&mut self) -> Option<Reservation> {
        None
    }
}

/// A response whose memory was reserved before it was built.
pub struct WithMemory<T>(pub Reserved<T>);

impl<T: Response> Response for WithMemory<T> {
    fn protobuf_len(&self) -> usize {
        self.0.value.protobuf_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        self.0.value.write_protobuf(output);
    }

    fn write_json(&self, output: &mut Output) {
        self.0.value.write_json(output);
    }

    fn is_quick(&self, length: usize) -> bool {
        self.0.value.is_quick(length)
    }

    fn take_memory(&mut self) -> Option<Reservation> {
        let nothing = self.0.memory.budget().nothing();
        Some(std::mem::replace(&mut self.0.memory, nothing))
    }
}

impl<T: Message + Serialize + 'static> Response for T {
    fn protobuf_len(&self) -> usize {
        self.encoded_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        self.encode(output.buffer()).expect("a vector grows");
    }

    fn write_json(&self, output: &mut Output) {
        serde_json::to_writer(output.buffer(), self)
            .expect("responses hold only known enum values");
    }
}

/// Encoded responses, as the chunks of a body.
#[derive(Default)]
pub struct Output {
    chunks: VecDeque<Bytes>,
    tail: Vec<u8>,
}

impl Output {
    /// The buffer to append to. Its bytes follow all finished chunks.
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.tail
    }

    /// Appends bytes, without a copy if they are large.
    pub fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_BYTES {
            return self.tail.extend_from_slice(bytes);
        }
        let tail = self.take_tail();
        self.chunks.extend(tail.into_iter().chain([bytes.clone()]));
    }

    /// Like `share` for each part, but the buffer grows only once.
    pub fn share_all(&mut self, parts: &[Bytes]) {
        let copied = parts.iter().map(Bytes::len).take_while(|bytes| *bytes < SHARED_BYTES);
        self.tail.reserve(copied.sum());
        parts.iter().for_each(|part| self.share(part));
    }

    /// Whether the output should be sent before more is appended.
    pub fn is_full(&self) -> bool {
        !self.chunks.is_empty() || self.tail.len() >= INLINE_BYTES
    }

    pub fn pop(&mut self) -> Option<Bytes> {
        self.chunks.pop_front().or_else(|| self.take_tail())
    }

    /// Appends a message with its framing.
    pub async fn push(
        &mut self,
        context: &Context,
        format: Format,
        message: Box<dyn Response>,
    ) -> Result<()> {
        let length = message.protobuf_len();
        if length > MAX_RESPONSE_BYTES {
            let why = "the request was executed, but its response exceeds 2 GiB; read fewer keys";
            return Err(Error::new(Code::ResourceExhausted, why));
        }
        if length <= INLINE_BYTES || format == Format::Protobuf && message.is_quick(length) {
            self.write(format, &*message, length);
        } else {
            let mut output = std::mem::take(self);
            *self = offload(context, move || {
                output.write(format, &*message, length);
                Ok(output)
            })
            .await?;
        }
        Ok(())
    }

    fn write(&mut self, format: Format, message: &dyn Response, length: usize) {
        let copied = match format {
            Format::Protobuf if message.is_encoded() => length.min(SHARED_BYTES),
            Format::Protobuf => length,
            // JSON is longer than protobuf because of Base64. Growing later would cost a copy.
            Format::Json | Format::JsonLines => 2 * length,
        };
        self.tail.reserve(PREFIX_BYTES + copied);
        match format {
            Format::Protobuf => {
                // The flag 0 means that the message is not compressed.
                self.tail.push(0);
                self.tail.extend((length as u32).to_be_bytes());
                message.write_protobuf(self);
            }
            Format::Json => message.write_json(self),
            Format::JsonLines => {
                self.tail.extend(b"{\"result\":");
                message.write_json(self);
                self.tail.extend(b"}\n");
            }
        }
    }

    fn take_tail(&mut self) -> Option<Bytes> {
        (!self.tail.is_empty()).then(|| std::mem::take(&mut self.tail).into())
    }
}

pub async fn decode<T: Request>(
    context: &Context,
    format: Format,
    bytes: Bytes,
    limits: RequestLimits,
) -> Result<T> {
    let is_small = bytes.len() <= INLINE_BYTES;
    let decode = move || match format {
        Format::Protobuf => from_protobuf(bytes, limits),
        Format::Json | Format::JsonLines => from_json(&bytes, limits),
    };
    if is_small { decode() } else { offload(context, decode).await }
}

/// Writes a 64-bit integer as a JSON string, which JavaScript does not round.
pub fn quoted<S: Serializer>(number: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

/// Runs `work` on the blocking pool.
pub async fn offload<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let result = run_blocking(context, Box::new(|| Ok(Box::new(work()?)))).await?;
    Ok(*result.downcast().expect("the work returned this type"))
}

type Erased = Result<Box<dyn std::any::Any + Send>>;

/// Not generic, so that tokio's task machinery is compiled once rather than per message type.
fn run_blocking(
    context: &Context,
    work: Box<dyn FnOnce() -> Erased + Send>,
) -> LocalBoxFuture<'_, Erased> {
    Box::pin(async {
        let thread = context.codec_threads.take(1).await;
        context.blocking(thread, work).await.map_err(|_| Error::Stopped)?
    })
}

#[cfg(test)]
mod tests {
    use etcd_proto::KeyValue;

    use super::*;

    #[actix::test]
    async fn output_keeps_the_order_of_small_large_and_shared_pieces() {
        let (mut output, mut expected) = (Output::default(), Vec::<u8>::new());
        for length in [1, SHARED_BYTES, 0, 2 * INLINE_BYTES, 3] {
            let message = KeyValue { value: vec![7; length].into(), ..Default::default() };
            expected.extend(&(message.encoded_len() as u64).to_be_bytes()[3..]);
            expected.extend(message.encode_to_vec().iter().chain(&message.value));
            output
                .push(&Context::default(), Format::Protobuf, Box::new(message.clone()))
                .await
                .unwrap();
            output.share(&message.value);
        }
        assert!(std::iter::from_fn(|| output.pop()).flatten().eq(expected));
    }
}
