//! Network fault injection inside a node, if its deployment file allows it. Start at `Chaos`.
//!
//! Each node holds the whole [`ConnectionMatrix`] of drops and delays, and applies it to the calls
//! that it makes: its row to the requests, and its column to the replies. The callee does nothing.
//!
//! The matrix is kept only in memory, so a restart clears all faults.

mod matrix;

use std::collections::HashMap;
use std::net::{IpAddr, Shutdown};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};

pub use matrix::{
    BadMatrix, ConnectionMatrix, Delay, Delivery, MAX_MATRIX_NODES, MatrixNode, Probability, Square,
};
use serde::Serialize;
use socket2::{SockRef, Socket};
use tokio::net::TcpStream;

/// A node's fault injection state, shared by clones. The default is permanently disabled, and
/// delivers every message.
#[derive(Clone, Default)]
pub struct Chaos(Option<Arc<State>>);

struct State {
    node: String,
    from_anywhere: bool,
    matrix: RwLock<Option<Arc<Installed>>>,
    /// Whether the node is isolated: all messages are dropped, and client connections are closed.
    is_cut: AtomicBool,
    clients: Mutex<Clients>,
}

/// The open client connections, which are closed when the node is isolated.
#[derive(Default)]
struct Clients {
    sockets: HashMap<u64, Socket>,
    last: u64,
}

/// The active matrix, and the message counts since it was installed.
struct Installed {
    matrix: ConnectionMatrix,
    /// The row of this node.
    own: usize,
    /// Indexed by the other node's position in the matrix.
    counts: Vec<Counts>,
}

#[derive(Default)]
struct Counts {
    sent: AtomicU64,
    dropped: AtomicU64,
    received: AtomicU64,
}

/// The calls between this node and another since the matrix was installed. Replies are not
/// counted, because only the caller knows whether they were dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct MessageCounts {
    /// Calls to the other node, including dropped ones.
    pub sent: u64,
    /// Calls to the other node that were dropped.
    pub dropped: u64,
    /// Calls received from the other node.
    pub received: u64,
}

/// Why a fault injection request was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChaosError {
    /// The deployment file does not enable chaos.
    #[error("chaos is off at this node; set \"chaos\": true in its deployment file and restart it")]
    IsOff,
    /// The request came from another machine, but only local requests are allowed.
    #[error(
        "chaos is allowed only from this machine, not from {0}; set \"chaos\": \"anywhere\" in \
         the deployment file and restart the node"
    )]
    NotFromThere(IpAddr),
    /// The matrix does not list this node.
    #[error("node {0} is not in the matrix")]
    Stranger(String),
    /// The node already has a matrix with the same or a higher version.
    #[error("the node has version {found} already; read it, and send a higher one")]
    Outdated {
        /// The version of the active matrix.
        found: u64,
    },
}

/// Keeps a client connection registered until this guard is dropped.
pub struct ClientConnection {
    chaos: Arc<State>,
    number: u64,
}

impl Chaos {
    /// Enables fault injection for a node. Only local requests may control it, unless
    /// `from_anywhere` is set.
    pub fn allowed(node: &str, from_anywhere: bool) -> Chaos {
        Chaos(Some(Arc::new(State {
            node: node.to_owned(),
            from_anywhere,
            matrix: RwLock::default(),
            is_cut: AtomicBool::default(),
            clients: Mutex::default(),
        })))
    }

    fn state(&self) -> Result<&Arc<State>, ChaosError> {
        self.0.as_ref().ok_or(ChaosError::IsOff)
    }

