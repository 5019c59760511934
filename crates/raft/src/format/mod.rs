//! The bytes of openraft's types, on disk and between replicas.
//!
//! postcard encodes fields and variants by position. If openraft's own serde implementations were
//! used, a release of it that changes a field would silently change our formats. So each type has
//! a private definition here, and a change in openraft is a compile error.
//!
//! Mark a field with `#[serde(with = "format")]`, and wrap a bare value in [`Formatted`].
//! `format/golden.txt` has the bytes of every record and message.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use identity::ReplicaId;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::{
    AppendRequest, Entry, LeaderId, LogId, Member, Membership, Payload, Request, SnapshotMeta,
    StoredMembership, TransferError, TransferRequest, Vote, VoteResponse,
};

/// A type whose encoding is defined in this module.
pub trait Format: Sized {
    /// Serializes the value, like [`Serialize::serialize`].
    fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error>;

    /// Deserializes a value, like [`Deserialize::deserialize`].
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
}

/// The serializer that `#[serde(with = "format")]` calls.
pub fn serialize<T: Format, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.write(serializer)
}

/// The deserializer that `#[serde(with = "format")]` calls.
pub fn deserialize<'de, T: Format, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::read(deserializer)
}

/// Serializes a reference, or deserializes a value, in its format.
pub struct Formatted<T>(pub T);

impl<T: Format> Serialize for Formatted<&T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.write(serializer)
    }
}

impl<'de, T: Format> Deserialize<'de> for Formatted<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::read(deserializer).map(Formatted)
    }
}

/// Decodes an entry as the Raft log stores it.
pub fn decode_entry(bytes: &[u8]) -> Result<Entry, String> {
    storage::decode(bytes).map(|Formatted(entry)| entry)
}

impl<T: Format> Format for Option<T> {
    fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.as_ref().map(Formatted).serialize(serializer)
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(|Formatted(value)| value))
    }
}

impl<T: Format> Format for Vec<T> {
    fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter().map(Formatted))
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::deserialize(deserializer)?.into_iter().map(|Formatted(value)| value).collect())
    }
}

impl<E: Format> Format for Result<(), E> {
    fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.as_ref().map_err(Formatted).serialize(serializer)
    }

    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Result::deserialize(deserializer)?.map_err(|Formatted(error)| error))
    }
}

/// Gives each type the format of a `#[serde(remote)]` definition, which borrows its fields.
macro_rules! remote_formats {
    ($($type:ty: $definition:ty,)+) => {$(
        impl Format for $type {
            fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                <$definition>::serialize(self, serializer)
            }

            fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <$definition>::deserialize(deserializer)
            }
        }
    )+};
}

