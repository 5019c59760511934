//! Reads a cluster's v2 index, and raises its *floor*: later changes get indices above that number.

use client::{Operator, OperatorError};
use serde_json::json;

use crate::cluster::routes::UPGRADE_ROUTE;
use crate::cluster::server::releases;
use crate::cluster::{ClusterHandle, REQUEST_TIMEOUT};
use crate::error::ControlError;

/// The v2 index that a server has reached. It can exceed the index of every live key.
pub(crate) async fn reached_index(server: &Operator) -> Result<Option<u64>, OperatorError> {
    match server.get(UPGRADE_ROUTE, REQUEST_TIMEOUT).await {
        Ok(shown) => Ok(shown["index"].as_u64()),
        Err(OperatorError::Refused { status: 401..=404, .. }) => {
            server.etcd_index(REQUEST_TIMEOUT).await
        }
        Err(error) => Err(error),
    }
}

/// Makes all later changes get indices above `index`. A failure is only a warning if the server
/// lacks the feature (etcd), or if it rejects the request and the backup is from
/// this cluster (`is_same_cluster`).
pub(crate) async fn raise_index_floor(
    cluster: &ClusterHandle,
    index: u64,
    is_same_cluster: bool,
) -> Result<(), ControlError> {
    let is_gryadka = releases(cluster).await.iter().any(Result::is_ok);
    match cluster.request("/v2/admin/index-floor", Some(json!({ "index": index }))).await {
        Ok(_) => Ok(()),
        Err(OperatorError::Refused { status: 404, .. }) if !is_gryadka => {
            eprintln!("warning: this server cannot raise its indices; earlier ones may be reused");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) if is_same_cluster => {
            eprintln!("warning: indices were not raised: {error}");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) => {
            Err(ControlError::Refused(format!(
                "indices cannot continue above those of the backup: {error}. No key was written. \
                 To restore anyway and let indices be reused, add --bump-index 0"
            )))
        }
        Err(error) => Err(error.into()),
    }
}
