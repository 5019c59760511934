//! Reads the flags, environment variables and configuration file of `gryadka-etcd`, with etcd's
//! precedence: the file replaces the other two, and a setting may not be both a flag and an `ETCD_`
//! variable.
//!
//! A setting that etcd lacks (`is_added`) comes from its flag, else from the file or its `ETCD_`
//! variable, else from its `GRYADKA_` variable. Whatever is ignored causes a warning, which omits
//! the value, because that may be a password. An ignored security setting (a *protection*) prevents
//! the start.

use std::ffi::OsString;
use std::path::Path;

use crate::{ReportedVersion, Threads, parse_flag};

use crate::etcd::raw_settings::{RawSettings, invalid};
use crate::etcd::table::{Setting, WITHOUT_FLAG};
use crate::etcd::values::Kind;
use crate::etcd::yaml;

/// The `GRYADKA_` variables that a member ignores without a warning: the variables of the
/// command-line tools, and `STAY_DOWN`, which installed systemd units may set.
const IGNORED: [&str; 11] = [
    "BIN",
    "CACERT",
    "CERT",
    "CLUSTER",
    "ENDPOINTS",
    "KEY",
    "NO_SUMMARY",
    "PLAINTEXT_TOKEN",
    "STAY_DOWN",
    "TIMEOUT",
    "TOKEN",
];

/// What the command line asks for.
pub enum Request {
    Help,
    Version(ReportedVersion),
    Serve(Box<RawSettings>),
}

/// A flag that prints a text instead of starting the member.
enum InfoFlag {
    Help,
    Version,
}

/// Reads the settings from all sources. `arguments` excludes the binary's name.
pub fn read(
    arguments: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
    read_file: impl FnOnce(&Path) -> Result<String, String>,
) -> Result<Request, String> {
    let mut given = RawSettings::default();
    let variables = Variable::all(environment);
    match read_flags(arguments, &mut given)? {
        Some(InfoFlag::Help) => return Ok(Request::Help),
        Some(InfoFlag::Version) => return version(given, &variables).map(Request::Version),
        None => {}
    }
    let named = variables.iter().find(|it| it.is_etcds() && it.flag() == "config-file");
    if let Some(path) = given.path("config-file").or_else(|| Some(named?.value.clone().into())) {
        let file = read_file(&path).and_then(|text| yaml::read(&text));
        let file = file.map_err(|why| format!("{}: {why}", path.display()))?;
        return complete_file(file, &given, &variables).map(|it| Request::Serve(it.into()));
    }
    for variable in variables {
        let (name, flag) = (variable.name(), variable.flag());
        if variable.is_etcds() && given.flags.contains(&flag) {
            return Err(format!("{name} conflicts with --{flag}; remove one of them"));
        }
        variable.apply(&mut given, false)?;
    }
    if given.has("listen-client-urls") && !given.has("advertise-client-urls") {
        return Err(invalid("advertise-client-urls", "is required with --listen-client-urls"));
    }
    Ok(Request::Serve(given.into()))
}

/// Adds the flags and variables that a configuration file does not replace. The file replaces
/// etcd's own flags, the `--listen-*` flags, and the `ETCD_` variable of every flag. Other added
/// flags override the file, and `GRYADKA_` variables only fill its gaps. Three variables are
/// exceptions:
///
/// - `ETCD_ROOT_PASSWORD_FILE` overrides both the file and the flag;
/// - `ETCD_SELF_REPAIR` and `GRYADKA_THREADS` override the file, but not the flag.
///
/// The boolean passed to `merge` and `apply` says whether the value overrides an earlier one.
fn complete_file(
    mut file: RawSettings,
    flags: &RawSettings,
    variables: &[Variable],
) -> Result<RawSettings, String> {
    let mut replaced = Vec::new();
    file.flags.clone_from(&flags.flags);
    for (setting, value) in flags.iter().filter(|(_, value)| !value.is_empty()) {
        let flag = format!("--{}", setting.name);
        // Extra flags override the file, except `--listen-*`: the file alone decides on ports.
        if setting.is_added && !setting.name.starts_with("listen-") {
            file.merge(setting, &flag, value, true)?;
        } else if setting.name != "config-file" {
            file.note_ignored(&flag, setting.name);
            file.note_ignored_protection(&flag, setting, value);
            replaced.push(flag);
        }
    }
    for variable in variables {
        let replaced_setting = Setting::find(&variable.flag()).filter(|_| variable.is_etcds());
        match (variable.name().as_str(), replaced_setting) {
            ("ETCD_CONFIG_FILE", _) => {}
            // Apply this variable even with a file, which would otherwise drop root's password.
            ("ETCD_ROOT_PASSWORD_FILE", _) => variable.apply(&mut file, true)?,
            // After a power cut, the logs tell the operator to set this variable, so it must work
            // with a file too.
            ("ETCD_SELF_REPAIR", _) => variable.apply(&mut file, !flags.has("self-repair"))?,
            (Threads::VARIABLE, _) => variable.apply(&mut file, !flags.has("threads"))?,
            (name, Some(setting)) => {
                file.note_ignored_protection(name, setting, &variable.value.to_string_lossy());
                file.note_ignored(name, &variable.suffix);
                replaced.push(name.to_owned());
            }
            _ => variable.apply(&mut file, false)?,
        }
    }
    if !replaced.is_empty() {
        file.warn(format!("the configuration file replaces {}", replaced.join(", ")));
    }
    Ok(file)
}

