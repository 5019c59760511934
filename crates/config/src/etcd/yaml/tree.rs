//! Parses etcd's YAML configuration file into a tree. Nested aliases can expand exponentially, so
//! the tree's expanded size is bounded.

use std::collections::BTreeMap;
use std::rc::Rc;

use libyaml_safer::{Error, Event, EventData, Parser, ScalarStyle};

use crate::etcd::values::integer;

/// The limit on nesting. etcd's own keys go only three levels deep.
const MAX_DEPTH: usize = 16;
/// The size limit with aliases expanded. It is four times the limit on a file.
const MAX_BYTES: usize = 4 << 20;
/// The overhead that each node counts towards `MAX_BYTES`, in addition to its text.
const NODE_BYTES: usize = 32;

/// A YAML value. Clones share their contents, so that an alias copies nothing.
#[derive(Clone)]
pub enum Node {
    Null,
    Scalar(Rc<str>, Type),
    List(Rc<[Node]>),
    Map(Rc<BTreeMap<Rc<str>, Node>>),
}

/// The type that etcd's parser gives a scalar.
#[derive(Clone, Copy, PartialEq)]
pub enum Type {
    Bool,
    Number,
    Text,
    /// Text that ends in white space, which etcd keeps and this parser trims.
    Padded,
}

impl Type {
    fn of(text: &str, is_plain: bool) -> Type {
        let booleans =
            "y Y yes Yes YES true True TRUE on On ON n N no No NO false False FALSE off Off OFF";
        let is_float = text.parse::<f64>().is_ok_and(f64::is_finite);
        match is_plain {
            true if booleans.split(' ').any(|it| it == text) => Type::Bool,
            true if is_float || integer(text).is_some() => Type::Number,
            _ if text.ends_with(char::is_whitespace) => Type::Padded,
            _ => Type::Text,
        }
    }
}

/// A list or map whose end has not been read.
#[derive(Default)]
struct Open {
    anchor: Option<String>,
    /// A list's items, or a map's keys and values in turn.
    items: Vec<Node>,
    /// The total size when it began, from which its own size follows at its end.
    bytes_before: usize,
}

/// Parses a file's first non-empty document. Also returns whether anything follows it, which etcd
/// ignores, even if it is invalid.
pub fn parse(text: &str) -> Result<(Node, bool), String> {
    // The parser needs a final newline.
    let (text, mut parser) = (format!("{text}\n"), Parser::new());
    parser.set_input(text.as_bytes());
    // The bottom of this stack collects the documents.
    let mut open = vec![Open::default()];
    // `anchors` has each anchor's node and expanded size. `bytes` is the expanded size so far.
    let (mut anchors, mut bytes) = (BTreeMap::<String, (Node, usize)>::new(), 0);
    while let Some(event) = parser.next() {
        let event = event.map_err(|error| format!("invalid YAML: {error}"))?;
        let at = |why: &str| format!("line {}: {why}", event.start_mark.line + 1);
        let mut bytes_before = bytes;
        let (anchor, node) = match event.data {
            EventData::SequenceStart { anchor, .. } | EventData::MappingStart { anchor, .. } => {
                if open.len() > MAX_DEPTH {
                    return Err(at("nested too deeply"));
                }
                open.push(Open { anchor, items: Vec::new(), bytes_before });
                continue;
            }
            end @ (EventData::SequenceEnd | EventData::MappingEnd) => {
                let closed = open.pop().expect("the parser pairs starts and ends");
                bytes_before = closed.bytes_before;
                match end {
                    EventData::SequenceEnd => (closed.anchor, Node::List(closed.items.into())),
                    _ => (closed.anchor, to_map(&closed.items).map_err(at)?),
                }
            }
            EventData::Scalar { anchor, value, style, tag, .. } => {
                let is_plain = tag.map_or(style == ScalarStyle::Plain, |it| !it.ends_with(":str"));
                bytes += value.len();
                let is_null = ["", "~", "null", "Null", "NULL"].contains(&value.as_str());
                match is_null && style == ScalarStyle::Plain {
                    true => (anchor, Node::Null),
                    false => {
                        (anchor, Node::Scalar(value.trim_end().into(), Type::of(&value, is_plain)))
                    }
                }
            }
            EventData::Alias { anchor } => {
                let (node, size) = anchors.get(&anchor).ok_or_else(|| at("unknown alias"))?;
                bytes += size;
                (None, node.clone())
            }
            EventData::DocumentEnd { .. } => match open[0].items.pop() {
                Some(Node::Null) | None => continue,
                Some(document) => return Ok((document, parser.any(has_content))),
            },
            _ => continue,
        };
        bytes += NODE_BYTES;
        if bytes > MAX_BYTES {
            return Err(at("too large once its aliases are expanded"));
        }
        anchors.extend(anchor.map(|anchor| (anchor, (node.clone(), bytes - bytes_before))));
        open.last_mut().expect("the first is never closed").items.push(node);
    }
    Ok((Node::Null, false))
}

fn has_content(event: Result<Event, Error>) -> bool {
    event
        .ok()
        .is_none_or(|it| matches!(it.data, EventData::Scalar { value, .. } if !value.is_empty()))
}

/// Builds a map. As in etcd, a key's last value wins, even if it comes from a merge (`<<`). In a
/// list of merged maps, the first wins.
fn to_map(items: &[Node]) -> Result<Node, &'static str> {
    let mut map = BTreeMap::new();
    for pair in items.chunks(2) {
        let [Node::Scalar(key, _), value] = pair else { return Err("a key must be text") };
        let merged = match value {
            _ if &**key != "<<" => {
                map.insert(key.clone(), value.clone());
                continue;
            }
            Node::List(maps) => maps,
            other => std::slice::from_ref(other),
        };
        for node in merged.iter().rev() {
            let Node::Map(entries) = node else { return Err("<< needs a map or a list of maps") };
            map.extend(entries.iter().map(|(key, value)| (key.clone(), value.clone())));
        }
    }
    Ok(Node::Map(map.into()))
}
