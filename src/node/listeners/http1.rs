//! The HTTP/1 server of one listener on one thread. A `HttpSettings` describes what the listener
//! serves, `build` creates the server, and `Checks::respond` wraps every request.
//!
//! A *site* is such an `HttpSettings`. The *gateway* is etcd's v3 API as JSON over HTTP, and its
//! requests (`is_v3`) bypass the routes. A *users file* is a static list of users, an alternative
//! to etcd's authentication. The rules on `Host` names protect against DNS rebinding by web pages.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix_http::HttpService;
use actix_service::map_config;
use actix_web::dev::{
    AppConfig, RequestHead, Service, ServiceFactory, ServiceRequest, ServiceResponse,
};
use actix_web::error::InternalError;
use actix_web::http::header::{AUTHORIZATION, ORIGIN};
use actix_web::http::{Method, Uri};
use actix_web::middleware::from_fn;
use actix_web::{App, Error, HttpMessage, web};
use config::{Users, is_loopback};
use futures::FutureExt;
use futures::future::{Either, LocalBoxFuture};
use kv::RequestError;
use service::clients;

use super::dispatch::{HEAD_TIMEOUT, ListenerSettings, Server};
use crate::frontend::connection::activity::ABANDONED;
use crate::frontend::connection::client_gone;
use crate::frontend::connection::persistence::Persistence;
use crate::frontend::metrics::Recorder;
use crate::grpc::{self, gateway};
use crate::http::accounting::Accounting;
use crate::http::admin::dashboard::{self, allows_dns_name, serves_v3};
use crate::http::root_access::{Gate, NeedsLogin, require_root};
use crate::http::routes::is_health_check;
use crate::http::{
    self, Access, Activity, ApiError, Authorization, ChunkedReader, ClientState, Connections,
    Guard, Route,
};
use crate::node::listeners::host_rule::HostRule;
use crate::node::threads::PerThread;

const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an idle connection is kept open.
const KEEP_ALIVE: Duration = Duration::from_secs(75);

/// One thread's own state for the client APIs, so that requests on different threads share few
/// reference counts.
pub struct Apis {
    pub state: web::Data<ClientState>,
    /// `None` if the node has no users file, so that no request is checked against one.
    pub users: Option<Rc<RefCell<Users>>>,
    pub grpc: Rc<grpc::Server>,
}

/// The routes that a listener serves.
pub enum Routes {
    Clients(PerThread<Apis>, &'static [Route]),
    Peers(Box<dyn Fn(&mut web::ServiceConfig) + Send + Sync>),
}

/// How a listener serves HTTP.
pub struct HttpSettings {
    pub address: SocketAddr,
    pub routes: Routes,
    /// Rejects cross-site requests from browsers.
    pub guard: Guard,
    /// Whether its requests count in the metrics.
    pub is_measured: bool,
    /// Whether it serves the v3 API by gRPC.
    pub has_grpc: bool,
    /// Whether it serves the v3 API by the JSON gateway.
    pub has_gateway: bool,
    /// Whether the gateway has only the methods that the dashboard needs.
    pub is_dashboard: bool,
    /// The values of `Host` that it serves without TLS.
    pub hosts: HostRule,
    /// Whether handlers receive the identity in the client's certificate.
    pub names_callers: bool,
}

struct WithTls;

/// Marks a connection that arrived on a loopback address, whichever address its listener has.
struct OnLoopback;

impl HttpSettings {
    /// A site without request metrics and without the v3 API.
    pub fn new(address: SocketAddr, is_tls: bool, hosts: HostRule, routes: Routes) -> HttpSettings {
        HttpSettings {
            address,
            routes,
            guard: Guard::new(is_tls),
            is_measured: false,
            has_grpc: false,
            has_gateway: false,
            is_dashboard: false,
            hosts,
            names_callers: true,
        }
    }

    fn configure(&self, config: &mut web::ServiceConfig) {
        match &self.routes {
            Routes::Clients(apis, routes) => {
                config.app_data(apis.get().state.clone());
                http::add_routes(routes, config);
            }
            Routes::Peers(configure) => configure(config),
        }
    }
}

/// One thread's state for the checks and metrics that surround each request's handler.
struct Checks {
    site: Arc<HttpSettings>,
    apis: Option<Rc<Apis>>,
    access: Option<Access>,
    recorder: Option<Recorder>,
}

impl Checks {
    fn new(site: Arc<HttpSettings>) -> Checks {
        let Routes::Clients(apis, routes) = &site.routes else {
            return Checks { site, apis: None, access: None, recorder: None };
        };
        let apis = apis.get();
        let access = apis.users.clone().map(|users| Access { users, routes });
        let recorder = site.is_measured.then(|| apis.state.metrics.recorder());
        Checks { site, apis: Some(apis), access, recorder }
    }

