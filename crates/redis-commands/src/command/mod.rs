//! Redis's commands on a single key: the effect of each on the key, and its reply.
//!
//! `syntax.rs` parses a `Command`, and `Command::apply` runs it on a `Draft`, a working copy of the
//! key that is committed later. The other methods classify a command before it runs, for
//! permissions, flow control and ordering.

pub mod glob;
pub(crate) mod handshake;
pub(crate) mod inspection;
pub(crate) mod scan;
pub(crate) mod syntax;

use bytes::Bytes;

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
    /// `MGET`, with the number of times that its one key was named. `Exists` has the same count.
    MGet(usize),
    Exists(usize),
    Ttl {
        /// The unit of the reply: 1000 for `TTL`, and 1 for `PTTL`.
        unit_ms: u64,
    },
    Set {
        value: Bytes,
        /// Whether the key must exist (`XX`) or must not (`NX`).
        if_exists: Option<bool>,
        expiry: Expiry,
        returns: SetReply,
    },
    GetDel,
    Del,
    /// `INCR`, `DECR`, `INCRBY` or `DECRBY`, with the signed step.
    Add(i64),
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
            Set { returns: SetReply::Previous, .. } | GetDel | GetEx(_) | Add(_) => (true, true),
            Set { .. } | Del | Expire { .. } | Persist => (false, true),
        };
        Access { read, write }
    }

    /// Whether the command's only possible change is to delete the key.
    pub(crate) fn is_deletion(&self) -> bool {
        use Command::*;
        match self {
            Expire { expiry, .. } | GetEx(Ok(expiry)) | Set { expiry, .. } => expiry.has_passed(),
            other => matches!(other, Del | GetDel),
        }
    }

    /// Whether the command may give an existing key a TTL. A key's first TTL may run even if it is
    /// late, so a late command of this kind is not canceled before its key has been read. `Missed`
    /// counts, although it deletes the key, because it was meant as a TTL.
    pub(crate) fn may_set_ttl(&self) -> bool {
        let expiry = match self {
            Command::Set { if_exists: Some(false), .. } => return false,
            Command::Set { expiry, .. } | Command::Expire { expiry, .. } => expiry,
            Command::GetEx(Ok(expiry)) => expiry,
            _ => return false,
        };
        matches!(expiry, Expiry::After(1..) | Expiry::At { .. } | Expiry::Missed)
    }

    /// Whether the command is meant to set the TTL of an existing key, which may have one already.
    /// Apart from scripts, only such a write is tried ahead of its connection's earlier commands,
    /// in case it renews a lock. Unlike `may_set_ttl`, this excludes a `SET` without `XX`, an
    /// `EXPIRE` with `NX`, and a deadline that has passed.
    pub(crate) fn may_renew(&self) -> bool {
        let is_for_existing_key = match self {
            Command::Set { if_exists, .. } => *if_exists == Some(true),
            Command::Expire { if_expiring, .. } => *if_expiring != Some(false),
            _ => true,
        };
        is_for_existing_key && self.may_set_ttl() && !self.is_deletion()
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
            Command::Add(_) => MAX_INTEGER_BYTES,
            _ => 0,
        }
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
            Command::MGet(times) => Reply::Array(vec![bulk(draft.value().cloned()); *times]),
            Command::Exists(times) => Reply::Integer(if exists { *times as i64 } else { 0 }),
            Command::Ttl { unit_ms } => Reply::Integer(match draft.ttl_ms() {
                Some(ms) => {
                    (ms.saturating_add(unit_ms / 2) / unit_ms).try_into().unwrap_or(i64::MAX)
                }
                None if exists => -1,
                None => -2,
            }),
            Command::Set { value, if_exists, expiry, returns } => {
                let is_done = if_exists.is_none_or(|wanted| wanted == exists);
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
            Command::GetDel => bulk(draft.delete()),
            Command::Del => count(draft.delete().is_some()),
            Command::Add(step) => add(*step, draft),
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

fn add(step: i64, draft: &mut Draft) -> Reply {
    let Some(number) = draft.value().map_or(Some(0), |value| parse_integer(value)) else {
        return not_an_integer();
    };
    let Some(sum) = number.checked_add(step) else {
        return Reply::error("ERR increment or decrement would overflow");
    };
    draft.set_count(sum);
    Reply::Integer(sum)
}

const MAX_INTEGER_BYTES: usize = "-9223372036854775808".len();

/// Parses an integer. Like Redis, it accepts only the canonical form: not `+1`, `01` or `-0`.
pub(crate) fn parse_integer(text: &[u8]) -> Option<i64> {
    let is_canonical = matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    if !is_canonical || text.len() > MAX_INTEGER_BYTES {
        return None;
    }
    str::from_utf8(text).ok()?.parse().ok()
}

pub(crate) fn not_an_integer() -> Reply {
    Reply::error("ERR value is not an integer or out of range")
}
