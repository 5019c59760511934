//! The messages between replicas. A `Message` carries a `Call`, and its response is a `Reply`. A
//! *nonce* is a random number that identifies a member's store, and a *generation* is a version of
//! that store, by which an outdated copy is detected. Section numbers (§) refer to the Raft paper,
//! unless they name the dissertation.
//!
//! A member's *profile* is its name and client URL, and it *publishes* that and its nonce through
//! the Raft log. A replica *participates* once it votes and acknowledges entries. Variants are sent
//! by their position, so their order must not change.

mod encoding;
mod raft_rpcs;
mod request;
mod size;

use std::collections::BTreeMap;

use bytes::Bytes;
use identity::generation::Generation;
use identity::{ClusterId, Nonce, Raise, ReplicaId};
use kv::v2::Indexed;
use kv::{Key, KeyResponse, LogPosition, RequestError, Submission};
use serde::{Deserialize, Serialize};

use crate::format;
use crate::types::command::Output;
use crate::types::generations::KnownGenerations;
use crate::types::{
    AppendRequest, Publication, Published, SnapshotMeta, StoredMembership, TransferError,
    TransferRequest, Vote, VoteResponse, spent_vote,
};

pub use raft_rpcs::{AppendResponse, VoteRequest};
pub use request::{LeadershipCall, PeerRequest, PeerResponse, TokenId};
pub use size::entry_bytes;

/// A request from one replica to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    /// The sender's cluster, or the cluster that it wants to join. `None` if it knows neither yet.
    pub cluster: Option<ClusterId>,
    /// What the receiver is asked to do.
    pub call: Call,
}

/// The kinds of requests between replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Appends entries (§5.3). Without any, it is a heartbeat.
    Append(#[serde(with = "format")] AppendRequest),
    /// Requests a vote (§5.2).
    Vote(VoteRequest),
    /// Requests a pre-vote (§9.6 of the dissertation).
    PreVote(VoteRequest),
    /// Announces a leadership transfer (§3.10 of the dissertation).
    TransferLeader(#[serde(with = "format")] TransferRequest),
    /// A chunk of a snapshot (§7).
    Snapshot(SnapshotChunk),
    /// For the leader: requests a read index (§6.4 of the dissertation).
    ReadIndex,
    /// For the leader: runs a command on one key.
    Submit {
        /// The key that the command reads or changes.
        key: Key,
        /// The command, and its request ID.
        submission: Submission,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// For the leader: changes the membership.
    Change {
        /// The member to add, remove or move.
        change: MemberChange,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// For the leader: records a member's nonce and profile in the log.
    Publish(Publication),
    /// Asks which cluster the receiver belongs to. Any caller gets a response.
    Identify,
    /// Asks to join. A member that was added and has no data sends it to any member.
    Join(Publication),
    /// Asks whether the sender, which hears no leader, is still a member. A follower with watchers
    /// also sends this call, so that for a while the leader sends it new entries without delay.
    Hello,
    /// Asks whether the receiver can call the sender and could lead. Voters send it periodically.
    Probe,
    /// Announces the generation of the sender's store, so that a stale copy is detected.
    Announce(Announcement),
    /// For the leader: raises the feature level, the v2 index, or the restore status.
    Raise {
        /// Which of the three to raise, and its new value.
        raise: Raise,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
    /// Any other request.
    Execute {
        /// A forwarded write, or a request to the receiver such as a step of a repair.
        #[serde(with = "encoding")]
        request: PeerRequest,
        /// How long the client still waits, in milliseconds.
        timeout_ms: u32,
    },
}

/// The message that a replica sends to the other members before it participates, and whenever its
/// store reaches a new generation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The durable generation of the sender's store.
    pub generation: Generation,
    /// The newest membership that the sender knows. The receiver responds with its own.
    #[serde(with = "format")]
    pub members: StoredMembership,
}

/// A replica's cluster and nonces: its response to [`Call::Identify`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The replica's cluster, if it knows it.
    pub cluster: Option<ClusterId>,
    /// The random number that identifies the replica's store.
    pub nonce: Nonce,
    /// The hash of its initial member list, or `None` if it joins a running cluster.
    pub started_with: Option<u64>,
    /// The initial members of its cluster and their nonces, if it is one of them.
    pub founders: BTreeMap<ReplicaId, Nonce>,
    /// The nonces of all members that it knows of.
    pub nonces: BTreeMap<ReplicaId, Nonce>,
}

/// A chunk of the bytes of a [`storage::SnapshotSource`]. The last chunk installs the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The term and ID of the leader that sends the snapshot.
    #[serde(with = "format")]
    pub vote: Vote,
    /// The snapshot's last entry and membership.
    #[serde(with = "format")]
    pub meta: SnapshotMeta,
    /// The chunk's offset in the file, in bytes.
    pub offset: u64,
    /// The chunk's contents.
    pub data: Bytes,
    /// The length of the file, in bytes.
    pub total_bytes: u64,
}

/// A membership change that an operator requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Adds a member, which votes once it has caught up.
    Add {
        /// The member's ID, which must never have been used.
        id: ReplicaId,
        /// The base URL of its peer listener.
        peer_url: String,
    },
    /// Removes a member permanently.
    Remove {
        /// The member's ID.
        id: ReplicaId,
    },
    /// Changes the address of a member, which must then be restarted there.
    Update {
        /// The member's ID.
        id: ReplicaId,
        /// The new base URL of its peer listener.
        peer_url: String,
    },
}

