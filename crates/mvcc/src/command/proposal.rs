//! `Proposal`, the validated encoding of a command for the Raft log.
//!
//! The encoding may start with extra protobuf fields, in this order: the *principal* (the user who
//! sent it), a *tag* by which its proposer recognizes it, and the `OVERSIZED` marker of a command
//! that exceeds the default request limits.
//!
//! Those fields are added and inspected as raw bytes, without decoding the command. A protobuf
//! *key* is the field number shifted left by three bits, combined with the wire type: 0 for a
//! varint, 1 for 64 bits, and 2 for a message.

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Error};
use health::capacity::{Cost, Effect};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::auth::Principal;
use crate::command::Command;
use crate::validation::{RequestLimits, any_operation};

/// The protobuf key of [`Command::Renew`]: field 7, a varint.
const RENEW_KEY: u8 = 7 << 3;
/// The protobuf key of a proposal's tag: field 15, 64 bits. Decoders skip it as unknown.
const TAG_KEY: u8 = 15 << 3 | 1;
/// The protobuf key of a proposal's principal, which precedes its tag: field 14, a message.
const PRINCIPAL_KEY: u8 = 14 << 3 | 2;
/// Precedes a command that exceeds the default limits, after any tag: field 13, the varint 1.
const OVERSIZED: [u8; 2] = [13 << 3, 1];
/// The protobuf keys of [`Command::Auth`] and [`Command::Alarm`].
const CONTROL_KEYS: [u8; 2] = [11 << 3 | 2, 12 << 3 | 2];
/// The protobuf keys of [`Command::Time`] and [`Command::Floor`], which take two bytes.
const TIME_KEY: [u8; 2] = [0x80, 1];
const FLOOR_KEY: [u8; 2] = [0x88, 1];

/// Decodes the command of a proposal, and skips the extra fields as unknown.
#[derive(Message)]
struct Envelope {
    #[prost(oneof = "Command", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 16, 17")]
    command: Option<Command>,
}

/// An encoded [`Command`], which Raft clones, measures and copies cheaply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    may_grow: bool,
    rewrites_value: bool,
    encoded: Bytes,
}

impl Proposal {
    /// Validates and encodes a command.
    pub fn new(command: &Command) -> Result<Self, Error> {
        Proposal::within(command, RequestLimits::DEFAULT)
    }

    /// Like [`Proposal::new`], but checks `limits`, which must not exceed `RequestLimits::HIGHEST`.
    pub fn within(command: &Command, limits: RequestLimits) -> Result<Self, Error> {
        let size_bytes = command.encoded_len();
        command.check(size_bytes, limits)?;
        let mut encoded = Vec::with_capacity(size_bytes);
        if limits != RequestLimits::DEFAULT
            && command.check(size_bytes, RequestLimits::DEFAULT).is_err()
        {
            encoded.reserve_exact(OVERSIZED.len() + size_bytes);
            encoded.extend(OVERSIZED);
        }
        command.encode(&mut encoded);
        let may_grow = command.cost(&mut |_| None).adds_data();
        let rewrites_value = match command {
            Command::Put(put) => put.ignore_value,
            Command::Txn(txn) => {
                any_operation(txn, |it| matches!(it, Request::RequestPut(it) if it.ignore_value))
            }
            _ => false,
        };
        Ok(Proposal { may_grow, rewrites_value, encoded: encoded.into() })
    }

    /// Adds a tag, which [`Changes::tags`](crate::Changes::tags) reports when the command succeeds.
    /// That tells its proposer the outcome even if the response was lost.
    pub fn tagged(self, tag: u64) -> Result<Self, Error> {
        let encoded = [&[TAG_KEY][..], &tag.to_le_bytes(), &self.encoded].concat().into();
        let tagged = Proposal { encoded, ..self };
        // Validate again, because the tag counts toward the default size limit.
        tagged.command().map(|_| tagged)
    }

    /// Attaches the user whose permissions apply; there is no cryptographic signature. Call it
    /// after `tagged`. A proposal without a principal is anonymous.
    pub fn signed(&self, principal: &Principal) -> Self {
        let principal = principal.encode_length_delimited_to_vec();
        Proposal {
            encoded: [&[PRINCIPAL_KEY][..], &principal, &self.encoded].concat().into(),
            ..*self
        }
    }

    /// Splits the encoding into the principal, which is empty if there is none, and the rest.
    fn split(&self) -> (&[u8], &[u8]) {
        let signed = self.encoded.strip_prefix(&[PRINCIPAL_KEY]).and_then(|mut rest| {
            let length = prost::decode_length_delimiter(&mut rest).ok()?;
            rest.split_at_checked(length)
        });
        signed.unwrap_or((&[], &self.encoded))
    }

    pub fn principal(&self) -> Result<Principal, Error> {
        Principal::decode(self.split().0).map_err(|_| Error::InvalidAuthToken)
    }

    /// Whether the proposal has a principal, or changes users, roles or alarms. Older releases
    /// cannot apply such a proposal.
    pub fn needs_access_control(&self) -> bool {
        self.encoded.first().is_some_and(|key| *key == PRINCIPAL_KEY || CONTROL_KEYS.contains(key))
    }

