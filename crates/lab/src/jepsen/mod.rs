//! Histories in the format of [Jepsen](https://jepsen.io), so that other checkers can read ours and
//! our checker can read theirs. Start at `read` and `write`.
//!
//! A history is a list of maps, one for each invocation and one for each completion:
//!
//! ```clojure
//! {:process 0, :type :invoke, :f :cas, :value ["x" [1 2]], :time 1200}
//! {:process 0, :type :ok, :f :cas, :value ["x" [1 2]], :time 3400}
//! ```
//!
//! `:f` is `:read`, `:write` or `:cas`, and `nil` is the value of an absent key. `:value` is a pair
//! of key and value, or just the value if there is only one key. The key may also be in a `:key`
//! field. A completion's `:type` is `:ok`, `:fail` (no effect) or `:info` (it may take effect at
//! any time). The JSON form has one map per line, with strings for keywords. Input may also
//! contain `:incr`, which adds 1 and completes with the new value.

mod events;
mod syntax;

use std::collections::BTreeMap;

use bytes::Bytes;
use clojure_reader::edn::Edn;
use kv::{Command, Compare, Verdict};
use linearizability::{End, History};

/// Why a text is not a valid history.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HistoryError {
    /// The text is neither valid EDN nor valid JSON.
    #[error("line {line}: {why}")]
    Unreadable {
        /// The line number.
        line: usize,
        /// The syntax error.
        why: String,
    },
    /// The syntax is valid, but an event cannot be interpreted.
    #[error("operation {number}: {why}: {shown}")]
    Unknown {
        /// The event's position in the history, starting at 1.
        number: usize,
        /// Why the event is rejected.
        why: &'static str,
        /// The offending event or field, possibly truncated.
        shown: String,
    },
}

/// Returns the `:type` of an operation's completion, and the value that it read.
fn ending(command: &Command, end: &End) -> (&'static str, Option<Bytes>) {
    match end {
        End::Returned { observation, .. } => match observation.verdict {
            _ if command.is_read() => ("ok", observation.after.value.clone().flatten()),
            None | Some(Verdict::Done) => ("ok", None),
            Some(_) => ("fail", None),
        },
        End::Unknown => ("info", None),
        End::Failed => ("fail", None),
    }
}

/// Formats a history of counters as EDN, one map per line.
///
/// # Panics
///
/// If the history has commands other than get, create, and compare-and-swap by value.
pub fn write(history: &History) -> String {
    // Each line with its time. The stable sort below keeps the order of equal times.
    let mut lines: Vec<(u64, String)> = Vec::new();
    // In Jepsen, a process ends at an unknown outcome, so its client continues as a new process.
    let mut processes: BTreeMap<u64, u64> = BTreeMap::new();
    let mut next_process = history.operations().iter().map(|it| it.client + 1).max().unwrap_or(0);
    for operation in history.operations() {
        let process = *processes.entry(operation.client).or_insert(operation.client);
        let (f, asked) = match &operation.command {
            Command::Get => ("read", None),
            Command::Create(value) => ("cas", Some((Edn::Nil, value))),
            Command::CompareAndSwap(Compare { value: Some(old), .. }, value) => {
                ("cas", Some((scalar(old), value)))
            }
            other => panic!("{other:?} is no command of a counter"),
        };
        let (kind, seen) = ending(&operation.command, &operation.end);
        let at = match operation.end {
            End::Returned { at, .. } => at,
            End::Unknown | End::Failed => operation.called,
        };
        let mut line =
            |kind: &str, time: u64, seen: Option<&Bytes>| {
                let value = match &asked {
                    Some((old, value)) => Edn::Vector(vec![old.clone(), scalar(value)]),
                    None => seen.map_or(Edn::Nil, scalar),
                };
                let key = Edn::string(operation.key.as_str());
                let value = Edn::Vector(vec![key, value]);
                lines.push((time, format!(
                "{{:process {process}, :type :{kind}, :f :{f}, :value {value}, :time {time}}}\n"
            )));
            };
        line("invoke", operation.called, None);
        line(kind, at, seen.as_ref());
        if kind == "info" {
            processes.insert(operation.client, next_process);
            next_process += 1;
        }
    }
    lines.sort_by_key(|(time, _)| *time);
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Converts a value to an EDN integer if it is one, and to a string otherwise.
fn scalar(value: &Bytes) -> Edn<'static> {
    let text = String::from_utf8_lossy(value);
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => Edn::Int(number),
        _ => Edn::string(text.into_owned()),
    }
}

/// Parses a history, whose events are in file order. It skips the fault injections of Jepsen's
/// `nemesis` process. Any other event that cannot be interpreted is an error.
pub fn read(text: &str) -> Result<History, HistoryError> {
    let mut reading = events::Reading::default();
    syntax::for_each_event(text, |event| reading.take(event))?;
    Ok(reading.history)
}