/// The outcome of a successful membership change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Changed {
    /// The change is committed.
    Done,
    /// The member was added as a learner. It will vote once it has caught up.
    Learner {
        /// Why it does not vote yet.
        why: String,
    },
}

/// Why a membership change failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// The change conflicts with the current membership.
    #[error("{0}")]
    Conflict(String),
    /// There is no such member.
    #[error("{0}")]
    NotFound(String),
    /// The change failed for another reason, or its outcome is unknown.
    #[error(transparent)]
    Refused(#[from] RequestError),
}

/// A member's response to a probe.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Probed {
    /// Whether the responder can call the prober.
    pub reaches_prober: bool,
    /// Whether the responder has two-way contact with a quorum, a working and trusted store, and
    /// space for entries. A full member counts as having space if compaction will free enough.
    pub is_eligible: bool,
    /// Whether the responder's disk or memory is full.
    pub is_full: bool,
}

impl Probed {
    /// Whether it could lead now.
    pub(crate) fn can_lead(self) -> bool {
        self.is_eligible && !self.is_full
    }
}

/// The response to a [`Call`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// Whether the follower accepted the entries or heartbeat of a [`Call::Append`].
    Appended(AppendResponse),
    /// Whether the receiver granted the vote requested by a [`Call::Vote`].
    Voted(#[serde(with = "format")] VoteResponse),
    /// Whether the receiver granted the pre-vote requested by a [`Call::PreVote`].
    PreVoted(#[serde(with = "format")] VoteResponse),
    /// Whether the receiver accepted a [`Call::TransferLeader`].
    Transferred(#[serde(with = "format")] Result<(), TransferError>),
    /// The receiver's progress after the chunk in a [`Call::Snapshot`].
    Snapshot(SnapshotReply),
    /// To [`Call::ReadIndex`]: the log position that the caller must apply before it reads.
    ReadIndex(LogPosition),
    /// The outcome of the command in a [`Call::Submit`].
    Submitted(Result<KeyResponse, RequestError>),
    /// The outcome of a [`Call::Change`] or a [`Call::Raise`].
    Changed(Result<Changed, ChangeError>),
    /// An acknowledgement without data, as for a [`Call::Hello`].
    Noted,
    /// Whether the nonce and profile in a [`Call::Publish`] were recorded.
    Published(Published),
    /// The receiver's cluster and nonces, in response to [`Call::Identify`].
    Identity(Identity),
    /// To [`Call::Join`]: whether the sender may start.
    Joined(Published),
    /// To any call but `Identify`: the receiver belongs to a different cluster than the sender, or
    /// to none yet. It did nothing.
    OtherCluster {
        /// The receiver's cluster.
        held: Option<ClusterId>,
    },
    /// To any call for the leader: the receiver is not the leader. It did nothing.
    NotLeader {
        /// The leader, if the receiver knows it.
        leader: Option<ReplicaId>,
    },
    /// To any call: the sender has been removed from the cluster.
    Removed,
    /// To any call: it was rejected for this reason.
    Refused(String),
    /// The receiver's connectivity and free space, in response to [`Call::Probe`].
    Probed(Probed),
    /// The receiver's known generations and membership, in response to [`Call::Announce`].
    Announced {
        /// The generations that the receiver knows, including its own. For the sender, this has the
        /// generation just announced, unless the receiver knew a later one.
        known: KnownGenerations,
        /// The newest membership that the receiver knows.
        #[serde(with = "format")]
        members: StoredMembership,
    },
    /// The outcome of the request in a [`Call::Execute`].
    Executed(Result<Box<Indexed<Output>>, RequestError>),
}

impl Reply {
    /// Replaces a vote for replica `own` that is in a later term than `own_term` by a spent vote in
    /// that term. The replica has never campaigned in such a term, so the vote was for a store that
    /// it has lost or that a copy has replaced. openraft would take the vote for its own: it would
    /// continue its campaign in the earlier term, or even lead the later term without an election.
    pub(crate) fn disown_vote(&mut self, own: ReplicaId, own_term: impl FnOnce() -> u64) {
        if let Reply::Voted(VoteResponse { vote, .. })
        | Reply::PreVoted(VoteResponse { vote, .. })
        | Reply::Appended(AppendResponse::HigherVote(vote))
        | Reply::Snapshot(
            SnapshotReply::Installed { vote } | SnapshotReply::HigherVote { vote },
        ) = self
            && vote.leader_id.voted_for == own
            && vote.leader_id.term > own_term()
        {
            *vote = spent_vote(vote.leader_id.term);
        }
    }
}

/// The response to a chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotReply {
    /// The receiver expects another chunk.
    Taken {
        /// The offset of that chunk, in bytes.
        next_offset: u64,
    },
    /// The snapshot is complete and installed.
    Installed {
        /// The vote of the receiver.
        #[serde(with = "format")]
        vote: Vote,
    },
    /// A newer leader is known.
    HigherVote {
        /// The receiver's vote, which is higher than the sender's.
        #[serde(with = "format")]
        vote: Vote,
    },
}

/// A class of calls. Each lane has its own link to a replica, so that none blocks another.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Lane {
    /// AppendEntries requests that replicate the log.
    Log,
    /// Heartbeats and votes: small and urgent.
    Control,
    /// Read indices, which wait for heartbeats.
    Read,
    /// Clients' commands on their way to the leader, which wait for entries.
    Forward,
    /// Membership changes, which may wait for a new member.
    Members,
    /// The chunks of snapshots, which are large and must not delay other calls.
    Snapshot,
}

