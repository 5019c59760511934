//! The conditions of `SET`, `DELEX` and `DELIFEQ`. A *digest* is the XXH3 hash of a value, which a
//! client can send in place of a long value.

use bytes::Bytes;

use crate::command::words::is;
use crate::execution::draft::Draft;
use crate::protocol::reply::Reply;

const DIGEST_DIGITS: usize = 16;

/// What must be true of a key for a write to apply.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Condition {
    Always,
    /// `NX`.
    Absent,
    /// `XX`.
    Present,
    /// `IFEQ` or `IFDEQ`.
    Equals(Expected),
    /// `IFNE` or `IFDNE`. An absent key differs from every value.
    Differs(Expected),
}

/// What a condition compares the key's value with.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Expected {
    Value(Bytes),
    /// The text that the client sent. Redis checks its length only if the key exists.
    Digest(Bytes),
}

impl Condition {
    /// Parses a condition on the value, or returns `None` if `keyword` does not name one.
    pub fn on_value(keyword: &[u8], operand: &Bytes) -> Option<Condition> {
        let operand = operand.clone();
        Some(match keyword {
            _ if is(keyword, "ifeq") => Condition::Equals(Expected::Value(operand)),
            _ if is(keyword, "ifne") => Condition::Differs(Expected::Value(operand)),
            _ if is(keyword, "ifdeq") => Condition::Equals(Expected::Digest(operand)),
            _ if is(keyword, "ifdne") => Condition::Differs(Expected::Digest(operand)),
            _ => return None,
        })
    }

    /// Whether the outcome reveals something about the value, so that the user must be allowed to
    /// read it.
    pub fn reads_value(&self) -> bool {
        matches!(self, Condition::Equals(_) | Condition::Differs(_))
    }

    /// Whether only an existing key can meet the condition.
    pub fn needs_key(&self) -> bool {
        matches!(self, Condition::Present | Condition::Equals(_))
    }

    pub fn holds(&self, draft: &mut Draft) -> Result<bool, Reply> {
        Ok(match self {
            Condition::Always => true,
            Condition::Absent => draft.value().is_none(),
            Condition::Present => draft.value().is_some(),
            Condition::Equals(expected) => expected.matches(draft)?,
            Condition::Differs(expected) => !expected.matches(draft)?,
        })
    }
}

impl Expected {
    fn matches(&self, draft: &mut Draft) -> Result<bool, Reply> {
        match self {
            Expected::Value(value) => Ok(draft.value() == Some(value)),
            Expected::Digest(text) => match digest(draft) {
                Some(_) if text.len() != DIGEST_DIGITS => Err(Reply::error(format!(
                    "ERR must be exactly {DIGEST_DIGITS} hexadecimal characters"
                ))),
                digest => Ok(digest.is_some_and(|digest| is(text, &digest))),
            },
        }
    }
}

/// The digest of the key's value as `DIGEST` returns it, or `None` if the key is absent.
pub(super) fn digest(draft: &mut Draft) -> Option<String> {
    draft.hash().map(|hash| format!("{hash:0DIGEST_DIGITS$x}"))
}
