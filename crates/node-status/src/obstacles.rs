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
    /// Reads them from a proposer's description. Each shard knows only of its own writes, so this
    /// combines what they have found.
    pub fn of(description: &Value) -> Obstacles {
        let mut all = Obstacles::deserialize(&description[FIELD]).unwrap_or_default();
        for shard in description["shards"].as_array().into_iter().flatten().map(Obstacles::of) {
            all.full_acceptors.extend(shard.full_acceptors);
            all.is_quorum_full |= shard.is_quorum_full;
            all.is_stalled |= shard.is_stalled;
        }
        all
    }

    /// Adds them to the description of one shard.
    pub fn add_to(&self, description: &mut Value) {
        description[FIELD] = json!(self);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shard_counts() {
        let shard = |full: &str, is_quorum_full, is_stalled| {
            let mut description = json!({});
            let full_acceptors = BTreeSet::from([full.to_owned()]);
            Obstacles { full_acceptors, is_quorum_full, is_stalled }.add_to(&mut description);
            description
        };
        let mut description = shard("a1", false, false);
        let alone = Obstacles::of(&description);
        assert!(!alone.is_quorum_full && !alone.is_stalled);
        assert_eq!(Vec::from_iter(alone.full_acceptors), ["a1"]);

        description["shards"] =
            json!([description, shard("a2", true, false), shard("a3", false, true)]);
        let all = Obstacles::of(&description);
        assert!(all.is_quorum_full && all.is_stalled);
        assert_eq!(Vec::from_iter(all.full_acceptors), ["a1", "a2", "a3"]);
    }
}
