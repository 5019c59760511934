//! Reads protobuf's JSON mapping from the text, without a tree of values, which would take up to
//! a hundred times the size of the text.
//!
//! It also accepts the spellings that the mapping allows but the pbjson crate rejects: `null` for a
//! field's default, and `30.0` or `3e1` for an integer. If a field occurs twice, the last applies.
//!
//! `mod.rs` uses this for the requests of etcd's JSON gateway. `Document::parse` checks the syntax,
//! and a `Json` is a slice of that text. It is a serde `Deserializer`, which feeds the code that
//! pbjson generates for the request types.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::Write;

use etcd_proto::{Code, Error};
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IgnoredAny, IntoDeserializer, Visitor};
use serde_json::value::RawValue;

/// Bounds an object whose unknown fields serde keeps, as it does for `flatten`.
const MAX_FIELDS: usize = 64;

/// The error for a malformed request. The text is truncated because it may quote the request.
pub fn malformed(error: impl Display) -> Error {
    let mut why = std::io::Cursor::new([0; 200]);
    // This fails once the buffer is full, which ends the formatting.
    let _ = write!(why, "{error}");
    let why = String::from_utf8_lossy(&why.get_ref()[..why.position() as usize]);
    Error::new(Code::InvalidArgument, format!("malformed request: {why}"))
}

/// A valid JSON text.
pub struct Document<'a> {
    text: &'a str,
    /// Where each array and object starts and ends, by ascending start. Without this, each level of
    /// a nested transaction would read all deeper ones again.
    containers: Vec<(u32, u32)>,
}

impl<'a> Document<'a> {
    /// Checks the syntax of a request's body.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        let text = serde_json::from_slice::<&RawValue>(bytes).map_err(malformed)?.get();
        let mut containers = Vec::with_capacity(brackets(text.as_bytes()).count() / 2);
        // Until a container is closed, its entry holds the index of its parent instead of its end.
        let mut open = 0;
        for (position, byte) in brackets(text.as_bytes()) {
            if matches!(byte, b'[' | b'{') {
                containers.push((position, open));
                open = containers.len() as u32 - 1;
            } else {
                open = std::mem::replace(&mut containers[open as usize].1, position + 1);
            }
        }
        Ok(Document { text, containers })
    }

    /// The outermost value.
    pub fn root(&self) -> Json<'_> {
        Json { document: self, text: self.text, is_integer: false }
    }

    /// The length of the value with which this part of the text starts, unless the part is empty.
    fn first_length(&self, part: &str) -> Option<usize> {
        if part.starts_with(['[', '{']) {
            let start = (part.as_ptr().addr() - self.text.as_ptr().addr()) as u32;
            let (_, end) = self.containers[self.containers.partition_point(|it| it.0 < start)];
            return Some((end - start) as usize);
        }
        let mut values = serde_json::Deserializer::from_str(part).into_iter::<IgnoredAny>();
        values.next()?.expect("the whole text is valid");
        Some(values.byte_offset())
    }
}

/// The brackets and braces outside the strings of valid JSON, with their positions.
fn brackets(text: &[u8]) -> impl Iterator<Item = (u32, u8)> {
    let mut next = 0;
    std::iter::from_fn(move || {
        loop {
            let (position, byte) = (next, *text.get(next)?);
            next += 1;
            if matches!(byte, b'[' | b']' | b'{' | b'}') {
                return Some((position as u32, byte));
            }
            let mut is_in_string = byte == b'"';
            while is_in_string {
                next += memchr::memchr2(b'"', b'\\', &text[next..])?;
                is_in_string = text[next] == b'\\';
                next += 1 + usize::from(is_in_string);
            }
        }
    })
}

/// One value of a document.
#[derive(Clone, Copy)]
pub struct Json<'a> {
    document: &'a Document<'a>,
    text: &'a str,
    /// Whether a string holds a number. In a bytes field, "1e10" is base64 instead.
    is_integer: bool,
}

