//! The Rust functions exposed to Redis's Lua scripts, including those that access the script's key.
//!
//! A script may touch one key, and works on a `Draft`, a copy that is committed later. The `Meter`
//! counts the script's instructions against its budget. If the meter stops or *refuses* a script,
//! none of the script's writes apply.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use mlua::{Lua, LuaString, MultiValue, Table, Value};

use super::cache::{digest, hex};
use super::catalog::{self, CallError};
use super::convert::{to_value, to_word};
use super::meter::{Abort, Meter};
use super::pattern::{Capture, Matcher, Stop, TOO_COMPLEX};
use super::{bit, json};
use crate::command::words::{Rejection, Time, is};
use crate::command::{Access, syntax};
use crate::execution::draft::Draft;
use crate::protocol::reply::{Reply, quoted};

/// The instructions charged for a `redis.call` or a search, in addition to its bytes.
const CALL_INSTRUCTIONS: u64 = 20;
const PATTERN_STEPS_PER_INSTRUCTION: usize = 8;

/// The state that the running script may access.
pub(super) struct Context {
    pub draft: Draft,
    key: Option<Bytes>,
    /// The script's database and time of arrival.
    setting: (u8, Time),
    rights: Access,
    has_written: bool,
    /// The error for a command that this server lacks. If the script then fails, it changes
    /// nothing.
    pub refused: Option<Reply>,
    /// The message about a missing library or function that the script tried to access. If the
    /// script then fails, it changes nothing.
    pub lacked: Option<String>,
    /// The key other than `key` that the script tried to touch, which has stopped it.
    pub forbidden_key: Option<Bytes>,
}

impl Context {
    pub fn new(draft: Draft, key: Option<Bytes>, setting: (u8, Time), rights: Access) -> Context {
        Context {
            draft,
            key,
            setting,
            rights,
            has_written: false,
            refused: None,
            lacked: None,
            forbidden_key: None,
        }
    }
}

/// The table of Rust functions that `prelude.lua` builds on. The prelude checks argument types.
pub(super) fn host(
    lua: &Lua,
    meter: &Rc<Meter>,
    context: &Rc<RefCell<Context>>,
) -> mlua::Result<Table> {
    let host = lua.create_table()?;
    let (own_meter, own_context) = (meter.clone(), context.clone());
    // The prelude calls `probe` when a script looks up a library or function that this server
    // lacks. The script may go on without it, unless it has already written.
    let probe = move |_: &Lua, why: LuaString| {
        let (mut context, why) = (own_context.borrow_mut(), why.to_string_lossy());
        if context.has_written {
            return Err(own_meter.refuse(&why).into());
        }
        context.lacked = Some(why);
        Ok(())
    };
    host.set("probe", lua.create_function(probe)?)?;

    let (own_meter, context) = (meter.clone(), context.clone());
    let run = move |lua: &Lua, arguments: MultiValue| {
        let reply = command(&arguments, &mut context.borrow_mut(), &own_meter)?;
        own_meter.charge_bytes(reply.size_bytes())?;
        Ok((reply.is_error(), to_value(lua, &reply)?))
    };
    host.set("command", lua.create_function(run)?)?;

    let own_meter = meter.clone();
    let charge = move |_: &Lua, instructions: f64| Ok(own_meter.charge(instructions as u64)?);
    host.set("charge", lua.create_function(charge)?)?;

    let own_meter = meter.clone();
    host.set("search", lua.create_function(move |lua, query| search(lua, query, &own_meter))?)?;

    let own_meter = meter.clone();
    let sha1hex = move |_: &Lua, text: LuaString| {
        own_meter.charge((text.as_bytes().len() / PATTERN_STEPS_PER_INSTRUCTION) as u64)?;
        Ok(hex(&digest(&text.as_bytes())))
    };
    host.set("sha1hex", lua.create_function(sha1hex)?)?;

    let own_meter = meter.clone();
    let refuse = move |_: &Lua, why: LuaString| -> mlua::Result<()> {
        Err(own_meter.refuse(&why.to_string_lossy()).into())
    };
    host.set("refuse", lua.create_function(refuse)?)?;

    let log = |_: &Lua, line: LuaString| {
        log::debug!("a Redis script logs {}", quoted(&line.as_bytes()));
        Ok(())
    };
    host.set("log", lua.create_function(log)?)?;

    json::add(lua, &host, meter)?;
    bit::add(lua, &host)?;
    Ok(host)
}

