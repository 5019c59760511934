//! Parses the commands that connections, transactions and scripts have in common. A *word* is a
//! command's name or one argument. `identify` checks the name and the number of words, and `parse`
//! builds the `Command`.

use bytes::Bytes;
use kv::MAX_VALUE_BYTES;

use crate::command::condition::{Condition, Expected};
use crate::command::expiry::{Unit, expiry, positive_expiry};
use crate::command::increment::Increment;
use crate::command::words::{Rejection, Time, integer, is, syntax_error};
use crate::command::{Command, SetReply};
use crate::execution::draft::Expiry;
use crate::key::DATABASES;
use crate::protocol::reply::{Reply, quoted};

const ANY: usize = usize::MAX;
/// The name of the command that returns a lock's fencing token.
pub(crate) const TOKEN: &str = "gryadka.token";

/// Each command's name, and its minimum and maximum number of words.
const COMMANDS: &[(&str, usize, usize)] = &[
    ("get", 2, 2),
    ("set", 3, ANY),
    ("del", 2, ANY),
    ("incr", 2, 2),
    ("evalsha", 3, ANY),
    ("eval", 3, ANY),
    ("pexpire", 3, ANY),
    ("pttl", 2, 2),
    ("exists", 2, ANY),
    ("incrby", 3, 3),
    (TOKEN, 3, 3),
    ("delex", 2, ANY),
    ("auth", 2, 3),
    ("client", 2, ANY),
    ("dbsize", 1, 1),
    ("decr", 2, 2),
    ("decrby", 3, 3),
    ("delifeq", 3, 3),
    ("digest", 2, 2),
    ("discard", 1, 1),
    ("echo", 2, 2),
    ("exec", 1, 1),
    ("expire", 3, ANY),
    ("expireat", 3, ANY),
    ("getdel", 2, 2),
    ("getex", 2, ANY),
    ("getrange", 4, 4),
    ("getset", 3, 3),
    ("hello", 1, ANY),
    ("increx", 2, ANY),
    ("info", 1, ANY),
    ("mget", 2, ANY),
    ("mset", 3, ANY),
    ("msetnx", 3, ANY),
    ("multi", 1, 1),
    ("persist", 2, 2),
    ("pexpireat", 3, ANY),
    ("ping", 1, 2),
    ("psetex", 4, 4),
    ("psubscribe", 2, ANY),
    ("punsubscribe", 1, ANY),
    ("quit", 1, ANY),
    ("role", 1, 1),
    ("scan", 2, ANY),
    ("script", 2, ANY),
    ("select", 2, 2),
    ("sentinel", 2, ANY),
    ("setex", 4, 4),
    ("setnx", 3, 3),
    ("slowlog", 2, ANY),
    ("subscribe", 2, ANY),
    ("ttl", 2, 2),
    ("type", 2, 2),
    ("unlink", 2, ANY),
    ("unsubscribe", 1, ANY),
    ("unwatch", 1, 1),
    ("wait", 3, 3),
    ("watch", 2, ANY),
];

/// The hash commands that lock and counter libraries send first. They get a more specific error.
const HASH_COMMANDS: [&str; 7] =
    ["hexists", "hget", "hgetall", "hincrby", "hmget", "hmset", "hsetnx"];

/// The lowercase name of a known command that has a valid number of words.
pub(crate) fn identify(words: &[Bytes]) -> Result<&'static str, Rejection> {
    let first = words.first().map_or(&[][..], |word| word);
    match COMMANDS.iter().find(|(name, ..)| is(first, name)) {
        Some((name, least, most)) if (*least..=*most).contains(&words.len()) => Ok(name),
        Some((name, ..)) => Err(Rejection::Arity(name)),
        None => Err(Rejection::unsupported(format!(
            "ERR unknown command {}: {}",
            quoted(first),
            why_unknown(first)
        ))),
    }
}

pub(crate) fn why_unknown(name: &[u8]) -> &'static str {
    if HASH_COMMANDS.iter().any(|it| is(name, it)) {
        "this server does not support hashes, so libraries that need them, such as Redisson, do \
         not work; use one that needs only strings"
    } else {
        "this server supports only locks, counters and strings on single keys"
    }
}

