//! The listeners of a node.

mod accept;
mod front;
mod hosts;

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use actix_http::HttpService;
use actix_service::map_config;
use actix_web::dev::{AppConfig, Service, ServiceFactory};
use actix_web::middleware::from_fn;
use actix_web::{App, web};
use futures::FutureExt;
use futures::future::Either;
use tokio::net::{TcpListener, TcpSocket};

use self::accept::{HEAD_TIMEOUT, Rules, Servers};
pub use self::front::{listen_as_etcd, try_endpoints};
use super::error::StartError;
use super::security::Security;
use crate::actors::MAX_WATCHERS;
use crate::chaos::Chaos;
use crate::config::{Deployment, Listen};
use crate::grpc::{self, gateway};
use crate::http::admin::page::V3_READS;
use crate::http::{
    self, Access, Activity, Authorization, ClientState, Connections, Guard, Metrics, PeerState,
    Portions,
};
use crate::store::Disk;
use crate::tls::{Callers, Tls};

/// How long a connection may take to end.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an idle connection is kept open.
const KEEP_ALIVE: Duration = Duration::from_secs(75);
/// How many connections may wait to be accepted.
const BACKLOG: u32 = 1024;
/// Listeners of a node.
const LISTENERS: usize = 3;
/// The descriptors that are kept for the store, the other nodes and Redis.
const RESERVED_DESCRIPTORS: u64 = 256;
/// What a system usually allows that does not say it.
const USUAL_DESCRIPTORS: u64 = 1024;

/// A listener that is to be, and who may use it.
struct Planned {
    name: &'static str,
    socket: TcpListener,
    address: SocketAddr,
    /// The certificates of the node, and whom it asks for theirs.
    tls: Option<(Tls, Callers)>,
    /// None if everybody who connects may.
    access: Option<Access>,
    /// May end its connections.
    chaos: Chaos,
    /// Counts its requests, if somebody wants to know.
    metrics: Option<Metrics>,
    connections: Connections,
    /// The v3 API, on the client listener: by gRPC, and by the JSON gateway.
    grpc: Option<Rc<grpc::Server>>,
    gateway: Option<Rc<grpc::Server>>,
    /// Whether the gateway has only the reads that the dashboard needs.
    is_dashboard: bool,
    guard: Guard,
    /// Unless empty, the only values of `Host` that it serves.
    hosts: Vec<String>,
    /// Whether handlers learn whose certificate was presented.
    names_callers: bool,
    rules: Rules,
}

impl Planned {
    /// A listener that serves everybody, counts nothing, and has neither watchers nor v3.
    fn new(
        name: &'static str,
        socket: TcpListener,
        address: SocketAddr,
        tls: Option<(Tls, Callers)>,
    ) -> Planned {
        Planned {
            name,
            socket,
            address,
            guard: Guard::new(address, tls.is_some()),
            tls,
            access: None,
            chaos: Chaos::default(),
            metrics: None,
            connections: connections(0, None),
            grpc: None,
            gateway: None,
            is_dashboard: false,
            hosts: Vec::new(),
            names_callers: true,
            rules: Rules::default(),
        }
    }

    fn bind(
        name: &'static str,
        address: SocketAddr,
        tls: Option<(Tls, Callers)>,
    ) -> Result<Planned, StartError> {
        let failed = |error| StartError::Listen { listener: name, address, error };
        Ok(Planned::new(name, bind(address).map_err(failed)?, address, tls))
    }
}

fn connections(watch_cap: usize, metrics: Option<&Metrics>) -> Connections {
    Connections::with_watch_cap(connection_cap(), watch_cap, metrics.map(Metrics::connections))
}

/// Listens to other nodes, where the deployment says so.
pub fn listen_for_peers(
    deployment: &Deployment,
    security: &Security,
    state: PeerState,
    disk: Disk,
) -> Result<Option<Listener>, StartError> {
    let Some(address) = deployment.listen.peer else { return Ok(None) };
    let state = web::Data::new(state);
    let routes = move |config: &mut web::ServiceConfig| {
        config.app_data(state.clone()).app_data(disk.clone()).configure(http::peer_routes);
    };
    let tls = security.tls.clone().map(|tls| (tls, Callers::Certified));
    Ok(Some(serve(Planned::bind("peer", address, tls)?, routes)))
}

