//! A codec that is the same for all messages. With prost's own codec, tonic's whole call path would
//! be compiled again for each method, in each crate that calls it.

use bytes::{Buf, Bytes};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// Writes one request into the connection's buffer.
pub(super) type WriteRequest = Box<dyn FnOnce(&mut EncodeBuf<'_>) + Send + Sync>;

/// Leaves encoding and decoding to the caller, without copying the bytes.
pub(super) struct RawCodec;

impl Codec for RawCodec {
    type Encode = WriteRequest;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        RawCodec
    }

    fn decoder(&mut self) -> Self {
        RawCodec
    }
}

impl Encoder for RawCodec {
    type Item = WriteRequest;
    type Error = Status;

    fn encode(&mut self, write: WriteRequest, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        write(buffer);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
