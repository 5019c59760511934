//! What replicas say to each other.

mod raft_rpcs;

use std::collections::BTreeMap;

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

use super::membership::generations::KnownGenerations;
use super::types::{
    AppendRequest, Entry, Publication, Published, SnapshotMeta, StoredMembership, TransferError,
    TransferRequest, Vote, VoteResponse, level_of,
};
use crate::format::{self, Formatted};
use crate::machine::command::{Command, Output};
use crate::machine::rows::TREE_LEVEL;
use identity::generation::Generation;
use identity::{ClusterId, FeatureLevel, Nonce, Raise, ReplicaId};
use kv::v2::Indexed;
use kv::{Answer, Key, LogPosition, Refusal, Submission};

#[doc(hidden)]
pub use raft_rpcs::{AppendResponse, VoteRequest};

/// What one replica sends to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The cluster of the sender, or the one that it wants to join; unknown to one
    /// that still asks for it.
    pub cluster: Option<ClusterId>,
    /// What it wants.
    pub call: Call,
}

/// What one replica wants of another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Append these entries (§5.3); without any it is a heartbeat.
    Append(#[serde(with = "format")] AppendRequest),
    /// Vote for me (§5.2).
    Vote(VoteRequest),
    /// Would you vote for me? (§9.6 of the dissertation)
    PreVote(VoteRequest),
    /// Take over from me (§3.10 of the dissertation).
    TransferLeader(#[serde(with = "format")] TransferRequest),
    /// A piece of a snapshot (§7).
    Snapshot(SnapshotChunk),
    /// Up to where must a read that starts now have been applied? (§6.4 of the
    /// dissertation) For the leader.
    ReadIndex,
    /// Run this command. For the leader.
    Submit {
        /// The key.
        key: Key,
        /// The command, and the name of the request.
        submission: Submission,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// Change the members. For the leader.
    Change {
        /// How.
        change: MemberChange,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// Note a member in the log. For the leader.
    Publish(Publication),
    /// What cluster are you of? Answered to every caller.
    Identify,
    /// Let me in. Asked of any member by one that was added and has no data.
    Join(Publication),
    /// Am I still a member? Asked by who hears of no leader. A follower with watchers sends it too,
    /// because a leader delays no entries to its sender for a while.
    Hello,
    /// Can you call me, and could you lead? One voter asks another, again and
    /// again.
    Probe,
    /// Here I am, with this data: is it all that I had?
    Announce(Announcement),
    /// Raise a cluster-wide number. For the leader.
    Raise {
        /// Which, and to what.
        raise: Raise,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// Run this command of a state machine. For the leader.
    Execute {
        /// The command.
        command: Command,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
}

/// What a replica tells the others before it takes part, and again whenever its
/// store has come to another generation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// That of its store, which is durable.
    pub generation: Generation,
    /// The newest members that it knows; the other answers with those that it knows.
    #[serde(with = "format")]
    pub members: StoredMembership,
}

/// Which cluster a replica is of, as it answers [`Call::Identify`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its cluster, if it knows it.
    pub cluster: Option<ClusterId>,
    /// Its nonce.
    pub nonce: Nonce,
    /// The digest of the members that it founds a cluster with; `None` when it
    /// joins one.
    pub started_with: Option<u64>,
    /// The founders of its cluster and their nonces, if it is one of them.
    pub founders: BTreeMap<ReplicaId, Nonce>,
    /// The nonces of all members that it knows of.
    pub nonces: BTreeMap<ReplicaId, Nonce>,
}

/// A piece of a snapshot, in the format of its file. The last one installs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The leader that sends it.
    #[serde(with = "format")]
    pub vote: Vote,
    /// What the snapshot holds.
    #[serde(with = "format")]
    pub meta: SnapshotMeta,
    /// Where in the file the piece belongs, in bytes.
    pub offset: u64,
    /// The piece.
    pub data: Bytes,
    /// How long the file is, in bytes.
    pub total_bytes: u64,
}

/// A change of members that an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Add a member; it votes when it has caught up.
    Add {
        /// Its id, never used before.
        id: ReplicaId,
        /// The base URL of its peer listener.
        peer_url: String,
    },
    /// Remove a member for good.
    Remove {
        /// Its id.
        id: ReplicaId,
    },
    /// Change the address of a member, which must then be restarted there.
    Update {
        /// Its id.
        id: ReplicaId,
        /// The new base URL of its peer listener.
        peer_url: String,
    },
}

/// How a change of members ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    /// It is committed.
    Done,
    /// The new member is added and does not vote yet; it will when it has
    /// caught up.
    Learner {
        /// What it waits for.
        why: String,
    },
}

/// Why members were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// It contradicts the members as they are.
    #[error("{0}")]
    Conflict(String),
    /// There is no such member.
    #[error("{0}")]
    NotFound(String),
    /// Something else kept it from being done, or from being known to be.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// What a member says of itself when it is probed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Probed {
    /// Whether it can call the prober.
    pub reaches_prober: bool,
    /// Whether it and a quorum can call one another, and it has space for entries. A member
    /// that is full counts as having space if compacting its store will free enough.
    pub is_eligible: bool,
    /// Whether its disk or its memory is full.
    pub is_full: bool,
}

impl Probed {
    /// Whether it could lead now.
    pub(crate) fn can_lead(self) -> bool {
        self.is_eligible && !self.is_full
    }
}