/// Parses a command whose `name` came from [`identify`]. Returns the command and its key, if any.
pub(crate) fn parse<'a>(
    name: &'static str,
    words: &'a [Bytes],
    (database, now): (u8, Time),
) -> Result<(Command, Option<&'a Bytes>), Rejection> {
    let constant = |reply| Ok((Command::Constant(reply), None));
    let command = match (name, &words[1..]) {
        ("ping", []) => return constant(Reply::Status(Bytes::from_static(b"PONG"))),
        ("ping" | "echo", [text]) => return constant(Reply::Bulk(text.clone())),
        ("select", [number]) if integer(number)? == i64::from(database) && database < DATABASES => {
            return constant(Reply::OK);
        }
        ("select", _) => {
            let text = "ERR a transaction or script cannot select another database";
            return Err(Rejection::unsupported(text));
        }
        ("get", _) => Command::Get,
        ("getrange", [_, first, last]) => Command::GetRange(integer(first)?, integer(last)?),
        ("getex", [_, options @ ..]) => get_with_expiry(options, now)?,
        ("getset", [_, value]) => set(value, Condition::Always, Expiry::Never, SetReply::Previous)?,
        ("type", _) => Command::Type,
        ("mset", pairs) => set_pairs(name, pairs, Condition::Always, SetReply::Status)?,
        ("msetnx", pairs) => set_pairs(name, pairs, Condition::Absent, SetReply::Count)?,
        ("getdel", _) => Command::GetDel,
        ("mget", keys) => single_key(keys).map(|_| Command::MGet(keys.len()))?,
        ("exists", keys) => single_key(keys).map(|_| Command::Exists(keys.len()))?,
        ("del" | "unlink", keys) => single_key(keys).map(|_| Command::Del)?,
        ("delex", [_]) => Command::Del,
        ("delex", [_, keyword, operand]) => {
            let invalid = || Reply::error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
            Command::DelIf(Condition::on_value(keyword, operand).ok_or_else(invalid))
        }
        ("delex", _) => return Err(Rejection::Argument(Rejection::Arity(name).into_reply())),
        ("delifeq", [_, value]) => {
            Command::DelIf(Ok(Condition::Equals(Expected::Value(value.clone()))))
        }
        ("digest", _) => Command::Digest,
        (TOKEN, [_, value]) => Command::Token(value.clone()),
        ("set", [_, value, options @ ..]) => set_with_options(value, options, now)?,
        ("setnx", [_, value]) => set(value, Condition::Absent, Expiry::Never, SetReply::Count)?,
        ("setex", [_, ttl, value]) => {
            let expiry = positive_expiry(name, ttl, Unit::SECONDS)?;
            set(value, Condition::Always, expiry, SetReply::Status)?
        }
        ("psetex", [_, ttl, value]) => {
            let expiry = positive_expiry(name, ttl, Unit::MILLIS)?;
            set(value, Condition::Always, expiry, SetReply::Status)?
        }
        ("incr", _) => Command::Add(1),
        ("decr", _) => Command::Add(-1),
        ("incrby", [_, step]) => Command::Add(integer(step)?),
        ("decrby", [_, step]) => match integer(step)?.checked_neg() {
            Some(step) => Command::Add(step),
            None => return Err(Rejection::argument("ERR decrement would overflow")),
        },
        ("increx", [_, options @ ..]) => Command::IncrEx(Increment::parse(options, now)?),
        ("ttl", _) => Command::Ttl { unit_ms: 1000 },
        ("pttl", _) => Command::Ttl { unit_ms: 1 },
        ("persist", _) => Command::Persist,
        ("expire", [_, ttl, options @ ..]) => expire(name, ttl, Unit::SECONDS, options)?,
        ("pexpire", [_, ttl, options @ ..]) => expire(name, ttl, Unit::MILLIS, options)?,
        ("expireat", [_, at, options @ ..]) => {
            expire(name, at, Unit::SECONDS.absolute(now), options)?
        }
        ("pexpireat", [_, at, options @ ..]) => {
            expire(name, at, Unit::MILLIS.absolute(now), options)?
        }
        _ => {
            let text = format!("ERR '{name}' is not supported in a transaction or script");
            return Err(Rejection::unsupported(text));
        }
    };
    Ok((command, words.get(1)))
}

/// Returns the one key that `keys` name, if any. Fails if they name different keys.
pub(crate) fn single_key(keys: &[Bytes]) -> Result<Option<&Bytes>, Rejection> {
    if keys.iter().all(|key| *key == keys[0]) {
        Ok(keys.first())
    } else {
        Err(Rejection::SecondKey)
    }
}

