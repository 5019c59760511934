//! `/v2/admin/restore`: holds clients off while a backup is loaded into an empty cluster.

use std::num::NonZeroU32;

use actix_web::{HttpRequest, HttpResponse, web};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::upgrade::read;
use crate::http::{ApiError, ClientState};
use crate::identity::Raise;
use crate::kv::Consistency;
use crate::kv::v2::{Page, PageRequest};

/// Each step names its backup, and is safe to repeat.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Step {
    Begin(NonZeroU32),
    /// Changes the ID without admitting clients.
    Replace(NonZeroU32, NonZeroU32),
    End(NonZeroU32),
}

/// One step of the search for a key.
#[derive(Serialize)]
struct Search {
    /// Whether it has found none.
    empty: bool,
    /// Where it must continue.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    #[serde(default)]
    after: String,
}

/// `GET`: the backup that is being restored, and whether the cluster is empty.
pub async fn status(
    request: HttpRequest,
    state: web::Data<ClientState>,
) -> Result<HttpResponse, ApiError> {
    let options = web::Query::<Options>::from_query(request.query_string());
    let options = options.map_err(|error| ApiError::Malformed(error.to_string()))?;
    state.require_keyspace().await?;
    let backup = state.restore_mark().await?.unfinished();
    let mut status = json!(search(&state, options.into_inner().after).await?);
    status["unfinished"] = json!(backup);
    Ok(HttpResponse::Ok().json(status))
}

/// `POST`: begins or ends a restore. Only a search after the start proves the cluster empty.
pub async fn step(
    payload: web::Payload,
    state: web::Data<ClientState>,
) -> Result<HttpResponse, ApiError> {
    let step = read(payload).await?;
    state.require_keyspace().await?;
    let mark = state.restore_mark().await?;
    let raised = match (step, mark.unfinished()) {
        (Step::Replace(old, new), _) if new <= old => {
            return Err(ApiError::Malformed("the new ID must be greater than the old one".into()));
        }
        (Step::Begin(backup) | Step::Replace(_, backup), Some(held)) if held == backup => None,
        (Step::Begin(backup), None) => {
            if !search(&state, String::new()).await?.empty {
                return Err(ApiError::Conflict("the cluster is no longer empty".into()));
            }
            Some(mark.begin(backup))
        }
        (Step::Replace(old, new), Some(held)) if held == old => Some(mark.replace(new)),
        (Step::Replace(..), None) => {
            return Err(ApiError::Conflict("the restore was aborted".into()));
        }
        (Step::End(backup), Some(held)) if held == backup => Some(mark.end()),
        (Step::End(_), None) => None,
        (_, Some(_)) => return Err(ApiError::Conflict("another backup is being restored".into())),
    };
    if let Some(mark) = raised {
        state.upgrader().raise(Raise::Restore(mark)).await?;
    }
    Ok(HttpResponse::NoContent().finish())
}

/// Looks for a key in one page. Deleted keys leave any number of tombstones and directories
/// behind, which do not count, so the whole search may take longer than a request.
async fn search(state: &ClientState, after: String) -> Result<Search, ApiError> {
    let mut request = PageRequest::new("");
    (request.recursive, request.hidden, request.limit, request.after) = (true, true, 1, after);
    let page = state.service.page(request, Consistency::Linearizable, |page| page);
    let Page { nodes, next, .. } = page.await?.value;
    let empty = nodes.iter().all(|node| node.dir && node.ttl.is_none())
        && state.service.v3().is_none_or(|v3| v3.status().keys == 0);
    Ok(Search { empty, next: next.filter(|_| empty) })
}
