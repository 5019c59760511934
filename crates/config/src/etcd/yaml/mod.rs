//! Reads etcd's YAML configuration file into `RawSettings`, for `gryadka-etcd`. `tree` parses the
//! text. The keys are the flags' names, except in a few sections.
//!
//! This reader is more lenient than etcd's. A value whose type etcd would not accept is recorded in
//! `mistyped`, for the check before a rollback to etcd. A misplaced security key is recorded in
//! `hazards`, which are logged and make `--check` fail.

mod tree;

use std::collections::BTreeMap;
use std::rc::Rc;

use self::tree::{Node, Type};
use crate::etcd::raw_settings::RawSettings;
use crate::etcd::table::Setting;
use crate::etcd::values::Kind;

/// The TLS sections, for clients and for peers.
pub(super) const SECTIONS: [&str; 2] = ["client-transport-security", "peer-transport-security"];

/// The settings that decide who may connect. etcd reads them only in the file's two TLS sections.
const ADMISSION: [&str; 13] = [
    "auto-tls",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "client-cert-auth",
    "client-crl-file",
    "peer-auto-tls",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "peer-client-cert-auth",
    "peer-crl-file",
    "peer-skip-client-san-verification",
    "peer-trusted-ca-file",
    "trusted-ca-file",
];

/// Parses the settings in a file.
pub fn read(text: &str) -> Result<RawSettings, String> {
    let (document, has_more) = tree::parse(text)?;
    let entries = match document {
        Node::Null => return Ok(RawSettings::default()),
        Node::Map(entries) => entries,
        Node::Scalar(..) | Node::List(_) => return Err("expected lines of KEY: VALUE".into()),
    };
    let entries = entries.iter().map(|(key, node)| (key.to_ascii_lowercase(), node));
    let (sections, top): (Vec<_>, Vec<_>) =
        entries.partition(|(key, _)| SECTIONS.contains(&&**key));
    // The sections come last. etcd reads TLS settings only there, so nothing may override them.
    let mut given = read_entries(top.iter().chain(&sections))?;
    let in_sections = read_entries(&sections)?;
    for (key, node) in &top {
        given.hazards.extend(hazard(key, node, &in_sections));
    }
    if has_more {
        given.warn("as in etcd, only the configuration file's first YAML document is read".into());
    }
    Ok(given)
}

/// Returns a warning for a top-level key in `ADMISSION`. etcd ignores such a key, so it may
/// admit other clients than the file suggests, unless the TLS section sets the same value.
fn hazard(key: &str, node: &Node, in_sections: &RawSettings) -> Option<String> {
    let name = Setting::find(key).map(|it| it.name).filter(|name| ADMISSION.contains(name))?;
    let mut at_top = RawSettings::default();
    let is_same = set(&mut at_top, name, key, node).is_ok()
        && at_top.value_if_on(name) == in_sections.value_if_on(name);
    let section = SECTIONS[usize::from(name.starts_with("peer-"))];
    (!is_same && !matches!(node, Node::Null)).then(|| {
        format!(
            "the top-level key {key:?} is ignored by etcd, and may admit other callers than you \
             expect; move the setting to {section}, or remove it"
        )
    })
}

fn read_entries<'a>(
    entries: impl IntoIterator<Item = &'a (String, &'a Node)>,
) -> Result<RawSettings, String> {
    let mut given = RawSettings::default();
    for (key, node) in entries {
        match (key.as_str(), node) {
            (key, Node::Map(section)) if SECTIONS.contains(&key) => {
                for (inner, node) in section.iter() {
                    read_security(&mut given, key, &inner.to_ascii_lowercase(), node)?;
                }
            }
            ("socket-options", Node::Map(section)) => {
                for (inner, node) in section.iter() {
                    set(&mut given, &format!("socket-{inner}"), &format!("{key}.{inner}"), node)?;
                }
            }
            ("discovery-config", Node::Map(section)) => read_discovery(&mut given, section)?,
            (key, Node::Null) if SECTIONS.contains(&key) => {
                given.mistyped.insert(key.to_owned(), "indented lines of KEY: VALUE");
            }
            (key, _) if SECTIONS.contains(&key) => {
                return Err(format!("{key}: expected indented lines of KEY: VALUE"));
            }
            _ if key.ends_with("skip-client-san-verification") => {
                given.warn(format!("ignoring {key:?}, as etcd does outside {}", SECTIONS[1]));
            }
            _ => set(&mut given, key, key, node)?,
        }
    }
    Ok(given)
}

/// Reads the `discovery-config` section, including the endpoints that etcd 3.6 nests below
/// `client`. If those were overlooked, each member would start alone.
fn read_discovery(
    given: &mut RawSettings,
    section: &BTreeMap<Rc<str>, Node>,
) -> Result<(), String> {
    section.iter().try_for_each(|(key, node)| match (&**key, node) {
        ("client", Node::Map(client)) => read_discovery(given, client),
        _ => {
            let name = format!("discovery-{}", key.trim_start_matches("discovery-"));
            set(given, &name, &format!("discovery-config.{key}"), node)
        }
    })
}

