//! The listeners of `gryadka-etcd`, the drop-in replacement for etcd. `listen_as_etcd` opens those
//! of a running member, and `listen_for_bootstrap` the temporary ones of a member without a
//! cluster.
//!
//! An *endpoint* is one address from etcd's `--listen-*` flags, with the kind of traffic that it
//! serves. A *site* is the `HttpSettings` of one endpoint, and a `Cap` is a connection limit. The
//! *consensus loop* is the main thread's event loop (`Pool::local`).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, web};
use bytes::Bytes;
use config::{Endpoint, NodeConfig, Serves};
use net::tls::Callers;
use os::spawn_background;
use peer::{BATCH_PATH, BatchCalls, FOUNDING_PATH, decode_batch};
use raft::bootstrap::etcd::peer_discovery::ClusterCall;
use raft::{Call, Replica};
use service::node::context::Context;
use storage::Disk;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use super::caps::{Cap, Descriptors};
use super::dispatch::ListenerSettings;
use super::host_rule::HostRule;
use super::http1::{HttpSettings, Routes};
use super::ports::{ReservedPorts, bind_endpoint};
use super::{Clients, Listener, serve};
use crate::http::routes::etcd::{
    DASHBOARD_ROUTES, METRICS_ROUTES, V2_AND_V3_ROUTES, V2_DASHBOARD_ROUTES, V3_ROUTES,
};
use crate::http::{self, ClientState, PeerState, member_list};
use crate::node::error::StartError;
use crate::node::threads::Pool;

const JOIN_PAUSE: Duration = Duration::from_millis(50);
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A restarted member that hears from no leader for this long serves gRPC anyway.
const ALONE_AFTER: Duration = Duration::from_millis(1500);

/// Listens on every endpoint. Endpoints of the same kind share their limits. The connection threads
/// serve clients, and the consensus loop serves peers, metrics and the dashboard.
pub fn listen_as_etcd(
    (peer_state, disk, replica): (PeerState, Disk, Replica),
    clients: &Clients,
    mut reserved: ReservedPorts,
) -> Result<Vec<Listener>, StartError> {
    let (context, config) = (clients.state.context(), &clients.state.context().config);
    let (descriptors, local) =
        (Descriptors::available(context, clients.pool.size()), Pool::local());
    let (peers, scrapers) = (descriptors.cap(), descriptors.cap());
    let has_joined = watch_joining(replica.clone(), clients.state.clone());
    let peer_parts = (web::Data::new(peer_state), disk, replica);
    let listen = |endpoint: &Endpoint| {
        let Endpoint { serves, is_tls, .. } = *endpoint;
        let (cap, pool) = match serves {
            Serves::Peers => (&peers, &local),
            Serves::Metrics => (&scrapers, &local),
            Serves::Dashboard => (&clients.cap, &local),
            Serves::Clients | Serves::Grpc | Serves::Http => (&clients.cap, clients.pool),
        };
        let mut listener_settings = listener_settings(config, endpoint, cap.clone());
        listener_settings.has_joined = Some(has_joined.clone());
        let site = site(config, endpoint, clients, &peer_parts);
        let socket = reserved.take_or_bind(endpoint)?;
        log::info!("{}: {} listener at {}", clients.state.node, serves.name(), socket.url(is_tls));
        let listener = serve(socket, listener_settings, site, pool);
        Ok(if serves == Serves::Peers { listener } else { clients.drained(listener) })
    };
    config.listeners.endpoints.iter().map(listen).collect()
}

/// Returns the first call in a batch that carries a cluster ID.
fn cluster_call(body: &Bytes) -> Option<ClusterCall> {
    let BatchCalls::Replica { from, to, calls } = decode_batch(body).ok()?.calls else {
        return None;
    };
    let mut members = BTreeMap::new();
    let (cluster, call) = calls.into_iter().find_map(|it| Some((it.cluster?, it.call)))?;
    if let Call::Announce(announcement) = call {
        let nodes = announcement.members.nodes();
        members.extend(nodes.filter_map(|(id, member)| Some((*id, member.peer_url.parse().ok()?))));
    }
    Some(ClusterCall { cluster, from, to, members })
}

