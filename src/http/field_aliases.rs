//! JSON fields that an earlier release named differently. Responses carry both names.

use node_status::ProposerStatus;
use serde_json::{Value, json};

use crate::operations::CollectorView;

/// Adds the previous names to the status of an acceptor.
pub fn acceptor(mut status: Value) -> Value {
    status["isEnrolled"] = status["isMember"].clone();
    status
}

/// Returns the garbage collector's status, with the previous names added.
pub fn collector(collector: &CollectorView) -> Value {
    let mut status = json!(collector.status());
    status["batches"] = status["collections"].clone();
    status
}

/// Adds the previous names to the description of a proposer and its shards.
pub fn proposer(status: &mut ProposerStatus) {
    status.kept = status.cached_promises.clone();
    status.shards.iter_mut().for_each(proposer);
}
