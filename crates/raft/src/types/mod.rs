//! The types of the Raft log, and this crate's aliases for openraft's types. The submodules have
//! the values that entries, messages and the store share.
//!
//! A *feature level* is the version of the formats that all members understand. It lets a cluster
//! run mixed releases. *v2* is etcd's older API, which numbers each change with a *modified index*.
//! A bare § refers to the Raft paper, and "the dissertation" is Ongaro's.

pub mod admission;
pub mod command;
pub mod envelope;
pub mod generations;
pub mod receipts;
pub mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use derive_more::Display;
use identity::{FeatureLevel, Nonce, Raise, ReplicaId};
use kv::{Key, Outcome, Submission};
use openraft::async_runtime::Instant as _;
use openraft::type_config::alias;
use serde::{Deserialize, Serialize};

use self::admission::Admission;
use self::command::{LogCommand, Output};
use self::reports::Position;
use crate::feature_levels::{LEARNER_LEVEL, TREE_LEVEL};
use crate::support::runtime::Runtime;

/// The highest lower bound (*floor*) that may be set for future v2 indices. It leaves half of the
/// 2^53 integers that are exact in JSON.
pub const MAX_INDEX_FLOOR: u64 = 1 << 52;

openraft::declare_raft_types!(
    /// The type configuration for openraft.
    pub Types:
        D = Request,
        R = Response,
        NodeId = ReplicaId,
        Node = Member,
        // One leader per term, as in the paper (§5.2).
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = Runtime,
);

/// The term and index of a log entry.
pub type LogId = alias::LogIdOf<Types>;
/// A replica's vote: a term and a candidate.
pub type Vote = alias::VoteOf<Types>;
/// An entry of the log.
pub type Entry = alias::EntryOf<Types>;
/// A membership, and the log entry that established it.
pub type StoredMembership = alias::StoredMembershipOf<Types>;
/// A snapshot's last entry and membership.
pub type SnapshotMeta = alias::SnapshotMetaOf<Types>;
/// A term, and the member that leads it or campaigns in it.
pub type LeaderId = alias::LeaderIdOf<Types>;
/// The contents of an entry.
pub type Payload = alias::EntryPayloadOf<Types>;
/// The members, and which of them are voters.
pub type Membership = alias::MembershipOf<Types>;
/// A change of the [`Membership`].
pub type MembershipChange = alias::MembershipEditOf<Types>;
/// The state of a replica as openraft has last reported it.
pub type Metrics = openraft::RaftMetrics<Types>;
/// Entries for a follower (§5.3). Without any, it is a heartbeat.
pub type AppendRequest = openraft::raft::AppendEntriesRequest<Types>;
/// The outcome of an [`AppendRequest`].
pub type StreamAppendResult = Result<Option<LogId>, StreamAppendError>;
/// Why a follower has rejected an [`AppendRequest`].
pub type StreamAppendError = openraft::raft::StreamAppendError<Types>;
/// The response to a vote or a pre-vote.
pub type VoteResponse = openraft::raft::VoteResponse<Types>;
/// A leader's announcement of its successor (§3.10 of the dissertation).
pub type TransferRequest = openraft::raft::TransferLeaderRequest<Types>;
/// Why the successor does not take over.
pub type TransferError = openraft::raft::TransferLeaderError<Types>;
/// Reports that appended entries are durable.
pub type Flushed = openraft::storage::IOFlushed<Types>;
/// Passes the result of an applied entry to its proposer.
pub type Responder = openraft::storage::ApplyResponder<Types>;
/// Why a message to another replica has no response.
pub type SendError = openraft::error::RPCError<Types>;

/// A failure after which openraft waits before it tries again.
pub fn unreachable(why: &str) -> SendError {
    openraft::error::Unreachable::from_string(why).into()
}

/// The membership with these voters. `None` if a set is empty, or a voter is not a member.
pub fn membership_of(
    voters: Vec<BTreeSet<ReplicaId>>,
    members: BTreeMap<ReplicaId, Member>,
) -> Option<Membership> {
    let has_voters = voters.iter().all(|set| !set.is_empty());
    Membership::new(voters, members).ok().filter(|_| has_voters)
}

/// How long ago a moment in the [`Metrics`] was.
pub fn elapsed_since(moment: alias::SerdeInstantOf<Types>) -> Duration {
    moment.into_inner().elapsed()
}

/// A vote for no member. A replica that has it cannot vote for a candidate in that term.
pub fn spent_vote(term: u64) -> Vote {
    Vote::new(term, ReplicaId::MAX)
}

/// Converts a log ID to a `(term, index)` pair.
pub fn position_of(id: LogId) -> Position {
    (**id.committed_leader_id(), id.index)
}

/// A member of the cluster as the log knows it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Display, Serialize, Deserialize)]
#[display("{peer_url}")]
pub struct Member {
    /// The base URL of its peer listener, such as `http://10.0.0.1:12379`.
    pub peer_url: String,
    /// For an initial member, the random number that identifies its store. For an added member,
    /// this field may encode [`Member::admission`] instead.
    pub nonce: Option<Nonce>,
}

impl Member {
    /// A member that is added to a running cluster.
    pub fn new(peer_url: String, admission: Admission) -> Member {
        Member { peer_url, nonce: admission.to_nonce() }
    }

    /// Whether the member was added as a voter, or as a learner that is or is not promoted
    /// automatically. This is ignored once it votes.
    pub fn admission(&self) -> Admission {
        Admission::from_nonce(self.nonce)
    }