    /// Whether the dashboard may write with v3.
    fn accepts_writes(&self) -> bool {
        self.apis.as_ref().is_some_and(|apis| apis.state.context().config.dashboard_writes)
    }

    /// The v3 server, if the request is for the gateway.
    fn gateway(&self, head: &RequestHead) -> Option<&Rc<grpc::Server>> {
        let apis = self.apis.as_ref().filter(|_| self.site.has_gateway)?;
        let path = gateway::path(head)?;
        (!self.site.is_dashboard || serves_v3(path, self.accepts_writes())).then_some(&apis.grpc)
    }

    /// Checks limits, host and access. For v3, the gateway checks access per method instead.
    ///
    /// Two checks keep web pages out. `guard` rejects other sites' requests, and requests that have
    /// an `Origin` and use a DNS name. After DNS rebinding, a page's GET counts as same-origin and
    /// has no `Origin`, so `hosts` checks the name of every plaintext request as well.
    fn check(&self, request: &ServiceRequest, is_v3: bool) -> Result<(), ApiError> {
        Connections::check(request.request())?;
        let is_tls = request.conn_data::<WithTls>().is_some();
        if !is_tls {
            let is_on_loopback = request.conn_data::<OnLoopback>().is_some();
            self.site
                .hosts
                .check(request.head(), is_on_loopback, || self.may_use_any_name(request, is_v3))?;
        }
        // A dashboard loaded from a DNS name may read, but writes only under TLS: a browser then
        // checks the name against the certificate, which rules out DNS rebinding.
        let any_name = self.site.is_dashboard
            && allows_dns_name(request.head(), is_tls && self.accepts_writes());
        self.site.guard.check(request.head(), any_name)?;
        self.access.as_ref().filter(|_| !is_v3).map_or(Ok(()), |access| access.check(request))
    }

    /// Whether a request is harmless even if a web page has sent it: it is a health check, or it
    /// fails later unless its login is valid.
    fn may_use_any_name(&self, request: &ServiceRequest, is_v3: bool) -> bool {
        let (head, has) = (request.head(), |name| request.headers().contains_key(name));
        // Browsers send `Origin` with every POST, so this request does not come from a web page.
        let is_programs_post = head.method == Method::POST && !has(ORIGIN);
        let (Routes::Clients(_, routes), Some(apis)) = (&self.site.routes, &self.apis) else {
            // This is a peer listener. etcd's `member update` can give a member a host name that
            // its own settings lack, so the peers of `gryadka-etcd` may POST under any name.
            // Only that binary turns `names_callers` off.
            return is_health_check(&[], head) || is_programs_post && !self.site.names_callers;
        };
        if is_health_check(routes, head) {
            return true;
        }
        // `Authorization` is not verified here. This mark makes `require_root` verify it even on a
        // route that is otherwise open.
        request.extensions_mut().insert(NeedsLogin);
        let has_logins =
            apis.users.is_some() || apis.state.service.v3().is_some_and(|v3| v3.requires_login());
        // The gateway's clients must be able to log in, and to learn that they have to.
        has_logins && (has(AUTHORIZATION) || is_v3 && is_programs_post)
    }

    /// Starts the per-client accounting. Returns `None` for the gateway, which does its own.
    fn begin_accounting(&self, request: &ServiceRequest, is_v3: bool) -> Option<Accounting> {
        let (Routes::Clients(_, routes), Some(apis)) = (&self.site.routes, &self.apis) else {
            return None;
        };
        clients::begin_request();
        clients::note_dashboard(dashboard::is_own_request(request.head(), self.site.is_dashboard));
        if let Some(name) = apis.state.certified_name(request.conn_data())
            && !request.headers().contains_key(AUTHORIZATION)
        {
            clients::identify(name);
        }
        (!is_v3).then(|| Accounting::begin(request, routes))
    }

