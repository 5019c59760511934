//! `/v2/admin/restore`: holds clients off while a backup is loaded into an empty cluster.

use std::num::NonZeroU32;

use actix_web::{HttpResponse, web};
use serde::Deserialize;
use serde_json::json;

use super::upgrade::read;
use crate::http::{ApiError, ClientState};
use crate::identity::{Raise, RestoreMark};
use crate::kv::Consistency;
use crate::kv::v2::{Page, PageRequest};

/// Each step names its backup, and is safe to repeat.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Step {
    Begin(NonZeroU32),
    End(NonZeroU32),
}

/// `GET`: the backup that is being restored, and whether the cluster is empty.
pub async fn status(state: web::Data<ClientState>) -> Result<HttpResponse, ApiError> {
    state.require_keyspace().await?;
    let backup = state.restore_mark().await?.unfinished();
    Ok(HttpResponse::Ok().json(json!({ "unfinished": backup, "empty": is_empty(&state).await? })))
}

/// `POST`: begins or ends a restore.
pub async fn step(
    payload: web::Payload,
    state: web::Data<ClientState>,
) -> Result<HttpResponse, ApiError> {
    let step = read(payload).await?;
    state.require_keyspace().await?;
    let mark = state.restore_mark().await?;
    match (step, mark.unfinished()) {
        (Step::Begin(backup) | Step::End(backup), Some(other)) if other != backup => {
            return Err(ApiError::Conflict("another backup is being restored".into()));
        }
        (Step::Begin(backup), None) => begin(&state, mark.begin(backup)).await?,
        (Step::End(_), Some(_)) => state.upgrader().raise(Raise::Restore(mark.end())).await?,
        (Step::Begin(_), Some(_)) | (Step::End(_), None) => {}
    }
    Ok(HttpResponse::NoContent().finish())
}

async fn begin(state: &ClientState, mark: RestoreMark) -> Result<(), ApiError> {
    if is_empty(state).await? {
        state.upgrader().raise(Raise::Restore(mark)).await?;
        // A client may have written in between.
        if is_empty(state).await? {
            return Ok(());
        }
        state.upgrader().raise(Raise::Restore(mark.end())).await?;
    }
    Err(ApiError::Conflict("the cluster is no longer empty".into()))
}

/// Deleted keys leave their directories behind, which do not count.
async fn is_empty(state: &ClientState) -> Result<bool, ApiError> {
    let mut request = PageRequest::new("");
    (request.recursive, request.hidden, request.limit) = (true, true, 1);
    loop {
        let page = state.service.page(request.clone(), Consistency::Linearizable, |page| page);
        let Page { nodes, next, .. } = page.await?.value;
        if nodes.iter().any(|node| !node.dir || node.ttl.is_some()) {
            return Ok(false);
        }
        match next {
            Some(next) => request.after = next,
            None => return Ok(state.service.v3().is_none_or(|v3| v3.status().keys == 0)),
        }
    }
}