impl Lane {
    /// Whether this lane's calls are safe to serve twice, so that a link may resend them and the
    /// simulator may duplicate them.
    pub fn may_repeat(self) -> bool {
        matches!(self, Lane::Log | Lane::Control | Lane::Read)
    }
}

impl Call {
    /// Whether it forwards the renewal of a lease or a TTL.
    pub fn is_renewal(&self) -> bool {
        matches!(self, Call::Execute { request: PeerRequest::Write { command, .. }, .. }
            if command.is_renewal())
    }

    /// Whether the call involves no vote or acknowledgement, so that a replica may send and serve
    /// it before it participates.
    pub(crate) fn is_preliminary(&self) -> bool {
        use Call::{Announce, Hello, Identify, Join, Probe};
        matches!(self, Identify | Join(_) | Hello | Probe | Announce(_))
            || matches!(self, Call::Execute { request: PeerRequest::Repair(_), .. })
    }
}

/// This replica is not the leader, and did nothing. The field is the leader, if one is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotLeader(pub Option<ReplicaId>);

impl From<NotLeader> for Reply {
    fn from(NotLeader(leader): NotLeader) -> Self {
        Reply::NotLeader { leader }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_vote_for_this_replica_in_a_term_that_it_has_not_reached_is_disowned() {
        let replies = |vote| {
            [
                Reply::Voted(VoteResponse::new(vote, None, false)),
                Reply::PreVoted(VoteResponse::new(vote, None, false)),
                Reply::Appended(AppendResponse::HigherVote(vote)),
                Reply::Snapshot(SnapshotReply::Installed { vote }),
                Reply::Snapshot(SnapshotReply::HigherVote { vote }),
            ]
        };
        // This is replica 1, in term 3.
        for (vote, expected) in [
            (Vote::new(4, 1), spent_vote(4)),
            (Vote::new_committed(9, 1), spent_vote(9)),
            (Vote::new(3, 1), Vote::new(3, 1)),
            (Vote::new_committed(3, 1), Vote::new_committed(3, 1)),
            (Vote::new_committed(9, 2), Vote::new_committed(9, 2)),
        ] {
            for (mut reply, expected) in replies(vote).into_iter().zip(replies(expected)) {
                reply.disown_vote(1, || 3);
                assert_eq!(format!("{reply:?}"), format!("{expected:?}"));
            }
        }
    }
}
