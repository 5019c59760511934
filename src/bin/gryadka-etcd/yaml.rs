//! etcd's configuration file. Its keys are the flags' names, except in a few sections.

use std::collections::BTreeMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle};

use crate::given::Given;
use crate::settings::Setting;
use crate::values::Kind;

/// etcd's own keys go three levels deep.
const MAX_DEPTH: usize = 16;
/// Each may repeat the whole file.
const MAX_ALIASES: usize = 32;

/// Clones are cheap, so that an alias copies nothing.
#[derive(Clone)]
enum Node {
    Null,
    Scalar(Rc<str>),
    List(Rc<[Node]>),
    Map(Rc<[(Rc<str>, Node)]>),
}

/// The settings in a file.
pub fn read(text: &str) -> Result<Given, String> {
    let mut given = Given::default();
    let entries = match parse(text.trim_start_matches('\u{feff}'))? {
        Node::Null => return Ok(given),
        Node::Map(entries) => entries,
        Node::Scalar(_) | Node::List(_) => return Err("expected lines of KEY: VALUE".into()),
    };
    for (key, node) in entries.iter() {
        let key = key.to_ascii_lowercase();
        match (key.as_str(), node) {
            ("client-transport-security" | "peer-transport-security", Node::Map(section)) => {
                for (inner, node) in section.iter() {
                    read_security(&mut given, &key, &inner.to_ascii_lowercase(), node)?;
                }
            }
            ("socket-options", Node::Map(section)) => {
                for (inner, node) in section.iter() {
                    set(&mut given, &format!("socket-{inner}"), &format!("{key}.{inner}"), node)?;
                }
            }
            ("discovery-config", Node::Map(section)) => read_discovery(&mut given, section)?,
            ("client-transport-security" | "peer-transport-security", Node::Null) => {}
            ("client-transport-security" | "peer-transport-security", _) => {
                return Err(format!("{key}: expected indented lines of KEY: VALUE"));
            }
            _ => set(&mut given, &key, &key, node)?,
        }
    }
    Ok(given)
}

/// etcd 3.6 nests the endpoints below `client`. Without them, each member would start alone.
fn read_discovery(given: &mut Given, section: &[(Rc<str>, Node)]) -> Result<(), String> {
    section.iter().try_for_each(|(key, node)| match (&**key, node) {
        ("client", Node::Map(client)) => read_discovery(given, client),
        _ => {
            let name = format!("discovery-{}", key.trim_start_matches("discovery-"));
            set(given, &name, &format!("discovery-config.{key}"), node)
        }
    })
}

/// An unknown key is an error here: it may be a misspelled restriction.
fn read_security(given: &mut Given, section: &str, key: &str, node: &Node) -> Result<(), String> {
    let is_peer = section.starts_with("peer");
    let side = if is_peer { "peer" } else { "client" };
    let name = match key {
        "allowed-cn" | "allowed-hostname" => format!("{side}-cert-{key}"),
        "crl-file" => format!("{side}-{key}"),
        // Only peers are checked.
        "skip-client-san-verification" if !is_peer => return Ok(()),
        _ if is_peer && !key.starts_with("peer-") => format!("peer-{key}"),
        _ => key.to_owned(),
    };
    let is_off = match node {
        Node::Null => true,
        Node::Scalar(text) => ["", "false"].contains(&&**text),
        Node::List(_) | Node::Map(_) => false,
    };
    let source = format!("{section}.{key}");
    if Setting::find(&name).is_none() && !is_off {
        return Err(format!("unknown key {source:?}; correct or remove it"));
    }
    set(given, &name, &source, node)
}

fn set(given: &mut Given, name: &str, source: &str, node: &Node) -> Result<(), String> {
    let setting = Setting::find(name).filter(|setting| setting.name != "config-file");
    let scalar = |node: &Node| match node {
        Node::Scalar(text) => Ok(text.to_string()),
        _ => Err(format!("{source}: expected a value or a list of values")),
    };
    let (setting, text) = match (setting, node) {
        (_, Node::Null) => return Ok(()),
        (None, _) => {
            given.warn(format!("ignoring the unknown key {source:?}"));
            return Ok(());
        }
        (Some(setting), Node::List(items)) => {
            (setting, items.iter().map(scalar).collect::<Result<Vec<_>, _>>()?.join(","))
        }
        (Some(setting), node) => (setting, scalar(node)?),
    };
    given.set(setting, source, &as_flag(setting.kind, text))
}

/// etcd reads YAML 1.1, in which `yes` is a boolean, `8e+09` may be a count, and a bare number
/// is a duration in nanoseconds.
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

/// The only document of a file.
fn parse(text: &str) -> Result<Node, String> {
    // The collections that are open, each with its anchor; the first holds the documents.
    let mut open = vec![(0, Vec::new())];
    let (mut anchors, mut aliases) = (BTreeMap::<usize, Node>::new(), 0);
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| format!("invalid YAML: {error}"))?;
        let at = |why: &str| format!("line {}: {why}", span.start.line());
        let (anchor, node) = match event {
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                if open.len() > MAX_DEPTH {
                    return Err(at("nested too deeply"));
                }
                open.push((anchor, Vec::new()));
                continue;
            }
            Event::SequenceEnd => {
                let (anchor, items) = open.pop().expect("the parser pairs starts and ends");
                (anchor, Node::List(items.into()))
            }
            Event::MappingEnd => {
                let (anchor, items) = open.pop().expect("the parser pairs starts and ends");
                (anchor, to_map(&items).map_err(at)?)
            }
            Event::Scalar(text, ScalarStyle::Plain, anchor, _)
                if ["", "~", "null", "Null", "NULL"].contains(&&*text) =>
            {
                (anchor, Node::Null)
            }
            Event::Scalar(text, _, anchor, _) => (anchor, Node::Scalar(text.trim_end().into())),
            Event::Alias(_) if aliases == MAX_ALIASES => return Err(at("too many aliases")),
            Event::Alias(anchor) => {
                aliases += 1;
                (0, anchors.get(&anchor).cloned().ok_or_else(|| at("an alias refers to itself"))?)
            }
            Event::StreamEnd => break,
            _ => continue,
        };
        if anchor != 0 {
            anchors.insert(anchor, node.clone());
        }
        open.last_mut().expect("the first is never closed").1.push(node);
    }
    let mut documents = open.swap_remove(0).1.into_iter().filter(|it| !matches!(it, Node::Null));
    match (documents.next(), documents.next()) {
        (document, None) => Ok(document.unwrap_or(Node::Null)),
        _ => Err("holds several YAML documents; merge them".into()),
    }
}

fn to_map(items: &[Node]) -> Result<Node, &'static str> {
    let entry = |pair: &[Node]| match pair {
        [Node::Scalar(key), _] if &**key == "<<" => Err("merge keys (<<) are not supported"),
        [Node::Scalar(key), value] => Ok((key.clone(), value.clone())),
        _ => Err("a key must be text"),
    };
    items.chunks(2).map(entry).collect::<Result<_, _>>().map(Node::Map)
}
