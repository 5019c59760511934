//! The wire format between nodes. A *call* is one request to a CASPaxos acceptor or a Raft replica.
//! A *batch* of calls is the body of one HTTP POST, and its response has their replies.
//!
//! A body is a version byte, [postcard](https://postcard.jamesmunns.com) bytes, and the XXH3 of
//! both in 8 little-endian bytes. The checksum catches corruption that TCP misses, such as in the
//! memory of a device on the path.
//!
//! Each *feature level* (a set of features that a cluster can enable) has a wire version. Two nodes
//! use the newest one that both read, so that a cluster keeps serving during a rolling upgrade.
//! `check_peer` decides whether a peer is too old for that.
//!
//! Decoding is safe for untrusted input. postcard never reserves more than the body's length. The
//! counts of calls, replies and integers have their own limits, because a call of one byte may take
//! hundreds in memory.

mod numbers;
#[cfg(test)]
mod tests;

use std::fmt;
use std::marker::PhantomData;

use caspaxos::AcceptorId;
use raft::ReplicaId;
use serde::de::{DeserializeOwned, Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use storage::encode_behind;
use xxhash_rust::xxh3::xxh3_64;

use self::numbers::IntegerLimit;

/// The newest version of the wire format that this release reads and writes.
pub const WIRE_VERSION: u8 = 16;

/// The wire version of the previous release, 0.10.0, and so the oldest in which calls are sent.
pub(super) const FORMER_WIRE_VERSION: u8 = 16;

/// The oldest version in which calls are served. A node of 0.10.0 sends it after a response without
/// the [`WIRE_HEADER`].
const OLDEST_WIRE_VERSION: u8 = 15;

/// The response header with the newest version that the node reads.
pub const WIRE_HEADER: &str = "gryadka-wire-version";

/// Fails if a peer that offers this wire version is too old to be called.
pub(super) fn check_peer(version: u8) -> Result<(), String> {
    if version >= FORMER_WIRE_VERSION {
        return Ok(());
    }
    Err(format!(
        "a member runs a release before 0.10.0 (wire version {version}); upgrade all members to \
         0.10.0 before any gets a later release"
    ))
}

/// The most calls in one batch.
pub const MAX_BATCH_CALLS: usize = 256;

/// A batch ends once its calls reach this many bytes of keys and values.
pub const BATCH_BYTES: usize = 1 << 20;

/// The largest request body: an almost full batch plus the largest call, a compare-and-swap of two
/// 1 MiB values. A client can send both in one form (3 MiB, percent-encoded).
pub const MAX_REQUEST_BYTES: usize = 5 << 20;
const _: () = assert!(BATCH_BYTES + raft::MAX_ENTRY_BYTES < MAX_REQUEST_BYTES);

/// The largest request body for a replica, whose members may have raised the limit on v3 requests.
pub const MAX_OVERSIZED_BYTES: usize = MAX_REQUEST_BYTES + mvcc::RequestLimits::HIGHEST.bytes;

/// The most integers in a batch. A valid batch stays within this limit, because each integer of a
/// call accounts for more than 4 of the batch's `BATCH_BYTES`.
const MAX_BATCH_NUMBERS: usize = BATCH_BYTES / 4;

/// The largest reply body; replies that do not fit are left out.
pub const MAX_REPLY_BYTES: usize = 64 << 20;

/// The path of the peer listener that takes batches.
pub const BATCH_PATH: &str = "/peer/v1/batch";

/// The content type of a batch. A web page cannot make a browser send it to a node, because that
/// would need the node's consent to a CORS preflight.
pub const BATCH_CONTENT_TYPE: &str = "application/x-gryadka-batch";

/// A batch's reservation from the memory budget for batches that are being read or served.
pub type BatchReservation = Option<service::memory::Reservation>;

/// Calls from one node to another.
#[derive(Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The name of the sender's cluster.
    pub cluster: String,
    /// The name of the sending node.
    pub sender: String,
    /// How long the sender will wait, in milliseconds.
    pub timeout_ms: u32,
    /// The calls, and the acceptor or replica that they are addressed to.
    pub calls: BatchCalls,
}

/// The calls of a batch, which are all addressed to one acceptor or one replica.
#[derive(Debug, Serialize, Deserialize)]
pub enum BatchCalls {
    /// For an acceptor.
    Acceptor {
        /// The ID of the acceptor that should serve the calls.
        to: AcceptorId,
        /// The calls, to be served in order.
        #[serde(deserialize_with = "as_many_as_a_batch_holds")]
        calls: Vec<caspaxos::Call>,
    },
    /// For a replica.
    Replica {
        /// The ID of the calling replica.
        from: ReplicaId,
        /// The ID of the replica that should serve the calls.
        to: ReplicaId,
        /// The calls, which are independent of each other.
        #[serde(deserialize_with = "as_many_as_a_batch_holds")]
        calls: Vec<raft::Message>,
    },
}

impl BatchCalls {
    /// Whether any call is a write with an ID, by which the sender can find it in its Raft log.
    pub(super) fn has_write_ids(&self) -> bool {
        let has_id = |message: &raft::Message| {
            matches!(
                message.call,
                raft::Call::Execute { request: raft::PeerRequest::Write { id: Some(_), .. }, .. }
            )
        };
        matches!(self, BatchCalls::Replica { calls, .. } if calls.iter().any(has_id))
    }