    /// Checks that a request from this address may control fault injection.
    pub fn check(&self, from: Option<IpAddr>) -> Result<(), ChaosError> {
        let state = self.state()?;
        match from.map(|ip| ip.to_canonical()) {
            Some(ip) if !ip.is_loopback() && !state.from_anywhere => {
                Err(ChaosError::NotFromThere(ip))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Activates a matrix. It must list this node and be newer than the active one.
    pub fn install(&self, matrix: ConnectionMatrix) -> Result<(), ChaosError> {
        let state = self.state()?;
        let unlisted = || ChaosError::Stranger(state.node.clone());
        let own = matrix.place_of(&state.node).ok_or_else(unlisted)?;
        let mut installed = state.matrix.write().expect(UNPOISONED);
        if let Some(found) = installed.as_ref().map(|installed| installed.matrix.version)
            && found >= matrix.version
        {
            return Err(ChaosError::Outdated { found });
        }
        let counts = matrix.nodes().iter().map(|_| Counts::default()).collect();
        *installed = Some(Arc::new(Installed { matrix, own, counts }));
        Ok(())
    }

    /// Returns the active matrix, if any, and the message counts since it was installed, in the
    /// order of its nodes.
    pub fn matrix(&self) -> Result<Option<(ConnectionMatrix, Vec<MessageCounts>)>, ChaosError> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Ok(self.state()?.installed().map(|installed| {
            let counts = installed.counts.iter().map(|counts| MessageCounts {
                sent: read(&counts.sent),
                dropped: read(&counts.dropped),
                received: read(&counts.received),
            });
            (installed.matrix.clone(), counts.collect())
        }))
    }

    /// Isolates the node from the other nodes and from its clients, or ends the isolation.
    pub fn cut(&self, is_cut: bool) -> Result<(), ChaosError> {
        let state = self.state()?;
        state.is_cut.store(is_cut, Ordering::SeqCst);
        if is_cut {
            let clients = state.clients.lock().expect(UNPOISONED);
            clients.sockets.values().for_each(end);
        }
        Ok(())
    }

    /// Whether the node is isolated.
    pub fn is_cut(&self) -> bool {
        self.0.as_ref().is_some_and(|state| state.is_cut())
    }

    /// Whether any message may be dropped or delayed.
    pub fn is_active(&self) -> bool {
        let Some(state) = &self.0 else { return false };
        state.is_cut() || state.installed().is_some_and(|on| !on.matrix.is_healthy())
    }

    /// Decides whether to deliver, delay or drop a call. `to` is the base URL of the target's peer
    /// listener, or `None` for this node.
    pub fn call_delivery(&self, to: Option<&str>) -> Delivery {
        self.delivery(to, |installed, to| {
            let delivery = installed.matrix.delivery(installed.own, to, rand::random());
            let counts = &installed.counts[to];
            counts.sent.fetch_add(1, Ordering::Relaxed);
            match delivery {
                Delivery::Drop => counts.dropped.fetch_add(1, Ordering::Relaxed),
                _ if to == installed.own => counts.received.fetch_add(1, Ordering::Relaxed),
                _ => 0,
            };
            delivery
        })
    }

    /// Decides whether to deliver, delay or drop a reply. `from` is `None` for this node.
    pub fn reply_delivery(&self, from: Option<&str>) -> Delivery {
        self.delivery(from, |installed, from| {
            installed.matrix.delivery(from, installed.own, rand::random())
        })
    }

    fn delivery(
        &self,
        url: Option<&str>,
        judge: impl FnOnce(&Installed, usize) -> Delivery,
    ) -> Delivery {
        let Some(state) = &self.0 else { return Delivery::Deliver };
        if state.is_cut() {
            return Delivery::Drop;
        }
        let Some(installed) = state.installed() else { return Delivery::Deliver };
        let other = match url {
            Some(url) => installed.matrix.place_of_peer(url),
            None => Some(installed.own),
        };
        other.map_or(Delivery::Deliver, |other| judge(&installed, other))
    }

    /// Counts the calls that came from a node.
    pub fn note_received(&self, from: &str, calls: usize) {
        let Some(installed) = self.0.as_ref().and_then(|state| state.installed()) else { return };
        if let Some(place) = installed.matrix.place_of(from) {
            installed.counts[place].received.fetch_add(calls as u64, Ordering::Relaxed);
        }
    }

    /// Registers a client connection, so that isolating the node closes it. Returns `None` if chaos
    /// is disabled. If the node is already isolated, it closes the connection and returns `None`.
    pub fn note_client(&self, stream: &TcpStream) -> Option<ClientConnection> {
        let state = self.0.as_ref()?;
        let socket = SockRef::from(stream).try_clone().ok()?;
        let mut clients = state.clients.lock().expect(UNPOISONED);
        if state.is_cut() {
            end(&socket);
            return None;
        }
        clients.last += 1;
        let number = clients.last;
        clients.sockets.insert(number, socket);
        Some(ClientConnection { chaos: state.clone(), number })
    }
}

const UNPOISONED: &str = "nothing panics while it holds the lock";

fn end(socket: &Socket) {
    // Ignore the error, which only means that the connection is already closed.
    let _ = socket.shutdown(Shutdown::Both);
}

impl State {
    fn is_cut(&self) -> bool {
        self.is_cut.load(Ordering::SeqCst)
    }

    fn installed(&self) -> Option<Arc<Installed>> {
        self.matrix.read().expect(UNPOISONED).clone()
    }
}

impl Drop for ClientConnection {
    fn drop(&mut self) {
        self.chaos.clients.lock().expect(UNPOISONED).sockets.remove(&self.number);
    }
}