/// Reads a key of a TLS section. An unknown key is an error unless its value is empty or false, as
/// it may be a misspelled restriction.
fn read_security(
    given: &mut RawSettings,
    section: &str,
    key: &str,
    node: &Node,
) -> Result<(), String> {
    let is_peer = section.starts_with("peer");
    let side = if is_peer { "peer" } else { "client" };
    let name = match key.strip_prefix("peer-").filter(|_| is_peer).unwrap_or(key) {
        key @ ("allowed-cn" | "allowed-hostname") => format!("{side}-cert-{key}"),
        "crl-file" => format!("{side}-crl-file"),
        // Only peers' hosts are ever verified, so this has no meaning for clients.
        "skip-client-san-verification" if !is_peer => return Ok(()),
        key if is_peer => format!("peer-{key}"),
        // Treat a peer key in the client section as unknown, so it cannot change the peers' rules.
        key if key.contains("peer-") => String::new(),
        key => key.to_owned(),
    };
    let is_off = match node {
        Node::Null => true,
        Node::Scalar(text, _) => {
            ["", "false"].contains(&&*as_flag(Kind::Bool, text.to_ascii_lowercase()))
        }
        Node::List(_) | Node::Map(_) => false,
    };
    let source = format!("{section}.{key}");
    if Setting::find(&name).is_none() && !is_off {
        return Err(format!("unknown key {source:?}; correct or remove it"));
    }
    set(given, &name, &source, node)
}

/// Sets the setting `name` from `node`. `source` is the key as the file has it, for messages.
fn set(given: &mut RawSettings, name: &str, source: &str, node: &Node) -> Result<(), String> {
    let setting = Setting::find(name).filter(|setting| setting.name != "config-file");
    let scalar = |node: &Node| match node {
        Node::Scalar(text, _) => Ok(text.to_string()),
        _ => Err(format!("{source}: expected a value or a list of values")),
    };
    let (setting, text) = match (setting, node) {
        (_, Node::Null) => return Ok(()),
        (None, _) => {
            given.note_ignored(&format!("the key {source:?}"), name);
            given.warn(format!("ignoring the unknown key {source:?}"));
            return Ok(());
        }
        (Some(setting), Node::List(items)) => {
            (setting, items.iter().map(scalar).collect::<Result<Vec<_>, _>>()?.join(","))
        }
        (Some(setting), node) => (setting, scalar(node)?),
    };
    given.mistyped.extend(expected(setting, node).map(|it| (source.to_owned(), it)));
    given.set(setting, source, &as_flag(setting.kind, text))
}

/// Describes what etcd expects in place of `node`, unless etcd reads that as this server does.
fn expected(setting: &Setting, node: &Node) -> Option<&'static str> {
    let is = |node: &Node, wanted| matches!(node, Node::Scalar(_, found) if *found == wanted);
    let lists = ["cipher-suites", "log-outputs", "-allowed-cn", "-allowed-hostname", "-endpoints"];
    // etcd trims the items of these lists.
    let is_trimmed = setting.name.ends_with("-urls") || setting.name == "initial-cluster";
    let (fits, expected) = match setting.kind {
        Kind::Bool => (is(node, Type::Bool), "true or false, without quotes"),
        Kind::Count | Kind::Signed => (is(node, Type::Number), "a number without quotes"),
        Kind::Time => (is(node, Type::Number), "a number of nanoseconds"),
        Kind::Text if lists.iter().any(|it| setting.name.ends_with(it)) => (
            matches!(node, Node::List(items) if items.iter().all(|it| is(it, Type::Text))),
            "a list, such as [a, b]",
        ),
        Kind::Text => {
            (is(node, Type::Text) || is_trimmed && is(node, Type::Padded), "one line in quotes")
        }
    };
    (!fits).then_some(expected)
}

/// Rewrites a YAML value in flag syntax. etcd reads YAML 1.1, in which `yes` is a boolean, `8e+09`
/// may be a count, and a bare number is a duration in nanoseconds.
fn as_flag(kind: Kind, text: String) -> String {
    let float =
        text.parse::<f64>().ok().filter(|it| it.fract() == 0.0 && text.contains(['.', 'e']));
    let number = float.map_or(text.clone(), |whole| format!("{whole:.0}"));
    match (kind, text.to_ascii_lowercase().as_str()) {
        (Kind::Bool, "y" | "yes" | "on") => "true".into(),
        (Kind::Bool, "n" | "no" | "off") => "false".into(),
        (Kind::Count | Kind::Signed, _) => number,
        (Kind::Time, _) if number.parse::<i64>().is_ok() => format!("{number}ns"),
        _ => text,
    }
}