/// The answer to a [`Call`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// To [`Call::Append`].
    Appended(AppendResponse),
    /// To [`Call::Vote`].
    Voted(#[serde(with = "format")] VoteResponse),
    /// To [`Call::PreVote`].
    PreVoted(#[serde(with = "format")] VoteResponse),
    /// To [`Call::TransferLeader`].
    Transferred(#[serde(with = "format")] Result<(), TransferError>),
    /// To [`Call::Snapshot`].
    Snapshot(SnapshotReply),
    /// To [`Call::ReadIndex`]: the index that must have been applied.
    ReadIndex(LogPosition),
    /// To [`Call::Submit`].
    Submitted(Result<Answer, Refusal>),
    /// To [`Call::Change`] and [`Call::Raise`].
    Changed(Result<Changed, ChangeError>),
    /// To [`Call::Hello`].
    Noted,
    /// To [`Call::Publish`].
    Published(Published),
    /// To [`Call::Identify`].
    Identity(Identity),
    /// To [`Call::Join`]: whether the sender may begin.
    Joined(Published),
    /// To anything but a question for the cluster: this replica is of another
    /// one than the sender, or knows none yet. It did nothing.
    OtherCluster {
        /// Its cluster.
        held: Option<ClusterId>,
    },
    /// To whatever only the leader answers: somebody else is, as far as this
    /// replica knows. It did nothing.
    NotLeader {
        /// Who leads, if it knows.
        leader: Option<ReplicaId>,
    },
    /// To anything, when the sender was removed from the cluster.
    Removed,
    /// To anything: it was not served, and why.
    Refused(String),
    /// To [`Call::Probe`].
    Probed(Probed),
    /// To [`Call::Announce`].
    Announced {
        /// The generations that the replica knows, its own among them. That of the
        /// sender is the one that was announced, unless it knew a later one.
        known: KnownGenerations,
        /// The newest members that it knows.
        #[serde(with = "format")]
        members: StoredMembership,
    },
    /// To [`Call::Execute`].
    Executed(Result<Box<Indexed<Output>>, Refusal>),
}

/// The answer to a piece of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotReply {
    /// It is kept; the next piece begins here.
    Taken {
        /// In bytes.
        next_offset: u64,
    },
    /// It was the last one and the snapshot is installed.
    Installed {
        /// The vote of the receiver.
        #[serde(with = "format")]
        vote: Vote,
    },
    /// A newer leader is known.
    HigherVote {
        /// Its vote.
        #[serde(with = "format")]
        vote: Vote,
    },
}

/// What may not wait behind what: each lane to a replica is a link of its own.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Lane {
    /// Entries of the log.
    Log,
    /// Heartbeats and votes: small and urgent.
    Control,
    /// Read indices, which wait for heartbeats.
    Read,
    /// Clients' commands on their way to the leader, which wait for entries.
    Forward,
    /// Changes of members, which may wait for a new one.
    Members,
    /// Snapshots.
    Snapshot,
}

impl Lane {
    /// Whether its calls may be served twice. Links resend them, and the simulator copies them.
    #[doc(hidden)]
    pub fn may_repeat(self) -> bool {
        matches!(self, Lane::Log | Lane::Control | Lane::Read)
    }
}

/// What a message takes, in a batch as in memory: the length of its texts and
/// values, and for each number in it as much as the items take that small numbers
/// can make up.
struct Size(usize);

const NUMBER_BYTES: usize = 16;

impl Flavor for Size {
    type Output = usize;

    fn try_push(&mut self, _: u8) -> postcard::Result<()> {
        self.0 += NUMBER_BYTES;
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0 += NUMBER_BYTES + bytes.len();
        Ok(())
    }

    fn finalize(self) -> postcard::Result<usize> {
        Ok(self.0)
    }
}

fn size_bytes(message: &impl Serialize) -> usize {
    let size = postcard::serialize_with_flavor(message, Size(0));
    size.expect("messages have no parts that cannot be written")
}

/// No less than what an entry takes in a message, in bytes.
pub fn entry_bytes(entry: &Entry) -> usize {
    size_bytes(&Formatted(entry))
}

impl Call {
    /// No less than what the call takes in a batch, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_bytes(self)
    }

    /// The feature level that a release needs to serve it.
    pub fn feature_level(&self) -> FeatureLevel {
        match self {
            Call::Append(rpc) => rpc.entries.iter().map(level_of).max().unwrap_or_default(),
            Call::Raise { raise, .. } => raise.level(),
            Call::Execute { command, .. } => command.feature_level().max(TREE_LEVEL),
            Call::Change { change: MemberChange::Update { .. }, .. } => TREE_LEVEL,
            Call::Vote(_)
            | Call::PreVote(_)
            | Call::TransferLeader(_)
            | Call::Snapshot(_)
            | Call::ReadIndex
            | Call::Submit { .. }
            | Call::Change { .. }
            | Call::Publish(_)
            | Call::Identify
            | Call::Join(_)
            | Call::Hello
            | Call::Probe
            | Call::Announce(_) => FeatureLevel::BASE,
        }
    }

    /// Whether it promises and acknowledges nothing, so that a replica may ask and
    /// answer it before the others know it.
    pub fn is_preliminary(&self) -> bool {
        use Call::{Announce, Hello, Identify, Join, Probe};
        matches!(self, Identify | Join(_) | Hello | Probe | Announce(_))
            || matches!(self, Call::Execute { command: Command::Repair(_), .. })
    }
}

impl Reply {
    /// No less than what the reply takes in a batch, in bytes.
    pub fn size_bytes(&self) -> usize {
        size_bytes(self)
    }
}

/// Another replica leads, as far as this one knows, or nobody. Nothing was done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotLeader(pub Option<ReplicaId>);

impl From<NotLeader> for Reply {
    fn from(NotLeader(leader): NotLeader) -> Self {
        Reply::NotLeader { leader }
    }
}
