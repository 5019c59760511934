//! The extension point for new messages between replicas.
//!
//! [`Call`](crate::Call) and [`Reply`](crate::Reply) get no new variant, because a member that
//! cannot decode one rejects its whole batch.
//! A new message is a variant of [`PeerRequest`] and of [`PeerResponse`] instead. Both
//! travel in an [`Envelope`], from [`LEVEL_6`](crate::feature_levels::LEVEL_6) on.
//!
//! An envelope is opaque bytes to the batch that carries it. So a member that does not know a
//! request rejects only that request, and still serves the votes and heartbeats in the same batch.
//!
//! To add a request, append its variant, give it an arm in `Replica::serve_request`,
//! and send it with `OwnPeers::request`.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::state_machine::receipts::WriteId;

/// Bounds the work of decoding one envelope.
const MAX_BYTES: usize = 256 << 10;

/// A request to another replica. Variants are encoded by position: add new ones at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PeerRequest {
    /// For the leader: the sender has this priority.
    Priority(u32),
    /// For the leader's successor: an operator has chosen the receiver as leader of the given term.
    Pin(u64),
    /// For the leader: the sender's priority, and how many voters it lacks two-way contact with.
    Standing { priority: u32, unreached: u32 },
    /// For the leader: stop appending the sender's writes with IDs up to this one.
    Revoke(WriteId),
    /// For a follower: try to call the leader, who wants to know if lease renewals can reach it.
    CallBack,
    /// For a follower: restart the timers of all leases and TTLs, as clients could not renew them.
    RestartCountdowns,
}

/// The response to a [`PeerRequest`]. Variants are sent by position: add new ones at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PeerResponse {
    /// The receiver has recorded the request.
    Recorded,
    /// The index of a committed entry. A revoked write is committed before that entry or never.
    Revoked(u64),
    /// Whether the follower could call the sender.
    CalledBack(bool),
}

/// An encoded request or response.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Envelope(Bytes);

/// An envelope is corrupt, or comes from a later release.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("this release cannot read the message; upgrade the member that has received it")]
pub struct UnknownMessage;

impl Envelope {
    pub(crate) fn seal(message: &impl Serialize) -> Envelope {
        let bytes = postcard::to_stdvec(message).expect("every message can be encoded");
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_keeps_its_bytes() {
        let requests = [(PeerRequest::Priority(9), [0, 9]), (PeerRequest::Pin(5), [1, 5])];
        for (request, bytes) in requests {
            let envelope = Envelope::seal(&request);
            assert_eq!((&envelope.0[..], envelope.open()), (&bytes[..], Ok(request)));
        }
        assert_eq!(Envelope::seal(&PeerResponse::Recorded).0[..], [0]);
    }

    #[test]
    fn an_unknown_request_survives_its_batch_and_is_rejected_when_it_is_opened() {
        for bytes in [vec![99, 1, 2], vec![0, 9, 1], Vec::new(), vec![0; MAX_BYTES + 1]] {
            let sent = postcard::to_stdvec(&Envelope(bytes.into())).unwrap();
            let envelope: Envelope = postcard::from_bytes(&sent).unwrap();
            assert_eq!(envelope.open::<PeerRequest>(), Err(UnknownMessage));
        }
    }
}