impl<'a> Json<'a> {
    /// The value as it was written.
    pub fn text(self) -> &'a str {
        self.text
    }

    /// The names and values of an object, or `None` for any other value.
    pub fn entries(self) -> Option<impl Iterator<Item = (Cow<'a, str>, Json<'a>)>> {
        let mut parts = self.text.starts_with('{').then(|| self.parts())?;
        // A name with half a surrogate pair is not Unicode, and so is no field's name.
        let name = |part: Json<'a>| part.string().unwrap_or_default();
        Some(std::iter::from_fn(move || Some((name(parts.next()?), parts.next()?))))
    }

    pub(super) fn build<T: DeserializeOwned>(self) -> Result<T, Error> {
        T::deserialize(self).map_err(|Malformed(error)| error)
    }

    pub(super) fn is_array(self) -> bool {
        self.text.starts_with('[')
    }

    /// The items of an array, or the names and values of an object in turn.
    pub(super) fn parts(self) -> impl Iterator<Item = Json<'a>> {
        let mut rest = &self.text[1..self.text.len() - 1];
        std::iter::from_fn(move || {
            rest = rest.trim_start_matches([',', ':', ' ', '\t', '\r', '\n']);
            let (text, after) = rest.split_at(self.document.first_length(rest)?);
            rest = after;
            Some(Json { text, is_integer: false, ..self })
        })
    }

    /// The last value of each known field, unless that is `null`.
    pub(super) fn fields(
        self,
        is_known: impl Fn(&str) -> bool,
    ) -> Result<Vec<(Cow<'a, str>, Json<'a>)>, Error> {
        let entries = self.entries().ok_or_else(|| self.is_not("an object"))?;
        let mut fields = Vec::<(Cow<str>, Json)>::new();
        for (name, value) in entries.filter(|(name, _)| is_known(name)) {
            fields.retain(|(earlier, _)| *earlier != name);
            if value.text != "null" {
                let is_integer = is_integer(&name);
                fields.push((name, Json { is_integer, ..value }));
            }
            if fields.len() > MAX_FIELDS {
                return Err(malformed(format_args!("an object has more than {MAX_FIELDS} fields")));
            }
        }
        Ok(fields)
    }

    fn string(self) -> serde_json::Result<Cow<'a, str>> {
        match self.text.contains('\\') {
            true => serde_json::from_str(self.text).map(Cow::Owned),
            false => Ok(Cow::Borrowed(&self.text[1..self.text.len() - 1])),
        }
    }

    fn is_not(self, expected: impl Display) -> Error {
        malformed(format_args!("expected {expected}, but found {}", self.text))
    }
}

/// The error type that serde requires.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Malformed(#[from] Error);

impl de::Error for Malformed {
    fn custom<T: Display>(why: T) -> Self {
        Malformed(malformed(why))
    }
}

impl<'de> Deserializer<'de> for Json<'de> {
    type Error = Malformed;

    /// Reads a scalar. Nothing else is passed on, because pbjson would copy it before it fails.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        let text = self.text;
        if text.starts_with('"') {
            let string = self.string().map_err(malformed)?;
            let is_float = self.is_integer && string.contains(['.', 'e', 'E']);
            match is_float.then(|| whole(&string)).flatten() {
                Some(integer) => visitor.visit_i64(integer),
                None => visitor.visit_str(&string),
            }
        } else if let Ok(truth) = text.parse() {
            visitor.visit_bool(truth)
        } else if let Ok(integer) = text.parse() {
            visitor.visit_u64(integer)
        } else if let Some(integer) = text.parse().ok().or_else(|| whole(text)) {
            visitor.visit_i64(integer)
        } else {
            Err(self.is_not("a string, a boolean or a 64-bit integer").into())
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        match self.is_array() {
            true => visitor.visit_seq(SeqDeserializer::new(self.parts())),
            false => Err(self.is_not("an array").into()),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Malformed> {
        let fields = self.fields(|name| names.contains(&name))?;
        visitor.visit_map(MapDeserializer::new(fields.into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        visitor.visit_map(MapDeserializer::new(self.fields(|_| true)?.into_iter()))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Malformed> {
        visitor.visit_some(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct enum identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, Malformed> for Json<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// The integer that a floating-point number stands for, if it is small enough to be exact.
fn whole(text: &str) -> Option<i64> {
    let number: f64 = text.parse().ok()?;
    let is_exact = number.abs() < (1_u64 << f64::MANTISSA_DIGITS) as f64;
    (number.fract() == 0.0 && is_exact).then_some(number as i64)
}

/// Whether a field of etcd's requests holds an integer, judged by its name. `evision` matches both
/// `revision` and `Revision`.
fn is_integer(name: &str) -> bool {
    matches!(name, "TTL" | "lease" | "limit" | "rev" | "version" | "watch_id" | "watchId")
        || name.ends_with("ID")
        || name.ends_with("evision")
}
