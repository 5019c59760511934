//! The settings that all runs share.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Which node a fault hits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Victim {
    /// The leader, or a random node if there is none.
    Leader,
    /// A random node that is not the leader.
    Follower,
    /// A random node.
    Random,
}

impl FromStr for Victim {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "leader" => Ok(Victim::Leader),
            "follower" => Ok(Victim::Follower),
            "random" => Ok(Victim::Random),
            _ => Err(format!("\"{text}\" is nobody; choose leader, follower or random")),
        }
    }
}

/// The settings that all runs of an experiment share.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// Which node the fault hits.
    pub victim: Victim,
    /// How long clients run before the fault. The first second is a warm-up, and is not measured.
    pub before: Duration,
    /// How long the fault lasts.
    pub fault: Duration,
    /// How long clients run after the fault is undone, at least.
    pub after: Duration,
    /// The increments per second of each node's client; `None` means as fast as possible.
    pub rate: Option<u32>,
    /// How long clients wait for a response before they try again.
    pub timeout: Duration,
    /// Whether clients read their node's local state. A stale result then counts as a
    /// linearizability violation.
    #[serde(default)]
    pub stale_reads: bool,
}
