//! The listeners of a node that stands in for etcd.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use actix_web::web;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use super::accept::Rules;
use super::{Listener, Planned, bind, bind_socket, connections, serve, watch_cap};
use crate::grpc;
use crate::http::routes::etcd::{
    DASHBOARD_ROUTES, METRICS_ROUTES, V2_AND_V3_ROUTES, V2_DASHBOARD_ROUTES, V3_ROUTES,
};
use crate::http::{self, ClientState, Guard, PeerState, member_list};
use crate::node::error::StartError;
use crate::node::front::{Endpoint, EtcdFront, Serves};
use crate::raft::Replica;
use crate::store::Disk;
use crate::tls::Callers;

/// Listens on every endpoint. The addresses of one kind share its limits.
pub fn listen_as_etcd(
    front: &EtcdFront,
    (peer_state, disk, replica): (PeerState, Disk, Replica),
    state: ClientState,
) -> Result<Vec<Listener>, StartError> {
    let server = grpc::Server::start(state.clone(), None);
    let clients = connections(watch_cap(false), Some(&state.metrics));
    let (peers, scrapers) = (connections(0, None), connections(0, None));
    let (peer_state, state) = (web::Data::new(peer_state), web::Data::new(state));
    let client_routes = if front.options.serves_v2 { V2_AND_V3_ROUTES } else { V3_ROUTES };
    let serve_routes = |planned, routes| {
        serve(planned, |config| {
            config.app_data(state.clone());
            http::add_routes(routes, config);
        })
    };
    let listen = |endpoint: &Endpoint| {
        let Endpoint { serves, address, is_tls } = *endpoint;
        let tls = if serves == Serves::Peers { &front.peer_tls } else { &front.client_tls };
        let tls = is_tls.then(|| (tls.clone().expect("https has certificates"), Callers::All));
        let mut planned = Planned::new(serves.name(), bind_endpoint(endpoint)?, address, tls);
        // As in etcd, any name may lead to a loopback address.
        planned.guard = Guard::new((Ipv4Addr::UNSPECIFIED, address.port()).into(), is_tls);
        let scheme = if is_tls { "https" } else { "http" };
        log::info!("{}: {} listener at {scheme}://{address}", state.node, serves.name());
        Ok(match serves {
            Serves::Peers => {
                planned.connections = peers.clone();
                // Any certificate of the peers' CA may speak for any member.
                planned.names_callers = false;
                planned.rules.checks_hosts = front.listeners.checks_peer_hosts;
                serve(planned, |config| {
                    config.app_data(peer_state.clone()).app_data(disk.clone());
                    member_list::add(config, replica.clone());
                    http::peer_routes(config);
                })
            }
            Serves::Metrics => {
                serve_routes(Planned { connections: scrapers.clone(), ..planned }, METRICS_ROUTES)
            }
            Serves::Dashboard => {
                let planned = Planned {
                    connections: clients.clone(),
                    gateway: Some(server.clone()),
                    is_dashboard: true,
                    guard: Guard::new(address, is_tls),
                    hosts: if is_tls { Vec::new() } else { front.listeners.hosts.clone() },
                    ..planned
                };
                let has_v2 = front.options.serves_v2;
                serve_routes(planned, if has_v2 { V2_DASHBOARD_ROUTES } else { DASHBOARD_ROUTES })
            }
            Serves::Clients | Serves::Grpc | Serves::Http => {
                let planned = Planned {
                    connections: clients.clone(),
                    metrics: Some(state.metrics.clone()),
                    grpc: (serves != Serves::Http).then(|| server.clone()),
                    gateway: front.listeners.has_gateway.then(|| server.clone()),
                    hosts: if is_tls { Vec::new() } else { front.listeners.hosts.clone() },
                    rules: Rules { is_grpc_only: serves == Serves::Grpc, ..Rules::default() },
                    ..planned
                };
                serve_routes(planned, client_routes)
            }
        })
    };
    front.listeners.endpoints.iter().map(listen).collect()
}

/// Tries all addresses together, before anything is written. Needs a runtime.
pub fn try_endpoints(endpoints: &[Endpoint]) -> Result<(), StartError> {
    endpoints.iter().map(bind_endpoint).collect::<Result<Vec<_>, _>>().map(drop)
}

/// As in Go, `0.0.0.0` and `[::]` both mean IPv4 and IPv6, where the system has IPv6.
fn bind_endpoint(&Endpoint { serves, address, .. }: &Endpoint) -> Result<TcpListener, StartError> {
    let dual_stack = || {
        let socket = TcpSocket::new_v6()?;
        SockRef::from(&socket).set_only_v6(false)?;
        bind_socket(socket, (Ipv6Addr::UNSPECIFIED, address.port()).into())
    };
    let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
    let bound = match address.ip().is_unspecified() {
        true => dual_stack().or_else(|_| bind(ipv4)),
        false => bind(address),
    };
    bound.map_err(|error| StartError::Listen { listener: serves.name(), address, error })
}
