//! The etcd-style settings of `gryadka-etcd`, merged from flags, environment variables and the
//! configuration file. `sources.rs` fills them in, and `table.rs` has their types and defaults.
//!
//! A *source* is one flag, variable or file key. Some sources are ignored, as when a configuration
//! file replaces the flags. An ignored *protection* (a security setting) is recorded, so that the
//! member fails to start instead of running without it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use crate::etcd::table::{Setting, Treatment};
use crate::etcd::values::Kind;

/// The settings that the operator gave, by flag name. Getters fall back to etcd's defaults.
#[derive(Default)]
pub struct RawSettings {
    values: BTreeMap<&'static str, String>,
    /// The flag, variable or file key that set each value, for messages.
    sources: BTreeMap<&'static str, String>,
    /// Each flag, variable and file key that has set a value, with the name of its setting.
    pub(super) all_sources: BTreeMap<String, &'static str>,
    /// The file keys whose YAML type this server accepts but etcd would not, each with the type
    /// that etcd expects. The check for a rollback to etcd reports them.
    pub(super) mistyped: BTreeMap<String, &'static str>,
    /// The names of the flags on the command line, as they were spelled.
    pub flags: BTreeSet<String>,
    /// The settings that have no flag, keyed by their `GRYADKA_` variable names.
    pub variables: BTreeMap<String, String>,
    /// Messages about the settings, which are logged once the logger has started.
    pub notes: Vec<Note>,
    /// Problems that do not block a start, but make `--check` fail.
    pub hazards: Vec<String>,
    /// A source that was meant to name the data directory, but has no effect.
    pub ignored_data_dir: Option<String>,
    /// Security settings from sources that have no effect: the source, the setting and its value.
    ignored_protections: Vec<(String, &'static str, String)>,
    /// The names of the settings that were read, so a test can prove that all supported ones are.
    pub read: std::cell::RefCell<BTreeSet<&'static str>>,
}

/// A deferred log message and its level. The logger starts only after the settings are read.
pub type Note = (log::Level, String);

/// Formats the error message for an invalid setting, as `--name: why`.
pub fn invalid(name: &str, why: impl Display) -> String {
    format!("--{name}: {why}")
}

impl RawSettings {
    /// Validates and sets a value. `source` is the flag, variable or file key that supplied it.
    pub fn set(&mut self, setting: &Setting, source: &str, text: &str) -> Result<(), String> {
        let kind = if setting.is_obsolete() { Kind::Text } else { setting.kind };
        let value = kind.normalize(text).map_err(|why| format!("{source}: {why}"))?;
        self.values.insert(setting.name, value);
        self.sources.insert(setting.name, source.to_owned());
        self.all_sources.insert(source.to_owned(), setting.name);
        Ok(())
    }

    /// Adds a value from another source, and warns if the two differ. The earlier value wins unless
    /// `overrides` is set. For `await-restore`, `true` always wins, so that no source can admit
    /// clients to a cluster that another source wants restored first.
    pub fn merge(
        &mut self,
        setting: &Setting,
        source: &str,
        text: &str,
        overrides: bool,
    ) -> Result<(), String> {
        let value = setting.kind.normalize(text).unwrap_or_default();
        if self.has(setting.name) && self.values[setting.name] != value {
            let earlier = &self.sources[setting.name];
            let wins = if setting.name == "await-restore" { value == "true" } else { overrides };
            if !wins {
                self.warn(format!("{earlier} overrides {source}"));
                return Ok(());
            }
            self.warn(format!("{source} overrides {earlier}"));
        }
        self.set(setting, source, text)
    }

    /// Forgets a setting, and returns whether it was given.
    pub fn unset(&mut self, name: &str) -> bool {
        self.values.remove(name).is_some()
    }

    /// Records an ignored `source` if its `name` is some spelling of `data-dir`.
    pub fn note_ignored(&mut self, source: &str, name: &str) {
        if name.replace(['-', '_'], "").eq_ignore_ascii_case("datadir") {
            self.ignored_data_dir = Some(source.to_owned());
        }
    }

