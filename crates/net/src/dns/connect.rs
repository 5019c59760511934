//! Tries the addresses of a host name, and returns the first connection that succeeds.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::dns::cache::{Unresolved, resolve};
use crate::dns::name::Candidates;

/// The attempts at the preferred addresses are spread over this time, so that an address which
/// drops packets does not use up a short connect timeout. Then come the doubtful addresses, where
/// the expected server did not respond last time.
const SPREAD: Duration = Duration::from_millis(100);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// No address is known.
    #[error(transparent)]
    Unresolved(#[from] Unresolved),
    /// No address accepted. Holds "connection refused" if any attempt got it, else the first error.
    #[error(transparent)]
    Io(io::Error),
}

/// Connects to a server, without Nagle's algorithm. `lookup_limit` bounds the wait for a name that
/// has no known address; the caller bounds the whole attempt.
pub async fn connect(
    host: &str,
    port: u16,
    lookup_limit: Duration,
) -> Result<TcpStream, ConnectError> {
    let socket = race(resolve(host, port, lookup_limit).await?).await.map_err(ConnectError::Io)?;
    socket.set_nodelay(true).map_err(ConnectError::Io)?;
    Ok(socket)
}

/// Returns the first connection that succeeds. As in RFC 8305, the next attempt starts when another
/// has failed, or after a pause.
async fn race(Candidates { preferred, doubtful }: Candidates) -> io::Result<TcpStream> {
    let paced = |addresses: Vec<SocketAddr>| {
        let pause = SPREAD / addresses.len().max(1) as u32;
        addresses.into_iter().map(move |address| (address, pause))
    };
    let mut waiting = paced(preferred).chain(paced(doubtful));
    let (mut attempts, mut failure) = (FuturesUnordered::new(), None);
    loop {
        let ended = match waiting.next() {
            Some((address, pause)) => {
                attempts.push(TcpStream::connect(address));
                timeout(pause, attempts.next()).await.ok().flatten()
            }
            None if attempts.is_empty() => {
                return Err(failure.unwrap_or_else(|| io::ErrorKind::AddrNotAvailable.into()));
            }
            None => attempts.next().await,
        };
        match ended {
            Some(Ok(socket)) => return Ok(socket),
            // Prefer to report a refusal: it says more than another address's missing route.
            Some(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                failure = Some(error)
            }
            Some(Err(error)) => drop(failure.get_or_insert(error)),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn addresses_that_refuse_or_hang_are_passed_over() {
        let local: SocketAddr = ([127, 0, 0, 1], 0).into();
        let [refusing, full] = [(); 2].map(|()| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(local).unwrap();
            socket
        });
        // The kernel drops connection requests once the backlog is full.
        let full = full.listen(0).unwrap();
        let _queued = TcpStream::connect(full.local_addr().unwrap()).await.unwrap();
        let open = TcpListener::bind(local).await.unwrap();
        let preferred = vec![full.local_addr().unwrap(), refusing.local_addr().unwrap()];
        let doubtful = vec![open.local_addr().unwrap()];
        let socket = race(Candidates { preferred, doubtful }).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), open.local_addr().unwrap());

        let preferred = vec![refusing.local_addr().unwrap()];
        let error = race(Candidates { preferred, doubtful: Vec::new() }).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }
}
