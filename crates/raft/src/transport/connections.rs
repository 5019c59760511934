//! Tracks which replicas (*callers*) have connections open to this one. A process's connections
//! close when it dies, so `leadership/failover.rs` uses this to suspect a dead leader before the
//! election timeout.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use identity::ReplicaId;
use os::lock;
use tokio::time::Instant;

use crate::support::watch;

/// If all callers disconnect, the last two within this time, the fault is presumed to be local.
const TOGETHER: Duration = Duration::from_millis(100);
/// Once this many callers are tracked, those without an open connection are forgotten.
const MAX_CALLERS: usize = 256;

/// The incoming connections of a replica.
pub struct Connections {
    callers: Mutex<Callers>,
    /// Changes when the last connection of a caller closes.
    pub disconnects: watch::Sender<()>,
}

#[derive(Default)]
struct Callers {
    open: BTreeMap<ReplicaId, usize>,
    last_disconnect: Option<(ReplicaId, Instant)>,
}

impl Default for Connections {
    fn default() -> Self {
        Connections { callers: Mutex::default(), disconnects: watch::Sender::new(()) }
    }
}

impl Connections {
    /// Counts a connection for as long as the result is kept.
    pub fn open(self: &Arc<Self>, from: ReplicaId) -> Connection {
        let open = &mut lock(&self.callers).open;
        if open.len() >= MAX_CALLERS {
            open.retain(|_, count| *count > 0);
        }
        *open.entry(from).or_default() += 1;
        Connection { connections: self.clone(), from }
    }

    /// Whether a caller has had connections, and has closed them all.
    pub(crate) fn is_disconnected(&self, caller: ReplicaId) -> bool {
        lock(&self.callers).open.get(&caller) == Some(&0)
    }
}

/// An open connection from another replica. Drop it when the connection closes.
pub struct Connection {
    connections: Arc<Connections>,
    from: ReplicaId,
}

impl Connection {
    /// The replica that opened the connection.
    pub fn caller(&self) -> ReplicaId {
        self.from
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Callers { open, last_disconnect } = &mut *lock(&self.connections.callers);
        let count = open.get_mut(&self.from).expect("an open connection is counted");
        *count -= 1;
        if *count > 0 {
            return;
        }
        let previous = last_disconnect.replace((self.from, Instant::now()));
        if previous.is_some_and(|(caller, at)| caller != self.from && at.elapsed() < TOGETHER)
            && open.values().all(|count| *count == 0)
        {
            // All callers left at once, which suggests a local fault, so presume none of them dead.
            open.clear();
        }
        self.connections.disconnects.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_caller_is_disconnected_unless_all_others_disconnect_with_it() {
        let connections = Arc::new(Connections::default());
        let [first, second, other] = [1, 1, 2].map(|from| connections.open(from));
        drop(first);
        assert!(!connections.is_disconnected(1) && !connections.is_disconnected(3));
        drop(second);
        assert!(connections.is_disconnected(1));
        drop(other);
        assert!(!connections.is_disconnected(1) && !connections.is_disconnected(2));
    }
}