    /// Its nonce, if it is an initial member.
    pub(crate) fn founder_nonce(&self) -> Option<Nonce> {
        self.nonce.filter(|_| self.admission() == Admission::Automatic)
    }

    /// Whether a URL has this member's host and port. The scheme is ignored: nodes that have
    /// certificates use TLS, whichever scheme a member was added with.
    pub fn is_at(&self, url: &str) -> bool {
        let authority = |url: &str| {
            os::address::Address::parse(url).map_or_else(|| url.to_owned(), |url| url.authority())
        };
        authority(&self.peer_url) == authority(url)
    }
}

/// The contents of a log entry, other than a membership change.
#[derive(Clone, PartialEq, Eq, Debug, Display, Serialize, Deserialize)]
pub enum Request {
    /// Clients' commands on single keys, in order.
    #[display("{} commands", _0.len())]
    Submit(Vec<(Key, Submission)>),
    /// A starting member's nonce, name and client URLs.
    #[display("the profile of {}", _0.id)]
    Publish(Publication),
    /// Raises the feature level, the lower bound on future v2 indices, or the restore status.
    Raise(Raise),
    /// Commands of any state machine, in order.
    #[display("{} commands", _0.len())]
    Execute(Vec<LogCommand>),
}

impl Request {
    /// Wraps commands in the `Request` variant that needs the lowest feature level.
    pub(crate) fn of(commands: Vec<LogCommand>) -> Self {
        if !commands.iter().all(|command| matches!(command, LogCommand::Submit(..))) {
            return Request::Execute(commands);
        }
        let submissions = commands.into_iter().filter_map(|command| match command {
            LogCommand::Submit(key, submission) => Some((key, submission)),
            _ => None,
        });
        Request::Submit(submissions.collect())
    }
}

/// The feature level that a release needs to store and apply an entry.
pub fn level_of(entry: &Entry) -> FeatureLevel {
    let request = match &entry.payload {
        Payload::Normal(request) => request,
        Payload::Membership(members)
            if members.nodes().any(|(_, it)| it.admission() != Admission::Automatic) =>
        {
            return LEARNER_LEVEL;
        }
        _ => return FeatureLevel::BASE,
    };
    match request {
        Request::Submit(_) | Request::Publish(_) => FeatureLevel::BASE,
        Request::Raise(raise) => raise.level(),
        Request::Execute(commands) => {
            commands.iter().map(LogCommand::feature_level).fold(TREE_LEVEL, Ord::max)
        }
    }
}

/// The result of applying an entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Response {
    /// For each command, its outcome and the modified index of the latest change once it has run.
    Applied(Vec<(Outcome, u64)>),
    /// The outcome of a publication.
    Published(Published),
    /// The entry carried no request.
    Nothing,
    /// For each command, its output and the modified index of the latest change once it has run.
    Executed(Vec<(Output, u64)>),
}

/// The data that a member records about itself in the log when it starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The ID of the member that this record describes.
    pub id: ReplicaId,
    /// A random number that was generated with its store. It changes if the member loses its data.
    pub nonce: Nonce,
    /// Its name and client URLs.
    pub profile: Profile,
}

/// A member's name and client URLs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Profile {
    /// The node's name.
    pub name: String,
    /// The base URLs of its client listeners, separated by commas. It is empty if there are none.
    pub client_url: String,
}

impl Profile {
    /// The URLs at which clients reach it.
    pub fn client_urls(&self) -> impl Iterator<Item = &str> {
        self.client_url.split(',').filter(|url| !url.is_empty())
    }
}

/// The outcome of a [`Publication`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Published {
    /// The publication was recorded.
    Noted,
    /// There is no such member.
    NotMember,
    /// The cluster knows the member by another nonce, so the member has lost or replaced its store.
    OtherNonce,
}

#[cfg(test)]
mod tests {
    use kv::{Command, RequestId};
    use storage::{decode, encode};

    use super::*;
    use crate::format::{Formatted, decode_entry};

    /// Running members have these bytes on disk. If the format changes, add a feature level.
    #[test]
    fn entries_are_stored_as_they_were() {
        let key = Key::try_from("k").unwrap();
        let request_id = RequestId::try_from("c:1").ok();
        let commands = vec![
            (key.clone(), Command::Set("v".into()).into()),
            (key, Submission::new(Command::Delete, request_id)),
        ];
        let payload = Payload::Normal(Request::Submit(commands));
        let entry = Entry { log_id: LogId::new_term_index(3, 300), payload };
        let bytes = encode(&Formatted(&entry));
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0303ac02010002016b01017600016b050103633a31");
        assert_eq!(decode_entry(&bytes), Ok(entry));
    }

    #[test]
    fn an_admission_is_stored_with_its_member_and_needs_its_feature_level() {
        for (admission, hex, level) in [
            (Admission::Automatic, "03017500", FeatureLevel::BASE),
            (Admission::Voter, "03017501f2cad1fbe60e", LEARNER_LEVEL),
            (Admission::Learner, "03017501f2cab99397ac9936", LEARNER_LEVEL),
        ] {
            let bytes = encode(&Member::new("u".into(), admission));
            assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), hex);
            let member: Member = decode(&bytes).unwrap();
            assert_eq!((member.admission(), member.founder_nonce()), (admission, None));
            let nodes = BTreeMap::from([(1, Member::default()), (2, member)]);
            let members = Membership::new(vec![[1].into()], nodes).unwrap();
            let payload = Payload::Membership(members);
            assert_eq!(level_of(&Entry { log_id: LogId::new_term_index(1, 1), payload }), level);
        }
    }
}
