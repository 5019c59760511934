//! A point in the history, as an operator writes it.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime, civil};

use crate::output::warn;

/// A later time than this after now is a mistake, such as one of the time zone.
const CLOCK_SKEW: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
#[doc(hidden)]
pub enum When {
    Current,
    Revision(i64),
    Time(Time),
}

/// Milliseconds since the Unix epoch. It is shown in the local time zone, in a form that parses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct Time(pub i64);

impl Time {
    pub fn now() -> Time {
        Time(Timestamp::now().as_millisecond())
    }

    pub fn minus(self, duration: Duration) -> Time {
        Time(self.0.saturating_sub(duration.as_millis().try_into().unwrap_or(i64::MAX)))
    }

    /// The first time that is not earlier than this, and is shown exactly.
    pub fn rounded_up(self) -> Time {
        Time(self.0.saturating_add(999) / 1000 * 1000)
    }

    /// Tells the operator how the time was understood.
    pub fn report(self, revision: i64) {
        warn(format!("note: {} is revision {revision}", self.with_zone()));
    }

    pub fn with_zone(self) -> String {
        format!("{self} ({})", TimeZone::system().iana_name().unwrap_or("local time"))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_millisecond(self.0).unwrap_or_default();
        time.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%dT%H:%M:%S%:z").fmt(f)
    }
}

impl FromStr for When {
    type Err = String;

    fn from_str(text: &str) -> Result<When, String> {
        When::parse(text, &ZonedDateTime::now())
    }
}

impl When {
    fn parse(text: &str, now: &ZonedDateTime) -> Result<When, String> {
        let time = match (text.parse(), text) {
            (Ok(revision @ 1..), _) => return Ok(When::Revision(revision)),
            (Ok(_), _) => None,
            (_, "current" | "now") => return Ok(When::Current),
            _ => parse_time(text.trim(), now)?,
        };
        let time = time.ok_or(format!(
            "{text:?} is not a revision or a time; use a positive number, `current`, \"10m ago\" or \
             \"2026-12-30 14:05\""
        ))?;
        match time.minus(CLOCK_SKEW).0 > now.timestamp().as_millisecond() {
            true => Err(format!("{} is in the future", time.with_zone())),
            false => Ok(When::Time(time)),
        }
    }
}

fn parse_time(text: &str, now: &ZonedDateTime) -> Result<Option<Time>, String> {
    let of = |time: Timestamp| Some(Time(time.as_millisecond()));
    if let Some(age) = text.strip_suffix("ago") {
        let age = humantime::parse_duration(age.trim()).ok();
        return Ok(age.zip(of(now.timestamp())).map(|(age, now)| Time(now.minus(age).0.max(0))));
    }
    let text = text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-");
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(of(time));
    }
    // These parsers would ignore an offset or a zone.
    let clock = text.split_once(['T', ' ']).map_or(&*text, |(_, clock)| clock);
    if clock.contains(['+', '[']) || clock.contains(':') && clock.contains('-') {
        return Ok(None);
    }
    let today = || text.parse().ok().map(|time: civil::Time| now.date().to_datetime(time));
    let Some(local) = text.parse::<civil::DateTime>().ok().or_else(today) else { return Ok(None) };
    now.time_zone().to_ambiguous_timestamp(local).unambiguous().map(of).map_err(|_| {
        format!("the clocks change at {text:?}; add the offset from UTC, such as +01:00")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_relative_local_or_have_an_offset() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2026-12-30T13:15:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(zone);
        let expected = When::Time(Time(now.timestamp().as_millisecond() - 600_000));
        for text in [
            "10m ago",
            "10 minutes ago",
            "14:05",
            "2026-12-30 14:05",
            "2026-12-30T14:05:00+01:00",
            "2026-12-30 08:05 -05:00",
            "2026-12-30 13:05:00 UTC",
        ] {
            assert_eq!(When::parse(text, &now), Ok(expected), "{text}");
        }
        assert_eq!(When::parse("42", &now), Ok(When::Revision(42)));
        assert!(When::parse("2026-12-29", &now).is_ok());
        for (text, why) in [
            ("0", "not a revision"),
            ("10m", "not a revision"),
            ("14:05+03:00", "not a revision"),
            ("2026-12-30 14:05[Asia/Tokyo]", "not a revision"),
            ("15:05", "in the future"),
            ("2026-10-25 02:30", "the clocks change"),
        ] {
            assert!(When::parse(text, &now).unwrap_err().contains(why), "{text}");
        }
    }
}
