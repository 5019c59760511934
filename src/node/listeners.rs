//! The listeners of a node.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix_http::{ConnectionType, HttpService};
use actix_service::map_config;
use actix_web::dev::{AppConfig, Service, ServiceFactory};
use actix_web::{App, web};
use futures::FutureExt;
use futures::future::Either;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use super::error::StartError;
use super::security::Security;
use crate::actors::MAX_WATCHERS;
use crate::chaos::Chaos;
use crate::config::{Deployment, Listen};
use crate::http::{
    self, Access, Activity, Authorization, ClientState, Connections, Guard, Metrics, PeerState,
    Portions, Stream,
};
use crate::store::Disk;
use crate::tls::{Callers, Tls};

/// How long a client may take to send the head of a request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may take to end.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long an idle connection is kept open.
const KEEP_ALIVE: Duration = Duration::from_secs(75);
/// How much of its answers the system keeps for a connection before it is sent.
const UNSENT_BYTES: u32 = 128 << 10;
/// How many connections may wait to be accepted.
const BACKLOG: u32 = 1024;
/// Listeners of a node.
const LISTENERS: usize = 3;
/// The descriptors that are kept for the store, the other nodes and Redis.
const RESERVED_DESCRIPTORS: u64 = 256;
/// What a system usually allows that does not say it.
const USUAL_DESCRIPTORS: u64 = 1024;
/// How long nothing is accepted after an error.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listener that is to be, and who may use it.
struct Planned {
    name: &'static str,
    address: SocketAddr,
    /// The certificates of the node, and whom it asks for theirs.
    tls: Option<(Tls, Callers)>,
    /// None if everybody who connects may.
    access: Option<Access>,
    /// May end its connections.
    chaos: Chaos,
    /// Counts its requests, if somebody wants to know.
    metrics: Option<Metrics>,
    /// How many watchers the node may have.
    watch_cap: usize,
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
    let (access, chaos, metrics) = (None, Chaos::default(), None);
    let planned = Planned { name: "peer", address, tls, access, chaos, metrics, watch_cap: 0 };
    serve(planned, routes).map(Some)
}

