//! Reads the internal state of nodes from their admin listeners.

use std::time::Duration;

use client::OperatorError;
use serde_json::{Map, Value};

use crate::cluster::members::Skipped;
use crate::cluster::{ClusterHandle, Node};
use crate::error::KeyError;
use crate::output::say;

/// Prints `path` of the first node that responds. With `merges`, combines all nodes' JSON fields,
/// and fails afterwards if a node is left out.
pub async fn debug(cluster: &ClusterHandle, path: &str, merges: bool) -> Result<(), KeyError> {
    cluster.check().await.map_err(|why| KeyError::Silent(format!("refused: {why}")))?;
    let get = async |node: &Node| node.get(path, cluster.timeouts().dial).await;
    let is_silent = |error: &OperatorError| matches!(error, OperatorError::Silent { .. });
    let mut skipped = Skipped::default();
    let response = match merges {
        true => merge(cluster.nodes().iter().zip(cluster.ask_all(get).await), &mut skipped),
        false => cluster.ask_any(Duration::ZERO, is_silent, get).await,
    };
    let response = response.map_err(|error| match error {
        OperatorError::Refused { message, .. } => KeyError::Arguments(message),
        OperatorError::Silent { .. } => KeyError::Silent(error.to_string()),
    })?;
    say(&format!("{response:#}"));
    skipped.require_none().map_err(|error| KeyError::Silent(error.to_string()))
}

fn merge<'a>(
    responses: impl Iterator<Item = (&'a Node, Result<Value, OperatorError>)>,
    skipped: &mut Skipped,
) -> Result<Value, OperatorError> {
    let (mut all, mut last) = (Map::new(), None);
    for (node, response) in responses {
        match response {
            Ok(Value::Object(fields)) => all.extend(fields),
            Ok(_) => {}
            Err(error) => skipped.0.push((node.name().into(), last.insert(error).to_string())),
        }
    }
    last.filter(|_| all.is_empty()).map_or(Ok(all.into()), Err)
}
