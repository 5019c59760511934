//! Converts between Lua's values and Redis's, by Redis's rules: the arguments and results of a
//! script's `redis.call`, and the script's return value. The `Meter` charges the work to the
//! script's budget.

use bytes::Bytes;
use mlua::{Lua, Table, Value};

use super::meter::{Abort, Meter};
use crate::limits::{MAX_REPLY_BYTES, MAX_REPLY_DEPTH, WORD_OVERHEAD_BYTES};
use crate::protocol::reply::Reply;

/// Converts an argument of `redis.call` to bytes. Returns `None` unless it is a string or a number.
pub(super) fn to_word(value: &Value) -> Option<Bytes> {
    match value {
        Value::String(text) => Some(Bytes::copy_from_slice(&text.as_bytes())),
        Value::Integer(number) => Some(format_number(*number as f64, 17).into()),
        Value::Number(number) => Some(format_number(*number, 17).into()),
        _ => None,
    }
}

/// Formats a number as C's `%g` does. `precision` must be 14 or more.
pub(super) fn format_number(number: f64, precision: i32) -> String {
    if number.fract() == 0.0 && number.abs() < 1e14 {
        return number.to_string();
    }
    let scientific = format!("{number:.*e}", precision as usize - 1);
    let Some((digits, exponent)) = scientific.split_once('e') else {
        return scientific.to_lowercase();
    };
    let trim = |text: &str| match text.contains('.') {
        true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => text.to_owned(),
    };
    match exponent.parse::<i32>().expect("an exponent") {
        exponent if (-4..precision).contains(&exponent) => {
            trim(&format!("{number:.*}", (precision - 1 - exponent) as usize))
        }
        exponent => format!("{}e{exponent:+03}", trim(digits)),
    }
}

/// Converts a reply to the Lua value that `redis.pcall` returns.
pub(super) fn to_value(lua: &Lua, reply: &Reply) -> mlua::Result<Value> {
    let field =
        |name: &str, text: &Bytes| lua.create_table_from([(name, lua.create_string(text)?)]);
    Ok(match reply {
        Reply::Status(text) => Value::Table(field("ok", text)?),
        Reply::Error(text) => Value::Table(field("err", text)?),
        Reply::Integer(number) => Value::Number(*number as f64),
        Reply::Bulk(text) | Reply::Text(text) => Value::String(lua.create_string(text)?),
        Reply::Null | Reply::NullArray => Value::Boolean(false),
        Reply::Array(items) => {
            let table = lua.create_table()?;
            for item in items {
                table.raw_push(to_value(lua, item)?)?;
            }
            Value::Table(table)
        }
        Reply::Map(_) => unreachable!("no command that scripts can call returns a map"),
    })
}

/// Converts a script's return value to a reply, without running metamethods. A table counts against
/// the size limit each time it occurs, since a few shared tables can make a huge reply.
pub(super) struct ReplyBuilder<'a> {
    meter: &'a Meter,
    bytes: usize,
}

impl<'a> ReplyBuilder<'a> {
    pub fn new(meter: &'a Meter) -> Self {
        ReplyBuilder { meter, bytes: 0 }
    }

    pub fn build(&mut self, value: &Value, depth: usize) -> Result<Reply, Abort> {
        self.count(WORD_OVERHEAD_BYTES)?;
        Ok(match value {
            Value::Boolean(true) => Reply::Integer(1),
            Value::Integer(number) => Reply::Integer(*number),
            Value::Number(number) => Reply::Integer(*number as i64),
            Value::String(text) => Reply::Bulk(self.copy(&text.as_bytes())?),
            Value::Table(table) => self.table(table, depth)?,
            _ => Reply::Null,
        })
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<Reply, Abort> {
        let refuse =
            |what| Abort::Refused(Reply::error(format!("ERR {what}; nothing was changed")));
        let field = |name: &str| table.raw_get(name).unwrap_or(Value::Nil);
        if let Value::String(text) = field("err") {
            return Ok(Reply::Error(self.copy(&text.as_bytes())?));
        }
        if let Value::String(text) = field("ok") {
            return Ok(Reply::Status(self.copy(&text.as_bytes())?));
        }
        let typed = ["double", "map", "set", "big_number", "verbatim_string"];
        if typed.iter().any(|name| !field(name).is_nil()) {
            return Err(refuse("scripts cannot return RESP3 types"));
        }
        if depth == MAX_REPLY_DEPTH {
            return Err(refuse("the script's reply is cyclic or nested too deeply"));
        }
        let mut items = Vec::new();
        loop {
            match table.raw_get(items.len() + 1).unwrap_or(Value::Nil) {
                Value::Nil => return Ok(Reply::Array(items)),
                item => items.push(self.build(&item, depth + 1)?),
            }
        }
    }

    fn copy(&mut self, text: &[u8]) -> Result<Bytes, Abort> {
        self.count(text.len())?;
        Ok(Bytes::copy_from_slice(text))
    }

    fn count(&mut self, bytes: usize) -> Result<(), Abort> {
        self.bytes += bytes;
        if self.bytes > MAX_REPLY_BYTES {
            return Err(Abort::reply_too_large());
        }
        self.meter.charge_bytes(bytes)
    }
}
