//! What the parsers of all commands share: keywords, integers, and the reasons for a rejection. A
//! *word* is a command's name or one argument.

use crate::protocol::reply::{Reply, quoted};

/// When a command arrived.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) struct Time {
    pub unix_ms: i64,
    /// Whether an absolute deadline is written as such, or as the time that is left.
    pub keeps_deadlines: bool,
}

/// Why a command is rejected. The variants affect a transaction or script differently.
pub(crate) enum Rejection {
    /// Redis reports this error when the command runs, so the rest of a transaction still runs.
    Argument(Reply),
    /// Redis reports a wrong number of arguments when the command is queued.
    Arity(&'static str),
    /// Redis may accept the command, but this server does not. If it makes a transaction or a
    /// script fail, none of their writes apply.
    Unsupported(Reply),
    /// The command names a second key. Its whole transaction or script fails without any effect.
    SecondKey,
}

impl Rejection {
    pub fn argument(text: impl Into<String>) -> Rejection {
        Rejection::Argument(Reply::error(text))
    }

    pub fn unsupported(text: impl Into<String>) -> Rejection {
        Rejection::Unsupported(Reply::error(text))
    }

    pub fn subcommand(command: &str, word: &[u8], supported: &str) -> Rejection {
        let word = quoted(word);
        Rejection::unsupported(format!(
            "ERR unknown subcommand {word}. {command} supports {supported}"
        ))
    }

    pub fn into_reply(self) -> Reply {
        match self {
            Rejection::Argument(reply) | Rejection::Unsupported(reply) => reply,
            Rejection::Arity(name) => {
                Reply::error(format!("ERR wrong number of arguments for '{name}' command"))
            }
            Rejection::SecondKey => Reply::error(
                "ERR this server supports one key per command, script or transaction, and a \
                 script must declare its key; nothing was changed",
            ),
        }
    }
}

/// Whether a client's word equals a keyword, ignoring ASCII case.
pub(crate) fn is(word: &[u8], keyword: &str) -> bool {
    word.eq_ignore_ascii_case(keyword.as_bytes())
}

pub(crate) fn integer(word: &[u8]) -> Result<i64, Rejection> {
    parse_integer(word).ok_or_else(|| Rejection::Argument(not_an_integer()))
}

pub(crate) fn syntax_error() -> Rejection {
    Rejection::argument("ERR syntax error")
}

pub(super) const MAX_INTEGER_BYTES: usize = "-9223372036854775808".len();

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
