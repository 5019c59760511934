//! What a proposer tells its own node in addition to its status.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const FIELD: &str = "obstacles";

/// What keeps a proposer from writing.
#[derive(Default, Serialize, Deserialize)]
pub struct Obstacles {
    /// The acceptors that have rejected a write for lack of room.
    pub full_acceptors: BTreeSet<String>,
    /// Whether every quorum includes one of them.
    pub is_quorum_full: bool,
    /// Whether writes keep failing although a quorum answers reads.
    pub is_stalled: bool,
}

impl Obstacles {
    /// Reads them from the description of a proposer or of one shard.
    pub fn of(description: &Value) -> Obstacles {
        Obstacles::deserialize(&description[FIELD]).unwrap_or_default()
    }

    /// Adds them to such a description.
    pub fn add_to(&self, description: &mut Value) {
        description[FIELD] = json!(self);
    }
}
