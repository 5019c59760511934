//! The settings of a suite.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::Workload;

/// Whether nodes are killed during a suite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// All nodes stay up.
    Static,
    /// Rounds alternate between killing a node and reviving it.
    Dynamic {
        /// The number of rounds; at least 1.
        rounds: usize,
    },
}

/// The workload, size and faults of a suite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SuitePlan {
    /// Whether nodes are killed during the suite.
    pub condition: Condition,
    /// The requests that each client sends.
    pub workload: Workload,
    /// The number of clients; at least 1.
    pub clients: usize,
    /// The requests per client and round. `PutsThenGets` and `PutThenGet` send twice as many.
    pub requests: usize,
    /// The number of keys; at least 1.
    pub keys: usize,
    /// The seed for all random choices.
    pub seed: u64,
    /// How long one attempt of a request may take.
    pub request_timeout: Duration,
}

impl SuitePlan {
    /// The number of rounds.
    fn rounds(&self) -> usize {
        match self.condition {
            Condition::Static => 1,
            Condition::Dynamic { rounds } => rounds,
        }
    }

    /// How many requests all clients make in all rounds.
    pub fn total_requests(&self) -> usize {
        self.clients * self.rounds() * self.workload.requests(self.requests)
    }
}

impl fmt::Display for SuitePlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SuitePlan { condition, workload, clients, requests, keys, seed, .. } = self;
        match condition {
            Condition::Static => f.write_str("static")?,
            Condition::Dynamic { rounds } => write!(f, "dynamic, rounds {rounds}")?,
        }
        write!(
            f,
            ", clients {clients}, type {workload}, requests {requests}, keys {keys}, seed {seed}"
        )
    }
}

/// Parses `static`, or `dynamic`, which has ten rounds as in the upstream project.
impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Condition, String> {
        match text {
            "static" => Ok(Condition::Static),
            "dynamic" => Ok(Condition::Dynamic { rounds: 10 }),
            unknown => Err(format!("there is no suite \"{unknown}\"; choose static or dynamic")),
        }
    }
}
