//! The encoding of a [`LogCommand`] (a change in the Raft log) and of a [`PeerRequest`] (a request
//! to another replica, which may carry such a command).
//!
//! postcard identifies a variant by its position. On disk and between replicas, the variants of
//! both types share one numbering, which every release must keep. So both are converted to the
//! single enum `Encoded`, which borrows what it writes and owns what it reads.

use std::borrow::Cow::{self, Borrowed};

use identity::RestoreMark;
use kv::tree::Countdown;
use kv::v2::Write;
use kv::{Key, Submission};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::request::{LeadershipCall, PeerRequest};
use crate::types::admission::MemberRequest;
use crate::types::command::{LogCommand, RestoreBatch};
use crate::types::envelope::Envelope;
use crate::types::receipts::{Receipts, WriteId};
use crate::types::reports::RepairCall;

/// Variants are stored and sent by position: add new ones at the end.
#[derive(Serialize, Deserialize)]
enum Encoded<'a> {
    Submit(Cow<'a, Key>, Cow<'a, Submission>),
    Write(Cow<'a, Write>),
    CountDown(Cow<'a, Countdown>),
    V3(Cow<'a, mvcc::Proposal>),
    Load(Cow<'a, [Write]>),
    Restore(RestoreMark, Cow<'a, RestoreBatch>),
    Members(Cow<'a, MemberRequest>),
    /// A forwarded write whose sender has checked the client's login.
    Authenticated(UnsignedWrite<'a>),
    ImplicitWrite(Cow<'a, Write>),
    Repair(Cow<'a, RepairCall>),
    /// A forwarded write with an ID, by which its sender finds it in the Raft log.
    Tracked(WriteId, ClientWrite<'a>),
    Receipts(Cow<'a, Receipts>),
    Leadership(LeadershipCall),
    /// Any newer request, as opaque bytes. A release that does not know it can still decode the
    /// other calls in its batch.
    Envelope(Envelope),
}

/// A client's write. Nesting an `Encoded` instead would make decoding recurse.
#[derive(Serialize, Deserialize)]
enum ClientWrite<'a> {
    Unsigned(UnsignedWrite<'a>),
    Authenticated(UnsignedWrite<'a>),
    V3(Cow<'a, mvcc::Proposal>),
}

/// A client's write that names no user.
#[derive(Serialize, Deserialize)]
enum UnsignedWrite<'a> {
    Submit(Cow<'a, Key>, Cow<'a, Submission>),
    Write(Cow<'a, Write>),
    ImplicitWrite(Cow<'a, Write>),
}

impl<'a> From<&'a LogCommand> for Encoded<'a> {
    fn from(command: &'a LogCommand) -> Self {
        match command {
            LogCommand::Submit(key, it) => Self::Submit(Borrowed(key), Borrowed(it)),
            LogCommand::Write(it) => Self::Write(Borrowed(it)),
            LogCommand::CountDown(it) => Self::CountDown(Borrowed(it)),
            LogCommand::V3(it) => Self::V3(Borrowed(it)),
            LogCommand::Load(it) => Self::Load(Borrowed(it)),
            LogCommand::Restore(run, it) => Self::Restore(*run, Borrowed(it)),
            LogCommand::ImplicitWrite(it) => Self::ImplicitWrite(Borrowed(it)),
            LogCommand::Repair(it) => Self::Repair(Borrowed(it)),
            LogCommand::Receipts(it) => Self::Receipts(Borrowed(it)),
        }
    }
}

impl<'a> Encoded<'a> {
    /// Adds a write ID, the mark that its login was checked, or both. Returns `None` if this
    /// command cannot have them.
    fn marked(self, id: Option<WriteId>, is_authenticated: bool) -> Option<Self> {
        if id.is_none() && !is_authenticated {
            return Some(self);
        }
        let write = match self {
            Self::Submit(key, it) => UnsignedWrite::Submit(key, it),
            Self::Write(it) => UnsignedWrite::Write(it),
            Self::ImplicitWrite(it) => UnsignedWrite::ImplicitWrite(it),
            Self::V3(it) => return Some(Self::Tracked(id?, ClientWrite::V3(it))),
            _ => return None,
        };
        Some(match id {
            None => Self::Authenticated(write),
            Some(id) if is_authenticated => Self::Tracked(id, ClientWrite::Authenticated(write)),
            Some(id) => Self::Tracked(id, ClientWrite::Unsigned(write)),
        })
    }
}

impl From<Encoded<'_>> for PeerRequest {
    fn from(encoded: Encoded<'_>) -> Self {
        match encoded {
            Encoded::Submit(key, it) => {
                LogCommand::Submit(key.into_owned(), it.into_owned()).into()
            }
            Encoded::Write(it) => LogCommand::Write(it.into_owned()).into(),
            Encoded::CountDown(it) => LogCommand::CountDown(it.into_owned()).into(),
            Encoded::V3(it) => LogCommand::V3(it.into_owned()).into(),
            Encoded::Load(it) => LogCommand::Load(it.into_owned()).into(),
            Encoded::Restore(run, it) => LogCommand::Restore(run, it.into_owned()).into(),
            Encoded::ImplicitWrite(it) => LogCommand::ImplicitWrite(it.into_owned()).into(),
            Encoded::Receipts(it) => LogCommand::Receipts(it.into_owned()).into(),
            Encoded::Authenticated(write) => ClientWrite::Authenticated(write).into_request(None),
            Encoded::Tracked(id, write) => write.into_request(Some(id)),
            Encoded::Members(it) => Self::Members(it.into_owned()),
            Encoded::Repair(it) => Self::Repair(it.into_owned()),
            Encoded::Leadership(it) => Self::Leadership(it),
            Encoded::Envelope(it) => it.open().unwrap_or(Self::Unknown(it)),
        }
    }
}

impl ClientWrite<'_> {
    fn into_request(self, id: Option<WriteId>) -> PeerRequest {
        let is_authenticated = matches!(self, Self::Authenticated(_));
        let command = match self {
            Self::V3(it) => LogCommand::V3(it.into_owned()),
            Self::Unsigned(write) | Self::Authenticated(write) => match write {
                UnsignedWrite::Submit(key, it) => {
                    LogCommand::Submit(key.into_owned(), it.into_owned())
                }
                UnsignedWrite::Write(it) => LogCommand::Write(it.into_owned()),
                UnsignedWrite::ImplicitWrite(it) => LogCommand::ImplicitWrite(it.into_owned()),
            },
        };
        PeerRequest::Write { command, id, is_authenticated }
    }
}

impl Serialize for LogCommand {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Encoded::from(self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for LogCommand {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserialize(deserializer)? {
            PeerRequest::Write { command, id: None, is_authenticated: false } => Ok(command),
            PeerRequest::Repair(call) => Ok(LogCommand::Repair(call)),
            _ => Err(de::Error::custom("a log entry holds a message between replicas")),
        }
    }
}

/// Writes a request, for `#[serde(with = "encoding")]`.
pub fn serialize<S: Serializer>(request: &PeerRequest, serializer: S) -> Result<S::Ok, S::Error> {
    let encoded = match request {
        PeerRequest::Write { command, id, is_authenticated } => {
            Encoded::from(command).marked(*id, *is_authenticated).ok_or_else(|| {
                <S::Error as ser::Error>::custom("only a client's write has an ID or a login")
            })?
        }
        PeerRequest::Members(it) => Encoded::Members(Borrowed(it)),
        PeerRequest::Repair(it) => Encoded::Repair(Borrowed(it)),
        PeerRequest::Leadership(it) => Encoded::Leadership(*it),
        PeerRequest::Unknown(it) => Encoded::Envelope(it.clone()),
        enveloped => Encoded::Envelope(Envelope::seal(enveloped)),
    };
    encoded.serialize(serializer)
}

/// Reads a request, for `#[serde(with = "encoding")]`.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PeerRequest, D::Error> {
    Encoded::deserialize(deserializer).map(PeerRequest::from)
}
