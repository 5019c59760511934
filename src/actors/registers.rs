//! The states and writes of single CASPaxos registers, as the Redis API uses them.

use std::time::Duration;

use bytes::Bytes;

use crate::caspaxos::{ChangeFunction, Leases, Lifetime};
use crate::kv::v2::Ttl;
use crate::kv::{Command, Compare, Outcome, Record};

/// What a register holds at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RegisterState {
    /// `None` if the key is absent.
    pub value: Option<Bytes>,
    /// The index of the last change. It never repeats, even across deletion and collection.
    pub index: u64,
    /// The countdown of this node, which may overstate. It is at least 1, because an overdue key
    /// exists until its expiry commits.
    pub ttl_ms: Option<u64>,
}

impl RegisterState {
    /// The states before and after a command.
    pub(super) fn around(outcome: Outcome, leases: &Leases) -> (RegisterState, RegisterState) {
        let state = |record: Record, ttl: Option<Ttl>| RegisterState {
            value: record.value,
            index: record.modified_index,
            ttl_ms: ttl.map(|ttl| ttl.remaining_ms),
        };
        (
            state(outcome.before, leases.remaining_before),
            state(outcome.after, leases.remaining_after),
        )
    }
}

/// When a write applies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RegisterCondition {
    Always,
    Absent,
    /// The key exists and has this index.
    Index(u64),
}

/// When a key expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RegisterTtl {
    pub ms: u64,
    /// In milliseconds since 1970, if the client gave an absolute time.
    pub deadline_ms: Option<u64>,
}

impl RegisterTtl {
    pub fn relative(ms: u64) -> RegisterTtl {
        RegisterTtl { ms, deadline_ms: None }
    }

    fn lifetime(self, is_refresh: bool) -> Lifetime {
        let ttl = Duration::from_millis(self.ms);
        match self.deadline_ms {
            Some(unix_ms) => Lifetime::Deadline { ttl, unix_ms, is_refresh },
            None if is_refresh => Lifetime::Refresh(ttl),
            None => Lifetime::Ttl(ttl),
        }
    }
}

/// The TTL that a write leaves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RegisterLifetime {
    Permanent,
    Ttl(RegisterTtl),
    /// The running countdown, if there is one.
    Keep,
}

/// A change of a register.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RegisterWrite {
    Set(Bytes, RegisterLifetime),
    /// Gives an existing key this TTL and keeps its value, like a v2 refresh.
    Renew(RegisterTtl),
    Delete,
    /// Gives an absent key a new index, as if it had been created and deleted.
    Tombstone,
}

impl RegisterWrite {
    pub(super) fn value_bytes(&self) -> usize {
        match self {
            RegisterWrite::Set(value, _) => value.len(),
            RegisterWrite::Renew(_) | RegisterWrite::Delete | RegisterWrite::Tombstone => 0,
        }
    }

    /// The command that makes this write under a condition.
    pub(super) fn into_command(self, condition: RegisterCondition) -> (Command, Lifetime) {
        use RegisterCondition::{Absent, Always, Index};
        let lifetime = match self {
            RegisterWrite::Set(_, RegisterLifetime::Ttl(ttl)) => ttl.lifetime(false),
            RegisterWrite::Set(_, RegisterLifetime::Keep) => Lifetime::Keep,
            RegisterWrite::Renew(ttl) if condition != Absent => ttl.lifetime(true),
            RegisterWrite::Tombstone if condition == Always => Lifetime::Transient,
            _ => Lifetime::Permanent,
        };
        let at = |index| Compare { value: None, index: Some(index) };
        let command = match (self, condition) {
            (RegisterWrite::Set(value, _), Always) => Command::Set(value),
            (RegisterWrite::Set(value, _), Absent) => Command::Create(value),
            (RegisterWrite::Set(value, _), Index(index)) => {
                Command::CompareAndSwap(at(index), value)
            }
            (RegisterWrite::Renew(_), Always) => Command::Update(Bytes::new()),
            (RegisterWrite::Renew(_), Index(index)) => {
                Command::CompareAndSwap(at(index), Bytes::new())
            }
            (RegisterWrite::Delete | RegisterWrite::Tombstone, Always) => Command::Delete,
            (RegisterWrite::Tombstone, Absent | Index(_)) => {
                unreachable!("only a change function writes a tombstone")
            }
            (RegisterWrite::Delete, Index(index)) => Command::CompareAndDelete(at(index)),
            // Neither changes an absent key.
            (RegisterWrite::Renew(_) | RegisterWrite::Delete, Absent) => Command::Get,
        };
        (command, lifetime)
    }
}

/// The definite result of a conditional write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RegisterOutcome {
    Done {
        before: RegisterState,
        after: RegisterState,
    },
    /// The write took no effect. The state is the result of a linearizable read.
    Conflict(RegisterState),
}

/// What a proposer is asked to do with a register.
pub(crate) enum RegisterOperation {
    Command(Command, Lifetime),
    Function(ChangeFunction),
}
