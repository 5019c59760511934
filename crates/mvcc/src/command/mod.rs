//! A `Command` changes the v3 keyspace, a `Proposal` is its validated encoding for the Raft log,
//! and an `Output` is its result. The encoding may start with extra protobuf fields, in this order:
//! the *principal* (the user who sent it), a *tag* by which its proposer recognizes it, and the
//! `OVERSIZED` marker of a command that exceeds the default request limits.

mod cost;

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{
    AlarmRequest, Code, DeleteRangeRequest, Error, KeyValue, LeaseGrantRequest, PutRequest,
    TxnRequest,
};
use health::capacity::{Cost, Effect};
use prost::{Message, Oneof};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::auth::{AuthChange, AuthCommand, Principal};
use crate::command::cost::LeaseOf;
use crate::rows::Lease;
use crate::validation::{MAX_REQUEST_BYTES, RequestLimits, any_operation, check_key, check_put};

/// The longest TTL, as in etcd.
const MAX_TTL_SECONDS: i64 = 9_000_000_000;
/// How much larger than a write request an import may be, to fit revisions and some leases.
const IMPORT_OVERHEAD_BYTES: usize = 256 << 10;
/// The size limit of an import under the default request limits.
pub const MAX_IMPORT_BYTES: usize = MAX_REQUEST_BYTES + IMPORT_OVERHEAD_BYTES;
/// No import or skip goes beyond this revision, so that later increments cannot overflow.
pub const MAX_REVISION: i64 = 1 << 61;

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

/// A change to the keyspace. The Raft log stores it as protobuf.
#[derive(Clone, PartialEq, Oneof)]
pub enum Command {
    /// Runs a transaction.
    #[prost(message, tag = "1")]
    Txn(TxnRequest),
    /// Writes a key.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    /// Discards the history before a revision.
    #[prost(int64, tag = "4")]
    Compact(i64),
    /// Creates a lease. The proposer has chosen its ID.
    #[prost(message, tag = "5")]
    Grant(LeaseGrantRequest),
    /// Ends a lease and deletes its keys.
    #[prost(int64, tag = "6")]
    Revoke(i64),
    /// Restarts the TTL of a lease.
    #[prost(int64, tag = "7")]
    Renew(i64),
    /// Expires or checkpoints a lease.
    #[prost(message, tag = "8")]
    CountDown(CountDown),
    /// Adds data from another store.
    #[prost(message, tag = "9")]
    Import(Import),
    /// Advances the revision by this many, past any that a recovery lost, and compacts history.
    #[prost(int64, tag = "10")]
    Skip(i64),
    /// Changes users or roles.
    #[prost(message, tag = "11")]
    Auth(AuthCommand),
    /// Raises or clears an alarm.
    #[prost(message, tag = "12")]
    Alarm(AlarmRequest),
    /// Records this as the wall-clock time of the next revisions, in Unix milliseconds.
    #[prost(int64, tag = "16")]
    Time(i64),
    /// Makes the next write get a revision above this one. Unlike [`Command::Skip`], it compacts
    /// nothing and keeps the current revision, so watchers can still read that revision's events.
    #[prost(int64, tag = "17")]
    Floor(i64),
}

#[derive(Message)]
struct Envelope {
    #[prost(oneof = "Command", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 16, 17")]
    command: Option<Command>,
}

/// A command that stores a lease's remaining time (a checkpoint), or expires the lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct CountDown {
    /// The ID of the lease to checkpoint or expire.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The command is ignored unless this matches `Lease::stamp`, that is, no renewal came between.
    #[prost(uint64, tag = "2")]
    pub stamp: u64,
    /// The time that the lease has left. 0 revokes the lease.
    #[prost(uint64, tag = "3")]
    pub remaining_ms: u64,
}

/// Keys from another store, which retain their revisions, versions and leases. An import emits no
/// watch events. It compacts the history instead, so that watchers must list the keys again.
#[derive(Clone, PartialEq, Message)]
pub struct Import {
    /// Leases to grant unless they exist. Stamps are ignored; `remaining_ms` 0 means the full TTL.
    #[prost(message, repeated, tag = "1")]
    pub leases: Vec<Lease>,
    /// The keys to write. A key whose lease does not exist is skipped.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// The store's revision rises to at least this.
    #[prost(int64, tag = "3")]
    pub revision_floor: i64,
    /// Whether existing keys are replaced rather than kept.
    #[prost(bool, tag = "4")]
    pub replace: bool,
}