    /// The number of calls.
    pub fn count(&self) -> usize {
        match self {
            BatchCalls::Acceptor { calls, .. } => calls.len(),
            BatchCalls::Replica { calls, .. } => calls.len(),
        }
    }
}

/// The response to a batch: the replies in the order of the calls. The list may be shorter than the
/// batch, and the calls without a reply may or may not have been served.
#[derive(Debug, Serialize, Deserialize)]
pub enum BatchReplies {
    /// An acceptor's replies.
    Acceptor(#[serde(deserialize_with = "as_many_as_a_batch_holds")] Vec<caspaxos::Reply>),
    /// A replica's replies.
    Replica(#[serde(deserialize_with = "as_many_as_a_batch_holds")] Vec<raft::Reply>),
}

/// Why a body cannot be decoded as a peer message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The body is empty.
    #[error("the body is empty")]
    Empty,
    /// The other side runs a release that is too old, or too new.
    #[error(
        "wire version {theirs} is not supported; this release reads versions \
         {OLDEST_WIRE_VERSION} to {WIRE_VERSION}, and needs members of 0.10.0 or later"
    )]
    Version {
        /// The version byte that was received.
        theirs: u8,
    },
    /// The checksum does not match.
    #[error("message checksum mismatch")]
    Changed,
    /// The bytes after the version are not a valid postcard encoding of the message.
    #[error("the body is not a valid peer message: {0}")]
    Malformed(String),
}

/// Encodes a message in the newest wire version.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    encode_in(WIRE_VERSION, message)
}

/// Encodes a message in one of the supported versions.
pub fn encode_in(version: u8, message: &impl Serialize) -> Vec<u8> {
    let mut body = encode_behind(version, message, size_of::<u64>());
    body.extend(xxh3_64(&body).to_le_bytes());
    body
}

/// Decodes a message. Trailing bytes are an error.
pub fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, WireError> {
    decode_within(body, usize::MAX)
}

/// Decodes a batch from an untrusted sender.
pub fn decode_batch(body: &[u8]) -> Result<Batch, WireError> {
    decode_within(body, MAX_BATCH_NUMBERS)
}

/// Checks the version and the checksum, and decodes a message of at most `numbers` integers.
fn decode_within<T: DeserializeOwned>(body: &[u8], numbers: usize) -> Result<T, WireError> {
    let rest = match *body {
        [] => return Err(WireError::Empty),
        [OLDEST_WIRE_VERSION..=WIRE_VERSION, ..] => match body.split_last_chunk() {
            Some((said @ [_, rest @ ..], checksum)) if xxh3_64(said).to_le_bytes() == *checksum => {
                rest
            }
            _ => return Err(WireError::Changed),
        },
        [theirs, ..] => return Err(WireError::Version { theirs }),
    };
    let mut message = postcard::Deserializer::from_flavor(IntegerLimit::new(rest, numbers));
    let decoded =
        T::deserialize(&mut message).and_then(|decoded| Ok((decoded, message.finalize()?)));
    match decoded {
        Ok((decoded, [])) => Ok(decoded),
        Ok((_, rest)) => Err(WireError::Malformed(format!("{} bytes too many", rest.len()))),
        Err(error) => Err(WireError::Malformed(error.to_string())),
    }
}

/// Encodes as many of the replies as fit in 64 MiB.
pub fn encode_replies(version: u8, mut replies: BatchReplies) -> Vec<u8> {
    match &mut replies {
        BatchReplies::Acceptor(replies) => keep_what_fits(replies, caspaxos::Reply::size_bytes),
        BatchReplies::Replica(replies) => keep_what_fits(replies, raft::Reply::size_bytes),
    }
    encode_in(version, &replies)
}

fn keep_what_fits<Reply>(replies: &mut Vec<Reply>, size_bytes: impl Fn(&Reply) -> usize) {
    let mut bytes = 0;
    let fitting = replies.iter().take_while(|reply| {
        bytes += size_bytes(reply);
        bytes < MAX_REPLY_BYTES
    });
    let count = fitting.count();
    replies.truncate(count);
}

/// Deserializes a list, and fails as soon as it has more than `MAX_BATCH_CALLS` items.
fn as_many_as_a_batch_holds<'de, D, Item>(deserializer: D) -> Result<Vec<Item>, D::Error>
where
    D: Deserializer<'de>,
    Item: Deserialize<'de>,
{
    struct Bounded<Item>(PhantomData<Item>);

    impl<'de, Item: Deserialize<'de>> Visitor<'de> for Bounded<Item> {
        type Value = Vec<Item>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {MAX_BATCH_CALLS} calls or replies")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<Item>, A::Error> {
            let mut items = Vec::with_capacity(list.size_hint().unwrap_or(0));
            while let Some(item) = list.next_element()? {
                if items.len() == MAX_BATCH_CALLS {
                    return Err(A::Error::invalid_length(MAX_BATCH_CALLS + 1, &self));
                }
                items.push(item);
            }
            Ok(items)
        }
    }

    deserializer.deserialize_seq(Bounded(PhantomData))
}