/// Listens until the result is dropped, while the member has no cluster and no replica yet. Peers
/// get `standing`, the member's bootstrap status as JSON. Probes learn that it is alive but not
/// ready. The Raft calls of running members are rejected, and reported to `calls`.
pub fn listen_for_bootstrap(
    context: &Arc<Context>,
    standing: watch::Receiver<String>,
    calls: mpsc::Sender<ClusterCall>,
) -> Result<impl Sized + use<>, StartError> {
    let (config, cap) = (&context.config, Descriptors::available(context, 0).cap());
    let listen = |endpoint: &Endpoint| {
        let (standing, calls, serves) = (standing.clone(), calls.clone(), endpoint.serves);
        let routes = Routes::Peers(Box::new(move |config| {
            let (standing, calls) = (standing.clone(), calls.clone());
            config.default_service(web::to(move |request: HttpRequest, batch: Option<Bytes>| {
                let batch = batch
                    .filter(|_| serves == Serves::Peers && request.path().starts_with(BATCH_PATH));
                if let Some(call) = batch.as_ref().and_then(cluster_call) {
                    // Drop the report if the queue is full: the member will call again.
                    let _ = calls.try_send(call);
                }
                let is_serializable = request.query_string().contains("serializable=true");
                let (mut response, body) = match (serves, request.path()) {
                    (Serves::Peers, FOUNDING_PATH) => {
                        (HttpResponse::Ok(), standing.borrow().clone())
                    }
                    (Serves::Metrics, "/livez") => (HttpResponse::Ok(), "ok\n".into()),
                    (Serves::Metrics, "/health") if is_serializable => {
                        (HttpResponse::Ok(), r#"{"health":"true"}"#.into())
                    }
                    _ => (HttpResponse::ServiceUnavailable(), "no cluster yet\n".into()),
                };
                std::future::ready(response.body(body))
            }));
        }));
        let site = HttpSettings { names_callers: false, ..bare_site(config, endpoint, routes) };
        let listener_settings = listener_settings(config, endpoint, cap.clone());
        Ok(serve(bind_endpoint(endpoint)?, listener_settings, site, &Pool::local()))
    };
    let endpoints = config.listeners.endpoints.iter();
    let endpoints = endpoints.filter(|it| matches!(it.serves, Serves::Peers | Serves::Metrics));
    endpoints.map(listen).collect::<Result<Vec<_>, _>>()
}

/// Returns a flag that says when gRPC may be served. It turns true permanently once the replica has
/// caught up with a leader. Before that, it is true only while a replica with data hears from no
/// leader, so that an operator can get its status or a snapshot.
fn watch_joining(replica: Replica, state: ClientState) -> watch::Receiver<bool> {
    let (sender, has_joined) = watch::channel(false);
    spawn_background(async move {
        let catch_up = async {
            while replica.catch_up(Instant::now() + JOIN_TIMEOUT).await.is_err() {
                sleep(JOIN_PAUSE).await;
            }
        };
        tokio::select! {
            () = catch_up => {}
            never = watch_isolation(&replica, &sender) => match never {},
        }
        sender.send_replace(true);
        // Log etcd's ready line only once this member's client URLs are in the member list, because
        // launchers wait for that line and then look them up.
        while !replica.is_published() || state.lacks_users() {
            sleep(JOIN_PAUSE).await;
        }
        log::info!("ready to serve client requests");
    });
    has_joined
}

/// Keeps `is_alone` true while the replica knows itself as a member, and has heard from no leader
/// for `ALONE_AFTER`.
async fn watch_isolation(replica: &Replica, is_alone: &watch::Sender<bool>) -> Infallible {
    let (id, mut since) = (replica.metrics().id, Instant::now());
    loop {
        sleep(JOIN_PAUSE).await;
        if replica.hears_leader() || replica.state().members().url(id).is_none() {
            since = Instant::now();
        }
        let now = since.elapsed() >= ALONE_AFTER;
        is_alone.send_if_modified(|before| std::mem::replace(before, now) != now);
    }
}

fn listener_settings(config: &NodeConfig, endpoint: &Endpoint, cap: Cap) -> ListenerSettings {
    let Endpoint { serves, is_tls, is_also_plain, .. } = *endpoint;
    let tls = if serves == Serves::Peers { &config.peer_tls } else { &config.client_tls };
    let tls = is_tls.then(|| (tls.clone().expect("https has certificates"), Callers::All));
    let mut listener_settings = ListenerSettings::new(serves.name(), tls, cap);
    listener_settings.rules.checks_hosts =
        serves == Serves::Peers && config.listeners.checks_peer_hosts;
    listener_settings.rules.is_grpc_only = serves == Serves::Grpc;
    listener_settings.rules.is_also_plain = is_also_plain;
    listener_settings
}

/// Returns a site with the endpoint's rule for `Host`, and without the v3 API.
fn bare_site(config: &NodeConfig, endpoint: &Endpoint, routes: Routes) -> HttpSettings {
    let serves_keys = !matches!(endpoint.serves, Serves::Peers | Serves::Metrics);
    let hosts = HostRule::new(&config.listeners.hosts, serves_keys);
    HttpSettings::new(endpoint.address, endpoint.is_tls, hosts, routes)
}

fn site(
    config: &NodeConfig,
    endpoint: &Endpoint,
    clients: &Clients,
    peer_parts: &(web::Data<PeerState>, Disk, Replica),
) -> HttpSettings {
    let serves = endpoint.serves;
    let with = |routes| bare_site(config, endpoint, Routes::Clients(clients.apis.clone(), routes));
    let has_v2 = config.api.serves_v2;
    match serves {
        Serves::Peers => {
            let (state, disk, replica) = peer_parts.clone();
            let (cluster, bootstrap_record) =
                (clients.state.cluster_id.clone(), config.member.bootstrap_record.clone());
            let client_state = clients.state.clone();
            let routes = Routes::Peers(Box::new(move |config| {
                config.app_data(state.clone()).app_data(disk.clone()).app_data(replica.clone());
                member_list::add(
                    config,
                    replica.clone(),
                    cluster.clone(),
                    bootstrap_record.clone(),
                );
                http::WayBack::add(config, client_state.clone());
                http::peer_routes(config);
                http::peer::inquiries::add_common(config);
            }));
            // Do not identify callers: any certificate from the peers' CA may act as any member.
            HttpSettings { names_callers: false, ..bare_site(config, endpoint, routes) }
        }
        Serves::Metrics => with(METRICS_ROUTES),
        Serves::Dashboard => {
            let routes = if has_v2 { V2_DASHBOARD_ROUTES } else { DASHBOARD_ROUTES };
            HttpSettings { has_gateway: true, is_dashboard: true, ..with(routes) }
        }
        Serves::Clients | Serves::Grpc | Serves::Http => HttpSettings {
            is_measured: true,
            has_grpc: serves != Serves::Http,
            has_gateway: config.listeners.has_gateway,
            ..with(if has_v2 { V2_AND_V3_ROUTES } else { V3_ROUTES })
        },
    }
}