/// Listens to clients and operators.
pub fn listen_for_clients(
    deployment: &Deployment,
    security: &Security,
    state: ClientState,
) -> Result<Vec<Listener>, StartError> {
    let state = web::Data::new(state);
    let Listen { client, admin, .. } = deployment.listen;
    let users = security.access(http::CLIENT_ROUTES).map(|access| access.users);
    let grpc = grpc::Server::start(state.get_ref().clone(), users);
    let listen = |name, address, routes| {
        let state = state.clone();
        let is_counted = name == "client";
        let tls = security.tls.clone().map(|tls| (tls, Callers::All));
        let planned = Planned::bind(name, address, tls)?;
        let metrics = is_counted.then(|| state.metrics.clone());
        let watch_cap = watch_cap(deployment.chaos != Default::default());
        let planned = Planned {
            access: security.access(routes),
            chaos: if is_counted { state.chaos.clone() } else { Chaos::default() },
            connections: connections(watch_cap, metrics.as_ref()),
            metrics,
            grpc: is_counted.then(|| grpc.clone()),
            gateway: Some(grpc.clone()),
            is_dashboard: !is_counted,
            ..planned
        };
        Ok::<_, StartError>(serve(planned, move |config| {
            config.app_data(state.clone());
            http::add_routes(routes, config);
        }))
    };
    let (mut servers, node) = (Vec::new(), &deployment.node);
    let scheme = if security.tls.is_some() { "https" } else { "http" };
    if let Some(address) = client {
        servers.push(listen("client", address, http::CLIENT_ROUTES)?);
        log::info!("{node}: clients at {scheme}://{address}");
    }
    if let Some(address) = admin {
        servers.push(listen("admin", address, http::ADMIN_ROUTES)?);
        log::info!("{node}: admin API and dashboard at {scheme}://{address}");
    }
    Ok(servers)
}

/// A listener at work on the event loop of its node; dropping it closes it and
/// all of its connections.
pub struct Listener {
    task: tokio::task::JoinHandle<()>,
    grpc: Option<Rc<grpc::Server>>,
}

