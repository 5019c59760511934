//! Builds a `History` from the events of a Jepsen history, which are EDN maps, by pairing each
//! process's invocation with its completion. Anything that could change the checker's verdict is
//! either interpreted or rejected.
//!
//! An event looks like `{:process 0, :type :invoke, :f :cas, :value ["x" [1 2]]}`, where `:f` is
//! the operation's function; `mod.rs` describes the format. An event's position in the file serves
//! as its time. In the checker's terms, an `Observation` is what a response revealed: whether the
//! command succeeded (its `Verdict`), and the key's state (`Seen`) before and after it.

use std::collections::{BTreeMap, HashMap};
use std::mem::{Discriminant, discriminant};

use bytes::Bytes;
use clojure_reader::edn::Edn;
use kv::{Command, Compare, Key, Verdict};
use linearizability::{End, History, Observation, OperationId, Seen};

use super::HistoryError;
use super::syntax::NUMBER_TAG;

type Form = Edn<'static>;
/// Why an event is rejected.
type Invalid = &'static str;

const FIELDS: [&str; 7] = ["process", "type", "f", "value", "key", "time", "index"];
/// Fields that Jepsen adds for diagnosis only.
const ANNOTATIONS: [&str; 6] = ["error", "exception", "node", "debug", "latency", "final?"];
/// How much of a rejected event its error shows.
const SHOWN_CHARS: usize = 300;

/// The state of reading a history: the operations so far, and those that await completion.
#[derive(Default)]
pub(super) struct Reading {
    pub(super) history: History,
    /// The operation in flight of each process.
    open: BTreeMap<Form, Invocation>,
    /// Client numbers for processes with names, in order of appearance.
    named: BTreeMap<Form, u64>,
    /// Whether operations name a key, as decided by the first invocation.
    has_keys: Option<bool>,
    keys: Spellings,
    values: HashMap<Key, Spellings>,
    times: Order,
    indices: Order,
    /// The number of events read so far.
    events: usize,
}

struct Invocation {
    id: OperationId,
    key: Key,
    has_key_field: bool,
    event: Event,
}

struct Event {
    f: String,
    key: Option<Form>,
    value: Option<Form>,
}

impl Reading {
    pub(super) fn take(&mut self, map: &Edn<'_>) -> Result<(), HistoryError> {
        self.events += 1;
        let number = self.events;
        let invalid = |why, form: &Form| {
            let shown = form.to_string().chars().take(SHOWN_CHARS).collect();
            HistoryError::Unknown { number, why, shown }
        };
        let map = match map {
            // Unwrap a Clojure record, such as #jepsen.history.Op{...}.
            Edn::Tagged(_, map) => map,
            map => map,
        };
        let map = map.clone().into_owned();
        let Edn::Map(fields) = &map else { return Err(invalid("expected a map", &map)) };
        // The nemesis is Jepsen's fault injector. Skip its events, unless they operate on the data.
        if word(&map, "process") == Some("nemesis") && function(&map).is_err() {
            return Ok(());
        }
        let is_known = |name: &str| FIELDS.contains(&name) || ANNOTATIONS.contains(&name);
        if let Some(name) = fields.keys().find(|it| !matches!(it, Edn::Key(it) if is_known(it))) {
            return Err(invalid("unknown field; remove it if it does not affect the result", name));
        }
        self.interpret(&map).map_err(|why| invalid(why, &map))
    }

