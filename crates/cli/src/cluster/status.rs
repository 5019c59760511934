//! Reads a node's status from its client listener.

use std::time::Duration;

use client::{Operator, OperatorError};
use health::status::{NodeStatus, STATUS_PATH, read};

use super::status_from_metrics;

/// Returns the public part of a node's status.
pub(crate) async fn read_status(
    node: &Operator,
    timeout: Duration,
) -> Result<NodeStatus, OperatorError> {
    match node.get(STATUS_PATH, timeout).await {
        // A node that lacks the route may ask for a login before it says so.
        Err(OperatorError::Refused { status: 401 | 403 | 404, .. }) => {
            status_from_metrics::describe(node, timeout).await
        }
        body => Ok(read(&body?)),
    }
}
