//! JSON fields that an earlier release named differently. Responses carry both names.

use serde_json::{Value, json};

use crate::operations::CollectorView;

/// Adds the previous names to the status of an acceptor.
pub fn acceptor(mut status: Value) -> Value {
    status["isEnrolled"] = status["isMember"].clone();
    status
}

/// The status of a collector, with the previous names.
pub fn collector(collector: &CollectorView) -> Value {
    let mut status = json!(collector.status());
    status["batches"] = status["collections"].clone();
    status
}

/// Adds the previous names to the description of a proposer and its shards.
pub fn proposer(mut description: Value) -> Value {
    description["kept"] = description["cachedPromises"].clone();
    if let Some(Value::Array(shards)) = description.get_mut("shards") {
        shards.iter_mut().for_each(|shard| *shard = proposer(shard.take()));
    }
    description
}
