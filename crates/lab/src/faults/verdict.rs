//! Checks a run's history for linearizability, and collects the evidence of a violation.

use linearizability::{CheckError, End, History, IndexOrder, check_numbered};
use serde::{Deserialize, Serialize};

/// The result of checking a run's history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The history is linearizable.
    Linearizable,
    /// The checker gave up, for this reason.
    Undecided(String),
    /// The history is not linearizable.
    Wrong(Evidence),
}

/// The evidence of a linearizability violation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Evidence {
    /// The checker's report: the longest linearizable prefix, and the operations that do not fit.
    pub text: String,
    /// The requests on the same key around the violation.
    pub requests: Vec<Interval>,
}

/// A request, as drawn on the report's timeline.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Interval {
    /// The number of the client that sent the request.
    pub client: u64,
    /// The invocation time, in nanoseconds since the clients started.
    pub from: u64,
    /// The time of the response, if there was a usable one.
    pub to: Option<u64>,
    /// The command and its observed result.
    pub text: String,
}

/// How many requests are shown on each side of a violation.
const SHOWN: usize = 20;

impl Verdict {
    /// Checks a history for linearizability, and collects the evidence if it fails.
    pub fn of(history: &History) -> Verdict {
        match check_numbered(history, IndexOrder::Global) {
            Ok(()) => Verdict::Linearizable,
            Err(error @ CheckError::GaveUp { .. }) => Verdict::Undecided(error.to_string()),
            Err(error) => Verdict::Wrong(Evidence::of(&error, history)),
        }
    }

    /// Whether the history was shown not to be linearizable.
    pub(crate) fn is_wrong(&self) -> bool {
        matches!(self, Verdict::Wrong(_))
    }
}

impl Evidence {
    fn of(error: &CheckError, history: &History) -> Evidence {
        let (key, at) = error.place();
        let mut operations = history.by_key().remove(key).unwrap_or_default();
        operations.sort_by_key(|operation| operation.called);
        let middle = operations.partition_point(|it| Some(it.called) < at);
        let shown = middle.saturating_sub(SHOWN)..(middle + SHOWN).min(operations.len());
        let requests = operations[shown].iter().map(|operation| Interval {
            client: operation.client,
            from: operation.called,
            to: match operation.end {
                End::Returned { at, .. } => Some(at),
                End::Unknown | End::Failed => None,
            },
            text: match &operation.end {
                End::Returned { observation, .. } => {
                    format!("{:?} = {observation}", operation.command)
                }
                End::Unknown => format!("{:?} = unknown", operation.command),
                End::Failed => format!("{:?} = failed", operation.command),
            },
        });
        Evidence { text: error.to_string(), requests: requests.collect() }
    }
}
