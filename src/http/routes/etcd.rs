//! The routes of `gryadka-etcd`, the drop-in replacement for etcd. It has no raw API.

use actix_web::web;
use config::Role::Admin;
use health::status::STATUS_PATH;

use super::Handlers::{At, Custom, Earlier};
use super::{
    CLIENTS, HEALTH, LIVE, LIVE_CHECK, NODES, PAGE, PAGE_FILES, READY, READY_CHECK, Route, V2,
    V2_ADMIN, V2_BACKUP, V2_CLIENTS, V2_MEMBERS, V2_OTHERS, V2_RESTORE, VERSION, VIEWER, open,
    route, with_v2_admin,
};
use crate::http::ApiError;
use crate::http::api::members;
use crate::http::monitoring::metrics;
use crate::http::resources::readable;

/// Metrics need no login, even with etcd's authentication enabled.
const METRICS: Route = open("/metrics", At(|path| readable(path, metrics::all)));
/// The status shows no more than the metrics. Its handler is in the scope `/v2`.
const STATUS: Route = open(STATUS_PATH, Earlier);

/// The part of `/v2` that `gryadkactl` needs when the v2 API is off: `/members` and `/admin`.
const V2_TOOLS: Route = route("/v2/*", Admin, Admin, Custom(add_v2_tools));

const NOTHING: Route = open("/*", Custom(add_not_found));

/// The routes of a client listener, in addition to the v3 gateway.
pub const V3_ROUTES: &[Route] =
    &[STATUS, V2_TOOLS, METRICS, HEALTH, READY, READY_CHECK, LIVE, LIVE_CHECK, VERSION, NOTHING];

/// The routes of a client listener with `--enable-v2`.
pub const V2_AND_V3_ROUTES: &[Route] = &[
    V2,
    V2_BACKUP,
    V2_RESTORE,
    V2_CLIENTS,
    STATUS,
    V2_ADMIN,
    V2_MEMBERS,
    V2_OTHERS,
    METRICS,
    HEALTH,
    READY,
    READY_CHECK,
    LIVE,
    LIVE_CHECK,
    VERSION,
    NOTHING,
];

/// The routes of a metrics listener.
pub const METRICS_ROUTES: &[Route] =
    &[METRICS, HEALTH, READY, READY_CHECK, LIVE, LIVE_CHECK, NOTHING];

/// The routes of a dashboard listener, in addition to the gateway's reads.
pub const DASHBOARD_ROUTES: &[Route] =
    &[NODES, CLIENTS, VERSION, VIEWER, PAGE, PAGE_FILES, NOTHING];

/// The routes of a dashboard listener with `--enable-v2`.
pub const V2_DASHBOARD_ROUTES: &[Route] = &[
    V2, V2_BACKUP, V2_RESTORE, V2_CLIENTS, V2_ADMIN, V2_MEMBERS, V2_OTHERS, NODES, CLIENTS,
    VERSION, VIEWER, PAGE, PAGE_FILES, NOTHING,
];

fn add_v2_tools(config: &mut web::ServiceConfig) {
    let scope = web::scope("/v2").service(readable("/members", members::all));
    config.service(with_v2_admin(scope).default_service(web::to(v2_is_off)));
}

fn add_not_found(config: &mut web::ServiceConfig) {
    config.default_service(web::to(not_found));
}

async fn v2_is_off() -> Result<(), ApiError> {
    Err(ApiError::NotFound("the v2 API is off; start every member with --enable-v2".into()))
}

async fn not_found() -> Result<(), ApiError> {
    Err(ApiError::NotFound("this listener has no such path".into()))
}
