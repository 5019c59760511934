//! Binds the endpoints that etcd's flags name.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use config::{Endpoint, Serves};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

use super::sockets::Socket;
use super::{bind, bind_socket};
use crate::node::error::StartError;

/// Client ports that are open before the node starts. A client that connects meanwhile waits in the
/// kernel's queue, and is served as soon as possible. A refused one would wait for its next attempt,
/// which gRPC makes after 1, 2.6, 5.2 and 9.3 s.
#[derive(Default)]
pub struct ReservedPorts(Vec<(SocketAddr, std::net::TcpListener)>);

impl ReservedPorts {
    /// Opens the TCP ports for gRPC. Needs a runtime, but does not depend on it afterwards.
    pub fn open(endpoints: &[Endpoint]) -> Result<ReservedPorts, StartError> {
        let serves_grpc = |it: &&Endpoint| matches!(it.serves, Serves::Clients | Serves::Grpc);
        let open = |endpoint: &Endpoint| {
            let listener = bind_tcp(endpoint).and_then(TcpListener::into_std);
            Ok((endpoint.address, listener.map_err(failed(endpoint))?))
        };
        let endpoints = endpoints.iter().filter(serves_grpc).filter(|it| it.path.is_none());
        endpoints.map(open).collect::<Result<_, _>>().map(ReservedPorts)
    }

    pub(super) fn take_or_bind(&mut self, endpoint: &Endpoint) -> Result<Socket, StartError> {
        match self.0.extract_if(.., |it| endpoint.path.is_none() && it.0 == endpoint.address).next()
        {
            Some((_, it)) => TcpListener::from_std(it).map(Socket::Tcp).map_err(failed(endpoint)),
            None => bind_endpoint(endpoint),
        }
    }
}

/// Checks that all addresses can be bound together, before anything is written. Needs a runtime.
pub fn try_endpoints(endpoints: &[Endpoint]) -> Result<(), StartError> {
    endpoints.iter().map(bind_endpoint).collect::<Result<Vec<_>, _>>().map(drop)
}

pub(super) fn bind_endpoint(endpoint: &Endpoint) -> Result<Socket, StartError> {
    let Some(path) = &endpoint.path else {
        return bind_tcp(endpoint).map(Socket::Tcp).map_err(failed(endpoint));
    };
    // Use the `Security` error: `Listen` needs an IP address, and no variant can be added.
    let why = |error| format!("cannot listen at {}: {error}", path.display());
    Socket::bind_unix(path).map_err(|error| StartError::Security(why(error)))
}

/// As in Go, `0.0.0.0` and `[::]` both mean IPv4 and IPv6, where the system has IPv6.
fn bind_tcp(&Endpoint { address, .. }: &Endpoint) -> std::io::Result<TcpListener> {
    let dual_stack = || {
        let socket = TcpSocket::new_v6()?;
        SockRef::from(&socket).set_only_v6(false)?;
        bind_socket(socket, (Ipv6Addr::UNSPECIFIED, address.port()).into())
    };
    let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
    match address.ip().is_unspecified() {
        true => dual_stack().or_else(|_| bind(ipv4)),
        false => bind(address),
    }
}

fn failed(&Endpoint { serves, address, .. }: &Endpoint) -> impl Fn(std::io::Error) -> StartError {
    move |error| StartError::Listen { listener: serves.name(), address, error }
}
