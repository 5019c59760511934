//! The final report of a suite, as text and as JSON.

use std::time::Duration;

use serde_json::Value;

use super::round::seconds;
use super::{Counts, Linearizable, Round, SuiteVerdict};

/// The results of a suite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SuiteReport {
    /// The number of requests with each outcome.
    pub counts: Counts,
    /// Whether the responses were correct.
    pub verdict: SuiteVerdict,
    /// The duration of the run.
    pub total: Duration,
    /// The mean latency; zero if there were no requests.
    pub average: Duration,
    /// The rounds of a dynamic suite.
    pub rounds: Vec<Round>,
    /// The seed of the random choices.
    pub seed: u64,
    /// The error of the most recent failed attempt.
    pub last_error: Option<String>,
}

impl SuiteReport {
    /// How many violations are shown in full.
    const FAULTS_SHOWN: usize = 5;

    /// Formats each result as a line `name: value`.
    pub fn lines(&self) -> String {
        let counts = self.counts.named(Some(self.verdict.correct)).into_iter();
        let mut lines: String = counts.map(|(name, count)| format!("{name}: {count}\n")).collect();
        for (name, time) in self.times() {
            lines.push_str(&format!("{name}: {:.3}\n", time.as_secs_f64()));
        }
        lines.push_str(&format!("linearizable: {}\n", self.verdict.linearizable));
        lines
    }

    /// Returns the results as one JSON object, with the rounds and the seed.
    pub fn json(&self) -> Value {
        let counts = self.counts.named(Some(self.verdict.correct)).into_iter();
        let mut json: serde_json::Map<String, Value> =
            counts.map(|(name, count)| (name.to_owned(), count.into())).collect();
        for (name, time) in self.times() {
            json.insert(name.to_owned(), seconds(time).into());
        }
        json.insert("linearizable".to_owned(), self.verdict.linearizable.to_string().into());
        json.insert("rounds".to_owned(), self.rounds.iter().map(Round::json).collect());
        json.insert("seed".to_owned(), self.seed.into());
        Value::Object(json)
    }

    fn times(&self) -> [(&'static str, Duration); 2] {
        [("total_elapsed_time", self.total), ("average_elapsed_time", self.average)]
    }

    /// Describes why the suite failed. Returns `None` if it passed.
    pub fn failure(&self) -> Option<String> {
        let SuiteVerdict { faults, linearizable, .. } = &self.verdict;
        if !faults.is_empty() || *linearizable != Linearizable::Yes {
            let mut failure = faults[..faults.len().min(Self::FAULTS_SHOWN)].join("\n");
            if faults.len() > Self::FAULTS_SHOWN {
                failure.push_str(&format!("\nand {} more", faults.len() - Self::FAULTS_SHOWN));
            }
            return Some(failure);
        }
        if self.counts.succeeded() > 0 {
            return None;
        }
        let last_error = self.last_error.as_deref().unwrap_or("no node was asked");
        Some(format!("nothing succeeded; the last error: {last_error}"))
    }
}
