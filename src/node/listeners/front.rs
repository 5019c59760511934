//! The listeners of a node that stands in for etcd.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use actix_web::web;
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use super::caps::Descriptors;
use super::dispatch::Entrance;
use super::http1::{Routes, Site};
use super::{Clients, Listener, bind, bind_socket, serve};
use crate::http::routes::etcd::{
    DASHBOARD_ROUTES, METRICS_ROUTES, V2_AND_V3_ROUTES, V2_DASHBOARD_ROUTES, V3_ROUTES,
};
use crate::http::{self, Guard, PeerState, member_list};
use crate::node::error::StartError;
use crate::node::front::{Endpoint, EtcdFront, Serves};
use crate::node::threads::Pool;
use crate::raft::Replica;
use crate::store::Disk;
use crate::tls::Callers;

/// Listens on every endpoint. The addresses of one kind share its limits. The connection threads
/// serve clients, and the consensus loop everybody else.
pub fn listen_as_etcd(
    front: &EtcdFront,
    (peer_state, disk, replica): (PeerState, Disk, Replica),
    clients: &Clients,
) -> Result<Vec<Listener>, StartError> {
    let (descriptors, local) = (Descriptors::available(clients.pool.size()), Pool::local());
    let (peers, scrapers) = (descriptors.cap(), descriptors.cap());
    let peer_parts = (web::Data::new(peer_state), disk, replica);
    let listen = |endpoint: &Endpoint| {
        let Endpoint { serves, address, is_tls } = *endpoint;
        let tls = if serves == Serves::Peers { &front.peer_tls } else { &front.client_tls };
        let tls = is_tls.then(|| (tls.clone().expect("https has certificates"), Callers::All));
        let (cap, pool) = match serves {
            Serves::Peers => (&peers, &local),
            Serves::Metrics => (&scrapers, &local),
            Serves::Dashboard => (&clients.cap, &local),
            Serves::Clients | Serves::Grpc | Serves::Http => (&clients.cap, clients.pool),
        };
        let mut entrance = Entrance::new(serves.name(), tls, cap.clone());
        entrance.rules.checks_hosts = serves == Serves::Peers && front.listeners.checks_peer_hosts;
        entrance.rules.is_grpc_only = serves == Serves::Grpc;
        let site = site(front, endpoint, clients, &peer_parts);
        let listener = serve(bind_endpoint(endpoint)?, entrance, site, pool);
        let scheme = if is_tls { "https" } else { "http" };
        log::info!("{}: {} listener at {scheme}://{address}", clients.state.node, serves.name());
        Ok(clients.drained(listener))
    };
    front.listeners.endpoints.iter().map(listen).collect()
}

fn site(
    front: &EtcdFront,
    &Endpoint { serves, address, is_tls }: &Endpoint,
    clients: &Clients,
    peer_parts: &(web::Data<PeerState>, Disk, Replica),
) -> Site {
    // As in etcd, any name may lead to a loopback address.
    let guard = Guard::new((Ipv4Addr::UNSPECIFIED, address.port()).into(), is_tls);
    let hosts = if is_tls { Vec::new() } else { front.listeners.hosts.clone() };
    let with = |routes| Site::new(address, is_tls, Routes::Clients(clients.apis.clone(), routes));
    let has_v2 = front.options.serves_v2;
    match serves {
        Serves::Peers => {
            let (state, disk, replica) = peer_parts.clone();
            let routes = Routes::Peers(Box::new(move |config| {
                config.app_data(state.clone()).app_data(disk.clone());
                member_list::add(config, replica.clone());
                http::peer_routes(config);
            }));
            // Any certificate of the peers' CA may speak for any member.
            Site { guard, names_callers: false, ..Site::new(address, is_tls, routes) }
        }
        Serves::Metrics => Site { guard, ..with(METRICS_ROUTES) },
        Serves::Dashboard => {
            let routes = if has_v2 { V2_DASHBOARD_ROUTES } else { DASHBOARD_ROUTES };
            Site { has_gateway: true, is_dashboard: true, hosts, ..with(routes) }
        }
        Serves::Clients | Serves::Grpc | Serves::Http => Site {
            guard,
            is_measured: true,
            has_grpc: serves != Serves::Http,
            has_gateway: front.listeners.has_gateway,
            hosts,
            ..with(if has_v2 { V2_AND_V3_ROUTES } else { V3_ROUTES })
        },
    }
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