    /// Checks a request, and rejects it or passes it to the v3 gateway or the routes. Then records
    /// its metrics, and decides whether the connection stays open.
    fn respond<S: Service<ServiceRequest, Response = ServiceResponse, Error = Error>>(
        self: Rc<Self>,
        mut request: ServiceRequest,
        routes: &S,
    ) -> impl Future<Output = Result<ServiceResponse, Error>> + use<S> {
        let activity = request.conn_data::<Rc<Activity>>().expect("each has one").clone();
        activity.begin(&mut request);
        let v3 = self.gateway(request.head());
        // The gateway records metrics per v3 method.
        let began = (v3.is_none() && self.recorder.is_some()).then(Instant::now);
        let accounting = self.begin_accounting(&request, v3.is_some());
        let persistence = Persistence::of(request.head());
        let write = writes_keys(request.head(), v3.is_some()).then(|| request.uri().clone());
        let response = match (self.check(&request, v3.is_some()), v3) {
            (Ok(()), None) => Either::Left(routes.call(request)),
            (Ok(()), Some(v3)) => {
                Either::Right(gateway::respond(v3.clone(), request).map(Ok).boxed_local())
            }
            (Err(error), _) => {
                let response = http::refuse(request.path(), error);
                Either::Right(futures::future::ok(request.into_response(response)).boxed_local())
            }
        };
        async move {
            let mut response = tokio::select! {
                biased;
                response = response => response,
                // If the client leaves during a write, drop the handler to stop its retries.
                () = client_gone::until(|| activity.is_withdrawn()), if write.is_some() => {
                    let path = write.as_ref().map_or("", Uri::path);
                    let response = http::refuse(path, RequestError::Unknown(ABANDONED.into()).into());
                    Err(InternalError::from_response(ABANDONED, response).into())
                }
            };
            if let (Ok(response), Some(recorder), Some(began)) = (&response, &self.recorder, began)
            {
                recorder.record(response, began);
            }
            if let Some((accounting, response)) = accounting.zip(response.as_ref().ok()) {
                accounting.end(response);
            }
            response.iter_mut().for_each(dashboard::prevent_login_prompt);
            let is_stopping = self.apis.as_ref().is_some_and(|apis| apis.grpc.is_closing());
            let is_last = response.as_mut().ok().is_none_or(|response| {
                persistence.apply(response.response_mut(), is_stopping || activity.leaves_body())
            });
            activity.end(is_last);
            response
        }
    }
}

/// Whether a request may change keys or leases. Only such requests are cancelled if the client
/// leaves; operators' requests run to completion.
fn writes_keys(head: &RequestHead, is_v3: bool) -> bool {
    let path = head.uri.path();
    match head.method {
        _ if is_v3 => ["/kv/put", "/kv/deleterange", "/kv/txn", "/lease/revoke"]
            .iter()
            .any(|method| path.ends_with(method)),
        Method::GET | Method::HEAD => false,
        Method::PUT if !path.starts_with("/v2/") => true,
        _ => path.starts_with("/v2/keys") || path == "/change",
    }
}

/// Builds the servers of a site for the calling thread.
pub fn build(
    site: Arc<HttpSettings>,
    listener_settings: &ListenerSettings,
) -> LocalBoxFuture<'static, Server> {
    let checks = Rc::new(Checks::new(site.clone()));
    let grpc = checks.apis.as_ref().filter(|_| site.has_grpc).map(|apis| apis.grpc.clone());
    let authorization = checks.access.clone().map(Authorization::from);
    let gate = checks.apis.as_ref().and_then(|apis| Gate::new(apis.state.clone()));
    let app = App::new()
        .wrap(from_fn(move |request, routes| require_root(gate.clone(), request, routes)))
        .wrap_fn(move |request, routes| checks.clone().respond(request, routes))
        .configure(|config| site.configure(config));
    let callers =
        listener_settings.tls.as_ref().filter(|_| site.names_callers).map(|(tls, _)| tls.clone());
    let (connections, chaos) =
        (listener_settings.cap.connections.clone(), listener_settings.chaos.clone());
    let server = HttpService::build()
        .on_connect_ext(move |stream: &ChunkedReader, extensions| {
            if let Some(caller) = callers.as_ref().and_then(|tls| tls.caller(stream.certificates()))
            {
                extensions.insert(caller);
            }
            if let Some(authorization) = &authorization {
                extensions.insert(authorization.clone());
            }
            extensions.insert(chaos.note_client(stream.tcp()));
            if stream.is_tls() {
                extensions.insert(WithTls);
            } else if stream.tcp().local_addr().is_ok_and(is_loopback) {
                extensions.insert(OnLoopback);
            }
            extensions.insert(stream.activity());
            extensions.insert(crate::http::CallingReplica::default());
            connections.note(extensions, stream.activity());
        })
        .client_request_timeout(HEAD_TIMEOUT)
        .client_disconnect_timeout(DISCONNECT_TIMEOUT)
        .keep_alive(KEEP_ALIVE)
        .local_addr(site.address)
        .h1(map_config(app, |()| AppConfig::default()));
    Box::pin(async move {
        let server = server.new_service(()).await.expect("the routes are fixed");
        let http1 =
            Rc::new(move |stream, peer| server.call((stream, Some(peer))).map(drop).boxed_local());
        Server::Http { http1, grpc }
    })
}
