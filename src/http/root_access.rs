//! Requires the root role on the non-v3 HTTP APIs while etcd's Auth service is enabled. etcd's
//! permissions name only v3 keys, so they cannot grant access to v2 keys, backups or members.
//!
//! A `V3` value is a handle to the v3 API, which can act with one client's login. Only Raft nodes
//! have that API, so the middleware does nothing on CASPaxos.

use std::rc::Rc;

use actix_web::body::BoxBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::Method;
use actix_web::http::header::{AUTHORIZATION, HeaderValue};
use actix_web::middleware::Next;
use actix_web::{HttpMessage, HttpRequest, web};
use etcd_proto::{Code, Error};
use health::status::STATUS_PATH;
use kv::RequestError;
use net::tls::Caller;
use service::V3;
use service::consensus::raft_loop::Task;
use service::v3::{Login, Requirement};

use super::access::DISCOVERY;
use super::admin::viewer::{self, LoginRights};
use super::api::v2::response::refuse;
use super::routes::{Route, is_balancer_check};
use super::{ApiError, ClientState};

const UNAUTHORIZED: &str = "etcd's authentication is enabled, and this needs a user with the role \
                            root. TOKEN is NAME:PASSWORD, or the result of a v3 login.";
const WRONG_LOGIN: &str = "The name, password or token is wrong, or the token has expired. TOKEN is \
                           NAME:PASSWORD, or the result of a v3 login.";

/// Marks a request whose `Host` header could come from DNS rebinding. It needs a login even on a
/// route that is otherwise open.
pub(crate) struct NeedsLogin;

/// The state for [`require_root`]. Only a replica's client-facing listeners have one.
pub(crate) struct Gate {
    state: web::Data<ClientState>,
    v3: V3,
}

impl Gate {
    pub fn new(state: web::Data<ClientState>) -> Option<Rc<Gate>> {
        Some(Rc::new(Gate { v3: state.service.v3()?, state }))
    }
}

/// Middleware that checks the caller's etcd login. A lagging member may not know yet that a right
/// was revoked, or that authentication was enabled. So a request is checked in one of two ways:
///
/// - A write for which `needs_quorum` holds is checked once, after this member has caught up with
///   the leader. A later check could not undo it.
/// - Any other request is checked against the local state before it runs and again afterwards, each
///   time only if authentication is enabled by then. A linearizable read makes the member catch up,
///   so the second check sees current rights and can still withhold the response.
///
/// Rare paths are boxed, to keep each request's future small.
pub(crate) async fn require_root(
    gate: Option<Rc<Gate>>,
    request: ServiceRequest,
    routes: Next<BoxBody>,
) -> actix_web::Result<ServiceResponse> {
    let Some(Gate { state, v3 }) = gate.as_deref() else { return routes.call(request).await };
    // This member cannot serve the request, but the others can. Close the connection, because most
    // of etcd's HTTP clients do not try another member after an error response.
    if request.path().starts_with("/v2/keys") && state.leaves_to_others(is_read(request.request()))
    {
        service::clients::hang_up().await;
    }
    // `requires_login` also holds while `--root-password-file` has yet to enable authentication.
    let (has_users, is_enabled) = (!v3.auth().is_empty(), v3.requires_login());
    // Whether the login is checked against state that is confirmed to be current.
    let is_confirmed = !is_read(request.request()) && needs_quorum(request.request(), has_users);
    // `None` if nothing is checked beforehand, and `Some(None)` if the route is open to everybody.
    let client = (is_confirmed || is_enabled).then(|| acting_for(request.request(), v3, state));
    if let Some(Some(client)) = &client {
        if let Err(error) = Box::pin(admit(client, is_confirmed)).await {
            let response = refuse(request.path(), error);
            return Ok(request.into_response(response));
        }
        request.extensions_mut().insert(client.clone());
        if request.match_info().as_str() == viewer::PATH {
            let rights = rights_of(client.clone(), request.request());
            request.extensions_mut().insert(rights);
        }
    }
    let response = routes.call(request).await?;
    if is_confirmed || !v3.auth().is_enabled() {
        return Ok(response);
    }
    match client.unwrap_or_else(|| acting_for(response.request(), v3, state)) {
        Some(client) => Ok(Box::pin(readmit(client, response)).await),
        None => Ok(response),
    }
}

