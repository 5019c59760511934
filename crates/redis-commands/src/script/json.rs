//! `cjson.encode` and `cjson.decode` for Lua scripts, with the default settings of Redis: numbers
//! have 14 significant digits, and very sparse arrays are errors. The work is charged to the
//! script's instruction budget, which the `Meter` tracks.
//!
//! A JSON library would not do: Lua's strings need not be UTF-8, and cjson accepts numbers such as
//! `007` and `0x10`.

use std::rc::Rc;

use mlua::{Lua, LuaString, Table, Value};

use super::convert::format_number;
use super::meter::{Abort, Meter};

/// The limit on nesting. cjson allows 1,000 levels, but that would overflow a small stack.
const MAX_DEPTH: usize = 64;
/// The instructions charged for a value, in addition to its bytes.
const VALUE_INSTRUCTIONS: u64 = 4;
/// Bytes of JSON per instruction charged. Handling each byte costs more than only copying it.
const BYTES_PER_INSTRUCTION: usize = 8;
/// The bytes that have an escape of one letter, and those letters.
const ESCAPED: &[u8] = b"\"\\/\x08\x0c\n\r\t";
const ESCAPES: &[u8] = b"\"\\/bfnrt";

#[derive(derive_more::From)]
enum Stop {
    /// Invalid input, for which Redis also raises an error.
    Invalid(String),
    #[from(mlua::Error, Abort)]
    Aborted(mlua::Error),
}

/// Adds `encode` and `decode` to `host`. Each returns a result and an error, one of them nil.
pub(super) fn add(lua: &Lua, host: &Table, meter: &Rc<Meter>) -> mlua::Result<()> {
    let outcome = |result| match result {
        Ok(value) => Ok((value, None)),
        Err(Stop::Invalid(why)) => Ok((Value::Nil, Some(why))),
        Err(Stop::Aborted(error)) => Err(error),
    };
    let own_meter = meter.clone();
    let encode = move |lua: &Lua, value: Value| {
        let mut encoder = Encoder { meter: &own_meter, text: Vec::new() };
        let encoded = encoder.value(&value, 0);
        outcome(encoded.and_then(|()| Ok(Value::String(lua.create_string(encoder.text)?))))
    };
    host.set("encode", lua.create_function(encode)?)?;
    let meter = meter.clone();
    let decode = move |lua: &Lua, text: LuaString| {
        let text = text.as_bytes();
        meter.charge((text.len() / BYTES_PER_INSTRUCTION) as u64)?;
        outcome(Decoder { lua, meter: &meter, text: &text, at: 0 }.document())
    };
    host.set("decode", lua.create_function(decode)?)?;
    host.set("null", Value::NULL)
}

fn enter(meter: &Meter, depth: usize) -> Result<(), Abort> {
    if depth > MAX_DEPTH {
        return Err(meter.refuse(&format!("cjson nests at most {MAX_DEPTH} levels")));
    }
    meter.charge(VALUE_INSTRUCTIONS)
}

fn to_number(value: &Value) -> Option<f64> {
    value.as_number().or(value.as_integer().map(|integer| integer as f64))
}

struct Encoder<'a> {
    meter: &'a Meter,
    text: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<(), Stop> {
        enter(self.meter, depth)?;
        match (value, to_number(value)) {
            (_, Some(number)) if number.is_finite() => {
                self.text.extend(format_number(number, 14).bytes());
            }
            (_, Some(_)) => return Err(unfit(value, "must not be NaN or Inf")),
            (Value::Nil | Value::LightUserData(_), _) => self.text.extend(b"null"),
            (Value::Boolean(truth), _) => self.text.extend(truth.to_string().bytes()),
            (Value::String(text), _) => self.string(&text.as_bytes())?,
            (Value::Table(table), _) => match self.array_length(table)? {
                0 => self.object(table, depth + 1)?,
                length => self.array(table, length, depth + 1)?,
            },
            _ => return Err(unfit(value, "type not supported")),
        }
        Ok(())
    }

    fn string(&mut self, bytes: &[u8]) -> Result<(), Abort> {
        self.meter.charge((bytes.len() / BYTES_PER_INSTRUCTION) as u64)?;
        self.text.push(b'"');
        for byte in bytes {
            match ESCAPED.iter().position(|escaped| escaped == byte) {
                Some(position) => self.text.extend([b'\\', ESCAPES[position]]),
                None if byte.is_ascii_control() => {
                    self.meter.charge(1)?;
                    self.text.extend(format!("\\u{byte:04x}").bytes());
                }
                None => self.text.push(*byte),
            }
        }
        self.text.push(b'"');
        Ok(())
    }

    /// The highest key if all keys are positive integers. Otherwise 0, which means an object.
    fn array_length(&self, table: &Table) -> Result<usize, Stop> {
        let (mut length, mut count) = (0, 0);
        for pair in table.pairs::<Value, Value>() {
            self.meter.charge(1)?;
            match to_number(&pair?.0).filter(|key| *key >= 1.0 && key.fract() == 0.0) {
                Some(key) => (length, count) = (length.max(key as usize), count + 1),
                None => return Ok(0),
            }
        }
        if length > (2 * count).max(10) {
            return Err(unfit(&Value::Table(table.clone()), "excessively sparse array"));
        }
        Ok(length)
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<(), Stop> {
        for position in 1..=length {
            self.text.push(if position == 1 { b'[' } else { b',' });
            self.value(&table.raw_get(position)?, depth)?;
        }
        self.text.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<(), Stop> {
        self.text.push(b'{');
        for (position, pair) in table.pairs::<Value, Value>().enumerate() {
            let (key, value) = pair?;
            self.text.extend((position > 0).then_some(b','));
            match (&key, to_number(&key)) {
                (Value::String(name), _) => self.string(&name.as_bytes())?,
                (_, Some(number)) => self.string(format_number(number, 14).as_bytes())?,
                _ => return Err(unfit(&key, "table key must be a number or string")),
            }
            self.text.push(b':');
            self.value(&value, depth)?;
        }
        self.text.push(b'}');
        Ok(())
    }
}

fn unfit(value: &Value, why: &str) -> Stop {
    Stop::Invalid(format!("Cannot serialise {}: {why}", value.type_name()))
}

struct Decoder<'a> {
    lua: &'a Lua,
    meter: &'a Meter,
    text: &'a [u8],
    at: usize,
}

