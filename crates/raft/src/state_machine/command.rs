//! The interface between Raft and the state machines that it replicates.
//!
//! Raft batches, forwards and orders [`Command`]s, and leaves their meaning to the state machines.
//! It inspects a command only to decide how to carry it: for example its size, the feature level it
//! needs, and whether it may use a full disk's reserve (`write/admission.rs`). The *feature level*
//! is a cluster-wide number that is raised once all members can use a release's new formats.
//!
//! A state machine is a pure crate that reaches its rows through traits, which `transaction`
//! implements for writes and `reading` for reads. It can rely on this:
//!
//! - A command may change many rows and clear ranges of any size. Readers and crashes see all
//!   of it or none.
//! - Every replica reports every change to its [`Observer`], in index order.
//! - A read reports an index at which its result was exactly the state.
//! - Snapshots and the state hash cover every row.
//!
//! Another machine adds variants here, takes a two-byte prefix in `rows`, and gets an arm in
//! `Application::execute` and, if a command frees space, in `write/admission.rs`.
//!
//! Some variants never enter the Raft log, and are messages between replicas. Add no more of those:
//! a new message belongs in an [envelope](crate::message::envelope).

use identity::{FeatureLevel, RestoreMark};
use kv::tree::Countdown;
use kv::v2::{Error, Event, Failure, Write};
use kv::{Key, Outcome, Submission};
use serde::{Deserialize, Serialize};

use super::receipts::{Receipts, WriteId};
use super::rows::TREE_LEVEL;
use crate::feature_levels::{
    AUTH_LEVEL, LEARNER_LEVEL, LEVEL_3, LEVEL_5, LEVEL_6, OVERSIZE_LEVEL, REPAIR_LEVEL,
};
use crate::membership::admission::MemberRequest;
use crate::message::envelope::{Envelope, PeerRequest};
use crate::repair::reports::{RepairCall, RepairReply};

/// The size that each write of a [`Command::Load`] counts for, besides its name and value.
const LOADED_BYTES: usize = 32;

/// A change to the replicated state. Variants are stored by position: add new ones at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Command {
    /// A command on one key.
    Submit(Key, Submission),
    /// A write of the v2 API.
    Write(Write),
    /// Expires a TTL, or records how much of it remains.
    CountDown(Countdown),
    /// A command of the v3 keyspace.
    V3(mvcc::Proposal),
    /// A batch of a restore: writes that store a node and have no request id.
    Load(Vec<Write>),
    /// A batch of a restore. It takes effect only while the restore named by `RestoreMark` runs.
    Restore(RestoreMark, RestoreBatch),
    /// A membership change on its way to the leader, which appends a membership entry instead.
    Members(MemberRequest),
    /// A write on its way to the leader, from a member that has checked the client against etcd's
    /// users. The leader appends the write itself.
    Authenticated(Box<UnsignedWrite>),
    /// A write of the v2 API that does not store the parent directories of its key.
    ImplicitWrite(Write),
    /// A step of a member's repair, or a comparison of states. It has an entry of its own.
    Repair(RepairCall),
    /// A forwarded write with its ID. The leader appends the write, and lists the ID in `Receipts`.
    Tracked(WriteId, Box<ClientWrite>),
    /// Ends an entry that has forwarded writes, and lists their IDs. It changes nothing.
    Receipts(Receipts),
    /// A message about who should lead, which predates `Envelope`. It never enters the Raft log.
    Leadership(LeadershipCall),
    /// A request to another replica. It never enters the Raft log.
    Envelope(Envelope),
}

/// A client's write inside `Command::Tracked`. Nesting a [`Command`] would make decoding recurse.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ClientWrite {
    /// A [`Command::Submit`], [`Command::Write`] or [`Command::ImplicitWrite`], without a login.
    Unsigned(UnsignedWrite),
    /// A write whose sender has checked the client's login, as in [`Command::Authenticated`].
    Authenticated(UnsignedWrite),
    /// A command of the v3 keyspace, as in [`Command::V3`].
    V3(mvcc::Proposal),
}

