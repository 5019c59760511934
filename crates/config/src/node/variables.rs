//! The `GRYADKA_` variables that every server accepts, and the notations of their values.

use std::time::Duration;

use super::{DEFAULT_REQUEST_TIMEOUT, MAX_TIMEOUT, NodeConfig};
use crate::deployment::reported_version::ReportedVersion;

impl NodeConfig {
    /// Applies the variables that `lookup` finds. An empty one counts as unset. The error names the
    /// first invalid variable.
    pub fn with_variables(
        mut self,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<NodeConfig, String> {
        let variables = Variables(&lookup);
        if let Some(timeout) = variables.parse("GRYADKA_REQUEST_TIMEOUT", parse_timeout)? {
            self.request_timeout = Some(timeout);
            // The timeout of calls to other nodes grows in proportion.
            self.peers.min_timeout = timeout / 8;
        }
        let interval = variables.parse("GRYADKA_GRPC_KEEPALIVE_INTERVAL", parse_duration)?;
        self.api.keepalive_interval = interval.unwrap_or(self.api.keepalive_interval);
        self.api.reported_version = variables.parse(ReportedVersion::VARIABLE, str::parse)?;
        let bytes = variables.parse("GRYADKA_MEMORY_LIMIT_BYTES", |text| {
            text.parse().map_err(|_| "expected a number of bytes, or 0 for none".into())
        })?;
        self.memory_limit_bytes = bytes.filter(|bytes| *bytes > 0);
        let writes = variables.parse("GRYADKA_DASHBOARD_WRITES", |text| {
            parse_flag(text).ok_or("expected true or false".into())
        })?;
        self.dashboard_writes = writes == Some(true);
        let whitelist = lookup("GRYADKA_HOST_WHITELIST").unwrap_or_default();
        let names = whitelist.split(',').map(str::trim).filter(|name| !name.is_empty());
        self.listeners.hosts.whitelist = names.map(str::to_owned).collect();
        Ok(self)
    }
}

struct Variables<'a>(&'a dyn Fn(&str) -> Option<String>);

impl Variables<'_> {
    fn parse<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let text = self.0(name).filter(|text| !text.is_empty());
        let value = text.map(|text| parse(&text.replace(char::is_control, "?")));
        value.transpose().map_err(|why| format!("{name}: {why}"))
    }
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    match (DEFAULT_REQUEST_TIMEOUT..=MAX_TIMEOUT).contains(&timeout) {
        true => Ok(timeout),
        false => Err(format!("expected {DEFAULT_REQUEST_TIMEOUT:?} to {MAX_TIMEOUT:?}")),
    }
}

/// Parses a nonzero duration from the command line, such as 10s, 2m or 500ms.
/// The error says what was wrong and how to write it.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    /// 100 years. Much longer durations overflow when added to the current time.
    const MAX: Duration = Duration::from_secs(36_525 * 86_400);
    match humantime::parse_duration(text) {
        Ok(duration) if duration > MAX => Err(format!("\"{text}\" is too long; the limit is 100y")),
        Ok(duration) if !duration.is_zero() => Ok(duration),
        Ok(_) => Err(format!("\"{text}\" is too short; use more than zero, such as 10s")),
        Err(error) => Err(format!("\"{text}\" is not a time ({error}); write 10s, 2m or 500ms")),
    }
}

/// Go's `strconv.ParseBool`.
pub fn parse_flag(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}