    pub(crate) fn tag(&self) -> Option<u64> {
        self.split().1.strip_prefix(&[TAG_KEY])?.first_chunk().copied().map(u64::from_le_bytes)
    }

    /// Whether it exceeds the default limits, so that members of older releases would reject it.
    pub fn is_oversized(&self) -> bool {
        self.untagged().starts_with(&OVERSIZED)
    }

    fn untagged(&self) -> &[u8] {
        &self.split().1[self.tag().map_or(0, |tag| 1 + size_of_val(&tag))..]
    }

    /// Whether the command stores the time of the following revisions ([`Command::Time`]).
    pub fn is_time(&self) -> bool {
        self.encoded.starts_with(&TIME_KEY)
    }

    /// Whether the command makes the next write skip revisions ([`Command::Floor`]).
    pub fn is_floor(&self) -> bool {
        self.encoded.starts_with(&FLOOR_KEY)
    }

    /// Whether the command renews a lease ([`Command::Renew`]). Nothing may follow the lease's ID,
    /// because a later field of the `oneof` would replace the command when it is decoded.
    pub fn is_renewal(&self) -> bool {
        let Some(mut id) = self.split().1.strip_prefix(&[RENEW_KEY]) else { return false };
        prost::encoding::decode_varint(&mut id).is_ok() && id.is_empty()
    }

    /// The size of the encoded proposal, including its principal and tag.
    pub fn size_bytes(&self) -> usize {
        self.encoded.len()
    }

    /// Whether it may add keys, values or leases, so that a full disk must reject it.
    pub fn may_grow(&self) -> bool {
        self.may_grow
    }

    /// Whether the proposal adds data, and the quota that it needs. Auth changes need no quota.
    ///
    /// A signed proposal reports no quota either, since `needs_access_control` is true for it. So
    /// the node that receives a request must check the quota before it calls `signed`.
    pub fn cost(&self) -> Cost {
        match self.may_grow {
            true if self.needs_access_control() => Cost::of(Effect::Adds),
            true => Cost { quota_bytes: self.size_bytes() as u64, ..Cost::of(Effect::Adds) },
            false => Cost::of(Effect::Frees),
        }
    }

    /// Whether a put has `ignore_value`, and so writes a value that the proposal does not contain.
    pub fn rewrites_value(&self) -> bool {
        self.rewrites_value
    }

    /// Decodes and validates the command, which may have come from another node.
    pub fn command(&self) -> Result<Command, Error> {
        let command = Envelope::decode(self.encoded.clone()).ok().and_then(|it| it.command);
        let command =
            command.ok_or_else(|| Error::new(Code::InvalidArgument, "invalid command"))?;
        match self.untagged().strip_prefix(&OVERSIZED) {
            Some(rest) => command.check(rest.len(), RequestLimits::HIGHEST)?,
            None => command.check(self.split().1.len(), RequestLimits::DEFAULT)?,
        }
        Ok(command)
    }
}

#[cfg(test)]
mod tests {
    use etcd_proto::PutRequest;

    use super::*;
    use crate::validation::MAX_REQUEST_BYTES;

    #[test]
    fn only_what_exceeds_the_default_limits_is_oversized() {
        let put = |bytes| {
            Command::Put(PutRequest {
                key: "k".into(),
                value: vec![0; bytes].into(),
                ..<_>::default()
            })
        };
        let raised = |bytes| Proposal::within(&put(bytes), RequestLimits::HIGHEST);
        assert_eq!(raised(100), Proposal::new(&put(100)));
        assert_eq!(raised(RequestLimits::HIGHEST.bytes).err(), Some(Error::RequestTooLarge));
        let large = raised(MAX_REQUEST_BYTES).unwrap();
        let signed = large.clone().tagged(7).unwrap().signed(&Principal::default());
        for proposal in [&large, &signed] {
            assert!(proposal.is_oversized() && proposal.command() == Ok(put(MAX_REQUEST_BYTES)));
        }
        let unmarked = Proposal { encoded: large.encoded.slice(OVERSIZED.len()..), ..large };
        assert!(!unmarked.is_oversized() && unmarked.command() == Err(Error::RequestTooLarge));
    }

    #[test]
    fn renewals_and_tags_are_recognized_without_decoding() {
        for id in [0, 7, -1, i64::MAX] {
            assert!(Proposal::new(&Command::Renew(id)).unwrap().is_renewal());
            let revoke = Proposal::new(&Command::Revoke(id)).unwrap();
            assert_eq!((revoke.is_renewal(), revoke.tag()), (false, None));
            let tagged = revoke.tagged(id as u64).unwrap();
            assert_eq!(tagged.tag(), Some(id as u64));
            assert!(tagged.command() == Ok(Command::Revoke(id)));
            let ann = Principal { name: "ann".into(), epoch: 3, is_member: false };
            let signed = tagged.signed(&ann);
            assert_eq!((signed.tag(), signed.principal()), (tagged.tag(), Ok(ann.clone())));
            assert!(signed.needs_access_control() && !tagged.needs_access_control());
            assert!(Proposal::new(&Command::Renew(id)).unwrap().signed(&ann).is_renewal());
        }
    }
}
