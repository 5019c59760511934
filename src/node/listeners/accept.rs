//! Accepts sockets within a listener's limits, and hands each to a thread.
//!
//! A listener's `Cap` limits its connections and its open sockets. To *displace* a connection or a
//! TLS handshake is to close it in order to make room for a new one.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, LocalBoxFuture};
use os::spawn_background;
use service::clients::{ConnectionAttributes, DominantGroup};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet, yield_now};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::caps::{Cap, CountedSocket};
use super::dispatch::{ListenerSettings, Server};
use super::sockets::Socket;
use crate::node::threads::{Placement, Pool};

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// At the socket limit, a new socket waits for evicted connections to close. Once no socket has
/// been admitted for this long, new sockets over the limit are closed immediately.
const DISPLACE_TIME: Duration = Duration::from_secs(1);
const DISPLACE_POLL: Duration = Duration::from_millis(10);
/// How many sockets may wait for a thread. The rest of a burst waits in the system's backlog,
/// where it neither counts against the limits nor displaces handshakes.
const QUEUED_SOCKETS: usize = 4;
const CLOSE_POLL: Duration = Duration::from_millis(100);

/// The task that accepts sockets. Dropping it closes the listener and all of its connections.
pub struct AcceptLoop {
    task: JoinHandle<()>,
    closing: CancellationToken,
    closed: CancellationToken,
    cap: Cap,
}

impl AcceptLoop {
    /// Rejects new connections, and waits until the open ones have been idle for `idle_time`. A
    /// client whose socket closes during a request cannot know whether the request took effect.
    pub async fn close(&self, idle_time: Duration) {
        self.closing.cancel();
        self.closed.cancelled().await;
        loop {
            // Sleep before the first check too, so that watches can send their last response.
            sleep(CLOSE_POLL).await;
            if self.cap.is_idle_for(idle_time) {
                return;
            }
        }
    }
}