#[cfg(test)]
mod tests {
    use kv::Key;
    use linearizability::{Observation, Seen, check};

    use super::*;

    fn key() -> Key {
        Key::try_from("x").unwrap()
    }

    fn returned(at: u64, verdict: Verdict, value: Option<&'static str>) -> End {
        let seen = Seen { value: Some(value.map(Into::into)), ..Seen::default() };
        End::Returned {
            at,
            observation: Observation { verdict: Some(verdict), before: seen.clone(), after: seen },
        }
    }

    #[test]
    fn a_history_comes_back_as_it_was() {
        let mut history = History::default();
        let mut add = |client, command, at, end| {
            let id = history.call(client, key(), command, at);
            history.end(id, end);
        };
        let swap = |old: &'static str, new: &'static str| {
            Command::CompareAndSwap(Compare { value: Some(old.into()), index: None }, new.into())
        };
        add(0, Command::Get, 1, returned(2, Verdict::NotFound, None));
        add(0, Command::Create("0".into()), 3, End::Unknown);
        add(0, Command::Get, 5, returned(6, Verdict::Done, Some("0")));
        add(1, swap("0", "1"), 4, returned(8, Verdict::CompareFailed, None));
        add(0, swap("0", "a b"), 7, End::Failed);
        let text = write(&history);
        assert!(text.starts_with(
            "{:process 0, :type :invoke, :f :read, :value [\"x\" nil], :time 1}\n\
             {:process 0, :type :ok, :f :read, :value [\"x\" nil], :time 2}\n"
        ));
        // A process sends no more requests after an unknown outcome.
        assert!(text.contains("{:process 2, :type :ok, :f :read, :value [\"x\" 0], :time 6}"));
        let back = read(&text).unwrap();
        let commands = |history: &History| {
            let operations = history.operations().iter();
            operations.map(|it| format!("{} {:?}", it.key, it.command)).collect::<Vec<_>>()
        };
        let mut expected = commands(&history);
        expected.swap(2, 3);
        assert_eq!(commands(&back), expected);
        assert_eq!(check(&back), Ok(()));
        assert_eq!(write(&back).lines().count(), text.lines().count());
    }

    #[test]
    fn what_others_write_is_judged() {
        let good = "[{:process 0, :type :invoke, :f :write, :value 3, :index 0}\n\
             {:process :nemesis, :type :info, :f :start, :value nil}\n\
             {:process 1, :type :invoke, :f :cas, :value [3 4]}\n\
             {:process 0, :type :ok, :f :write, :value 3}\n\
             {:process 1, :type :ok, :f :cas, :value [3 4]}\n\
             {:process 0, :type :invoke, :f :read, :value nil}\n\
             {:process 0, :type :ok, :f :read, :value 4}]";
        assert_eq!(check(&read(good).unwrap()), Ok(()));
        let stale = good.replace(":f :read, :value 4", ":f :read, :value 3");
        assert!(check(&read(&stale).unwrap()).is_err());
        let json = r#"{"process": 0, "type": "invoke", "f": "read", "value": ["k", null]}
            {"process": 0, "type": "ok", "f": "read", "value": ["k", 7]}"#;
        assert!(check(&read(json).unwrap()).is_err());
        assert_eq!(read(json).unwrap().operations()[0].key.as_str(), "k");
    }

    #[test]
    fn an_increment_counts_once_and_an_unknown_one_at_most_once() {
        let is_linearizable = |ends: &[(&str, &str)]| {
            let events = ends.iter().map(|(kind, value)| {
                format!(
                    "{{:process 0, :type :invoke, :f :incr, :value nil}}\n\
                     {{:process 0, :type :{kind}, :f :incr, :value {value}}}\n"
                )
            });
            check(&read(&events.collect::<String>()).unwrap()).is_ok()
        };
        for (between, last, expected) in [
            ("info", "2", true),
            ("info", "3", true),
            ("info", "4", false),
            ("info", "1", false),
            ("fail", "2", true),
            ("fail", "3", false),
        ] {
            let ends = [("ok", "1"), (between, "nil"), ("ok", last)];
            assert_eq!(is_linearizable(&ends), expected, "{ends:?}");
        }
        assert!(read("{:process 0, :type :invoke, :f :incr, :value 5}").is_err());
    }

    #[test]
    fn what_is_no_history_is_told() {
        let error = |text: &str| read(text).unwrap_err().to_string();
        assert!(error("{:process 0, :type :invoke, :f :read}\n{:process").starts_with("line 2: "));
        assert!(error("{\"process\": 0,").starts_with("line 1: "));
        assert!(error("{:process 0, :type :ok, :f :read}").contains("without an invocation"));
        assert!(error("{:process 0, :type :invoke, :f :append, :value [1 2]}").contains(":append"));
        assert!(error("3").contains("expected a map"));
        // However deep it is.
        assert!(read(&"[".repeat(1_000_000)).is_err());
    }
}
