//! Counters. `INCREX` is an increment with bounds and an expiry, which is one step of a rate limiter.

use bytes::Bytes;

use crate::command::expiry::{Unit, positive_expiry};
use crate::command::words::{Rejection, Time, is, not_an_integer, parse_integer, syntax_error};
use crate::execution::draft::{Draft, Expiry};
use crate::protocol::reply::Reply;

/// The arguments of `INCREX`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Increment {
    step: i64,
    lowest: i64,
    highest: i64,
    /// Whether a result outside the bounds becomes the nearest bound. Otherwise nothing changes.
    saturates: bool,
    pub expiry: Expiry,
    /// Whether a key that has a TTL keeps it (`ENX`).
    sets_only_first_ttl: bool,
}

impl Increment {
    /// Parses the options, none of which may repeat.
    pub fn parse(options: &[Bytes], now: Time) -> Result<Increment, Rejection> {
        let (mut step, mut lowest, mut highest, mut ttl) = (None, None, None, None);
        let (mut saturates, mut persists, mut sets_only_first_ttl) = (false, false, false);
        let mut options = options.iter();
        while let Some(option) = options.next() {
            let mut operand = || options.next().ok_or_else(syntax_error);
            if is(option, "byint") && step.is_none() {
                step = Some(operand()?);
            } else if is(option, "lbound") && lowest.is_none() {
                lowest = Some(operand()?);
            } else if is(option, "ubound") && highest.is_none() {
                highest = Some(operand()?);
            } else if is(option, "saturate") && !saturates {
                saturates = true;
            } else if is(option, "enx") && !sets_only_first_ttl && !persists {
                sets_only_first_ttl = true;
            } else if is(option, "persist") && !sets_only_first_ttl && !persists && ttl.is_none() {
                persists = true;
            } else if let Some(unit) = Unit::of_option(option, now)
                && !persists
                && ttl.is_none()
            {
                ttl = Some((operand()?, unit));
            } else if is(option, "byfloat") {
                return Err(Rejection::unsupported("ERR BYFLOAT is not supported; use BYINT"));
            } else {
                return Err(syntax_error());
            }
        }
        let number = |name, word: Option<&Bytes>, default| {
            let invalid = || format!("ERR {name} is not an integer or out of range");
            word.map_or(Some(default), |it| parse_integer(it))
                .ok_or_else(|| Rejection::argument(invalid()))
        };
        let step = number("Increment", step, 1)?;
        let lowest = number("LBOUND", lowest, i64::MIN)?;
        let highest = number("UBOUND", highest, i64::MAX)?;
        if lowest > highest {
            return Err(Rejection::argument("ERR LBOUND can't be greater than UBOUND"));
        }
        let expiry = match ttl {
            Some((time, unit)) => positive_expiry("increx", time, unit)?,
            None if sets_only_first_ttl => {
                return Err(Rejection::argument("ERR ENX flag requires an expiration"));
            }
            None if persists => Expiry::Never,
            None => Expiry::Keep,
        };
        Ok(Increment { step, lowest, highest, saturates, expiry, sets_only_first_ttl })
    }

    /// Replies with the new value, and the amount that was really added.
    pub fn apply(&self, draft: &mut Draft) -> Reply {
        let Some(before) = counter_value(draft) else { return not_an_integer() };
        let reply = |count, step| Reply::Array(vec![Reply::Integer(count), Reply::Integer(step)]);
        let after = before.saturating_add(self.step).clamp(self.lowest, self.highest);
        if !self.saturates && before.checked_add(self.step) != Some(after) {
            return reply(before, 0);
        }
        let Some(step) = after.checked_sub(before) else {
            return Reply::error("ERR applied increment would overflow");
        };
        draft.set_count(after);
        if !(self.sets_only_first_ttl && draft.ttl_ms().is_some()) {
            draft.set_expiry(self.expiry);
        }
        reply(after, step)
    }
}

/// The value of a counter: 0 if the key is absent, and `None` if it is not an integer.
fn counter_value(draft: &Draft) -> Option<i64> {
    draft.value().map_or(Some(0), |value| parse_integer(value))
}

/// Runs `INCR` or one of its variants.
pub(super) fn add(step: i64, draft: &mut Draft) -> Reply {
    let Some(number) = counter_value(draft) else {
        return not_an_integer();
    };
    let Some(sum) = number.checked_add(step) else {
        return Reply::error("ERR increment or decrement would overflow");
    };
    draft.set_count(sum);
    Reply::Integer(sum)
}