impl Listener {
    /// Tells v3 clients to move to another node.
    pub fn drain(&self) {
        if let Some(grpc) = &self.grpc {
            grpc.stop();
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A bounded HTTP server on one listener.
///
/// It works on the event loop of its caller, as the actors do that it asks: a
/// request does not wait for another thread to wake up, twice each way, which on
/// a small machine takes longer than the request itself. The HTTP server of
/// actix-web has threads of its own, always.
fn serve(planned: Planned, routes: impl Fn(&mut web::ServiceConfig)) -> Listener {
    let Planned { name, socket, address, tls, access, chaos, metrics, connections, .. } = planned;
    let Planned { grpc, gateway: v3, is_dashboard, guard, hosts, names_callers, rules, .. } =
        planned;
    let most = socket_limit(connections.clone());
    let authorization = access.clone().map(Authorization::from);
    let drained = grpc.clone().or_else(|| v3.clone());
    let app = App::new()
        .wrap(from_fn(http::root_access::require_root))
        .wrap_fn(move |mut request, service| {
            let activity = request.conn_data::<Rc<Activity>>().expect("each has one").clone();
            activity.begin(&mut request);
            // The gateway checks access and records metrics per v3 method.
            let is_served = |path: &str| !is_dashboard || V3_READS.contains(&path);
            let v3 = v3.as_ref().filter(|_| gateway::path(request.head()).is_some_and(is_served));
            let (access, metrics) = if v3.is_none() { (&access, &metrics) } else { (&None, &None) };
            let measured = metrics.as_ref().map(|metrics| metrics.begin(request.head()));
            let persistence = http::Persistence::of(request.head());
            let checked = Connections::check(request.request())
                .and_then(|()| guard.check_as(request.head(), is_dashboard && v3.is_some()))
                .and_then(|()| hosts::check_host(&hosts, request.head()))
                .and_then(|()| access.as_ref().map_or(Ok(()), |access| access.check(&request)));
            let answer = match checked {
                Ok(()) => Either::Left(match v3 {
                    Some(v3) => {
                        Either::Left(gateway::respond(v3.clone(), request).map(Ok).boxed_local())
                    }
                    None => Either::Right(service.call(request)),
                }),
                Err(error) => {
                    let answer = http::refuse(request.path(), error);
                    let answer = request.into_response(answer);
                    Either::Right(futures::future::ok(answer))
                }
            };
            answer.map(move |mut answer| {
                if let (Ok(answer), Some(measured)) = (&answer, measured) {
                    measured.finish(answer.response());
                }
                let is_last = answer.as_mut().ok().is_none_or(|answer| {
                    persistence.apply(answer.response_mut(), activity.leaves_body())
                });
                activity.end(is_last);
                answer
            })
        })
        .configure(&routes);
    let callers = tls.as_ref().filter(|_| names_callers).map(|(tls, _)| tls.clone());
    let shared = (connections.clone(), chaos.clone());
    let server = HttpService::build()
        .on_connect_ext(move |stream: &Portions, extensions| {
            if let Some(caller) = callers.as_ref().and_then(|tls| tls.caller(stream.certificates()))
            {
                extensions.insert(caller);
            }
            if let Some(authorization) = &authorization {
                extensions.insert(authorization.clone());
            }
            extensions.insert(chaos.note_client(stream.tcp()));
            extensions.insert(stream.activity());
            connections.note(extensions, stream.activity());
        })
        .client_request_timeout(HEAD_TIMEOUT)
        .client_disconnect_timeout(DISCONNECT_TIMEOUT)
        .keep_alive(KEEP_ALIVE)
        .local_addr(address)
        .h1(map_config(app, |()| AppConfig::default()));
    let task = actix::spawn(async move {
        let server = server.new_service(()).await.expect("the routes are fixed");
        let http1 = Box::new(move |stream, peer| {
            server.call((Portions::new(stream), Some(peer))).map(drop).boxed_local()
        });
        let ((connections, chaos), rejections) = (shared, Default::default());
        Rc::new(Servers { name, tls, connections, chaos, http1, grpc, rules, rejections })
            .accept(socket, most)
            .await;
    });
    Listener { task, grpc: drained }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    bind_socket(socket, address)
}

fn bind_socket(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpListener> {
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// How many connections each listener serves, so that all of them together, with
/// those that are turned away or about to end, leave some descriptors of the process.
fn connection_cap() -> usize {
    (descriptors() / (2 * LISTENERS)).clamp(1, Connections::MOST)
}

/// The descriptors that are available for connections.
fn descriptors() -> usize {
    let allowed = rlimit::Resource::NOFILE.get_soft().unwrap_or(USUAL_DESCRIPTORS);
    usize::try_from(allowed.saturating_sub(RESERVED_DESCRIPTORS)).unwrap_or(usize::MAX)
}

/// Watchers get what remains after every listener's cap, and one more cap for rejections.
/// Fault injection holds a second descriptor per connection.
fn watch_cap(has_chaos: bool) -> usize {
    let remaining = descriptors().saturating_sub((LISTENERS + 1) * connection_cap());
    (remaining / if has_chaos { 2 } else { 1 }).min(MAX_WATCHERS)
}

/// How many sockets a listener may have open: its cap, its watchers, and a share of the unused
/// descriptors for connections that are being rejected or closed.
fn socket_limit(connections: Connections) -> impl Fn() -> usize {
    let cap = connections.cap();
    let spare = descriptors().saturating_sub(LISTENERS * cap);
    move || {
        let share = spare.saturating_sub(connections.watching_anywhere()) / LISTENERS;
        cap + connections.watching_here() + share.clamp(1, cap)
    }
}

/// Tries the addresses of all listeners, before anything is written.
pub fn try_addresses(deployment: &Deployment) -> Result<(), StartError> {
    let Listen { client, peer, admin } = deployment.listen;
    for (listener, address) in [("client", client), ("peer", peer), ("admin", admin)] {
        let Some(address) = address else { continue };
        bind(address).map_err(|error| StartError::Listen { listener, address, error })?;
    }
    Ok(())
}