impl Decoder<'_> {
    fn document(mut self) -> Result<Value, Stop> {
        let value = self.value(0)?;
        if self.peek().is_some() { Err(self.expected("the end")) } else { Ok(value) }
    }

    fn expected(&self, what: &str) -> Stop {
        Stop::Invalid(format!(
            "Expected {what} but found invalid token at character {}",
            self.at + 1
        ))
    }

    /// Skips whitespace, and returns the next byte without consuming it.
    fn peek(&mut self) -> Option<u8> {
        while matches!(self.text.get(self.at)?, b' ' | b'\t' | b'\n' | b'\r') {
            self.at += 1;
        }
        Some(self.text[self.at])
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn value(&mut self, depth: usize) -> Result<Value, Stop> {
        enter(self.meter, depth)?;
        if self.take(b'{') {
            self.table(b'}', depth + 1)
        } else if self.take(b'[') {
            self.table(b']', depth + 1)
        } else if self.peek() == Some(b'"') {
            self.string()
        } else {
            self.word()
        }
    }

    fn table(&mut self, end: u8, depth: usize) -> Result<Value, Stop> {
        let table = self.lua.create_table()?;
        let mut has_more = !self.take(end);
        while has_more {
            if end == b']' {
                table.raw_push(self.value(depth)?)?;
            } else {
                let key = self.string()?;
                self.take(b':').then_some(()).ok_or_else(|| self.expected("colon"))?;
                table.raw_set(key, self.value(depth)?)?;
            }
            has_more = self.take(b',');
            if !has_more && !self.take(end) {
                return Err(self.expected("comma or end"));
            }
        }
        Ok(Value::Table(table))
    }

    fn word(&mut self) -> Result<Value, Stop> {
        let rest = &self.text[self.at..];
        let is_part = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        let word = &rest[..rest.iter().take_while(is_part).count()];
        let value = match word {
            b"true" | b"false" => Some(Value::Boolean(word == b"true")),
            b"null" => Some(Value::NULL),
            [] | [b'.', ..] => None,
            // Let Lua parse the number: like cjson, it uses C's `strtod`.
            _ => self
                .lua
                .coerce_number(Value::String(self.lua.create_string(word)?))?
                .map(Value::Number),
        };
        let value = value.ok_or_else(|| self.expected("value"))?;
        self.at += word.len();
        Ok(value)
    }

    fn string(&mut self) -> Result<Value, Stop> {
        let contents = self.take(b'"').then(|| unescape(&self.text[self.at..])).flatten();
        let (bytes, rest) = contents.ok_or_else(|| self.expected("string"))?;
        self.at = self.text.len() - rest.len();
        Ok(Value::String(self.lua.create_string(bytes)?))
    }
}

/// The contents of a string, and what follows its closing quote.
fn unescape(mut text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut bytes = Vec::new();
    loop {
        text = match text {
            [] | [0, ..] => return None,
            [b'"', rest @ ..] => return Some((bytes, rest)),
            [b'\\', b'u', ..] => {
                let units = text.chunks(6).map_while(|escape| {
                    let digits = str::from_utf8(escape.strip_prefix(b"\\u")?).ok()?;
                    u16::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
                });
                let character = char::decode_utf16(units).next()?.ok()?;
                bytes.extend(character.encode_utf8(&mut [0; 4]).bytes());
                text.get(6 * character.len_utf16()..)?
            }
            [b'\\', letter, rest @ ..] => {
                bytes.push(ESCAPED[ESCAPES.iter().position(|escape| escape == letter)?]);
                rest
            }
            [byte, rest @ ..] => {
                bytes.push(*byte);
                rest
            }
        };
    }
}
