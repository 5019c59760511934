//! Parses booleans, numbers and durations in Go's notation, which etcd's settings use.

use std::time::Duration;

use crate::parse_flag;

/// The type of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Count,
    Signed,
    Time,
    Text,
}

impl Kind {
    /// Checks a value, and returns its canonical text: `true` or `false`, or a decimal number,
    /// which for a duration counts nanoseconds.
    pub fn normalize(self, text: &str) -> Result<String, String> {
        let (plain, expected) = match self {
            Kind::Bool => (parse_flag(text).map(|it| it.to_string()), "true or false"),
            Kind::Count => (
                integer(text).and_then(|it| u64::try_from(it).ok()).map(|it| it.to_string()),
                "a whole number, 0 or more",
            ),
            Kind::Signed => (
                integer(text).and_then(|it| i64::try_from(it).ok()).map(|it| it.to_string()),
                "a whole number",
            ),
            Kind::Time => (
                duration(text).map(|it| it.as_nanos().to_string()),
                "a duration such as 500ms, 5s or 1h30m",
            ),
            Kind::Text => return Ok(text.to_owned()),
        };
        plain.ok_or_else(|| format!("invalid value {text:?}; expected {expected}"))
    }
}

/// Parses an integer as Go's `strconv.ParseInt` does with base 0, where a prefix selects the base.
pub(super) fn integer(text: &str) -> Option<i128> {
    let (sign, digits) = signed(text);
    let digits = digits.to_ascii_lowercase().replace('_', "");
    let (radix, digits) = [("0x", 16), ("0b", 2), ("0o", 8)]
        .into_iter()
        .find_map(|(prefix, radix)| Some((radix, digits.strip_prefix(prefix)?)))
        .unwrap_or((if digits.starts_with('0') { 8 } else { 10 }, &digits));
    let number = u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    Some(sign * i128::from(number))
}

/// Parses a duration as Go's `time.ParseDuration` does. As in etcd, a negative one counts as zero.
pub fn duration(text: &str) -> Option<Duration> {
    let (sign, mut rest) = signed(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let unit = match unit {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            _ => return None,
        };
        nanos += number.parse::<f64>().ok()? * unit;
        rest = after;
        if rest.is_empty() {
            let kept = if sign > 0 { nanos.round() as u64 } else { 0 };
            return (nanos < i64::MAX as f64).then(|| Duration::from_nanos(kept));
        }
    }
}

fn signed(text: &str) -> (i128, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::Kind::*;

    #[test]
    fn values_are_read_as_go_reads_them() {
        for (kind, text, expected) in [
            (Bool, "True", Some("true")),
            (Bool, "0", Some("false")),
            (Bool, "yes", None),
            (Bool, "", None),
            (Count, "0", Some("0")),
            (Count, "0x10", Some("16")),
            (Count, "010", Some("8")),
            (Count, "1_000", Some("1000")),
            (Count, "-1", None),
            (Count, "18446744073709551616", None),
            (Signed, "-1", Some("-1")),
            (Signed, "-+1", None),
            (Signed, "1.5", None),
            (Time, "0", Some("0")),
            (Time, "1h1.5s", Some("3601500000000")),
            (Time, "5µs", Some("5000")),
            (Time, "-5s", Some("0")),
            (Time, "5", None),
            (Time, "s", None),
            (Time, "1d", None),
            (Time, "", None),
            (Time, "9999999h", None),
        ] {
            assert_eq!(kind.normalize(text).ok().as_deref(), expected, "{kind:?} {text:?}");
        }
    }
}
