//! Parses the events of a Jepsen history from EDN (Clojure's data notation) or JSON. JSON is
//! converted to EDN, so that `events.rs` interprets both in the same way.

use std::collections::BTreeMap;
use std::fmt;

use clojure_reader::edn::{self, Edn};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::HistoryError;

/// The EDN tag that wraps the text of a JSON number that is not an `i64`.
pub(super) const NUMBER_TAG: &str = "number";

/// Passes each event to `take`. Events are top-level forms or elements of a top-level list.
pub(super) fn for_each_event(
    text: &str,
    mut take: impl FnMut(&Edn<'_>) -> Result<(), HistoryError>,
) -> Result<(), HistoryError> {
    let mut take_all = |form: &Edn<'_>| match form {
        Edn::Vector(events) | Edn::List(events) => events.iter().try_for_each(&mut take),
        event => take(event),
    };
    // The text is JSON if its first field name is a quoted string, and not an EDN keyword.
    if text.trim_start_matches(|c: char| c.is_whitespace() || "[{".contains(c)).starts_with('"') {
        return serde_json::Deserializer::from_str(text).into_iter().try_for_each(|form| {
            let Json(form) = form.map_err(|error| HistoryError::Unreadable {
                line: error.line(),
                why: format!("invalid JSON: {error}"),
            })?;
            take_all(&form)
        });
    }
    let mut rest = skip_comments(text);
    while !rest.is_empty() {
        let (form, after) = edn::read(rest).map_err(|error| HistoryError::Unreadable {
            line: text[..text.len() - rest.len()].matches('\n').count() + error.line.unwrap_or(1),
            why: format!("invalid or unsupported EDN: {:?}", error.code),
        })?;
        take_all(&form)?;
        rest = skip_comments(after);
    }
    Ok(())
}

fn skip_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if !text.starts_with(';') {
            return text;
        }
        text = text.trim_start_matches(|c| c != '\n' && c != '\r');
    }
}

/// JSON as EDN. Unlike `serde_json::Value`, it rejects duplicate fields.
struct Json(Edn<'static>);

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor).map(Json)
    }
}

struct JsonVisitor;

fn tagged_number(number: impl ToString) -> Edn<'static> {
    Edn::tagged(NUMBER_TAG, Edn::string(number.to_string()))
}

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Edn<'static>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Edn::Nil)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Edn::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
        Ok(Edn::Int(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
        Ok(i64::try_from(value).map_or_else(|_| tagged_number(value), Edn::Int))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        if value.abs() >= (1_u64 << f64::MANTISSA_DIGITS) as f64 {
            return Err(E::custom("number is too large to compare exactly; write it as a string"));
        }
        Ok(if value.fract() == 0.0 { Edn::Int(value as i64) } else { tagged_number(value) })
    }

    fn visit_str<E>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Edn::string(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut values = Vec::new();
        while let Some(Json(value)) = access.next_element()? {
            values.push(value);
        }
        Ok(Edn::Vector(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Self::Value, A::Error> {
        let mut fields = BTreeMap::new();
        while let Some((name, Json(value))) = access.next_entry::<String, Json>()? {
            if fields.insert(Edn::key(name.clone()), value).is_some() {
                return Err(A::Error::custom(format!("duplicate field {name:?}")));
            }
        }
        Ok(Edn::Map(fields))
    }
}
