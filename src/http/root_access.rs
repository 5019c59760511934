//! While etcd's Auth service is enabled, the other HTTP APIs are for root. Its permissions name
//! v3 keys, and say nothing about v2 keys, backups or members.

use std::future::{Ready, ready};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use actix_web::dev::{self, ServiceRequest, ServiceResponse, Transform, forward_ready};
use actix_web::http::Method;
use actix_web::http::header::{AUTHORIZATION, HeaderValue};
use actix_web::{HttpMessage, HttpRequest, web};
use etcd_proto::{Code, Error};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::access::DISCOVERY;
use super::api::v2_answer::refuse;
use super::routes::Route;
use super::{ApiError, ClientState};
use crate::actors::{Login, Requirement, Service, V3};
use crate::kv::Refusal;
use crate::tls::Caller;

/// Why a node with a users file serves nobody while the Auth service is enabled.
pub(crate) const BOTH_KINDS_OF_USERS: &str = "this node has a users file, but the cluster has \
    enabled etcd's authentication; a cluster uses only one of them. Start the node without the \
    file; to use the file, then run `etcdctl auth disable`";

const UNAUTHORIZED: &str = "etcd's authentication is enabled, and this needs a user with the role \
                            root. TOKEN is NAME:PASSWORD, or the result of a v3 login.";

type Routed = LocalBoxFuture<'static, actix_web::Result<ServiceResponse>>;

/// The middleware of all listeners. It allocates nothing for a cluster without etcd's users.
pub(crate) struct RequireRoot(Option<Rc<Gate>>);

struct Gate {
    state: web::Data<ClientState>,
    v3: V3,
}

impl RequireRoot {
    /// Only listeners for clients have a state.
    pub fn new(state: Option<web::Data<ClientState>>) -> Self {
        RequireRoot(state.and_then(|state| Some(Rc::new(Gate { v3: state.service.v3()?, state }))))
    }
}

impl<S> Transform<S, ServiceRequest> for RequireRoot
where
    S: dev::Service<
            ServiceRequest,
            Response = ServiceResponse,
            Error = actix_web::Error,
            Future = Routed,
        > + 'static,
{
    type Response = ServiceResponse;
    type Error = actix_web::Error;
    type Transform = Gated<S>;
    type InitError = ();
    type Future = Ready<Result<Gated<S>, ()>>;

    fn new_transform(&self, routes: S) -> Self::Future {
        ready(Ok(Gated { routes: Rc::new(routes), gate: self.0.clone() }))
    }
}

pub(crate) struct Gated<S> {
    routes: Rc<S>,
    gate: Option<Rc<Gate>>,
}

impl<S> dev::Service<ServiceRequest> for Gated<S>
where
    S: dev::Service<
            ServiceRequest,
            Response = ServiceResponse,
            Error = actix_web::Error,
            Future = Routed,
        > + 'static,
{
    type Response = ServiceResponse;
    type Error = actix_web::Error;
    type Future = Responding;

    forward_ready!(routes);

    fn call(&self, request: ServiceRequest) -> Responding {
        let pass = |request, recheck| Responding { future: self.routes.call(request), recheck };
        let Some(gate) = self.gate.clone() else { return pass(request, None) };
        let auth = gate.v3.auth();
        let is_confirmed =
            !is_read(request.request()) && needs_quorum(request.request(), !auth.is_empty());
        if !is_confirmed && !auth.is_enabled() {
            return pass(request, Some(gate));
        }
        let Some(client) = acting_for(request.request(), &gate.v3, &gate.state) else {
            return pass(request, None);
        };
        let routes = self.routes.clone();
        let future = Box::pin(async move {
            if let Err(error) = admit(&client, is_confirmed).await {
                let response = refuse(request.path(), error);
                return Ok(request.into_response(response));
            }
            request.extensions_mut().insert(client.clone());
            let response = routes.call(request).await?;
            match is_confirmed || !gate.v3.auth().is_enabled() {
                true => Ok(response),
                false => Ok(readmit(client, response).await),
            }
        });
        Responding { future, recheck: None }
    }
}

pub(crate) struct Responding {
    future: Routed,
    /// Set if the request was let through because authentication was disabled.
    recheck: Option<Rc<Gate>>,
}

impl Future for Responding {
    type Output = actix_web::Result<ServiceResponse>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let response = std::task::ready!(self.future.poll_unpin(context))?;
        let gate = self.recheck.take().filter(|gate| gate.v3.auth().is_enabled());
        match gate.and_then(|gate| acting_for(response.request(), &gate.v3, &gate.state)) {
            Some(client) => self.future = Box::pin(readmit(client, response).map(Ok)),
            None => return Poll::Ready(Ok(response)),
        }
        self.poll(context)
    }
}

/// Checks the login again, because the request may have brought a lagging member up to date.
async fn readmit(client: V3, response: ServiceResponse) -> ServiceResponse {
    let Err(error) = client.readmit_login().await else { return response };
    let why = "permissions changed during the request; it may have taken effect";
    let error = match is_read(response.request()) {
        true => rejection(error),
        false => Refusal::Unknown(why.into()).into(),
    };
    let refusal = refuse(response.request().path(), error);
    response.into_response(refusal)
}

fn is_read(request: &HttpRequest) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD)
}

/// Whether a write is admitted only on current permissions. It does not name its user in the Raft
/// log. The end of a restore changes the users, so it cannot be checked afterwards.
fn needs_quorum(request: &HttpRequest, has_users: bool) -> bool {
    // An injected fault must be removable without a quorum.
    let injects_faults = || route(request).is_some_and(|route| route.path.starts_with("/chaos"));
    request.match_info().as_str() == "/v2/admin/restore" || has_users && !injects_faults()
}

async fn admit(client: &V3, needs_quorum: bool) -> Result<(), ApiError> {
    if !needs_quorum {
        return client.admit_login().await.map_err(rejection);
    }
    let deadline = Instant::now() + Service::TIMEOUT;
    client.on_loop(async move |replica| replica.catch_up(deadline).await).await??;
    client.readmit_login().await.map_err(rejection)
}

/// `None` if the route is open to everybody.
fn acting_for(request: &HttpRequest, v3: &V3, state: &ClientState) -> Option<V3> {
    let requirement = requirement(request)?;
    let credentials = request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let common_name = state.certified_name(request.conn_data::<Caller>());
    Some(v3.acting_for(Login::new(requirement, credentials, common_name)))
}

fn requirement(request: &HttpRequest) -> Option<Requirement> {
    let (path, method) = (request.match_info().as_str(), request.method());
    let is_read = is_read(request);
    match route(request) {
        Some(route) if route.role(method).is_none() || is_read && route.path == "/metrics" => None,
        Some(route) if is_read && route.is_page() => Some(Requirement::User),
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
        Error::TooManyRequests => Refusal::Overloaded.into(),
        error if error.code() == Code::FailedPrecondition => ApiError::Forbidden(error.to_string()),
        _ => ApiError::Unauthorized(UNAUTHORIZED),
    }
}
