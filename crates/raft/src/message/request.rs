//! What a replica asks of another, besides Raft's own RPCs.
//!
//! To add a request, put its variant after the last one that travels in an [`Envelope`], give it an
//! arm in `Replica::serve_request`, and send it with `OwnPeers::request`. [`Call`](crate::Call) and
//! [`Reply`](crate::Reply) get no new variant, because a member that cannot decode one rejects its
//! whole batch.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::types::admission::MemberRequest;
use crate::types::command::LogCommand;
use crate::types::envelope::Envelope;
use crate::types::receipts::WriteId;
use crate::types::reports::RepairCall;

/// Half of a token's signature, which identifies the token, but cannot be used in its place.
pub type TokenId = [u8; 16];

/// A request to another replica. The first variants travel in an [`Envelope`], by position. Those
/// that serde skips predate envelopes, and `encoding.rs` has their bytes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PeerRequest {
    /// For the leader: the sender has this priority.
    Priority(u32),
    /// For the leader's successor: an operator has chosen the receiver as leader of the given term.
    Pin(u64),
    /// For the leader: the sender's priority, and how many voters it lacks two-way contact with.
    Standing {
        /// The sender's leadership priority.
        priority: u32,
        /// The number of those voters.
        unreached: u32,
    },
    /// For the leader: stop appending the sender's writes with IDs up to this one.
    Revoke(WriteId),
    /// For a follower: try to call the leader, who wants to know if lease renewals can reach it.
    CallBack,
    /// For a follower: restart the timers of all leases and TTLs, as clients could not renew them.
    RestartCountdowns,
    /// For any member: the sender has served these login tokens, this long ago.
    TokenUses(Vec<(TokenId, Duration)>),
    /// For any member: how long ago was this login token last used?
    TokenAge(TokenId),
    /// For the leader: append a command to the Raft log.
    #[serde(skip)]
    Write {
        /// The command to append.
        command: LogCommand,
        /// The ID that the entry's receipts list for it. Only a client's write has one.
        id: Option<WriteId>,
        /// Whether the write names no user, and the sender has checked the client's login.
        is_authenticated: bool,
    },
    /// For the leader: change the membership.
    #[serde(skip)]
    Members(MemberRequest),
    /// A step of a member's repair, or a comparison of states.
    #[serde(skip)]
    Repair(RepairCall),
    /// The older form of `Priority` and `Pin`.
    #[serde(skip)]
    Leadership(LeadershipCall),
    /// An envelope that this release cannot open.
    #[serde(skip)]
    Unknown(Envelope),
}

impl From<LogCommand> for PeerRequest {
    fn from(command: LogCommand) -> Self {
        PeerRequest::Write { command, id: None, is_authenticated: false }
    }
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
    /// The time since the token's last use, if the receiver knows of one.
    TokenAge(Option<Duration>),
}

/// A message between voters about which of them should lead, at feature level 5.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LeadershipCall {
    /// As [`PeerRequest::Priority`].
    Priority(u32),
    /// As [`PeerRequest::Pin`].
    Pin(u64),
}
