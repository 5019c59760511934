//! Parses and prints `When`, a point in the v3 history: a revision, a time, or the present.

mod spelling;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use os::terminal::warn;

use self::spelling::parse_time;

/// A time further in the future than this is treated as a mistake, such as a wrong time zone.
pub const CLOCK_SKEW: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum When {
    Current,
    Revision(i64),
    Time(Time),
}

/// Milliseconds since the Unix epoch. It is shown in the local time zone, in a form that parses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub i64);

impl Time {
    pub fn now() -> Time {
        Time(Timestamp::now().as_millisecond())
    }

    pub(crate) fn minus(self, duration: Duration) -> Time {
        Time(self.0.saturating_sub(duration.as_millis().try_into().unwrap_or(i64::MAX)))
    }

    pub(crate) fn plus(self, duration: Duration) -> Time {
        Time(self.0.saturating_add(duration.as_millis().try_into().unwrap_or(i64::MAX)))
    }

    /// Formats the time with milliseconds, so that the printed time of a change selects it.
    pub(crate) fn exact(self) -> String {
        self.local().strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string()
    }

    fn local(self) -> ZonedDateTime {
        let timestamp = Timestamp::from_millisecond(self.0).unwrap_or_default();
        timestamp.to_zoned_datetime(TimeZone::system())
    }

    /// Rounds up to a whole second, which `Display` shows exactly.
    pub(crate) fn rounded_up(self) -> Time {
        Time(self.0.saturating_add(999) / 1000 * 1000)
    }

    /// Prints which revision the time selects.
    pub fn report(self, revision: i64) {
        warn(format!("note: {} is revision {revision}", self.with_zone()));
    }

    pub(crate) fn with_zone(self) -> String {
        let time = if self == self.rounded_up() { self.to_string() } else { self.exact() };
        format!("{time} ({})", TimeZone::system().iana_name().unwrap_or("local time"))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.local().strftime("%Y-%m-%dT%H:%M:%S%:z").fmt(f)
    }
}

impl FromStr for When {
    type Err = String;

    fn from_str(text: &str) -> Result<When, String> {
        // Use UTC on a machine without a time zone. If `TZ` is misspelt, local times are an error.
        let is_named = std::env::var_os("TZ").is_some_and(|name| !name.is_empty() && name != "UTC");
        let fallback = if is_named { TimeZone::unknown() } else { TimeZone::UTC };
        let zone = TimeZone::try_system().ok().filter(|zone| !zone.is_unknown());
        When::parse(text, &Timestamp::now().to_zoned_datetime(zone.unwrap_or(fallback)))
    }
}

impl When {
    fn parse(text: &str, now: &ZonedDateTime) -> Result<When, String> {
        let time = match (text.parse(), text) {
            (Ok(revision @ 1..), _) => return Ok(When::Revision(revision)),
            (Ok(_), _) => None,
            (_, "current" | "now") => return Ok(When::Current),
            _ => parse_time(text.trim(), now)?.map(Time),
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
            "2:05 pm",
            "2:05PM",
            "today 14:05",
            "13:05 UTC",
            "13:05Z",
            "4:05 -0900",
            "16:05+03:00",
            "Wed Dec 30 14:05:00 CET 2026",
            "Wed Dec 30 01:05:00 PM UTC 2026",
            "Wed 30 Dec 2026 16:05:00 +03",
            "Wed, 30 Dec 2026 13:05:00 GMT",
            "2026-12-30 14:05:00 +0100 CET",
            "2026/12/30 14:05",
            "2026-12-30T14:05",
            "2026-12-30 14:05",
            "2026-12-30T14:05:00+01:00",
            "2026-12-30 08:05 -05:00",
            "2026-12-30 13:05:00 UTC",
        ] {
            assert_eq!(When::parse(text, &now), Ok(expected), "{text}");
        }
        assert_eq!(When::parse("42", &now), Ok(When::Revision(42)));
        assert_eq!(When::parse("yesterday 4:05", &now), When::parse("2026-12-29T03:05Z", &now));
        assert_eq!(When::parse(&Time(1234).exact(), &now), Ok(When::Time(Time(1234))));
        let misspelt = now.timestamp().to_zoned_datetime(TimeZone::unknown());
        assert!(When::parse("4:05", &misspelt).unwrap_err().contains("TZ"));
        assert_eq!(When::parse("13:05 UTC", &misspelt), Ok(expected));
        assert!(When::parse("2026-12-29", &now).is_ok());
        for (text, why) in [
            ("0", "not a revision"),
            ("10m", "not a revision"),
            ("14:05 JST", "time zone"),
            ("14:05 UTC+3", "not a revision"),
            ("Mon 14:05", "not a revision"),
            ("13:05 14:05", "not a revision"),
            ("2026-12-30 14:05[Asia/Tokyo]", "not a revision"),
            ("15:05", "in the future"),
            ("2026-10-25 02:30", "the clocks change"),
        ] {
            assert!(When::parse(text, &now).unwrap_err().contains(why), "{text}");
        }
    }
}