/// Returns the etcd version for `--version`. As in etcd, the configuration file is not read.
fn version(mut given: RawSettings, variables: &[Variable]) -> Result<ReportedVersion, String> {
    for variable in variables.iter().filter(|it| it.flag() == "reported-version") {
        variable.apply(&mut given, false)?;
    }
    Ok(given.parsed("reported-version")?.unwrap_or_default())
}

/// Parses flags as Go's `flag` package does: one or two dashes, and a boolean's value after `=`.
fn read_flags(
    arguments: impl IntoIterator<Item = OsString>,
    given: &mut RawSettings,
) -> Result<Option<InfoFlag>, String> {
    let text = |word: OsString| word.into_string().map_err(|it| format!("{it:?} is not UTF-8"));
    let mut words = arguments.into_iter().map(text).peekable();
    let mut request = None;
    while let Some(word) = words.next().transpose()? {
        if word == "--" && words.peek().is_none() {
            break;
        }
        let Some(flag) = word.strip_prefix("--").or(word.strip_prefix('-')) else {
            return Err(match word.as_str() {
                "gateway" | "grpc-proxy" => format!("there is no {word}; keep using etcd's"),
                _ if parse_flag(&word).is_some() => {
                    format!("{word:?} is not a flag; write a boolean as --FLAG={word}")
                }
                _ => format!("{word:?} is not a flag; see --help"),
            });
        };
        let (name, value) = flag.split_once('=').map_or((flag, None), |it| (it.0, Some(it.1)));
        if ["h", "help"].contains(&name) {
            return Ok(Some(InfoFlag::Help));
        }
        if name == "version" {
            let is_on = Kind::Bool.normalize(value.unwrap_or("true"));
            request =
                (is_on.map_err(|why| invalid(name, why))? == "true").then_some(InfoFlag::Version);
            continue;
        }
        let source = format!("--{name}");
        let setting = Setting::find(name).ok_or(format!("unknown flag {source:?}; see --help"))?;
        let value = match value {
            Some(value) => value.to_owned(),
            None if setting.kind == Kind::Bool => "true".to_owned(),
            None => words.next().ok_or_else(|| invalid(name, "needs a value"))??,
        };
        given.set(setting, &source, &value)?;
        given.flags.insert(name.to_owned());
    }
    Ok(request)
}

/// An `ETCD_*` or `GRYADKA_*` variable that is not empty.
struct Variable {
    prefix: &'static str,
    suffix: String,
    value: OsString,
}

impl Variable {
    /// Returns the variables by precedence: `ETCD_` first, and current names before older ones.
    fn all(environment: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<Variable> {
        let variable = |(name, value): (OsString, OsString)| {
            let name = name.to_string_lossy();
            let prefix = ["ETCD_", "GRYADKA_"].into_iter().find(|it| name.starts_with(it))?;
            let suffix = name[prefix.len()..].to_owned();
            (!value.is_empty()).then_some(Variable { prefix, suffix, value })
        };
        let mut all: Vec<_> = environment.into_iter().filter_map(variable).collect();
        let is_older = |flag: &str| Setting::find(flag).is_some_and(|it| it.name != flag);
        all.sort_by_key(|it| (it.prefix, is_older(&it.flag()), it.name()));
        all
    }

    fn name(&self) -> String {
        [self.prefix, &self.suffix].concat()
    }

    fn flag(&self) -> String {
        self.suffix.to_ascii_lowercase().replace('_', "-")
    }

    fn is_etcds(&self) -> bool {
        self.prefix == "ETCD_"
    }

    /// Applies the variable to `given`. With `overrides`, it replaces a value that is already set.
    /// An unknown name is only a warning, because Kubernetes derives variables from service names.
    fn apply(&self, given: &mut RawSettings, overrides: bool) -> Result<(), String> {
        let (name, suffix) = (self.name(), self.suffix.as_str());
        let text = self.value.to_str().ok_or(format!("{name} is not UTF-8"));
        // For a setting without a flag, `GRYADKA_` wins over `ETCD_`, because it is applied later.
        if let Some((_, kind)) = WITHOUT_FLAG.iter().find(|(known, _)| *known == suffix) {
            match kind.normalize(text?) {
                Ok(value) => {
                    let etcds = given.variables.insert(format!("GRYADKA_{suffix}"), value.clone());
                    if etcds.is_some_and(|it| it != value) {
                        given.warn(format!("{name} overrides ETCD_{suffix}"));
                    }
                }
                Err(why) => given.warn(format!("ignoring {name}: {why}")),
            }
            return Ok(());
        }
        match Setting::find(&self.flag()) {
            Some(setting) if self.is_etcds() || setting.is_added => {
                return given.merge(setting, &name, text?, overrides);
            }
            Some(setting) => {
                given.note_ignored_protection(&name, setting, &self.value.to_string_lossy());
                given.warn(format!("ignoring {name}; etcd's setting is ETCD_{suffix}"));
            }
            None if !self.is_etcds() && IGNORED.contains(&suffix) => {}
            None => given.warn(format!("ignoring the unknown variable {name:?}")),
        }
        given.note_ignored(&name, suffix);
        Ok(())
    }
}
