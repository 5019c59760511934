//! `/v2/admin/restore`: holds clients off while a backup is loaded into an empty cluster.

use std::num::NonZeroU32;

use actix_web::{HttpRequest, HttpResponse, web};
use serde::{Deserialize, Serialize};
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
        (Step::Begin(backup), None) => return begin(&state, mark.begin(backup)).await,
        (Step::End(_), Some(_)) => state.upgrader().raise(Raise::Restore(mark.end())).await?,
        (Step::Begin(_), Some(_)) | (Step::End(_), None) => {}
    }
    Ok(HttpResponse::NoContent().finish())
}

async fn begin(state: &ClientState, mark: RestoreMark) -> Result<HttpResponse, ApiError> {
    if search(state, String::new()).await?.empty {
        state.upgrader().raise(Raise::Restore(mark)).await?;
        // A client may have written in between.
        match search(state, String::new()).await? {
            Search { empty: true, next: None } => return Ok(HttpResponse::NoContent().finish()),
            rest @ Search { empty: true, .. } => return Ok(HttpResponse::Ok().json(rest)),
            Search { empty: false, .. } => {
                state.upgrader().raise(Raise::Restore(mark.end())).await?
            }
        }
    }
    Err(ApiError::Conflict("the cluster is no longer empty".into()))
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
