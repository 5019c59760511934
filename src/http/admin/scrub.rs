//! `/v2/admin/scrub`: checks this node's store for corruption.

use actix_web::HttpResponse;
use kv::RequestError;
use serde_json::json;

use crate::http::{ApiError, ApiResult, State};
use crate::operations::scrub;

/// `GET /v2/admin/scrub`: the status of this node's store checks and of any repair.
pub async fn show(state: State) -> HttpResponse {
    HttpResponse::Ok().json(json!(scrub::describe(state.context(), state.service.v3().as_ref())))
}

/// `POST /v2/admin/scrub`: starts verifying the store in the background, unless that is running.
pub async fn start(state: State) -> ApiResult {
    let Some(disk) = &state.disk else {
        return Err(ApiError::NotFound("this node has no store of its own".into()));
    };
    scrub::start(state.context(), disk, state.service.v3()).map_err(RequestError::Failed)?;
    Ok(HttpResponse::Accepted().json(json!({})))
}

/// `POST /v2/admin/compare`: on a Raft leader, starts comparing the members' states. The response's
/// `comparesAt` is the log index of the comparison.
pub async fn compare(state: State) -> ApiResult {
    let index = scrub::compare(state.service.v3()).await.map_err(RequestError::Unknown)?;
    Ok(HttpResponse::Accepted().json(json!({ "comparesAt": index })))
}
