//! `/v2/admin/restore`: starts and ends restores, and blocks clients during a restore into an empty
//! cluster. Each step raises the cluster's *restore mark*, a replicated number that says whether a
//! restore is blocking clients, and which backup it loads.
//!
//! A cluster that is started with `--await-restore` is *awaiting* a restore: it blocks clients from
//! the start. `mark.admits(None)` says whether a mark lets clients write. The `*LEVEL*` constants
//! are feature levels: cluster-wide format versions, which rise once all members support them.

use std::num::NonZeroU32;

use actix_web::{HttpRequest, HttpResponse, web};
use identity::{Raise, RestoreMark, RestoreStep};
use kv::v2::{Page, PageRequest};
use kv::{Consistency, RequestError};
use raft::{AUTH_LEVEL, LEVEL_6};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::upgrade::read;
use crate::http::request::authorization::Authorization;
use crate::http::{ApiError, ApiResult, ClientState, State};

/// The body of a `POST`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Posted {
    run: RestoreStep,
}

/// The result of searching one page of the keyspace for any key.
#[derive(Serialize)]
struct Search {
    empty: bool,
    /// Where the search must continue.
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
pub async fn status(request: HttpRequest, state: State) -> ApiResult {
    let options = web::Query::<Options>::from_query(request.query_string());
    let options = options.map_err(|error| ApiError::Malformed(error.to_string()))?;
    state.require_keyspace().await?;
    let mark = state.restore_mark().await?;
    let mut status = json!(search(&state, options.into_inner().after).await?);
    status["unfinished"] = json!(backup_of(mark));
    status["awaited"] = json!(state.with_awaited(mark) == RestoreMark::AWAITED);
    status["mark"] = json!(mark);
    // A merge (a restore into existing data) needs the v3 revisions, and must know whether the
    // cluster can skip to a higher revision without a compaction.
    if let Some(v3) = state.service.v3() {
        let can_skip = state.upgrader().known_level() >= LEVEL_6;
        status["merges"] = json!({ "revision": v3.status().revision, "compacted": v3.status().compacted, "canSkip": can_skip });
    }
    // Connections have an `Authorization` only if the node has a users file, which takes the place
    // of etcd's authentication.
    if let Some(v3) = state.service.v3().filter(|_| state.upgrader().known_level() >= AUTH_LEVEL) {
        status["authentication"] = json!(match request.conn_data::<Authorization>() {
            Some(_) => "usersFile",
            None if v3.auth().is_enabled() => "enabled",
            None => "disabled",
        });
    }
    // This includes a member that will enable authentication when the restore ends.
    if request.conn_data::<Authorization>().is_some()
        || state.service.v3().is_some_and(|v3| v3.requires_login())
    {
        status["requiresLogin"] = json!(true);
    }
    Ok(HttpResponse::Ok().json(status))
}

/// `POST`: begins or ends a restore. It checks only one page for keys. To prove the cluster empty,
/// the caller must search it after the restore has blocked clients.
pub async fn step(payload: web::Payload, state: State) -> ApiResult {
    let Posted { run: step } = read(&state, payload).await?;
    state.require_keyspace().await?;
    let mark = state.restore_mark().await?;
    Ok(HttpResponse::Ok().json(json!({ "mark": make(&state, step, mark).await? })))
}

/// Applies a step unless it is already done or obsolete, and returns the resulting restore mark.
async fn make(state: &ClientState, step: RestoreStep, mark: RestoreMark) -> ApiResult<RestoreMark> {
    let Some(raised) = step.raise_at(mark) else { return Ok(mark) };
    if mark.admits(None) && !raised.admits(None) {
        require_no_key(state).await?;
    }
    state.upgrader().raise(Raise::Restore(raised)).await?;
    Ok(state.restore_mark().await.map_err(|error| RequestError::Unknown(error.to_string()))?)
}

/// The ID of the backup that is being restored. `None` while `--await-restore` only waits for a
/// restore, so that any restore may begin.
fn backup_of(mark: RestoreMark) -> Option<NonZeroU32> {
    mark.unfinished().filter(|_| mark != RestoreMark::AWAITED)
}

/// Fails if the cluster has v3 keys, or if the first page of a listing has a key. Checking early
/// avoids blocking a live cluster.
async fn require_no_key(state: &ClientState) -> ApiResult<()> {
    match search(state, String::new()).await?.empty {
        true => Ok(()),
        false => Err(ApiError::Conflict("the cluster is no longer empty".into())),
    }
}

/// Whether the cluster has no keys. Also false if one page is not enough to prove that.
pub(super) async fn is_empty(state: &ClientState) -> ApiResult<bool> {
    search(state, String::new()).await.map(|search| search.empty && search.next.is_none())
}

/// Looks for any key in the page after `after`. Deleted keys leave any number of tombstones and
/// directories behind. These do not count as keys, unless a directory has a TTL, so a full search
/// may need several requests.
async fn search(state: &ClientState, after: String) -> ApiResult<Search> {
    let mut request = PageRequest::new("");
    (request.recursive, request.hidden, request.limit, request.after) = (true, true, 1, after);
    let page = state.service.page(request, Consistency::Linearizable, |page| page);
    let Page { nodes, next, .. } = page.await?.value;
    let empty = nodes.iter().all(|node| node.dir && node.ttl.is_none())
        && state.service.v3().is_none_or(|v3| v3.status().keys == 0);
    Ok(Search { empty, next: next.filter(|_| empty) })
}
