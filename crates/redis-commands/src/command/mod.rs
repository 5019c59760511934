//! Redis's commands on a single key: the effect of each on the key, and its reply.
//!
//! `syntax.rs` parses a `Command`, and `Command::apply` runs it on a `Draft`, a working copy of the
//! key that is committed later. The other methods classify a command before it runs, for
//! permissions, flow control and ordering.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

pub(crate) mod condition;
mod expiry;
pub mod glob;
pub(crate) mod handshake;
mod increment;
pub(crate) mod inspection;
pub(crate) mod scan;
pub(crate) mod syntax;
pub(crate) mod words;

use bytes::Bytes;
use identity::is_planted;

use self::condition::Condition;
use self::increment::Increment;
use self::words::MAX_INTEGER_BYTES;
use crate::execution::draft::{Draft, Expiry};
use crate::protocol::reply::Reply;

/// A validated command.
///
/// Its effect may depend on whether the key has a TTL, but not on the remaining time: the CASPaxos
/// proposer evaluates it without knowing that.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Command {
    /// A fixed reply that needs no key, such as for `PING` or an error that a transaction defers.
    Constant(Reply),
    Get,
    /// `GETRANGE`, with the first and the last offset. Negative offsets count from the end.
    GetRange(i64, i64),
    /// Reads the key and sets its expiry. Redis reports an invalid TTL only if the key exists.
    GetEx(Result<Expiry, Reply>),
    Type,
    Digest,
    /// `GRYADKA.TOKEN`: the fencing token of a lock, if the key still has its holder's value.
    Token(Bytes),
    /// `MGET`, with the number of times that its one key was named. `Exists` has the same count.
    MGet(usize),
    Exists(usize),
    Ttl {
        /// The unit of the reply: 1000 for `TTL`, and 1 for `PTTL`.
        unit_ms: u64,
    },
    Set {
        value: Bytes,
        condition: Condition,
        expiry: Expiry,
        returns: SetReply,
    },
    GetDel,
    Del,
    /// `DELEX` or `DELIFEQ`. Redis reports an invalid condition only if the key exists.
    DelIf(Result<Condition, Reply>),
    /// `INCR`, `DECR`, `INCRBY` or `DECRBY`, with the signed step.
    Add(i64),
    IncrEx(Increment),
    Expire {
        expiry: Expiry,
        /// Whether the key must have a TTL (`XX`) or must not (`NX`).
        if_expiring: Option<bool>,
    },
    Persist,
}

/// What a variant of `SET` returns: `OK` or null, 1 or 0 (as `SETNX` does), or the previous value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum SetReply {
    Status,
    Count,
    Previous,
}

/// The permissions that a command needs, or that a user has.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Access {
    pub read: bool,
    pub write: bool,
}

impl Access {
    pub(crate) const ALL: Access = Access { read: true, write: true };

    pub(crate) fn permits(self, needed: Access) -> bool {
        (self.read || !needed.read) && (self.write || !needed.write)
    }

    pub(crate) fn denied() -> Reply {
        Reply::error(
            "NOPERM this user has no permissions to access one of the keys used as arguments",
        )
    }
}

impl Command {
    pub(crate) fn access(&self) -> Access {
        use Command::*;
        let (read, write) = match self {
            Constant(_) => (false, false),
            Get | GetRange(..) | Type | MGet(_) | Exists(_) | Ttl { .. } => (true, false),
            Digest | Token(_) => (true, false),
            GetDel | GetEx(_) | DelIf(_) | Add(_) | IncrEx(_) => (true, true),
            Set { condition, returns, .. } => {
                (condition.reads_value() || *returns == SetReply::Previous, true)
            }
            Del | Expire { .. } | Persist => (false, true),
        };
        Access { read, write }
    }

    /// Whether the command's only possible change is to delete the key.
    pub(crate) fn is_deletion(&self) -> bool {
        use Command::*;
        match self {
            Expire { expiry, .. } | GetEx(Ok(expiry)) | Set { expiry, .. } => expiry.has_passed(),
            other => matches!(other, Del | DelIf(_) | GetDel),
        }
    }

    /// Whether the command may give an existing key a TTL. A key's first TTL may run even if it is
    /// late, so a late command of this kind is not canceled before its key has been read. `Missed`
    /// counts, although it deletes the key, because it was meant as a TTL.
    pub(crate) fn may_set_ttl(&self) -> bool {
        let expiry = match self {
            Command::Set { condition: Condition::Absent, .. } => return false,
            Command::Set { expiry, .. } | Command::Expire { expiry, .. } => expiry,
            Command::GetEx(Ok(expiry)) | Command::IncrEx(Increment { expiry, .. }) => expiry,
            _ => return false,
        };
        matches!(expiry, Expiry::After(1..) | Expiry::At { .. } | Expiry::Missed)
    }

    /// Whether the command is meant to set the TTL of an existing key, which may have one already.
    /// Apart from scripts, only such a write is tried ahead of its connection's earlier commands,
    /// in case it renews a lock. Unlike `may_set_ttl`, this excludes a `SET` that may create its
    /// key, an `EXPIRE` with `NX`, an increment, and a deadline that has passed.
    pub(crate) fn may_renew(&self) -> bool {
        let is_for_existing_key = match self {
            Command::Set { condition, .. } => condition.needs_key(),
            Command::IncrEx(_) => false,
            Command::Expire { if_expiring, .. } => *if_expiring != Some(false),
            _ => true,
        };
        is_for_existing_key && self.may_set_ttl() && !self.is_deletion()
    }