    /// Handles one event. `:invoke` opens an operation. A completion must match it, and ends it
    /// with a result (`:ok`), without effect (`:fail`) or with an unknown outcome (`:info`).
    fn interpret(&mut self, map: &Form) -> Result<(), Invalid> {
        let process = field(map, "process").ok_or("missing :process")?;
        if !matches!(process, Edn::Int(_) | Edn::Str(_) | Edn::Key(_) | Edn::Symbol(_)) {
            return Err(":process must be an integer or a name");
        }
        let kind = word(map, "type").filter(|it| ["invoke", "ok", "fail", "info"].contains(it));
        let kind = kind.ok_or(":type must be :invoke, :ok, :fail or :info")?;
        self.times.check(kind, field(map, "time"))?;
        self.indices.check(kind, field(map, "index"))?;
        if kind == "invoke" {
            return self.invoke(process, map);
        }
        let invocation = self.open.remove(process).ok_or("completion without an invocation")?;
        let event = Event::of(map, invocation.has_key_field)?;
        if event.f != invocation.event.f {
            return Err(":f differs from the invocation");
        }
        // A completion may omit the key, unless it returns a value in a `[key value]` pair.
        let needs_key =
            kind == "ok" && matches!(&*event.f, "read" | "incr") && !invocation.has_key_field;
        if (needs_key || event.key.is_some()) && event.key != invocation.event.key {
            return Err(
                "the key differs from the invocation (without :key, a pair is [key value])",
            );
        }
        let end = match kind {
            "ok" => {
                let observation = self.observe(&invocation, event.value)?;
                End::Returned { at: self.events as u64, observation }
            }
            "fail" => End::Failed,
            _ => End::Unknown,
        };
        self.history.end(invocation.id, end);
        Ok(())
    }

    fn invoke(&mut self, process: &Form, map: &Form) -> Result<(), Invalid> {
        let has_key_field = field(map, "key").is_some();
        let event = Event::of(map, has_key_field)?;
        if *self.has_keys.get_or_insert(event.key.is_some()) != event.key.is_some() {
            return Err("either all operations must have a key or none");
        }
        let key = match &event.key {
            Some(key) => self.keys.bytes(key)?.ok_or("the key is nil")?,
            None => Bytes::from_static(b"register"),
        };
        let key = Key::try_from(&*String::from_utf8_lossy(&key));
        let key = key.map_err(|_| "the key is empty or too long")?;
        let command = event.command(self.values.entry(key.clone()).or_default())?;
        let next = self.named.len() as u64;
        let client = match process {
            Edn::Int(number @ 0..) => number.unsigned_abs(),
            name => *self.named.entry(name.clone()).or_insert(next),
        };
        let id = self.history.call(client, key.clone(), command, self.events as u64);
        match self.open.insert(process.clone(), Invocation { id, key, has_key_field, event }) {
            None => Ok(()),
            Some(_) => Err("the process already has an operation in flight"),
        }
    }

    fn observe(&mut self, of: &Invocation, value: Option<Form>) -> Result<Observation, Invalid> {
        if of.event.f == "incr" {
            let Some(Edn::Int(sum)) = value else {
                return Err("the :value of a completed :incr must be the new integer");
            };
            let values = self.values.entry(of.key.clone()).or_default();
            let value = |number| Seen { value: Some(number), ..Seen::default() };
            let after = value(values.bytes(&Edn::Int(sum))?);
            // If the sum is 1, the previous value is unknown: the key may have been 0 or absent.
            let before = match sum.checked_sub(1) {
                None | Some(0) => Seen::default(),
                Some(previous) => value(values.bytes(&Edn::Int(previous))?),
            };
            return Ok(Observation { verdict: Some(Verdict::Done), before, after });
        }
        if of.event.f == "read" {
            let values = self.values.entry(of.key.clone()).or_default();
            let value = values.bytes(&value.ok_or("missing :value")?)?;
            let verdict = Some(if value.is_some() { Verdict::Done } else { Verdict::NotFound });
            let seen = Seen { value: Some(value), ..Seen::default() };
            return Ok(Observation { verdict, before: seen.clone(), after: seen });
        }
        if !matches!(value, None | Some(Edn::Nil)) && value != of.event.value {
            return Err(":value differs from the invocation");
        }
        // A write of nil is a delete. The key may have been absent, so its verdict is unknown.
        let verdict = (of.event.value != Some(Edn::Nil)).then_some(Verdict::Done);
        Ok(Observation { verdict, ..Observation::default() })
    }
}

impl Event {
    /// Extracts an event's function, key and value. Without a `:key` field, a pair in `:value` is
    /// `[key value]`, except for the plain `[old new]` of a `:cas`.
    fn of(map: &Form, has_key_field: bool) -> Result<Event, Invalid> {
        let f = function(map)?;
        let (key, value) = match (field(map, "key"), field(map, "value")) {
            (None, Some(Edn::Vector(pair)))
                if !has_key_field
                    && pair.len() == 2
                    && (f != "cas" || matches!(pair[1], Edn::Vector(_))) =>
            {
                (pair.first(), pair.last())
            }
            fields => fields,
        };
        Ok(Event { f: f.to_owned(), key: key.cloned(), value: value.cloned() })
    }

