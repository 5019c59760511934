//! Splits the body of a gRPC call into messages, within the limits on size and memory.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use bytes::{Buf, Bytes};
use etcd_proto::{Code, Error};
use futures::{StreamExt, TryStreamExt};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Incoming;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder};
use tonic::{Status, Streaming};

use super::call::Messages;
use super::codec::PREFIX_BYTES;

/// etcd's transport limit: its request limit of 1.5 MiB plus 512 KiB.
pub const MAX_MESSAGE_BYTES: usize = 2 << 20;
/// What the incomplete messages of all calls may hold together.
const MAX_BUFFERED_BYTES: usize = 256 << 20;
/// Messages up to this size pass even then.
const SMALL_BYTES: usize = 16 << 10;

static BUFFERED_BYTES: AtomicUsize = AtomicUsize::new(0);

pub fn messages(body: Incoming) -> Messages<Bytes> {
    let buffered = Arc::new(Buffered::default());
    let decoder = Splitter(buffered.clone());
    let body = StreamBody::new(BodyStream::new(body).map(move |frame| {
        // Not `cancelled`, which tonic takes for the regular end of the requests.
        let frame = frame.map_err(|error| Status::aborted(error.to_string()))?;
        buffered.add(frame.data_ref().map_or(0, Bytes::len)).map(|()| frame)
    }));
    Box::pin(Streaming::new_request(decoder, body, None, Some(MAX_MESSAGE_BYTES)).map_err(to_error))
}

fn to_error(status: Status) -> Error {
    match Code::from(status.code() as i32) {
        Code::OutOfRange => too_large(),
        Code::Aborted => Error::new(Code::Canceled, status.message()),
        code => Error::new(code, status.message()),
    }
}

pub fn too_large() -> Error {
    let why = format!("grpc: received message larger than max ({MAX_MESSAGE_BYTES} bytes)");
    Error::new(Code::ResourceExhausted, why)
}

/// One call's share of [`BUFFERED_BYTES`].
#[derive(Default)]
struct Buffered(AtomicUsize);

impl Buffered {
    fn add(&self, bytes: usize) -> Result<(), Status> {
        let own = self.0.fetch_add(bytes, Relaxed) + bytes;
        if BUFFERED_BYTES.fetch_add(bytes, Relaxed) > MAX_BUFFERED_BYTES && own > SMALL_BYTES {
            return Err(Status::resource_exhausted(Error::TooManyRequests.to_string()));
        }
        Ok(())
    }

    fn release(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Relaxed);
        BUFFERED_BYTES.fetch_sub(bytes, Relaxed);
    }
}

impl Drop for Buffered {
    fn drop(&mut self) {
        self.release(self.0.load(Relaxed));
    }
}

/// Yields messages undecoded, so that large ones can be decoded off the event loop.
struct Splitter(Arc<Buffered>);

impl Decoder for Splitter {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        self.0.release(PREFIX_BYTES + message.remaining());
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }

    /// No preallocation: decoded keys and values keep the whole buffer alive.
    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(0, 0)
    }
}