remote_formats! {
    Vote: VoteFormat,
    Entry: EntryFormat,
    Payload: PayloadFormat,
    AppendRequest: AppendRequestFormat,
    VoteResponse: VoteResponseFormat,
    TransferError: TransferErrorFormat,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Vote")]
struct VoteFormat {
    #[serde(with = "self")]
    leader_id: LeaderId,
    committed: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Entry")]
struct EntryFormat {
    #[serde(with = "self")]
    log_id: LogId,
    #[serde(with = "self")]
    payload: Payload,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Payload")]
enum PayloadFormat {
    Blank,
    Normal(Request),
    Membership(#[serde(with = "self")] Membership),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "AppendRequest")]
struct AppendRequestFormat {
    #[serde(with = "self")]
    vote: Vote,
    #[serde(with = "self")]
    prev_log_id: Option<LogId>,
    #[serde(with = "self")]
    entries: Vec<Entry>,
    #[serde(with = "self")]
    leader_commit: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "VoteResponse")]
struct VoteResponseFormat {
    #[serde(with = "self")]
    vote: Vote,
    vote_granted: bool,
    #[serde(with = "self")]
    last_log_id: Option<LogId>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TransferError")]
enum TransferErrorFormat {
    VoteChanged {
        #[serde(with = "self")]
        expected: Vote,
        #[serde(with = "self")]
        actual: Vote,
    },
    LogNotFlushed {
        #[serde(with = "self")]
        expected: Option<LogId>,
        #[serde(with = "self")]
        actual: Option<LogId>,
    },
}

/// Encodes each type by converting it to its definition with `of`, and back with `restore`.
macro_rules! converted_formats {
    ($($type:ty: $definition:ty,)+) => {$(
        impl Format for $type {
            fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                <$definition>::of(self).serialize(serializer)
            }

            fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <$definition>::deserialize(deserializer)?.restore().map_err(D::Error::custom)
            }
        }
    )+};
}

converted_formats! {
    LeaderId: LeaderIdFormat,
    LogId: LogIdFormat,
    Membership: MembershipFormat,
    StoredMembership: StoredMembershipFormat,
    SnapshotMeta: SnapshotMetaFormat,
    TransferRequest: TransferRequestFormat,
}

/// The decoded value, or why the bytes do not describe a valid one.
type Restored<T> = Result<T, &'static str>;

#[derive(Serialize, Deserialize)]
struct LeaderIdFormat {
    term: u64,
    /// Always `Some`: decoding rejects `None`.
    voted_for: Option<ReplicaId>,
}

impl LeaderIdFormat {
    fn of(&LeaderId { term, voted_for }: &LeaderId) -> Self {
        LeaderIdFormat { term, voted_for: Some(voted_for) }
    }

    fn restore(self) -> Restored<LeaderId> {
        let voted_for = self.voted_for.ok_or("a vote names no member")?;
        Ok(LeaderId { term: self.term, voted_for })
    }
}

#[derive(Serialize, Deserialize)]
struct LogIdFormat {
    /// The term, which has only one leader.
    leader_id: u64,
    index: u64,
}

impl LogIdFormat {
    fn of(&LogId { leader_id, index }: &LogId) -> Self {
        LogIdFormat { leader_id: leader_id.term, index }
    }

    fn restore(self) -> Restored<LogId> {
        Ok(LogId::new_term_index(self.leader_id, self.index))
    }
}

#[derive(Serialize, Deserialize)]
struct MembershipFormat {
    /// The voters. There are two sets during a change.
    configs: Vec<BTreeSet<ReplicaId>>,
    nodes: BTreeMap<ReplicaId, Member>,
}

impl MembershipFormat {
    fn of(membership: &Membership) -> Self {
        MembershipFormat {
            configs: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }

    fn restore(self) -> Restored<Membership> {
        Membership::new(self.configs, self.nodes).map_err(|_| "a voter is not a member")
    }
}

#[derive(Serialize, Deserialize)]
struct StoredMembershipFormat {
    #[serde(with = "self")]
    log_id: Option<LogId>,
    membership: MembershipFormat,
}

impl StoredMembershipFormat {
    fn of(stored: &StoredMembership) -> Self {
        let membership = MembershipFormat::of(stored.membership());
        StoredMembershipFormat { log_id: *stored.log_id(), membership }
    }

    fn restore(self) -> Restored<StoredMembership> {
        Ok(StoredMembership::new(self.log_id, self.membership.restore()?))
    }
}

#[derive(Serialize, Deserialize)]
struct SnapshotMetaFormat {
    #[serde(with = "self")]
    last_log_id: Option<LogId>,
    last_membership: StoredMembershipFormat,
    /// Written empty, and ignored when read.
    snapshot_id: String,
}

impl SnapshotMetaFormat {
    fn of(SnapshotMeta { last_log_id, last_membership }: &SnapshotMeta) -> Self {
        SnapshotMetaFormat {
            last_log_id: *last_log_id,
            last_membership: StoredMembershipFormat::of(last_membership),
            snapshot_id: String::new(),
        }
    }

    fn restore(self) -> Restored<SnapshotMeta> {
        let last_membership = self.last_membership.restore()?;
        Ok(SnapshotMeta { last_log_id: self.last_log_id, last_membership })
    }
}

#[derive(Serialize, Deserialize)]
struct TransferRequestFormat {
    #[serde(with = "self")]
    from_leader: Vote,
    to_node_id: ReplicaId,
    #[serde(with = "self")]
    last_log_id: Option<LogId>,
}

impl TransferRequestFormat {
    fn of(request: &TransferRequest) -> Self {
        TransferRequestFormat {
            from_leader: *request.from_leader(),
            to_node_id: *request.to_node_id(),
            last_log_id: request.last_log_id().copied(),
        }
    }

    fn restore(self) -> Restored<TransferRequest> {
        Ok(TransferRequest::new(self.from_leader, self.to_node_id, self.last_log_id))
    }
}
