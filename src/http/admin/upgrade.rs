//! `/v2/admin/upgrade` raises the *feature level*, which enables a newer release's features.
//! `/v2/admin/index-floor` raises the *index floor*, which all later changes' indices exceed.

use actix_web::{HttpResponse, web};
use identity::{FeatureLevel, Raise};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::frontend::body;
use crate::http::{ApiError, ApiResult, State};

const MAX_BODY_BYTES: usize = 1024;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with featureLevel")]
struct PostedLevel {
    feature_level: FeatureLevel,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with index")]
struct PostedFloor {
    index: u64,
}

/// `GET /v2/admin/upgrade`: the cluster's feature level and index, and the newest level known here.
pub async fn level(state: State) -> ApiResult {
    let upgrader = state.upgrader();
    let index = upgrader.index().await?;
    let mut shown = show(upgrader.known_level());
    shown["index"] = index.into();
    Ok(HttpResponse::Ok().json(shown))
}

/// `POST /v2/admin/upgrade`: raises the feature level. A request for a level that the cluster has
/// passed succeeds and returns the cluster's level, so it is safe to repeat. A request for the base
/// level is rejected, because no upgrade ends there.
pub async fn raise_level(payload: web::Payload, state: State) -> ApiResult {
    let PostedLevel { mut feature_level } = read(&state, payload).await?;
    let upgrader = state.upgrader();
    if feature_level > FeatureLevel::BASE {
        feature_level = feature_level.max(upgrader.level().await?);
    }
    upgrader.raise(Raise::FeatureLevel(feature_level)).await?;
    Ok(HttpResponse::Ok().json(show(feature_level)))
}

/// `POST /v2/admin/index-floor`: gives every later change an index above the given one.
pub async fn raise_index_floor(payload: web::Payload, state: State) -> ApiResult {
    let PostedFloor { index } = read(&state, payload).await?;
    state.upgrader().raise(Raise::IndexFloor(index)).await?;
    Ok(HttpResponse::NoContent().finish())
}

fn show(level: FeatureLevel) -> Value {
    json!({ "featureLevel": level, "newestFeatureLevel": FeatureLevel::NEWEST })
}

pub(super) async fn read<T: DeserializeOwned>(
    state: &State,
    payload: web::Payload,
) -> ApiResult<T> {
    let parsed =
        serde_json::from_slice(&body::read(state.context(), payload, MAX_BODY_BYTES).await?);
    parsed.map_err(|error| ApiError::Malformed(format!("invalid body: {error}")))
}