/// A message between voters about which of them should lead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LeadershipCall {
    /// For the leader: the sender has this priority.
    Priority(u32),
    /// For the leader's successor: an operator has chosen the receiver as leader of the given term.
    Pin(u64),
}

impl From<LeadershipCall> for PeerRequest {
    fn from(call: LeadershipCall) -> Self {
        match call {
            LeadershipCall::Priority(priority) => PeerRequest::Priority(priority),
            LeadershipCall::Pin(term) => PeerRequest::Pin(term),
        }
    }
}

/// A client's write that names no user. It cannot hold a [`Command`], whose decoding would recurse.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum UnsignedWrite {
    /// A command on one key, as in [`Command::Submit`].
    Submit(Key, Submission),
    /// A write of the v2 API, as in [`Command::Write`].
    Write(Write),
    /// A v2 write that does not store its parent directories, as in [`Command::ImplicitWrite`].
    ImplicitWrite(Write),
}

impl UnsignedWrite {
    fn is_renewal(&self) -> bool {
        matches!(self, Self::Write(write) | Self::ImplicitWrite(write) if write.is_renewal())
    }
}

impl From<UnsignedWrite> for Command {
    fn from(write: UnsignedWrite) -> Self {
        match write {
            UnsignedWrite::Submit(key, submission) => Command::Submit(key, submission),
            UnsignedWrite::Write(write) => Command::Write(write),
            UnsignedWrite::ImplicitWrite(write) => Command::ImplicitWrite(write),
        }
    }
}

/// The data that one command of a restore writes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RestoreBatch {
    /// Writes that each store one v2 key or directory, as in [`Command::Load`].
    Nodes(Vec<Write>),
    /// An import into the v3 keyspace.
    V3(mvcc::Proposal),
}

impl Command {
    /// Whether the command may take effect, given the restore status `mark`. While a restore blocks
    /// clients, no TTL or lease expires either, because clients could not renew it.
    pub(crate) fn is_admitted(&self, mark: RestoreMark) -> bool {
        match self {
            Command::Restore(run, _) => mark.admits(Some(*run)),
            _ if mark.admits(None) => true,
            Command::Repair(_) | Command::Receipts(_) => true,
            Command::Submit(_, submission) => submission.is_read(),
            Command::V3(proposal) if proposal.is_time() => true,
            // Recovery from a backup must be able to skip revisions even during a restore.
            Command::V3(proposal) => matches!(proposal.command(), Ok(mvcc::Command::Skip(_))),
            _ => false,
        }
    }

    /// Whether the receiver handles the command separately, instead of batching it with writes.
    pub(crate) fn is_peer_message(&self) -> bool {
        use Command::{Envelope, Leadership, Members, Repair};
        matches!(self, Members(_) | Repair(_) | Leadership(_) | Envelope(_))
    }

    /// The v2 write in this command, if there is one.
    pub(crate) fn as_write(&self) -> Option<&Write> {
        match self {
            Command::Write(write) | Command::ImplicitWrite(write) => Some(write),
            _ => None,
        }
    }

    /// Whether this is a restore batch that does not say which restore it belongs to.
    pub(crate) fn is_unmarked_batch(&self) -> bool {
        matches!(self, Command::Load(_))
            || matches!(self, Command::V3(it) if matches!(it.command(), Ok(mvcc::Command::Import(_))))
    }

    /// Whether this is a client's write that names no user, so the leader cannot check its login.
    pub(crate) fn is_unsigned_write(&self) -> bool {
        matches!(self, Command::Submit(..) | Command::Write(_) | Command::ImplicitWrite(_))
    }

    /// Wraps a write that names no user, to tell the leader that this member has checked the login.
    /// Other commands are returned unchanged.
    pub(crate) fn authenticated(self) -> Command {
        Command::Authenticated(Box::new(match self {
            Command::Submit(key, submission) => UnsignedWrite::Submit(key, submission),
            Command::Write(write) => UnsignedWrite::Write(write),
            Command::ImplicitWrite(write) => UnsignedWrite::ImplicitWrite(write),
            other => return other,
        }))
    }