impl Import {
    fn check(&self) -> Result<(), Error> {
        self.leases.iter().try_for_each(|lease| check_grant(lease.id, lease.ttl))?;
        check_number("revision", self.revision_floor, 0)?;
        self.kvs.iter().try_for_each(|kv| {
            check_key(&kv.key)?;
            check_number("create_revision", kv.create_revision, 1)?;
            check_number("mod_revision", kv.mod_revision, kv.create_revision)?;
            check_number("version", kv.version, 1)
        })
    }
}

fn check_number(name: &str, number: i64, least: i64) -> Result<(), Error> {
    if (least..=MAX_REVISION).contains(&number) {
        return Ok(());
    }
    let message = format!("{name} {number} is not between {least} and {MAX_REVISION}");
    Err(Error::new(Code::InvalidArgument, message))
}

fn check_grant(id: i64, ttl: i64) -> Result<(), Error> {
    (id != 0).ok_or(Error::LeaseNotFound)?;
    (ttl <= MAX_TTL_SECONDS).ok_or(Error::LeaseTtlTooLarge)
}

impl From<AuthChange> for Command {
    fn from(change: AuthChange) -> Self {
        Command::Auth(AuthCommand { change: Some(change) })
    }
}

impl Command {
    /// Whether a v3 request can produce this command. Only members propose the others.
    pub(crate) fn is_from_client(&self) -> bool {
        !matches!(
            self,
            Command::CountDown(_)
                | Command::Import(_)
                | Command::Skip(_)
                | Command::Time(_)
                | Command::Floor(_)
                | Command::Auth(AuthCommand {
                    change: Some(AuthChange::Stage(_) | AuthChange::OfferTokenKey(_))
                })
        )
    }

    /// Estimates the command's memory cost, which is lower if `lease_of` finds that its keys exist.
    pub fn cost(&self, lease_of: LeaseOf) -> Cost {
        match self {
            Command::Put(put) => cost::of_put(put, lease_of),
            Command::DeleteRange(delete) => cost::of_delete(delete, lease_of),
            Command::Txn(txn) => cost::of_txn(txn, lease_of),
            Command::Grant(_) => Cost::lease(),
            // A restore is not throttled like a heavy client: it runs until the members are full.
            Command::Import(_) => Cost::of(Effect::Adds),
            Command::Auth(command) if command.may_grow() => Cost::of(Effect::Adds),
            Command::Auth(_)
            | Command::Compact(_)
            | Command::Revoke(_)
            | Command::Renew(_)
            | Command::CountDown(_)
            | Command::Skip(_)
            | Command::Alarm(_)
            | Command::Time(_)
            | Command::Floor(_) => Cost::of(Effect::Frees),
        }
    }

    fn check(&self, size_bytes: usize, limits: RequestLimits) -> Result<(), Error> {
        let max_bytes = match self {
            Command::Txn(_) | Command::Put(_) | Command::DeleteRange(_) => limits.bytes,
            Command::Import(_) => limits.bytes + IMPORT_OVERHEAD_BYTES,
            _ => MAX_REQUEST_BYTES,
        };
        match self {
            Command::Txn(txn) => limits.check_txn(txn)?,
            Command::Put(put) => check_put(put)?,
            Command::DeleteRange(delete) => check_key(&delete.key)?,
            Command::Grant(grant) => check_grant(grant.id, grant.ttl)?,
            Command::Import(import) => import.check()?,
            Command::Skip(count) => check_number("revision bump", *count, 1)?,
            Command::Floor(floor) => check_number("revision", *floor, 1)?,
            Command::Compact(_)
            | Command::Time(_)
            | Command::Revoke(_)
            | Command::Renew(_)
            | Command::CountDown(_)
            | Command::Auth(_)
            | Command::Alarm(_) => {}
        }
        (size_bytes <= max_bytes).ok_or(Error::RequestTooLarge)
    }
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

    /// Whether it exceeds the default limits, so that older releases would reject it.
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

    /// Whether the command renews a lease ([`Command::Renew`]).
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

/// The result of a command. A [`Reader`](crate::Reader) renders the full response from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// The revision after the command.
    pub revision: i64,
    /// The TTL in seconds of the lease that was granted or renewed.
    pub ttl: i64,
    /// How many keys an import wrote.
    pub imported: u64,
    /// The revision before the command.
    pub(crate) base: i64,
    /// Whether the comparisons held, for each transaction that ran, in order.
    pub(crate) branches: SmallVec<bool, 16>,
    /// How many keys each deletion that ran removed.
    pub(crate) deleted: SmallVec<i64, 2>,
}

impl Output {
    /// Whether the comparisons of the outermost transaction held, or an alarm has changed.
    pub fn succeeded(&self) -> bool {
        self.branches.first() == Some(&true)
    }

    /// How many nested transactions found their comparisons true.
    pub fn nested_successes(&self) -> u64 {
        self.branches.iter().skip(1).filter(|it| **it).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
