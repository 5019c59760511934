//! Who can read the keys at the target of a restore. A store is *protected* if it requires logins,
//! and *open* otherwise.

use client::OperatorError;

use super::writes::START_TIMEOUT;
use crate::cluster::routes::{RESTORE_ROUTE, V2_AUTH_ROUTE};
use crate::cluster::{ClusterHandle, Node, REQUEST_TIMEOUT};
use crate::error::ControlError;
use crate::error::login::is_denied;

/// Whether the target of a restore is known to require logins.
pub async fn is_protected(target: &ClusterHandle) -> Result<bool, ControlError> {
    let response = match target.request(RESTORE_ROUTE, None).await {
        Err(OperatorError::Refused { status: 404, .. }) => {
            target.request(V2_AUTH_ROUTE, None).await
        }
        response => response,
    };
    match response {
        Ok(shown) => Ok(shown["requiresLogin"] == true
            || shown["enabled"] == true
            || matches!(shown["authentication"].as_str(), Some("enabled" | "usersFile"))),
        Err(error) if is_denied(&error) => Ok(true),
        Err(OperatorError::Refused { status: 404 | 409, .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether the target has its v2 API turned off. The root directory exists wherever it is on.
pub async fn lacks_v2(target: &ClusterHandle) -> Result<bool, ControlError> {
    let ask = async |node: &Node| match node.get("/v2/keys/?limit=1", REQUEST_TIMEOUT).await {
        Err(OperatorError::Refused { status, .. }) => Ok(status == 404),
        response => response.map(|_| false),
    };
    Ok(target.ask_any(START_TIMEOUT, |_| true, ask).await?)
}
