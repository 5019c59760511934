//! Checks the results that the clients saw, at the end of a suite (a test run of puts and gets).

use std::collections::BTreeMap;

use bytes::Bytes;
use kv::{Command, Key};
use linearizability::{CheckError, End, History, IndexOrder, Observation, check_numbered};

/// Whether every history is linearizable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum Linearizable {
    /// Every history is linearizable.
    Yes,
    /// The checker gave up on a history.
    Unknown,
    /// A history is not linearizable.
    No,
}

/// The result of checking the histories of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SuiteVerdict {
    /// The number of gets that returned a correct value.
    pub correct: u64,
    /// Whether every history is linearizable.
    pub linearizable: Linearizable,
    /// A description of each violation.
    pub faults: Vec<String>,
}

/// Checks the histories of a run with this number of clients.
///
/// A single client must read its last write, or a write with an unknown outcome, which may take
/// effect at any time. With several clients the last write is not known, so their gets are correct
/// if the key's history is linearizable. Linearizability is checked in both cases.
///
/// A key's *index* is the version number in the responses. It rises with every change, but may have
/// gaps: on Raft all keys share one counter, and on CASPaxos a new key starts above the indices of
/// garbage-collected keys. `IndexOrder::Global` permits such gaps.
pub fn judge(histories: &BTreeMap<Key, History>, clients: usize) -> SuiteVerdict {
    let (correct, faults) = (0, Vec::new());
    let mut verdict = SuiteVerdict { correct, linearizable: Linearizable::Yes, faults };
    for (key, history) in histories {
        let checked = check_numbered(history, IndexOrder::Global);
        match clients {
            1 => verdict.compare(key, history),
            _ if checked.is_ok() => verdict.correct += values_read(history),
            _ => {}
        }
        if let Err(error) = checked {
            verdict.linearizable = verdict.linearizable.max(match error {
                CheckError::NotLinearizable(_) | CheckError::Clash { .. } => Linearizable::No,
                CheckError::GaveUp { .. } => Linearizable::Unknown,
            });
            verdict.faults.push(error.to_string());
        }
    }
    verdict
}

impl SuiteVerdict {
    /// Compares a single client's reads with its writes.
    fn compare(&mut self, key: &Key, history: &History) {
        let mut written: Option<&Bytes> = None;
        let mut unknown: Vec<&Bytes> = Vec::new();
        for operation in history.operations() {
            match (&operation.command, &operation.end) {
                (Command::Set(value), End::Returned { .. }) => written = Some(value),
                (Command::Set(value), End::Unknown) => unknown.push(value),
                (_, End::Returned { observation, .. }) => {
                    let read = value_of(observation);
                    if read == written || read.is_some_and(|value| unknown.contains(&value)) {
                        self.correct += u64::from(read.is_some());
                    } else {
                        self.faults.push(format!(
                            "key {key}: a get was answered with {}, and what was written last is {}",
                            in_words(read),
                            in_words(written)
                        ));
                    }
                }
                (_, End::Unknown | End::Failed) => {}
            }
        }
    }
}

/// The value in a response; `None` if the key was absent.
fn value_of(observation: &Observation) -> Option<&Bytes> {
    observation.after.value.as_ref().and_then(Option::as_ref)
}

/// The number of gets that returned a value.
fn values_read(history: &History) -> u64 {
    let read = history.operations().iter().filter(|operation| {
        operation.command.is_read()
            && matches!(&operation.end, End::Returned { observation, .. }
                if value_of(observation).is_some())
    });
    read.count() as u64
}

fn in_words(value: Option<&Bytes>) -> String {
    value.map_or("nothing".to_owned(), |value| format!("{:?}", String::from_utf8_lossy(value)))
}

#[cfg(test)]
mod tests {
    use kv::Verdict;
    use linearizability::Seen;

    use super::*;

    /// Parses one client's sequential steps: puts with a known (`w`), an unknown (`?`) and no (`!`)
    /// effect, and gets (`r`), each with its value. `-` means absent.
    fn histories(steps: &str) -> BTreeMap<Key, History> {
        let key = Key::try_from("k").unwrap();
        let mut history = History::default();
        for (step, at) in steps.split(' ').zip(0..) {
            let (kind, value) = step.split_at(1);
            let value = (value != "-").then(|| Bytes::from(value.to_owned()));
            let command = match kind {
                "r" => Command::Get,
                _ => Command::Set(value.clone().unwrap()),
            };
            let id = history.call(1, key.clone(), command, 10 * at);
            let verdict = if value.is_some() { Verdict::Done } else { Verdict::NotFound };
            let after = Seen { value: Some(value), ..Seen::default() };
            let observation =
                Observation { verdict: Some(verdict), after, ..Observation::default() };
            history.end(
                id,
                match kind {
                    "?" => End::Unknown,
                    "!" => End::Failed,
                    _ => End::Returned { at: 10 * at + 5, observation },
                },
            );
        }
        BTreeMap::from([(key, history)])
    }

    #[test]
    fn one_client_reads_what_it_wrote_last_or_what_is_in_doubt() {
        for (steps, correct) in [
            ("r- w1 r1 w2 r2 r2", 3),
            ("w1 !2 r1", 1),
            ("w1 ?2 r1 r2 r2", 3),
            ("?1 r- r1 w2 r2", 2),
            ("?1 w2 r2 r1", 2),
        ] {
            for clients in [1, 2] {
                let verdict = judge(&histories(steps), clients);
                let expected =
                    SuiteVerdict { correct, linearizable: Linearizable::Yes, faults: Vec::new() };
                assert_eq!(verdict, expected, "{steps} {clients}");
            }
        }
    }

    #[test]
    fn old_and_lost_values_are_wrong() {
        for (steps, correct) in
            [("w1 w2 r1", 0), ("w1 r-", 0), ("w1 !2 r2", 0), ("w1 r1 r7", 1), ("r1", 0)]
        {
            let verdict = judge(&histories(steps), 1);
            assert_eq!((verdict.correct, verdict.linearizable), (correct, Linearizable::No));
            assert_eq!(verdict.faults.len(), 2, "{steps}: {:?}", verdict.faults);
            let verdict = judge(&histories(steps), 2);
            assert_eq!((verdict.correct, verdict.faults.len()), (0, 1), "{steps}");
        }
    }

    #[test]
    fn a_value_in_doubt_that_went_away_again_is_found_by_the_check_alone() {
        let verdict = judge(&histories("w1 ?2 r2 r1"), 1);
        assert_eq!((verdict.correct, verdict.linearizable), (2, Linearizable::No));
        assert_eq!(verdict.faults.len(), 1);
    }
}
