//! Parses a time that the user gives to `gryadkactl`, such as `10m ago`, `yesterday 2:05 PM`,
//! `2026-12-30 14:05`, or an RFC 3339 timestamp. A time without a zone is local. An ambiguous time
//! is an error, because a wrong guess would select the wrong data.

use jiff::fmt::strtime;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime, civil};

const DATES: [&str; 7] =
    ["%Y-%m-%d", "%Y/%m/%d", "%a %Y-%m-%d", "%a %b %d %Y", "%a %d %b %Y", "%b %d %Y", "%d %b %Y"];
const CLOCKS: [&str; 4] = ["%H:%M", "%H:%M:%S%.f", "%I:%M%p", "%I:%M:%S%p"];

/// Parses a time into milliseconds since the Unix epoch. `None` if the text is not a time.
pub fn parse_time(text: &str, now: &ZonedDateTime) -> Result<Option<i64>, String> {
    if let Some(age) = text.strip_suffix("ago") {
        let now_ms = now.timestamp().as_millisecond().max(0) as u128;
        let age = humantime::parse_duration(age.trim()).ok();
        return Ok(age.map(|age| now_ms.saturating_sub(age.as_millis()) as i64));
    }
    if let Ok(time) =
        text.replace(" UTC", "Z").replace(" +", "+").replace(" -", "-").parse::<Timestamp>()
    {
        return Ok(Some(time.as_millisecond()));
    }
    let Some(words) = Words::split(text) else { return Ok(None) };
    let zone = words.zone.as_ref().unwrap_or(now.time_zone());
    let today = zone.to_datetime(now.timestamp()).date();
    let Some(local) = words.local(today) else { return Ok(None) };
    if zone.is_unknown() {
        return Err(
            "TZ names no known time zone; correct it, or add an offset such as +01:00".into()
        );
    }
    let time = zone.to_ambiguous_timestamp(local).unambiguous().map_err(|_| {
        format!("the clocks change at {text:?}; add the offset from UTC, such as +01:00")
    })?;
    // An abbreviation such as IST stands for several zones, so only the local one is understood.
    match words.abbreviation.as_ref().filter(|_| words.zone.is_none()) {
        Some(name) if !name.eq_ignore_ascii_case(zone.to_offset_info(time).abbreviation()) => {
            Err(format!("{name} is not the local time zone; give an offset such as +01:00"))
        }
        _ => Ok(Some(time.as_millisecond())),
    }
}

/// The words of a time in upper case, sorted by their role.
#[derive(Default)]
struct Words {
    date: Vec<String>,
    clock: String,
    zone: Option<TimeZone>,
    /// A zone name after the time of day, such as `CET`.
    abbreviation: Option<String>,
}

impl Words {
    fn split(text: &str) -> Option<Words> {
        let mut words = Words::default();
        for word in text.to_uppercase().split_whitespace().map(|it| it.trim_end_matches(',')) {
            let is_name = word.len() <= 5 && word.bytes().all(|it| it.is_ascii_alphabetic());
            match word {
                "AT" => {}
                "AM" | "PM" => words.clock += word,
                "UTC" | "GMT" | "Z" => words.set_zone("Z")?,
                _ if word.starts_with(['+', '-']) => words.set_zone(word)?,
                _ if word.contains(':') && words.clock.is_empty() => {
                    let (date, clock) = word.split_once('T').unwrap_or(("", word));
                    words.date.extend((!date.is_empty()).then(|| date.to_owned()));
                    let (clock, offset) =
                        clock.split_at(clock.find(['+', '-', 'Z']).unwrap_or(clock.len()));
                    words.clock = clock.replace(',', ".");
                    if !offset.is_empty() {
                        words.set_zone(offset)?;
                    }
                }
                _ if is_name
                    && word != "TODAY"
                    && !words.clock.is_empty()
                    && words.abbreviation.is_none() =>
                {
                    words.abbreviation = Some(word.into());
                }
                _ => words.date.push(word.into()),
            }
        }
        Some(words)
    }

    /// Returns `None` if the text is not an offset, or contradicts an earlier one.
    fn set_zone(&mut self, offset: &str) -> Option<()> {
        let midnight: Timestamp = format!("1970-01-01T00:00{offset}").parse().ok()?;
        let offset = jiff::tz::Offset::from_seconds(-midnight.as_second() as i32).ok()?;
        let zone = self.zone.get_or_insert(TimeZone::fixed(offset));
        (zone.to_offset(midnight) == offset).then_some(())
    }

    fn local(&self, today: civil::Date) -> Option<civil::DateTime> {
        let date = self.date.join(" ");
        if self.clock.is_empty() {
            return date.parse().ok().filter(|_| !date.contains(['+', '[']));
        }
        let date = match &*date {
            "" | "TODAY" => today,
            "YESTERDAY" => today.yesterday().ok()?,
            _ => DATES.iter().find_map(|it| strtime::parse(it, &date).ok()?.to_date().ok())?,
        };
        let clock =
            CLOCKS.iter().find_map(|it| strtime::parse(it, &self.clock).ok()?.to_time().ok())?;
        // Reject a two-digit year, which would select the state before all writes.
        (date.year() >= 1970).then(|| date.to_datetime(clock))
    }
}
