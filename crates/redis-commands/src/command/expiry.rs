//! Parses the expiry argument of a command. `Unit` says whether the number is in seconds or
//! milliseconds, and whether it is a TTL or a Unix time (a *deadline*).

use crate::command::words::{Rejection, Time, integer, is};
use crate::execution::draft::Expiry;
use crate::limits::MAX_TTL_MS;

/// A deadline that passed less than this long ago may have been in the future when the client sent
/// it. An older deadline is taken as an intended deletion.
const MAX_LATENESS_MS: i64 = 86_400_000;

/// The unit of a command's expiry argument, and whether it is absolute.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Unit {
    ms: i64,
    /// The current time, if the argument is a Unix time instead of a TTL.
    now: Option<Time>,
}

impl Unit {
    pub const SECONDS: Unit = Unit { ms: 1000, now: None };
    pub const MILLIS: Unit = Unit { ms: 1, now: None };

    pub fn absolute(self, now: Time) -> Unit {
        Unit { now: Some(now), ..self }
    }

    pub fn of_option(option: &[u8], now: Time) -> Option<Unit> {
        let (seconds, millis) = (Unit::SECONDS, Unit::MILLIS);
        let units = [
            ("ex", seconds),
            ("px", millis),
            ("exat", seconds.absolute(now)),
            ("pxat", millis.absolute(now)),
        ];
        units.into_iter().find(|(name, _)| is(option, name)).map(|(_, unit)| unit)
    }
}

/// Parses an expiry for the commands that reject a time of zero or less, such as `SETEX`.
pub(super) fn positive_expiry(name: &str, time: &[u8], unit: Unit) -> Result<Expiry, Rejection> {
    match expiry(name, time, unit)? {
        Expiry::PAST if integer(time)? <= 0 => Err(invalid_ttl(name)),
        expiry => Ok(expiry),
    }
}

/// Parses an expiry. `Missed` is a deadline that has only recently passed (see `MAX_LATENESS_MS`).
/// Like `PAST` it deletes the key. But if the key has no TTL, the pipeline's rules treat it as
/// setting the first TTL, and not as a deletion.
pub(super) fn expiry(name: &str, time: &[u8], unit: Unit) -> Result<Expiry, Rejection> {
    let ms = integer(time)?.checked_mul(unit.ms).ok_or_else(|| invalid_ttl(name))?;
    let left_ms = unit.now.map_or(ms, |now| ms.saturating_sub(now.unix_ms).min(MAX_TTL_MS));
    match left_ms {
        ..=0 if unit.now.is_some() && ms > 0 && left_ms > -MAX_LATENESS_MS => Ok(Expiry::Missed),
        ..=0 => Ok(Expiry::PAST),
        _ if left_ms > MAX_TTL_MS => Err(invalid_ttl(name)),
        _ if unit.now.is_some_and(|now| now.keeps_deadlines) => {
            Ok(Expiry::At { unix_ms: ms as u64, left_ms: left_ms as u64 })
        }
        _ => Ok(Expiry::After(left_ms as u64)),
    }
}

fn invalid_ttl(name: &str) -> Rejection {
    Rejection::argument(format!("ERR invalid expire time in '{name}' command"))
}
