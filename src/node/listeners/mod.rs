//! A node's listeners. `Clients` opens those for clients and operators, and a `Listener` is the
//! handle of an open one. Read `accept` first, then follow a connection down the table.
//!
//! | file | job |
//! |---|---|
//! | `caps` | divides the file descriptors among listeners |
//! | `sockets` | listens on TCP or on a Unix socket |
//! | `ports` | binds the endpoints of `gryadka-etcd` |
//! | `accept` | accepts sockets and hands each to a thread |
//! | `dispatch` | begins TLS and chooses the protocol |
//! | `socket_options` | sets the TCP options of a connection |
//! | `http1` | the HTTP/1 server and its checks |
//! | `relay` | forwards non-gRPC requests from HTTP/2 to that server |
//! | `etcd`, `hosts` | the listeners of `gryadka-etcd` |
//!
//! `gryadka-etcd` is the drop-in replacement for etcd. The *consensus loop* is the main thread's
//! event loop, and a `Pool` holds the threads that serve connections. A *site* is the
//! `HttpSettings` of one listener, and its *gateway* is etcd's v3 API as JSON over HTTP.

mod accept;
mod caps;
mod dispatch;
mod etcd;
pub(crate) mod host_rule;
mod hosts;
mod http1;
mod ports;
mod relay;
mod socket_options;
mod sockets;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix_web::web;
use config::{Deployment, Listen};
use host_rule::HostRule;
use net::tls::{Callers, Tls};
use service::node::context::Context;
use storage::Disk;
use tokio::net::{TcpListener, TcpSocket};

use self::caps::{Cap, Descriptors};
use self::dispatch::{Client, Handler, ListenerSettings, Server};
pub use self::etcd::{listen_as_etcd, listen_for_bootstrap};
use self::http1::{Apis, HttpSettings, Routes};
pub use self::ports::{ReservedPorts, try_endpoints};
use self::sockets::Socket;
use super::error::StartError;
use super::security::Security;
use super::threads::{PerThread, Pool};
use crate::http::{self, ClientState, PeerState};
use crate::operations::AcceptorAdmin;
use crate::{grpc, redis};

const BACKLOG: u32 = 1024;

/// Opens the peer listener, if the deployment has one. It runs on the consensus loop.
pub fn listen_for_peers(
    context: &Arc<Context>,
    security: &Security,
    pool: &Pool,
    state: PeerState,
    (disk, replica): (Option<Disk>, Option<raft::Replica>),
    acceptors: Option<AcceptorAdmin>,
) -> Result<Option<Listener>, StartError> {
    let Some(address) = context.config.deployment.listen.peer else { return Ok(None) };
    let state = web::Data::new(state);
    let routes = Routes::Peers(Box::new(move |config| {
        config.app_data(state.clone()).configure(http::peer_routes);
        http::peer::inquiries::add_common(config);
        if let Some(disk) = &disk {
            config.app_data(disk.clone());
        }
        if let Some(replica) = &replica {
            config.app_data(replica.clone());
        }
        if let Some(acceptors) = &acceptors {
            http::peer::inquiries::add(config, acceptors.clone());
        }
    }));
    let tls = security.tls.clone().map(|tls| (tls, Callers::Certified));
    // `false`: this listener serves no keys, so a host whitelist only adds names to it.
    let hosts = HostRule::new(&context.config.listeners.hosts, false);
    let site = HttpSettings::new(address, tls.is_some(), hosts, routes);
    let listener_settings =
        ListenerSettings::new("peer", tls, Descriptors::available(context, pool.size()).cap());
    Ok(Some(serve(bind_named("peer", address)?, listener_settings, site, &Pool::local())))
}

/// The state that the listeners for clients and operators share.
pub struct Clients<'a> {
    deployment: &'a Deployment,
    pool: &'a Pool,
    state: ClientState,
    tls: Option<Tls>,
    grpc: grpc::Api,
    apis: PerThread<Apis>,
    /// The connection limit that clients of all protocols share.
    cap: Cap,
}

impl<'a> Clients<'a> {
    /// Starts the v3 API and sets the connection limit. Must be called on the consensus loop.
    pub fn new(
        deployment: &'a Deployment,
        security: &Security,
        pool: &'a Pool,
        state: ClientState,
    ) -> Self {
        let grpc = grpc::Api::start(state.clone());
        let shared = (state.clone(), security.users(), grpc.clone());
        let apis = PerThread::new(move || {
            let (state, users, grpc) = &shared;
            let users = users.as_ref().map(|users| users.copy());
            let grpc = grpc.server(users.clone());
            Apis { state: web::Data::new(state.clone()), users, grpc }
        });
        let has_chaos = deployment.chaos != Default::default();
        let cap = Descriptors::available(state.context(), pool.size())
            .cap_with_watchers(has_chaos, Some(&state.metrics));
        Clients { deployment, pool, state, tls: security.tls.clone(), grpc, apis, cap }
    }

