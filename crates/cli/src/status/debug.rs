//! Reads the internal state of nodes from their admin listeners.

use std::time::Duration;

use client::OperatorError;
use serde_json::{Map, Value};

use crate::KeyError;
use crate::cluster::{ClusterHandle, Node};

const TIMEOUT: Duration = Duration::from_secs(3);

/// Gets `path` from the first node that responds. With `merges`, combines all nodes' JSON fields.
pub async fn debug(cluster: &ClusterHandle, path: &str, merges: bool) -> Result<Value, KeyError> {
    cluster.check().await.map_err(|why| KeyError::Silent(format!("refused: {why}")))?;
    let get = async |node: &Node| node.get(path, TIMEOUT).await;
    let is_silent = |error: &OperatorError| matches!(error, OperatorError::Silent { .. });
    let response = match merges {
        true => merge(cluster.ask_all(get).await),
        false => cluster.ask_any(Duration::ZERO, is_silent, get).await,
    };
    response.map_err(|error| match error {
        OperatorError::Refused { message, .. } => KeyError::Arguments(message),
        OperatorError::Silent { .. } => KeyError::Silent(error.to_string()),
    })
}

fn merge(responses: Vec<Result<Value, OperatorError>>) -> Result<Value, OperatorError> {
    let (mut all, mut last) = (Map::new(), None);
    for response in responses {
        match response {
            Ok(Value::Object(fields)) => all.extend(fields),
            Ok(_) => {}
            Err(error) => last = Some(error),
        }
    }
    last.filter(|_| all.is_empty()).map_or(Ok(all.into()), Err)
}