/// Runs a command on the script's copy of its key.
fn command(arguments: &MultiValue, context: &mut Context, meter: &Meter) -> Result<Reply, Abort> {
    let lengths = arguments.iter().filter_map(Value::as_string).map(|text| text.as_bytes().len());
    meter.charge(CALL_INSTRUCTIONS)?;
    meter.charge_bytes(lengths.sum())?;
    let Some(words) = arguments.iter().map(to_word).collect::<Option<Vec<_>>>() else {
        return Ok(Reply::error("ERR Lua redis lib command arguments must be strings or integers"));
    };
    let parsed =
        syntax::identify(&words).and_then(|name| syntax::parse(name, &words, context.setting));
    let parsed = parsed.and_then(|(command, key)| match key {
        Some(key) if Some(key) != context.key.as_ref() => {
            context.forbidden_key.get_or_insert_with(|| key.clone());
            Err(Rejection::SecondKey)
        }
        _ => Ok(command),
    });
    match parsed {
        Ok(command) if context.rights.permits(command.access()) => {
            if let Some(error) = command.abort_on(&context.draft) {
                return Err(meter.stop(Abort::Refused(error)));
            }
            context.has_written |= command.access().write;
            Ok(command.apply(&mut context.draft))
        }
        Ok(_) => Ok(Access::denied()),
        Err(second @ Rejection::SecondKey) => Err(meter.stop(Abort::Refused(second.into_reply()))),
        Err(Rejection::Argument(error)) => Ok(error),
        Err(rejection) => reject(&words, rejection, context, meter),
    }
}

/// The error for a command that cannot run, in the words that Redis uses inside a script.
fn reject(
    words: &[Bytes],
    rejection: Rejection,
    context: &mut Context,
    meter: &Meter,
) -> Result<Reply, Abort> {
    // `catalog` is Redis's own command table, and the script pays for searching it.
    meter.charge_bytes(catalog::COMMANDS.len())?;
    if let Err(error) = catalog::check(words) {
        // Record an unknown command as unsupported, since a later Redis may have it.
        if error == CallError::Unknown {
            context.refused = Some(rejection.into_reply());
        }
        return Ok(Reply::error(error.to_string()));
    }
    let name = &words[0];
    let error = match rejection {
        Rejection::Unsupported(_) if syntax::identify(words).is_err() => {
            let why = syntax::why_unknown(name);
            Reply::error(format!("{}: {}: {why}", CallError::Unknown, quoted(name)))
        }
        Rejection::Unsupported(error) => error,
        other => return Ok(other.into_reply()),
    };
    // Abort, as a script that caught the error would commit half its work or use a wrong database.
    if context.has_written || is(name, "select") {
        return Err(meter.stop(Abort::Refused(error)));
    }
    context.refused = Some(error.clone());
    Ok(error)
}

/// Implements `string.find`, except that a malformed pattern returns `false` and a message.
fn search(
    lua: &Lua,
    (text, pattern, init, is_plain): (LuaString, LuaString, i64, bool),
    meter: &Meter,
) -> mlua::Result<MultiValue> {
    meter.charge(CALL_INSTRUCTIONS)?;
    let (text, steps) = (text.as_bytes(), meter.instructions_left() as usize);
    let length = text.len() as i64;
    let from = if init < 0 { length + init } else { init - 1 }.clamp(0, length) as usize;
    let steps = steps * PATTERN_STEPS_PER_INSTRUCTION;
    let mut matcher = Matcher::new(&text, steps);
    let found = matcher.find(&pattern.as_bytes(), from, is_plain);
    meter.charge(((steps - matcher.steps) / PATTERN_STEPS_PER_INSTRUCTION) as u64)?;
    let position = |offset: usize| Value::Number(offset as f64);
    let mut values = match found {
        Ok(Some((start, end))) => vec![position(start + 1), position(end)],
        Ok(None) => return Ok(MultiValue::from_vec(vec![Value::Nil])),
        Err(Stop::OutOfSteps) => return Err(meter.stop(Abort::Exhausted("instruction")).into()),
        Err(Stop::Malformed(why @ TOO_COMPLEX)) => return Err(meter.refuse(why).into()),
        Err(Stop::Malformed(why)) => return lua.pack_multi((false, why)),
    };
    for capture in matcher.captures {
        values.push(match capture {
            Capture::Text(start, end) => Value::String(lua.create_string(&text[start..end])?),
            Capture::Position(offset) | Capture::Open(offset) => position(offset + 1),
        });
    }
    Ok(MultiValue::from_vec(values))
}
