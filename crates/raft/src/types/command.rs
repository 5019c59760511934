//! The interface between Raft and the state machines that it replicates.
//!
//! Raft batches, forwards and orders [`LogCommand`]s, and leaves their meaning to the state
//! machines. It inspects a command only to decide how to carry it: for example its size, the
//! feature level it needs, and whether it may use a full disk's reserve (`capacity/cost.rs`).
//!
//! *v2* and *v3* are etcd's two APIs, and a *node* is a v2 key or directory. A *feature level* is
//! the version of the formats that all members understand. A *restore* loads a backup into a
//! running cluster. Unless it merges into the existing data, it blocks clients' writes meanwhile.
//! The cluster's `RestoreMark` says which restore blocks them, if any.

use identity::{FeatureLevel, RestoreMark};
use kv::tree::Countdown;
use kv::v2::{Error, Event, Failure, Write};
use kv::{Key, Outcome, Submission};
use serde::{Deserialize, Serialize};

use super::envelope::Envelope;
use super::receipts::Receipts;
use super::reports::{RepairCall, RepairReply};
use crate::feature_levels::{
    AUTH_LEVEL, LEVEL_3, LEVEL_5, LEVEL_6, OVERSIZE_LEVEL, REPAIR_LEVEL, TREE_LEVEL,
};

/// The size that each write of a [`LogCommand::Load`] counts for, besides its name and value.
const LOADED_BYTES: usize = 32;

/// A change to the replicated state, in the Raft log. `message/encoding.rs` has its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LogCommand {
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
    /// A write of the v2 API that does not store the parent directories of its key.
    ImplicitWrite(Write),
    /// A step of a member's repair, or a comparison of states. It has an entry of its own.
    Repair(RepairCall),
    /// Ends an entry that has forwarded writes, and lists their IDs. It changes nothing.
    Receipts(Receipts),
}

/// The data that one command of a restore writes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RestoreBatch {
    /// Writes that each store one v2 key or directory, as in [`LogCommand::Load`].
    Nodes(Vec<Write>),
    /// An import into the v3 keyspace.
    V3(mvcc::Proposal),
}

impl LogCommand {
    /// Whether the command may take effect, given the restore status `mark`. While a restore blocks
    /// clients, no TTL or lease expires either, because clients could not renew it.
    pub(crate) fn is_admitted(&self, mark: RestoreMark) -> bool {
        match self {
            LogCommand::Restore(run, _) => mark.admits(Some(*run)),
            // `admits(None)` means that no restore blocks clients.
            _ if mark.admits(None) => true,
            LogCommand::Repair(_) | LogCommand::Receipts(_) => true,
            LogCommand::Submit(_, submission) => submission.is_read(),
            LogCommand::V3(proposal) if proposal.is_time() => true,
            // Recovery from a backup must be able to skip revisions even during a restore.
            LogCommand::V3(proposal) => matches!(proposal.command(), Ok(mvcc::Command::Skip(_))),
            _ => false,
        }
    }

    /// The v2 write in this command, if there is one.
    pub(crate) fn as_write(&self) -> Option<&Write> {
        match self {
            LogCommand::Write(write) | LogCommand::ImplicitWrite(write) => Some(write),
            _ => None,
        }
    }

    /// Whether this is a restore batch that does not say which restore it belongs to.
    pub(crate) fn is_unmarked_batch(&self) -> bool {
        matches!(self, LogCommand::Load(_))
            || matches!(self, LogCommand::V3(it) if matches!(it.command(), Ok(mvcc::Command::Import(_))))
    }

    /// Whether this is a client's write that names no user, so the leader cannot check its login.
    pub(crate) fn is_unsigned_write(&self) -> bool {
        matches!(self, LogCommand::Submit(..) | LogCommand::Write(_) | LogCommand::ImplicitWrite(_))
    }

