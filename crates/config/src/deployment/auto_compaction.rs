//! How much v3 history a cluster keeps, in etcd's notation.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// How much v3 history automatic compaction keeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Fields", into = "Fields")]
pub enum AutoCompaction {
    /// All history, until a client compacts.
    Off,
    /// The changes made within this period.
    Periodic(Duration),
    /// This many revisions.
    Revision(u64),
    /// As much history as fits into the memory, the disk and the quota.
    #[default]
    Fit,
}

impl AutoCompaction {
    /// Parses etcd's `--auto-compaction-mode` and `--auto-compaction-retention`. Without either,
    /// the mode is `fit`. As in etcd, a retention alone is periodic, and a mode alone has the
    /// retention 0.
    pub fn parse(mode: Option<&str>, retention: Option<&str>) -> Result<Self, String> {
        let mode = mode.unwrap_or(if retention.is_some() { "periodic" } else { "fit" });
        let retention = retention.unwrap_or("0");
        let invalid = |expected| format!("invalid retention {retention:?}; expected {expected}");
        match (mode, retention.parse::<u64>()) {
            ("periodic" | "revision", Ok(0)) => Ok(Self::Off),
            ("periodic", Ok(hours)) if hours <= u32::MAX.into() => {
                Ok(Self::Periodic(Duration::from_hours(hours)))
            }
            ("periodic", _) => match humantime::parse_duration(retention) {
                Ok(Duration::ZERO) => Ok(Self::Off),
                Ok(time) if time.as_secs() > 0 => Ok(Self::Periodic(time)),
                _ => Err(invalid("whole hours or a duration of at least 1s, such as 30m")),
            },
            ("revision", count) => count.map(Self::Revision).map_err(|_| invalid("a whole number")),
            ("fit", Ok(0)) => Ok(Self::Fit),
            ("fit", _) => Err(invalid("none, because the mode fit keeps as much as fits")),
            (mode, _) => Err(format!("invalid mode {mode:?}; expected periodic, revision or fit")),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with mode and retention")]
struct Fields {
    mode: Option<String>,
    retention: Option<Value>,
}

impl TryFrom<Fields> for AutoCompaction {
    type Error = String;

    fn try_from(Fields { mode, retention }: Fields) -> Result<Self, String> {
        if retention.is_none() && mode.as_ref().is_some_and(|mode| mode != "fit") {
            return Err("missing field `retention`".into());
        }
        let retention = retention.map(|it| it.as_str().map_or_else(|| it.to_string(), Into::into));
        Self::parse(mode.as_deref(), retention.as_deref())
    }
}

impl From<AutoCompaction> for Fields {
    fn from(setting: AutoCompaction) -> Self {
        let (mode, retention) = match setting {
            AutoCompaction::Off => ("periodic", 0.into()),
            AutoCompaction::Periodic(time) => {
                ("periodic", humantime::format_duration(time).to_string().into())
            }
            AutoCompaction::Revision(count) => ("revision", count.into()),
            AutoCompaction::Fit => ("fit", 0.into()),
        };
        Fields { mode: Some(mode.into()), retention: Some(retention) }
    }
}