/// Listens to clients and operators.
pub fn listen_for_clients(
    deployment: &Deployment,
    security: &Security,
    state: ClientState,
) -> Result<Vec<Listener>, StartError> {
    let state = web::Data::new(state);
    let Listen { client, admin, .. } = deployment.listen;
    let listen = |name, address, routes| {
        let state = state.clone();
        let is_counted = name == "client";
        let planned = Planned {
            name,
            address,
            tls: security.tls.clone().map(|tls| (tls, Callers::All)),
            access: security.access(routes),
            chaos: if is_counted { state.chaos.clone() } else { Chaos::default() },
            metrics: is_counted.then(|| state.metrics.clone()),
            watch_cap: watch_cap(deployment.chaos != Default::default()),
        };
        serve(planned, move |config| {
            config.app_data(state.clone());
            http::add_routes(routes, config);
        })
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
pub struct Listener(tokio::task::JoinHandle<()>);

impl Drop for Listener {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A bounded HTTP server on one listener.
///
/// It works on the event loop of its caller, as the actors do that it asks: a
/// request does not wait for another thread to wake up, twice each way, which on
/// a small machine takes longer than the request itself. The HTTP server of
/// actix-web has threads of its own, always.
fn serve(
    planned: Planned,
    routes: impl Fn(&mut web::ServiceConfig),
) -> Result<Listener, StartError> {
    let Planned { name, address, tls, access, chaos, metrics, watch_cap } = planned;
    let failed = |error| StartError::Listen { listener: name, address, error };
    let listener = bind(address).map_err(failed)?;
    let gauge = metrics.as_ref().map(Metrics::connections);
    let connections = Connections::with_watch_cap(connection_cap(), watch_cap, gauge);
    let most = socket_limit(connections.clone());
    let authorization = access.clone().map(Authorization::from);
    let guard = Guard::new(address, tls.is_some());
    let app = App::new()
        .wrap_fn(move |mut request, service| {
            let activity = request.conn_data::<Rc<Activity>>().expect("each has one").clone();
            activity.begin(&mut request);
            let measured = metrics.as_ref().map(|metrics| metrics.begin(request.head()));
            let (version, offers_upgrade) = (request.version(), request.head().upgrade());
            let checked = Connections::check(request.request())
                .and_then(|()| guard.check(request.head()))
                .and_then(|()| access.as_ref().map_or(Ok(()), |access| access.check(&request)));
            let answer = match checked {
                Ok(()) => Either::Left(service.call(request)),
                Err(error) => {
                    let answer = http::refuse(request.path(), error);
                    let answer = request.into_response(answer);
                    Either::Right(futures::future::ok(answer))
                }
            };
            answer.map(move |mut answer| {
                if let (Ok(answer), Some(measured)) = (&answer, measured) {
                    measured.end(answer.status());
                }
                let head = answer.as_mut().ok().map(|answer| answer.response_mut().head_mut());
                let is_last = head.is_none_or(|head| {
                    // It was used before, perhaps for a client of HTTP/1.0.
                    head.version = version;
                    // The HTTP server closes the connection behind an answer to who
                    // offers to change the protocol; it must say so.
                    if offers_upgrade || activity.leaves_body() {
                        head.set_connection_type(ConnectionType::Close);
                    }
                    head.connection_type() == ConnectionType::Close
                });
                activity.end(is_last);
                answer
            })
        })
        .configure(&routes);
    let callers = tls.as_ref().map(|(tls, _)| tls.clone());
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
    Ok(Listener(actix::spawn(async move {
        let server = server.new_service(()).await.expect("the routes are fixed");
        accept(name, listener, tls, Rc::new(server), most).await;
    })))
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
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

/// Serves connections side by side until it is dropped, and they with it: so many at
/// `most`, and those beyond are not even told so.
async fn accept(
    name: &'static str,
    listener: TcpListener,
    tls: Option<(Tls, Callers)>,
    server: Rc<impl Service<(Portions, Option<SocketAddr>), Future: 'static> + 'static>,
    most: impl Fn() -> usize,
) {
    let (mut connections, mut handshakes) = (JoinSet::new(), Handshakes::default());
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok(_) if count_open(&mut connections) >= most() => {}
                Ok((stream, peer)) => {
                    prepare(&stream);
                    let (server, tls) = (server.clone(), tls.as_ref());
                    let tls = tls.and_then(|(tls, callers)| tls.server(*callers));
                    let is_shaken = Rc::new(Cell::new(tls.is_none()));
                    let is_over = is_shaken.clone();
                    let task = connections.spawn_local(async move {
                        let stream = match tls {
                            None => Ok(Stream::Left(stream)),
                            Some(tls) => shake_hands(stream, tls).await,
                        };
                        is_shaken.set(true);
                        match stream {
                            Ok(stream) => {
                                let _ = server.call((Portions::new(stream), Some(peer))).await;
                            }
                            Err(error) => log::debug!("{name}: {peer} does not speak TLS: {error}"),
                        }
                    });
                    handshakes.note(task, is_over);
                    // Those that are served go on between two that come.
                    tokio::task::yield_now().await;
                }
                // Of that connection, or of the process: then others have to end.
                Err(error) => {
                    log::debug!("{name}: a connection was not accepted: {error}");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Forgets finished connections first: thousands of watchers may have left together.
fn count_open(connections: &mut JoinSet<()>) -> usize {
    while connections.try_join_next().is_some() {}
    connections.len()
}

/// Those that are under way. Who only connects must not take the place of others: when
/// there are too many, the oldest gives way.
#[derive(Default)]
struct Handshakes(VecDeque<(AbortHandle, Rc<Cell<bool>>)>);

impl Handshakes {
    const MOST: usize = 256;

    fn note(&mut self, task: AbortHandle, is_over: Rc<Cell<bool>>) {
        self.0.push_back((task, is_over));
        while self.0.front().is_some_and(|(_, is_over)| is_over.get()) {
            self.0.pop_front();
        }
        if self.0.len() > Self::MOST
            && let Some((oldest, _)) = self.0.pop_front()
        {
            oldest.abort();
        }
    }
}

/// Begins TLS on a connection. Who speaks HTTP without it is told so.
async fn shake_hands(mut stream: TcpStream, tls: Arc<ServerConfig>) -> io::Result<Stream> {
    const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\
        Content-Type: text/plain\r\nContent-Length: 43\r\n\r\n\
        This listener speaks TLS: ask it by https.\n";
    let shaken = async {
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first[0].is_ascii_uppercase() {
            stream.write_all(REFUSAL).await?;
            stream.shutdown().await?;
            // So that the system does not throw away the answer.
            tokio::io::copy(&mut stream.take(1 << 20), &mut tokio::io::sink()).await?;
            return Err(io::Error::other("it speaks HTTP"));
        }
        let stream = TlsAcceptor::from(tls).accept(stream).await?;
        Ok(Stream::Right(Box::new(stream)))
    };
    tokio::time::timeout(HEAD_TIMEOUT, shaken).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
}

/// Has the system send each answer at once, and end a connection whose other side
/// takes nothing more.
fn prepare(stream: &TcpStream) {
    let socket = socket2::SockRef::from(stream);
    let prepared = socket
        .set_tcp_nodelay(true)
        .and_then(|()| socket.set_tcp_user_timeout(Some(http::SEND_TIMEOUT)))
        .and_then(|()| socket.set_tcp_notsent_lowat(UNSENT_BYTES));
    if let Err(error) = prepared {
        log::debug!("a connection without its options: {error}");
    }
}
