//! Rewrites the spellings that protobuf's JSON mapping allows but the pbjson crate rejects.

use serde::Serializer;
use serde_json::Value;

/// From this magnitude on, a floating-point number may differ from the integer that was written.
const INEXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// Removes `null`, which stands for a field's default, and converts `30.0` and `3e1` to integers.
pub fn normalize(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|name, field| {
            // Convert a string only in an integer field: in a bytes field, "1e10" is valid base64.
            let quoted =
                field.as_str().filter(|text| is_integer(name) && text.contains(['.', 'e', 'E']));
            match quoted.and_then(|text| whole(text.parse().ok()?)) {
                Some(integer) => *field = integer.into(),
                None => normalize(field),
            }
            !field.is_null()
        }),
        Value::Array(items) => items.iter_mut().for_each(normalize),
        Value::Number(number) if number.is_f64() => {
            if let Some(integer) = number.as_f64().and_then(whole) {
                *number = integer.into();
            }
        }
        _ => {}
    }
}

/// Writes a 64-bit integer as a string, which JavaScript does not round.
pub fn quoted<S: Serializer>(number: &i64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < INEXACT).then_some(number as i64)
}

fn is_integer(name: &str) -> bool {
    matches!(name, "TTL" | "lease" | "limit" | "rev" | "version" | "watch_id" | "watchId")
        || name.ends_with("ID")
        || name.ends_with("evision")
}