    /// Whether this is a client's write that must take effect only once. Keep-alives may repeat.
    pub(crate) fn needs_id(&self) -> bool {
        self.is_unsigned_write()
            || matches!(self, Command::Authenticated(_) | Command::V3(_)) && !self.is_keep_alive()
    }

    /// Adds an ID to a command that [needs one](Command::needs_id).
    pub(crate) fn with_id(self, id: WriteId) -> Command {
        use ClientWrite::Unsigned;
        let write = match self {
            Command::Submit(key, submission) => Unsigned(UnsignedWrite::Submit(key, submission)),
            Command::Write(write) => Unsigned(UnsignedWrite::Write(write)),
            Command::ImplicitWrite(write) => Unsigned(UnsignedWrite::ImplicitWrite(write)),
            Command::Authenticated(write) => ClientWrite::Authenticated(*write),
            Command::V3(proposal) => ClientWrite::V3(proposal),
            other => unreachable!("{other:?} needs no ID"),
        };
        Command::Tracked(id, Box::new(write))
    }

    /// Undoes [`Command::with_id`].
    pub(crate) fn split_id(self) -> (Command, Option<WriteId>) {
        let Command::Tracked(id, write) = self else { return (self, None) };
        let command = match *write {
            ClientWrite::Unsigned(write) => write.into(),
            ClientWrite::Authenticated(write) => Command::Authenticated(Box::new(write)),
            ClientWrite::V3(proposal) => Command::V3(proposal),
        };
        (command, Some(id))
    }

    /// Whether it is a v3 command beyond etcd's default limits.
    pub(crate) fn is_oversized(&self) -> bool {
        self.as_v3().is_some_and(mvcc::Proposal::is_oversized)
    }

    /// Whether the command may create a v3 revision.
    pub(crate) fn may_add_revision(&self) -> bool {
        self.as_v3().is_some_and(|proposal| !proposal.is_renewal())
    }

    fn as_v3(&self) -> Option<&mvcc::Proposal> {
        match self {
            Command::V3(it) | Command::Restore(_, RestoreBatch::V3(it)) => Some(it),
            _ => None,
        }
    }

