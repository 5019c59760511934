//! The result of one round of a dynamic suite, in which a node is killed or revived under load.

use std::fmt;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Counts, FaultAction};

/// One round of a dynamic suite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Round {
    /// The round's number, starting at 1.
    pub number: usize,
    /// The kill or revival that happened during the round's requests.
    pub disturbance: FaultAction,
    /// The leader at the start of the round; always `None` on CASPaxos.
    pub leader: Option<String>,
    /// The number of requests with each outcome.
    pub counts: Counts,
    /// The duration of the round.
    pub elapsed: Duration,
}

impl Round {
    /// Returns the round as a JSON object.
    pub(crate) fn json(&self) -> Value {
        let counts = self.counts.named(None).into_iter();
        let mut json: serde_json::Map<String, Value> =
            counts.map(|(name, count)| (name.to_owned(), count.into())).collect();
        json.insert("round".to_owned(), self.number.into());
        json.insert("done".to_owned(), self.disturbance.to_string().into());
        json.insert("leader".to_owned(), json!(self.leader));
        json.insert("elapsed_time".to_owned(), seconds(self.elapsed).into());
        Value::Object(json)
    }
}

/// Writes one line, omitting the counts that are 0.
impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Round { number, disturbance, leader, counts, elapsed } = self;
        write!(f, "round {number}: {disturbance}, ")?;
        match leader {
            Some(leader) => write!(f, "leader {leader}")?,
            None => f.write_str("no leader")?,
        }
        for (name, count) in counts.named(None).iter().filter(|(_, count)| *count > 0) {
            write!(f, ", {name} {count}")?;
        }
        write!(f, ", elapsed_time {:.3}", elapsed.as_secs_f64())
    }
}

/// A time in JSON: seconds with three decimals.
pub(super) fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1000.0).round() / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_what_was_done_and_what_came_of_it() {
        let mut round = Round {
            number: 3,
            disturbance: FaultAction::Killed("p2".to_owned()),
            leader: Some("p2".to_owned()),
            counts: Counts { put_succeed: 9, put_unknown_error: 1, ..Counts::default() },
            elapsed: Duration::from_millis(1234),
        };
        assert_eq!(
            round.to_string(),
            "round 3: killed p2, leader p2, put_succeed_cnt 9, put_unknown_error_cnt 1, \
             elapsed_time 1.234"
        );
        (round.disturbance, round.leader) = (FaultAction::Revived("p2".to_owned()), None);
        assert!(round.to_string().starts_with("round 3: revived p2, no leader, put_"), "{round}");
        assert_eq!(round.json()["leader"], Value::Null);
        assert_eq!(round.json()["elapsed_time"], 1.234);
    }
}