    /// Listens to clients and operators. The consensus loop serves operators, so that they reach
    /// a node whose connection threads are saturated.
    pub fn listen(&self) -> Result<Vec<Listener>, StartError> {
        let Deployment { node, chaos, listen: Listen { client, admin, .. }, .. } = self.deployment;
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let site = |address, routes| {
            let routes = Routes::Clients(self.apis.clone(), routes);
            let hosts = HostRule::new(&self.state.context().config.listeners.hosts, true);
            HttpSettings {
                has_gateway: true,
                ..HttpSettings::new(address, self.tls.is_some(), hosts, routes)
            }
        };
        let mut listeners = Vec::new();
        if let Some(address) = *client {
            let site = HttpSettings {
                is_measured: true,
                has_grpc: true,
                ..site(address, http::CLIENT_ROUTES)
            };
            let socket = bind_named("client", address)?;
            listeners.push(self.drained(serve(
                socket,
                self.listener_settings("client"),
                site,
                self.pool,
            )));
            log::info!("{node}: clients at {scheme}://{address}");
        }
        if let Some(address) = *admin {
            let site = HttpSettings { is_dashboard: true, ..site(address, http::ADMIN_ROUTES) };
            let descriptors = Descriptors::available(self.state.context(), self.pool.size());
            let cap = descriptors.cap_with_watchers(*chaos != Default::default(), None);
            let listener_settings = ListenerSettings::new("admin", self.tls(), cap);
            let socket = bind_named("admin", address)?;
            listeners.push(self.drained(serve(socket, listener_settings, site, &Pool::local())));
            log::info!("{node}: admin API and dashboard at {scheme}://{address}");
        }
        Ok(listeners)
    }

    /// Listens to Redis clients.
    pub fn listen_for_redis(&self, address: SocketAddr) -> Result<Listener, StartError> {
        let Deployment { cluster, node, host, .. } = self.deployment.clone();
        let scheme = if self.tls.is_some() { "rediss" } else { "redis" };
        let identity = redis::Identity { cluster, node, host, address, tls: self.tls.clone() };
        let api = redis::Api::start(&self.state, identity, self.deployment.redis_order);
        let shared = api.clone();
        let (socket, apis) = (bind_named("redis", address)?, self.apis.clone());
        let task = accept::start(socket, self.listener_settings("redis"), self.pool, move || {
            let server = redis::Server::new(shared.clone(), apis.get().users.clone());
            let handler: Handler = Box::new(move |Client { stream, connection, caller }| {
                Box::pin(redis::serve(server.clone(), stream, connection, caller))
            });
            Box::pin(std::future::ready(Server::Streams(handler)))
        });
        log::info!("{}: Redis clients at {scheme}://{address}", self.deployment.node);
        Ok(Listener { task, grpc: None, redis: Some(api) })
    }

    fn tls(&self) -> Option<(Tls, Callers)> {
        self.tls.clone().map(|tls| (tls, Callers::All))
    }

    fn listener_settings(&self, name: &'static str) -> ListenerSettings {
        let mut listener_settings = ListenerSettings::new(name, self.tls(), self.cap.clone());
        listener_settings.chaos = self.state.chaos.clone();
        listener_settings
    }

    /// Attaches the v3 API to `listener`, so that `Listener::drain` stops that API too.
    fn drained(&self, mut listener: Listener) -> Listener {
        listener.grpc = Some(self.grpc.clone());
        listener
    }
}

/// An open listener. Dropping it closes the socket and all of its connections.
pub struct Listener {
    task: accept::AcceptLoop,
    grpc: Option<grpc::Api>,
    redis: Option<Arc<redis::Api>>,
}

impl Listener {
    /// Tells v3 and Redis clients to move to another node.
    pub fn drain(&self) {
        if let Some(grpc) = &self.grpc {
            grpc.stop();
        }
        if let Some(redis) = &self.redis {
            redis.stop();
        }
    }

    /// Closes a listener for clients, and waits until its connections are idle. Does nothing for
    /// the peer listener, which serves until it is dropped.
    pub async fn close(&self, idle_time: Duration) {
        if self.grpc.is_some() || self.redis.is_some() {
            self.task.close(idle_time).await;
        }
    }
}

/// Starts an HTTP server on `socket`, under the TLS settings and connection limit of
/// `listener_settings`.
///
/// It accepts on the caller's event loop, and serves on the loops of `pool`. With `Pool::local`, a
/// request never waits for another thread to wake up, which on a small machine takes longer than
/// the request itself. actix-web's own server is not used, because it cannot serve on the caller's
/// loop, and balances its threads only by their number of connections.
fn serve(
    socket: Socket,
    listener_settings: ListenerSettings,
    site: HttpSettings,
    pool: &Pool,
) -> Listener {
    let (site, shared) = (Arc::new(site), listener_settings.clone());
    let task =
        accept::start(socket, listener_settings, pool, move || http1::build(site.clone(), &shared));
    Listener { task, grpc: None, redis: None }
}

fn bind_named(listener: &'static str, address: SocketAddr) -> Result<Socket, StartError> {
    bind(address).map(Socket::Tcp).map_err(|error| StartError::Listen { listener, address, error })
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

/// Checks that every listener's address can be bound. Call it before anything is written.
pub fn try_addresses(deployment: &Deployment) -> Result<(), StartError> {
    for (listener, address) in deployment.listen.each() {
        bind_named(listener, address)?;
    }
    Ok(())
}