/// Checks the login again after the request, during which a lagging member may have learned of
/// changed permissions. If the check fails, an error replaces `response`.
async fn readmit(client: V3, response: ServiceResponse) -> ServiceResponse {
    let Err(error) = client.readmit_login().await else { return response };
    let why = "permissions changed during the request; it may have taken effect";
    let error = match is_read(response.request()) {
        true => rejection(error),
        false => RequestError::Unknown(why.into()).into(),
    };
    let rejection = refuse(response.request().path(), error);
    response.into_response(rejection)
}

fn is_read(request: &HttpRequest) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD)
}

/// Whether this member must catch up with the leader before it authorizes a write. The write's Raft
/// entry names no user, so the state machine cannot check it. Authentication cannot be enabled
/// without users, so a member that knows of none skips this round trip. A restore step always needs
/// it: ending a restore changes the users, so the login cannot be checked afterwards.
fn needs_quorum(request: &HttpRequest, has_users: bool) -> bool {
    // An injected fault must be removable without a quorum.
    let injects_faults = || route(request).is_some_and(|route| route.path.starts_with("/chaos"));
    request.match_info().as_str() == "/v2/admin/restore" || has_users && !injects_faults()
}

/// Checks the login before the request. `readmit_login` judges by the local state alone, while
/// `admit_login` tries to catch up before it rejects, as the user may be newer than that state.
async fn admit(client: &V3, needs_quorum: bool) -> Result<(), ApiError> {
    if !needs_quorum {
        return client.admit_login().await.map_err(rejection);
    }
    client.raft().ask(client.context().timeout(), Task::CatchUp).await??;
    client.readmit_login().await.map_err(rejection)
}

/// Returns a v3 handle with the request's login, or `None` if the route is open to everybody.
fn acting_for(request: &HttpRequest, v3: &V3, state: &ClientState) -> Option<V3> {
    let path = request.match_info().as_str();
    let because_of_host = || request.extensions().get::<NeedsLogin>().map(|_| Requirement::User);
    let requirement =
        requirement(route(request), request.method(), path).or_else(because_of_host)?;
    let credentials = request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let common_name = state.certified_name(request.conn_data::<Caller>());
    Some(v3.acting_for(Login::new(requirement, credentials, common_name)))
}

fn rights_of(client: V3, request: &HttpRequest) -> LoginRights {
    let routes = request.app_data::<Vec<Route>>().cloned().unwrap_or_default();
    LoginRights(Box::new(move |path, _| may_get(&client, Route::find(&routes, path), path)))
}

/// Whether a client that has logged in is admitted to a GET of this path.
fn may_get(client: &V3, route: Option<&Route>, path: &str) -> bool {
    let auth = client.auth();
    requirement(route, &Method::GET, path) != Some(Requirement::Root)
        || auth.rights(client.principal()).is_ok_and(|rights| rights.is_root())
}

/// Which login a request needs, or `None` if it needs none.
fn requirement(route: Option<&Route>, method: &Method, path: &str) -> Option<Requirement> {
    let is_read = matches!(*method, Method::GET | Method::HEAD);
    match route {
        _ if is_balancer_check(method, path) => None,
        Some(route) if route.role(method).is_none() => None,
        Some(route) if is_read && ["/metrics", STATUS_PATH].contains(&route.path) => None,
        Some(route) if is_read && route.path == viewer::PATH => Some(Requirement::User),
        _ if is_read && DISCOVERY.contains(&path) => Some(Requirement::User),
        _ => Some(Requirement::Root),
    }
}

fn route(request: &HttpRequest) -> Option<&Route> {
    Route::find(request.app_data::<Vec<Route>>()?, request.match_info().as_str())
}

fn rejection(error: Error) -> ApiError {
    match error {
        Error::PermissionDenied | Error::UserNotFound => {
            ApiError::Forbidden("this needs a user with the role root".into())
        }
        Error::TooManyRequests => RequestError::Overloaded.into(),
        error if error.code() == Code::FailedPrecondition => ApiError::Forbidden(error.to_string()),
        Error::AuthFailed | Error::InvalidAuthToken => ApiError::Unauthorized(WRONG_LOGIN),
        _ => ApiError::Unauthorized(UNAUTHORIZED),
    }
}