    /// Records that `source` has no effect, if it turns a protection on.
    pub fn note_ignored_protection(&mut self, source: &str, setting: &Setting, text: &str) {
        let value = setting.kind.normalize(text).unwrap_or_else(|_| text.to_owned());
        // `*` is the value of `--host-whitelist` that admits all hosts.
        if setting.is_protection() && !["false", "*"].contains(&value.as_str()) {
            self.ignored_protections.push((source.to_owned(), setting.name, value));
        }
    }

    /// Fails if an ignored source asks for a protection that would be lost. It is not lost if an
    /// effective source turns the same setting on, even with another value, or if the ignored value
    /// is the one in effect anyway (the default).
    pub fn check_protections(&self) -> Result<(), String> {
        let mut ignored = self.ignored_protections.iter();
        // `[peer-]client-cert-auth` also counts as on if that side has a CA file, which implies it.
        // For any other name, the replacement changes nothing.
        let is_on = |name: &str| {
            let ca_file = name.replace("client-cert-auth", "trusted-ca-file");
            self.value_if_on(name).is_some() || self.value_if_on(&ca_file).is_some()
        };
        let lost = ignored.find(|(_, name, value)| !is_on(name) && self.text(name) != value);
        let Some((source, name, _)) = lost else { return Ok(()) };
        Err(format!(
            "{source} has no effect, so the member would lack that protection; set it in the \
             configuration file or, if there is none, with --{name} or ETCD_{}",
            name.to_uppercase().replace('-', "_")
        ))
    }

    pub fn warn(&mut self, line: String) {
        self.notes.push((log::Level::Warn, line));
    }

    /// The settings that were given, with their normalized values.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Setting, &str)> {
        self.values.iter().map(|(name, value)| (setting(name), value.as_str()))
    }

    /// Whether the setting was given, and is not empty.
    pub fn has(&self, name: &str) -> bool {
        self.values.get(setting(name).name).is_some_and(|value| !value.is_empty())
    }

    /// The value of a setting, unless it is missing, empty or off.
    pub fn value_if_on(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str).filter(|value| !["", "false"].contains(value))
    }

    /// A setting's value, or its default if unset or empty. Panics if the setting is unsupported.
    pub fn text(&self, name: &str) -> &str {
        let setting = setting(name);
        let Treatment::Honoured { default, .. } = setting.treatment else {
            panic!("{name} is not honoured")
        };
        self.read.borrow_mut().insert(setting.name);
        self.values.get(name).filter(|value| !value.is_empty()).map_or(default, String::as_str)
    }

    pub fn list(&self, name: &str) -> Vec<String> {
        let items = self.text(name).split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    pub fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.text(name)).filter(|path| !path.is_empty()).map(PathBuf::from)
    }

    /// Parses a setting that has no default. Returns `None` if it is unset or empty.
    pub fn parsed<T: FromStr<Err: Display>>(&self, name: &str) -> Result<Option<T>, String> {
        let text = Some(self.text(name)).filter(|text| !text.is_empty());
        text.map(str::parse::<T>)
            .transpose()
            .map_err(|why| format!("{}: {why}", self.sources[name]))
    }

    pub fn is_on(&self, name: &str) -> bool {
        self.text(name) == "true"
    }

    /// Returns a numeric setting. A negative number is treated as zero.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// Returns a duration setting, or `None` if it is zero.
    pub fn duration(&self, name: &str) -> Option<Duration> {
        // A given value has been normalized to nanoseconds, but a default is text such as `2h`.
        let duration = crate::etcd::values::duration(self.text(name));
        duration.or(Some(Duration::from_nanos(self.number(name)))).filter(|it| !it.is_zero())
    }

    /// Returns the value that `choices` pairs with the setting's text.
    pub fn choice<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<T, String> {
        let text = self.text(name);
        let found = choices.iter().find(|(choice, _)| *choice == text);
        found.map(|(_, value)| *value).ok_or_else(|| {
            let names: Vec<_> = choices.iter().map(|(choice, _)| *choice).collect();
            invalid(name, format!("invalid value {text:?}; expected one of {}", names.join(", ")))
        })
    }
}

fn setting(name: &str) -> &'static Setting {
    Setting::find(name).unwrap_or_else(|| panic!("{name} is not in the table"))
}
