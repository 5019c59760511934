//! The extension point for new messages between replicas, from feature level 6 on.
//!
//! An envelope is opaque bytes to the batch that carries it. So a member that does not know a
//! request rejects only that request, and still serves the votes and heartbeats in the same batch.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Bounds the work of decoding one envelope.
const MAX_BYTES: usize = 256 << 10;

/// An encoded request or response.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Envelope(Bytes);

/// An envelope is corrupt, or comes from a later release.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("this release cannot read the message; upgrade the member that has received it")]
pub struct UnknownMessage;

impl Envelope {
    pub(crate) fn seal(message: &impl Serialize) -> Envelope {
        let bytes = postcard::to_vec(message).expect("every message can be encoded");
        assert!(bytes.len() <= MAX_BYTES, "the receiver would reject a message of this size");
        Envelope(bytes.into())
    }

    pub(crate) fn open<T: DeserializeOwned>(&self) -> Result<T, UnknownMessage> {
        if self.0.len() > MAX_BYTES {
            return Err(UnknownMessage);
        }
        match postcard::take_from_bytes(&self.0) {
            Ok((message, [])) => Ok(message),
            Ok(_) | Err(_) => Err(UnknownMessage),
        }
    }
}