    /// Whether this write must take effect only once, so that a follower forwards it with a write
    /// ID. That covers the single-key and v2 writes, which are the unsigned ones, and all v3
    /// commands except keep-alives, which are harmless to repeat.
    pub(crate) fn needs_id(&self) -> bool {
        self.is_unsigned_write() || matches!(self, LogCommand::V3(_)) && !self.is_keep_alive()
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
            LogCommand::V3(it) | LogCommand::Restore(_, RestoreBatch::V3(it)) => Some(it),
            _ => None,
        }
    }

    /// The feature level that the cluster must have reached to store and apply this command. A v3
    /// command may match several arms, so its arms go from the highest level to the lowest.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        match self {
            LogCommand::Submit(..) => FeatureLevel::BASE,
            _ if self.as_v3().is_some_and(|it| it.is_time() || it.is_floor()) => LEVEL_6,
            _ if self.is_oversized() => OVERSIZE_LEVEL,
            LogCommand::Restore(..) => LEVEL_3,
            LogCommand::V3(proposal) if proposal.needs_access_control() => AUTH_LEVEL,
            LogCommand::Repair(_) => REPAIR_LEVEL,
            LogCommand::Receipts(_) => LEVEL_5,
            LogCommand::ImplicitWrite(_) => LEVEL_3,
            LogCommand::Write(_)
            | LogCommand::CountDown(_)
            | LogCommand::V3(_)
            | LogCommand::Load(_) => TREE_LEVEL,
        }
    }

    /// An upper bound on how far the command advances the v2 modified index.
    pub(crate) fn max_changes(&self) -> u64 {
        match self {
            LogCommand::Load(writes) | LogCommand::Restore(_, RestoreBatch::Nodes(writes)) => {
                writes.len() as u64
            }
            LogCommand::Receipts(_) => 0,
            // The worst case is a recursive delete of a directory and a key with the same name.
            _ => 2,
        }
    }

    /// The size of its names and values.
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            LogCommand::Submit(key, submission) => key.as_str().len() + submission.size_bytes(),
            LogCommand::Write(write) | LogCommand::ImplicitWrite(write) => {
                write.name.len() + write.size_bytes()
            }
            LogCommand::CountDown(countdown) => countdown.key.as_str().len(),
            LogCommand::Repair(_) | LogCommand::Receipts(_) => 0,
            LogCommand::V3(proposal) | LogCommand::Restore(_, RestoreBatch::V3(proposal)) => {
                proposal.size_bytes()
            }
            LogCommand::Load(writes) | LogCommand::Restore(_, RestoreBatch::Nodes(writes)) => {
                writes.iter().map(|it| LOADED_BYTES + it.name.len() + it.size_bytes()).sum()
            }
        }
    }

    /// Whether the command may store a value that it does not carry, and so write beyond its size.
    /// For example, a TTL refresh stores the key's current value again.
    pub(crate) fn rewrites_value(&self) -> bool {
        let carries_it =
            |write: &Write| write.operation.compare().is_some_and(|it| it.value.is_some());
        self.as_write().is_some_and(|write| write.refresh && !carries_it(write))
            || matches!(self, LogCommand::V3(proposal) if proposal.rewrites_value())
    }

    /// Whether it renews a v3 lease.
    pub(crate) fn is_keep_alive(&self) -> bool {
        matches!(self, LogCommand::V3(proposal) if proposal.is_renewal())
    }

    /// Whether it renews a lease or a TTL. Renewals do not wait behind other commands.
    pub fn is_renewal(&self) -> bool {
        self.as_write().is_some_and(Write::is_renewal) || self.is_keep_alive()
    }
}

/// The result of a [`LogCommand`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Output {
    /// The result of [`LogCommand::Submit`].
    Submitted(Outcome),
    /// The result of [`LogCommand::Write`] and [`LogCommand::ImplicitWrite`].
    Written(Result<Event, Failure>),
    /// The result of [`LogCommand::CountDown`].
    CountedDown,
    /// The result of [`LogCommand::V3`].
    V3(Result<mvcc::Output, mvcc::Error>),
    /// The result of [`LogCommand::Load`]: the errors of the rejected writes.
    Loaded(Vec<Error>),
    /// The command had no effect, because of this restore status. The leader reports an error.
    NotAdmitted(RestoreMark),
    /// The result of [`LogCommand::Repair`].
    Repair(RepairReply),
    /// The empty result of [`LogCommand::Receipts`], which changes nothing.
    Nothing,
    /// The response to another replica's request, in the opaque encoding of `envelope.rs`.
    Envelope(Envelope),
}