    fn command(&self, values: &mut Spellings) -> Result<Command, Invalid> {
        match (self.f.as_str(), &self.value) {
            ("read", _) => Ok(Command::Get),
            ("incr", None | Some(Edn::Nil)) => Ok(Command::Add(1)),
            ("incr", _) => Err("an :incr adds 1, and is invoked with the :value nil"),
            (_, None) => Err("missing :value"),
            ("write", Some(value)) => {
                Ok(values.bytes(value)?.map_or(Command::Delete, Command::Set))
            }
            (_, Some(Edn::Vector(pair))) if pair.len() == 2 => {
                let new = values.bytes(&pair[1])?.ok_or(":cas to nil is not supported")?;
                Ok(match values.bytes(&pair[0])? {
                    None => Command::Create(new),
                    value => Command::CompareAndSwap(Compare { value, index: None }, new),
                })
            }
            _ => Err("the :value of a :cas must be [old new]"),
        }
    }
}

fn field<'a>(map: &'a Form, name: &'static str) -> Option<&'a Form> {
    map.get(&Edn::key(name))
}

fn word<'a>(map: &'a Form, name: &'static str) -> Option<&'a str> {
    match field(map, name)? {
        Edn::Key(word) | Edn::Str(word) => Some(word),
        _ => None,
    }
}

fn function(map: &Form) -> Result<&str, Invalid> {
    let f = word(map, "f").filter(|f| ["read", "write", "cas", "incr"].contains(f));
    f.ok_or(":f must be :read, :write, :cas or :incr")
}

/// The EDN type with which each text first appeared. It is used to reject a history that has both 1
/// and "1", which the checker would equate because it compares bytes.
#[derive(Default)]
struct Spellings(HashMap<Bytes, Discriminant<Form>>);

impl Spellings {
    /// Converts a key or value to bytes, or `None` for nil. Fails if its text had another type.
    fn bytes(&mut self, form: &Form) -> Result<Option<Bytes>, Invalid> {
        let bytes = Bytes::from(match form {
            Edn::Nil => return Ok(None),
            Edn::Str(text) | Edn::Key(text) | Edn::Symbol(text) => text.to_string(),
            other => other.to_string(),
        });
        match *self.0.entry(bytes.clone()).or_insert(discriminant(form)) == discriminant(form) {
            true => Ok(Some(bytes)),
            false => Err("a key or value occurs with two types, such as 1 and \"1\"; use one"),
        }
    }
}

/// Checks that `:time` or `:index` agrees with the file order wherever the verdict depends on it:
/// between an invocation and an `:ok`.
#[derive(Default)]
struct Order {
    latest_invocation: Option<i128>,
    latest_ok: Option<i128>,
}

impl Order {
    fn check(&mut self, kind: &str, stamp: Option<&Form>) -> Result<(), Invalid> {
        let Some(stamp) = stamp.filter(|stamp| **stamp != Edn::Nil) else { return Ok(()) };
        let stamp = billionths(stamp);
        if stamp.is_none() {
            return Err(":time and :index must be numbers or RFC 3339 timestamps");
        }
        let (own, other) = match kind {
            "invoke" => (&mut self.latest_invocation, self.latest_ok),
            "ok" => (&mut self.latest_ok, self.latest_invocation),
            _ => return Ok(()),
        };
        *own = stamp.max(*own);
        match stamp < other {
            true => Err(":time or :index contradicts the order of events; sort them or remove it"),
            false => Ok(()),
        }
    }
}

/// Converts a `:time` or `:index` to an integer, in billionths so that fractions still compare.
fn billionths(stamp: &Form) -> Option<i128> {
    match stamp {
        Edn::Int(number) => Some(i128::from(*number) * 1_000_000_000),
        Edn::Tagged(tag, text) if tag == NUMBER_TAG || tag == "inst" => billionths(text),
        Edn::Str(text) => match text.parse::<f64>() {
            Ok(number) => number.is_finite().then_some((number * 1e9) as i128),
            Err(_) => text.parse().ok().map(jiff::Timestamp::as_nanosecond),
        },
        _ => None,
    }
}