    /// Whether the command is `SET` with `IFEQ` or `IFDEQ` and a TTL. It replaces a lock's renewal
    /// script, so it is committed like one, with the priority of a renewal.
    pub(crate) fn is_conditional_renewal(&self) -> bool {
        matches!(self, Command::Set { condition: Condition::Equals(_), .. }) && self.may_renew()
    }

    pub(crate) fn returns_value(&self) -> bool {
        use Command::*;
        matches!(
            self,
            Get | GetRange(..)
                | GetEx(_)
                | MGet(_)
                | GetDel
                | Set { returns: SetReply::Previous, .. }
        )
    }

    pub(crate) fn value_bytes(&self) -> usize {
        match self {
            Command::Set { value, .. } => value.len(),
            Command::Add(_) | Command::IncrEx(_) => MAX_INTEGER_BYTES,
            _ => 0,
        }
    }

    /// The error with which the command cancels its whole script or transaction, if it does.
    ///
    /// A fencing token is the index of a committed write. A draft's changes have no index yet, and
    /// may come to share one with a later holder's.
    pub(crate) fn abort_on(&self, draft: &Draft) -> Option<Reply> {
        let is_early = matches!(self, Command::Token(_)) && draft.is_changed();
        (is_early && !is_planted!(TokenIgnoresEarlierWrites)).then(|| {
            Reply::error(
                "ERR GRYADKA.TOKEN cannot follow a write in the same script or transaction, so \
                 send it separately; nothing was changed",
            )
        })
    }

    pub fn apply(&self, draft: &mut Draft) -> Reply {
        let bulk = |value: Option<Bytes>| value.map_or(Reply::Null, Reply::Bulk);
        let count = |is_done: bool| Reply::Integer(is_done.into());
        let exists = draft.value().is_some();
        match self {
            Command::Constant(reply) => reply.clone(),
            Command::Get => bulk(draft.value().cloned()),
            Command::GetRange(first, last) => {
                Reply::Bulk(range(draft.value().cloned().unwrap_or_default(), *first, *last))
            }
            Command::GetEx(_) if !exists => Reply::Null,
            Command::GetEx(Err(error)) => error.clone(),
            Command::GetEx(Ok(expiry)) => {
                let value = draft.value().cloned();
                match expiry {
                    Expiry::Keep => {}
                    Expiry::Never if draft.ttl_ms().is_none() => {}
                    expiry => draft.set_expiry(*expiry),
                }
                bulk(value)
            }
            Command::Type => Reply::Status(if exists { "string" } else { "none" }.into()),
            Command::Digest => bulk(condition::digest(draft).map(Bytes::from)),
            Command::Token(value) => token(value, draft),
            Command::MGet(times) => Reply::Array(vec![bulk(draft.value().cloned()); *times]),
            Command::Exists(times) => Reply::Integer(if exists { *times as i64 } else { 0 }),
            Command::Ttl { unit_ms } => Reply::Integer(match draft.ttl_ms() {
                Some(ms) => {
                    (ms.saturating_add(unit_ms / 2) / unit_ms).try_into().unwrap_or(i64::MAX)
                }
                None if exists => -1,
                None => -2,
            }),
            Command::Set { value, condition, expiry, returns } => match condition.holds(draft) {
                Ok(is_done) => {
                    let reply = match returns {
                        SetReply::Status if is_done => Reply::OK,
                        SetReply::Status => Reply::Null,
                        SetReply::Count => count(is_done),
                        SetReply::Previous => bulk(draft.value().cloned()),
                    };
                    if is_done && (exists || !expiry.has_passed()) {
                        draft.replace(value.clone(), *expiry);
                    }
                    reply
                }
                Err(error) => error,
            },
            Command::GetDel => bulk(draft.delete()),
            Command::Del => count(draft.delete().is_some()),
            Command::DelIf(_) if !exists => count(false),
            Command::DelIf(Err(error)) => error.clone(),
            Command::DelIf(Ok(condition)) => match condition.holds(draft) {
                Ok(holds) => count(holds && draft.delete().is_some()),
                Err(error) => error,
            },
            Command::Add(step) => increment::add(*step, draft),
            Command::IncrEx(increment) => increment.apply(draft),
            Command::Expire { expiry, if_expiring } => {
                let is_expiring = draft.ttl_ms().is_some();
                let is_done = exists && if_expiring.is_none_or(|wanted| wanted == is_expiring);
                if is_done {
                    draft.set_expiry(*expiry);
                }
                count(is_done)
            }
            Command::Persist => {
                let is_done = draft.ttl_ms().is_some();
                if is_done {
                    draft.set_expiry(Expiry::Never);
                }
                count(is_done)
            }
        }
    }
}

/// The bytes that `GETRANGE` returns. Both offsets are inclusive.
fn range(value: Bytes, first: i64, last: i64) -> Bytes {
    let length = value.len() as i64;
    let offset = |at: i64| if at < 0 { (length + at).max(0) } else { at };
    let (start, end) = (offset(first), offset(last).min(length - 1));
    if start > end || (first < 0 && last < first) {
        return Bytes::new();
    }
    value.slice(start as usize..=end as usize)
}

fn token(value: &Bytes, draft: &Draft) -> Reply {
    if draft.value() != Some(value) {
        return Reply::Null;
    }
    let too_large = |_| Reply::error("ERR the key's index is too large for an integer reply");
    draft.written_index.try_into().map_or_else(too_large, Reply::Integer)
}
