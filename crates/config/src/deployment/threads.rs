//! How many threads serve a node's client connections.

use std::ffi::OsStr;
use std::str::FromStr;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

/// A valid `threads` setting. With 1, the consensus loop serves the clients itself. A larger number
/// is the count of connection threads in addition to that loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Threads(u8);

impl Threads {
    /// The environment variable. It overrides the file, and `--threads` overrides it.
    pub const VARIABLE: &str = "GRYADKA_THREADS";
    const MAX: u8 = 64;
    /// The cap on the default. More threads would not help, because a few can already saturate the
    /// one consensus loop that all writes pass through.
    const MAX_DEFAULT: u8 = 8;

    /// The default for a process that may use this many cores. It leaves one core to the consensus
    /// loop. On two cores, waking another thread costs more than it gains.
    pub fn for_cores(cores: usize) -> Threads {
        Threads(cores.saturating_sub(1).clamp(1, Self::MAX_DEFAULT.into()) as u8)
    }

    /// Parses the value of [`Self::VARIABLE`]; `None` if it is unset or empty.
    pub fn from_variable(value: Option<&OsStr>) -> Result<Option<Threads>, String> {
        let parsed = value.filter(|it| !it.is_empty()).map(|it| it.to_string_lossy().parse());
        parsed.transpose().map_err(|why| format!("{}: {why}", Self::VARIABLE))
    }

    /// The number of threads that serve clients, at least 1.
    pub const fn get(self) -> usize {
        self.0 as usize
    }
}

impl FromStr for Threads {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(count @ 1..=Self::MAX) => Ok(Threads(count)),
            _ => Err(format!(
                "{:.40} is not valid; use a whole number of threads, 1 to {}, or omit it to follow \
                 the available cores",
                text.replace(char::is_control, "?"),
                Self::MAX
            )),
        }
    }
}

impl<'de> Deserialize<'de> for Threads {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_json::Value::deserialize(deserializer)?.to_string().parse().map_err(D::Error::custom)
    }
}