impl Drop for AcceptLoop {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A socket on its way to a thread.
struct Accepted {
    /// A Tokio socket if it stays on the accepting loop, and otherwise an unregistered one.
    socket: Either<TcpStream, std::net::TcpStream>,
    peer: SocketAddr,
    /// With TLS: resolves if the handshake must make room for another.
    displaced: Option<oneshot::Receiver<()>>,
    counted: (CountedSocket, Placement),
}

/// Accepts on the caller's event loop and serves on `pool`, where each thread builds its own
/// server.
pub fn start(
    listener: Socket,
    listener_settings: ListenerSettings,
    pool: &Pool,
    build: impl Fn() -> LocalBoxFuture<'static, Server> + Send + Sync + 'static,
) -> AcceptLoop {
    let listener_settings = Arc::new(listener_settings);
    let shared = listener_settings.clone();
    let queues =
        pool.spawn_on_each(QUEUED_SOCKETS, move |queue| serve(shared.clone(), build(), queue));
    let (balancer, is_local) = (pool.balancer(), pool.size() == 0);
    let (closing, closed) = (CancellationToken::new(), CancellationToken::new());
    let (stop, is_open, cap) =
        (closing.clone(), closed.clone().drop_guard(), listener_settings.cap.clone());
    let task = spawn_background(async move {
        let mut handshakes = Handshakes::for_cap(listener_settings.cap.connections.cap());
        let mut counted_at = Instant::now();
        // Accepts one socket. Returning early drops the socket, which closes it.
        let mut accept = async || {
            let (socket, peer) = tokio::select! {
                biased;
                accepted = listener.accept() => accepted?,
                () = stop.cancelled() => return Ok(()),
            };
            let counted = loop {
                match listener_settings.cap.count_socket() {
                    Some(counted) => break counted,
                    None if counted_at.elapsed() < DISPLACE_TIME => sleep(DISPLACE_POLL).await,
                    None => return Ok(()),
                }
            };
            counted_at = Instant::now();
            let socket =
                if is_local { Either::Left(socket) } else { Either::Right(socket.into_std()?) };
            let displaced = listener_settings.tls.is_some().then(|| handshakes.begin(peer.ip()));
            let placement = balancer.place();
            let queue = &queues[placement.thread()];
            let accepted = Accepted { socket, peer, displaced, counted: (counted, placement) };
            queue.send(accepted).await.map_err(|_| io::Error::other("its thread has ended"))
        };
        // When stopping, first accept the backlog: closing the listener would reset those sockets.
        while !stop.is_cancelled() || listener.has_backlog() {
            match accept().await {
                // Lets the loop's other tasks run between two accepts.
                Ok(()) => yield_now().await,
                // Pause: if the process is out of file descriptors, others must close first.
                Err(error) => {
                    log::debug!(
                        "{}: a connection was not accepted: {error}",
                        listener_settings.name
                    );
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop((listener, is_open));
        // Never return: dropping `queues` would make each thread drop its connections.
        std::future::pending().await
    });
    AcceptLoop { task, closing, closed, cap }
}

/// Serves one thread's share of a listener's connections, until the queue closes.
async fn serve(
    listener_settings: Arc<ListenerSettings>,
    server: LocalBoxFuture<'static, Server>,
    mut queue: mpsc::Receiver<Accepted>,
) {
    let (server, mut connections) = (Rc::new(server.await), JoinSet::new());
    loop {
        tokio::select! {
            accepted = queue.recv() => {
                let Some(accepted) = accepted else { return };
                connections.spawn_local(serve_one(listener_settings.clone(), server.clone(), accepted));
                // Lets established connections run between two new ones.
                yield_now().await;
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn serve_one(
    listener_settings: Arc<ListenerSettings>,
    server: Rc<Server>,
    accepted: Accepted,
) {
    let Accepted { socket, peer, displaced, counted: _counted } = accepted;
    let socket = match socket {
        Either::Left(socket) => Ok(socket),
        Either::Right(socket) => TcpStream::from_std(socket),
    };
    match socket {
        Ok(socket) => listener_settings.serve(&server, socket, peer, displaced).await,
        Err(error) => log::debug!("{}: {peer} cannot be served: {error}", listener_settings.name),
    }
}

/// The TLS handshakes in progress on all threads. Clients that only connect must not keep others
/// out, so at the limit the oldest handshake is evicted. If one address has a large share of them,
/// its oldest handshake is chosen.
struct Handshakes {
    in_progress: VecDeque<(IpAddr, oneshot::Sender<()>)>,
    most: usize,
}

impl Handshakes {
    /// Allows 7/8 as many handshakes as connections, and at least 256. The limit is high because
    /// distant clients are slow to finish, and after an outage all clients connect together.
    fn for_cap(connections: usize) -> Handshakes {
        Handshakes { in_progress: VecDeque::new(), most: (connections / 8 * 7).max(256) }
    }

    /// Counts a handshake until the returned receiver is dropped. The receiver resolves if the
    /// handshake is evicted.
    fn begin(&mut self, address: IpAddr) -> oneshot::Receiver<()> {
        if self.in_progress.len() >= self.most {
            self.in_progress.retain(|(_, handshake)| !handshake.is_closed());
        }
        if self.in_progress.len() >= self.most {
            let mut all =
                self.in_progress.iter().map(|(it, _)| ConnectionAttributes::of_address(*it));
            let dominant =
                DominantGroup::among(all.clone(), ConnectionAttributes::of_address(address));
            let oldest = all.position(|it| dominant.likeness(it) > 0);
            // Dropping the sender ends the handshake.
            self.in_progress.remove(oldest.unwrap_or(0));
        }
        let (sender, displaced) = oneshot::channel();
        self.in_progress.push_back((address, sender));
        displaced
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError::{Closed, Empty};

    use super::*;

    #[test]
    fn only_unfinished_handshakes_displace_the_oldest_of_the_dominant_address() {
        let (mut handshakes, greedy) = (Handshakes::for_cap(2048), [10, 0, 0, 1].into());
        let mut modest = handshakes.begin([10, 0, 0, 2].into());
        let mut oldest = handshakes.begin(greedy);
        (0..5000).for_each(|_| drop(handshakes.begin(greedy)));
        let mut others = Vec::from_iter((2..1792).map(|_| handshakes.begin(greedy)));
        assert_eq!(oldest.try_recv(), Err(Empty));
        others.push(handshakes.begin(greedy));
        assert_eq!((oldest.try_recv(), modest.try_recv()), (Err(Closed), Err(Empty)));
        assert!(others.iter_mut().all(|other| other.try_recv() == Err(Empty)));
    }
}