fn set(
    value: &Bytes,
    condition: Condition,
    expiry: Expiry,
    returns: SetReply,
) -> Result<Command, Rejection> {
    if value.len() > MAX_VALUE_BYTES {
        let text = format!("ERR the value is larger than {MAX_VALUE_BYTES} bytes");
        return Err(Rejection::unsupported(text));
    }
    Ok(Command::Set { value: value.clone(), condition, expiry, returns })
}

/// Parses `MSET` or `MSETNX`. All pairs must name the same key, and the last value wins.
fn set_pairs(
    name: &'static str,
    pairs: &[Bytes],
    condition: Condition,
    returns: SetReply,
) -> Result<Command, Rejection> {
    if !pairs.len().is_multiple_of(2) {
        return Err(Rejection::Argument(Rejection::Arity(name).into_reply()));
    }
    if pairs.iter().step_by(2).any(|key| *key != pairs[0]) {
        return Err(Rejection::SecondKey);
    }
    set(&pairs[pairs.len() - 1], condition, Expiry::Never, returns)
}

fn get_with_expiry(options: &[Bytes], now: Time) -> Result<Command, Rejection> {
    Ok(Command::GetEx(match options {
        [] => Ok(Expiry::Keep),
        [option] if is(option, "persist") => Ok(Expiry::Never),
        [option, time] => {
            let unit = Unit::of_option(option, now).ok_or_else(syntax_error)?;
            positive_expiry("getex", time, unit).map_err(Rejection::into_reply)
        }
        _ => return Err(syntax_error()),
    }))
}

/// Parses the options of `SET`. The conditions exclude one another, and so do `KEEPTTL`, `EX`, `PX`,
/// `EXAT` and `PXAT`. Any option may repeat, except for a condition on the value.
fn set_with_options(value: &Bytes, options: &[Bytes], now: Time) -> Result<Command, Rejection> {
    let (mut condition, mut returns) = (Condition::Always, SetReply::Status);
    let (mut keeps_ttl, mut ttl) = (false, None::<(&Bytes, Unit)>);
    let mut options = options.iter();
    while let Some(option) = options.next() {
        if is(option, "nx") && matches!(condition, Condition::Always | Condition::Absent) {
            condition = Condition::Absent;
        } else if is(option, "xx") && matches!(condition, Condition::Always | Condition::Present) {
            condition = Condition::Present;
        } else if is(option, "get") {
            returns = SetReply::Previous;
        } else if is(option, "keepttl") && ttl.is_none() {
            keeps_ttl = true;
        } else if let Some(unit) = Unit::of_option(option, now) {
            if keeps_ttl || ttl.is_some_and(|(_, earlier)| earlier != unit) {
                return Err(syntax_error());
            }
            ttl = Some((options.next().ok_or_else(syntax_error)?, unit));
        } else if condition == Condition::Always {
            let on_value = options.next().and_then(|operand| Condition::on_value(option, operand));
            condition = on_value.ok_or_else(syntax_error)?;
        } else {
            return Err(syntax_error());
        }
    }
    let expiry = match ttl {
        Some((ttl, unit)) => positive_expiry("set", ttl, unit)?,
        None if keeps_ttl => Expiry::Keep,
        None => Expiry::Never,
    };
    set(value, condition, expiry, returns)
}

fn expire(name: &str, ttl: &[u8], unit: Unit, options: &[Bytes]) -> Result<Command, Rejection> {
    let is_known = |option: &Bytes| ["nx", "xx", "gt", "lt"].iter().any(|known| is(option, known));
    if let Some(option) = options.iter().find(|option| !is_known(option)) {
        let option = option[..option.len().min(128)].escape_ascii();
        return Err(Rejection::argument(format!("ERR Unsupported option {option}")));
    }
    let has = |keyword| options.iter().any(|option| is(option, keyword));
    if has("gt") || has("lt") {
        let text = "ERR GT and LT are not supported, because the remaining time is approximate";
        return Err(Rejection::unsupported(text));
    }
    if has("nx") && has("xx") {
        let text = "ERR NX and XX, GT or LT options at the same time are not compatible";
        return Err(Rejection::argument(text));
    }
    let if_expiring = (!options.is_empty()).then(|| has("xx"));
    Ok(Command::Expire { expiry: expiry(name, ttl, unit)?, if_expiring })
}
