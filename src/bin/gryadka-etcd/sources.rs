//! Reads flags, variables and the configuration file, with etcd's precedence: the file replaces
//! the other two, and a setting may not be both a flag and a variable. `threads` is not
//! etcd's, so its flag and then `GRYADKA_THREADS` also override the file.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use gryadka::config::{ReportedVersion, Threads};

use crate::given::{Given, invalid};
use crate::settings::Setting;
use crate::values::{Kind, boolean};
use crate::yaml;

/// What the command line asks for.
pub enum Request {
    Help,
    Version(ReportedVersion),
    Serve(Given),
}

/// A flag that prints a text instead of starting the member.
enum Question {
    Help,
    Version,
}

/// `arguments` excludes the program's name.
pub fn read(
    arguments: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
    read_file: impl FnOnce(&Path) -> Result<String, String>,
) -> Result<Request, String> {
    let (mut given, mut spelled) = (Given::default(), BTreeSet::new());
    let environment = Vec::from_iter(environment);
    match read_flags(arguments, &mut given, &mut spelled)? {
        Some(Question::Help) => return Ok(Request::Help),
        Some(Question::Version) => return version(&given, &environment).map(Request::Version),
        None => {}
    }
    let threads = environment.iter().find(|it| it.0 == Threads::VARIABLE).map(|it| it.1.clone());
    let variables = Variable::all(environment);
    let named = variables.iter().find(|it| it.flag == "config-file");
    if let Some(path) = given.path("config-file").or_else(|| Some(named?.value.clone().into())) {
        let file = read_file(&path).and_then(|text| yaml::read(&text));
        let mut file = file.map_err(|why| format!("{}: {why}", path.display()))?;
        set_threads(given.text("threads").to_owned(), threads.as_deref(), &mut file)?;
        let switches = ["self-repair", "await-restore"].into_iter().filter(|it| given.is_on(it));
        let valued = ["leader-priority", "audit-log", "root-password-file", "reported-version"]
            .into_iter()
            .filter(|it| given.has(it));
        let overrides = switches.map(|name| (name, "true"));
        for (name, value) in overrides.chain(valued.map(|name| (name, given.text(name)))) {
            let setting = Setting::find(name).expect("it is in the table");
            file.set(setting, &format!("--{name}"), value)?;
        }
        // The file must not open a member that was meant to be protected.
        if let Some(it) = variables.iter().find(|it| it.flag == "root-password-file") {
            file.set(
                Setting::find(&it.flag).expect("it is in the table"),
                &it.name,
                &it.value.to_string_lossy(),
            )?;
        }
        let kept = [
            "config-file",
            "threads",
            "self-repair",
            "await-restore",
            "leader-priority",
            "audit-log",
            "root-password-file",
            "reported-version",
        ];
        let is_replaced = |flag: &&String| !kept.contains(&flag.as_str());
        let flags = spelled.iter().filter(is_replaced).map(|it| format!("--{it}"));
        let known = |it: &&Variable| {
            !["config-file", "root-password-file"].contains(&&*it.flag)
                && Setting::find(&it.flag).is_some()
        };
        let variables = variables.iter().filter(known).map(|it| it.name.clone());
        let ignored: Vec<_> = flags.chain(variables).collect();
        if !ignored.is_empty() {
            file.warn(format!("the configuration file replaces {}", ignored.join(", ")));
        }
        return Ok(Request::Serve(file));
    }
    for Variable { name, flag, value } in variables {
        let Some(setting) = Setting::find(&flag) else {
            // Its value may be a password.
            given.warn(format!("ignoring the unknown variable {name:?}"));
            continue;
        };
        if spelled.contains(&flag) {
            return Err(format!("{name} conflicts with --{flag}; remove one of them"));
        }
        // A flag under an older or newer name takes precedence.
        if !spelled.iter().flat_map(|it| Setting::find(it)).any(|it| it.name == setting.name) {
            given.set(setting, &name, value.to_str().ok_or(format!("{name} is not UTF-8"))?)?;
        }
    }
    set_threads(given.text("threads").to_owned(), threads.as_deref(), &mut given)?;
    if given.has("listen-client-urls") && !given.has("advertise-client-urls") {
        return Err(invalid("advertise-client-urls", "is required with --listen-client-urls"));
    }
    Ok(Request::Serve(given))
}

/// What `--version` reports. As in etcd, it does not read the configuration file.
fn version(flags: &Given, environment: &[(OsString, OsString)]) -> Result<ReportedVersion, String> {
    if let Some(version) = flags.parsed("reported-version")? {
        return Ok(version);
    }
    for variable in ["ETCD_REPORTED_VERSION", ReportedVersion::VARIABLE] {
        let found = environment.iter().find(|(name, value)| name == variable && !value.is_empty());
        if let Some((_, value)) = found {
            return value.to_string_lossy().parse().map_err(|why| format!("{variable}: {why}"));
        }
    }
    Ok(ReportedVersion::default())
}

/// Sets `threads` to the flag's value or, if that is empty, to the variable's.
fn set_threads(flag: String, variable: Option<&OsStr>, given: &mut Given) -> Result<(), String> {
    let value = match flag.is_empty() {
        true => Threads::from_variable(variable)?.map(|threads| threads.get().to_string()),
        false => Some(flag),
    };
    let setting = Setting::find("threads").expect("it is in the table");
    value.map_or(Ok(()), |value| given.set(setting, "--threads", &value))
}

/// As Go's `flag` package: one or two dashes, and a boolean takes a value only after `=`.
fn read_flags(
    arguments: impl IntoIterator<Item = OsString>,
    given: &mut Given,
    spelled: &mut BTreeSet<String>,
) -> Result<Option<Question>, String> {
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
                _ if boolean(&word).is_some() => {
                    format!("{word:?} is not a flag; write a boolean as --FLAG={word}")
                }
                _ => format!("{word:?} is not a flag; see --help"),
            });
        };
        let (name, value) = flag.split_once('=').map_or((flag, None), |it| (it.0, Some(it.1)));
        if ["h", "help"].contains(&name) {
            return Ok(Some(Question::Help));
        }
        if name == "version" {
            let is_on = Kind::Bool.normalize(value.unwrap_or("true"));
            request =
                (is_on.map_err(|why| invalid(name, why))? == "true").then_some(Question::Version);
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
        spelled.insert(name.to_owned());
    }
    Ok(request)
}

/// An `ETCD_*` variable that is not empty.
struct Variable {
    name: String,
    flag: String,
    value: OsString,
}

impl Variable {
    fn all(environment: impl IntoIterator<Item = (OsString, OsString)>) -> Vec<Variable> {
        let variable = |(name, value): (OsString, OsString)| {
            let name = name.into_string().ok()?;
            let flag = name.strip_prefix("ETCD_")?.to_ascii_lowercase().replace('_', "-");
            (!value.is_empty()).then_some(Variable { name, flag, value })
        };
        let mut all: Vec<_> = environment.into_iter().filter_map(variable).collect();
        // Of two names for one setting, the current one is applied last.
        all.sort_by_key(|it| (!it.flag.starts_with("experimental-"), it.name.clone()));
        all
    }
}