    /// The feature level that the cluster must have reached to store and apply this command.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        match self {
            Command::Submit(..) => FeatureLevel::BASE,
            _ if self.as_v3().is_some_and(|it| it.is_time() || it.is_floor()) => LEVEL_6,
            _ if self.is_oversized() => OVERSIZE_LEVEL,
            Command::Restore(..) => LEVEL_3,
            Command::V3(proposal) if proposal.needs_access_control() => AUTH_LEVEL,
            Command::Authenticated(_) => AUTH_LEVEL,
            Command::Members(_) => LEARNER_LEVEL,
            Command::Repair(_) => REPAIR_LEVEL,
            Command::Tracked(..) | Command::Receipts(_) | Command::Leadership(_) => LEVEL_5,
            Command::Envelope(_) => LEVEL_6,
            Command::ImplicitWrite(_) => LEVEL_3,
            Command::Write(_) | Command::CountDown(_) | Command::V3(_) | Command::Load(_) => {
                TREE_LEVEL
            }
        }
    }

    /// The maximum number of modified indices that the command uses up.
    pub(crate) fn max_changes(&self) -> u64 {
        match self {
            Command::Load(writes) | Command::Restore(_, RestoreBatch::Nodes(writes)) => {
                writes.len() as u64
            }
            Command::Receipts(_) => 0,
            _ => 2,
        }
    }

    /// The size of its names and values.
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            Command::Submit(key, submission) => key.as_str().len() + submission.size_bytes(),
            Command::Write(write) | Command::ImplicitWrite(write) => {
                write.name.len() + write.size_bytes()
            }
            Command::CountDown(countdown) => countdown.key.as_str().len(),
            // None of these enters the Raft log.
            Command::Members(_) | Command::Authenticated(_) => 0,
            Command::Tracked(..) | Command::Leadership(_) | Command::Envelope(_) => 0,
            Command::Repair(_) | Command::Receipts(_) => 0,
            Command::V3(proposal) | Command::Restore(_, RestoreBatch::V3(proposal)) => {
                proposal.size_bytes()
            }
            Command::Load(writes) | Command::Restore(_, RestoreBatch::Nodes(writes)) => {
                writes.iter().map(|it| LOADED_BYTES + it.name.len() + it.size_bytes()).sum()
            }
        }
    }

    /// Whether the command may store a value that it does not carry, and so write beyond its size.
    pub(crate) fn rewrites_value(&self) -> bool {
        let carries_it =
            |write: &Write| write.operation.compare().is_some_and(|it| it.value.is_some());
        self.as_write().is_some_and(|write| write.refresh && !carries_it(write))
            || matches!(self, Command::V3(proposal) if proposal.rewrites_value())
    }

    /// Whether it renews a v3 lease.
    pub(crate) fn is_keep_alive(&self) -> bool {
        matches!(self, Command::V3(proposal) if proposal.is_renewal())
    }

    /// Whether it renews a lease or a TTL. Renewals do not wait behind other commands.
    pub fn is_renewal(&self) -> bool {
        match self {
            Command::Write(write) | Command::ImplicitWrite(write) => write.is_renewal(),
            Command::Authenticated(write) => write.is_renewal(),
            Command::Tracked(_, write) => match &**write {
                ClientWrite::Unsigned(it) | ClientWrite::Authenticated(it) => it.is_renewal(),
                ClientWrite::V3(proposal) => proposal.is_renewal(),
            },
            _ => self.is_keep_alive(),
        }
    }
}

/// The result of a [`Command`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Output {
    /// The result of [`Command::Submit`].
    Submitted(Outcome),
    /// The result of [`Command::Write`] and [`Command::ImplicitWrite`].
    Written(Result<Event, Failure>),
    /// The result of [`Command::CountDown`].
    CountedDown,
    /// The result of [`Command::V3`].
    V3(Result<mvcc::Output, mvcc::Error>),
    /// The result of [`Command::Load`]: the errors of the rejected writes.
    Loaded(Vec<Error>),
    /// The command had no effect, because of this restore status. The leader reports an error.
    NotAdmitted(RestoreMark),
    /// The result of [`Command::Repair`].
    Repair(RepairReply),
    /// The empty result of [`Command::Receipts`], which changes nothing.
    Nothing,
    /// The encoded response to the request in a [`Command::Envelope`].
    Envelope(Envelope),
}

/// Receives the changes that a replica applies. It runs on the storage thread and must not wait.
pub trait Observer: Send + Sync {
    /// Reports v2 changes, in index order, once they have become readable.
    fn changed(&mut self, events: Vec<Event>);

    /// The changes up to `index` will not be reported: a snapshot or a raised index skipped them.
    fn skipped_to(&mut self, index: u64);

    /// The v2 index has jumped to `index`, as after a recovery. No change has the skipped indices.
    fn raised_to(&mut self, index: u64) {
        self.skipped_to(index);
    }

    /// Whether the next events must include the node's old state, even if that costs a disk read.
    fn needs_previous(&mut self) -> bool;
}

#[cfg(test)]
mod tests {
    use kv::v2::Operation;

    use super::*;

    #[test]
    fn an_authenticated_renewal_is_still_a_renewal_and_needs_its_feature_level() {
        let mut refresh = Write::new("k", Operation::Update, "".into());
        (refresh.refresh, refresh.ttl_seconds) = (true, Some(5));
        let plain = Command::Write(refresh);
        let marked = plain.clone().authenticated();
        assert!(plain.is_renewal() && marked.is_renewal());
        assert_eq!(marked.feature_level(), AUTH_LEVEL);
        assert!(
            matches!(marked, Command::Authenticated(write) if Command::from(*write.clone()) == plain)
        );
    }
}
