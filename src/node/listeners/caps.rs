//! Divides the process's file descriptors among its listeners. A cap is a connection limit, and it
//! applies to the whole node, whichever threads serve the connections.
//!
//! With N as the size of one cap, the available descriptors are divided as follows:
//!
//! - Each of the `CAPS` caps gets N for its ordinary connections.
//! - At least N more are kept for sockets that are being rejected or closed, which hold no slot.
//! - The rest become slots for connections that watch keys, up to `MAX_WATCHERS`. All listeners
//!   share these slots. A connection that uses one is *beyond* its listener's cap.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use service::node::context::Context;
use service::v2::subscription::MAX_WATCHERS;

use crate::http::{Connections, Metrics};

/// The number of caps on a node: one each for clients, peers and operators.
const CAPS: usize = 3;
/// The descriptors that are kept for the store, the other nodes, Redis and the event loops.
const RESERVED_DESCRIPTORS: usize = 256;
/// How many connection threads `RESERVED_DESCRIPTORS` covers. Further threads need extra ones.
const RESERVED_THREADS: usize = 8;
const DESCRIPTORS_PER_THREAD: usize = 4;
/// The usual open file limit, assumed if the actual limit cannot be read.
const USUAL_DESCRIPTORS: u64 = 1024;

/// The descriptors that are available for connections.
#[derive(Clone, Copy)]
pub struct Descriptors<'a> {
    context: &'a Arc<Context>,
    count: usize,
}

impl<'a> Descriptors<'a> {
    /// Subtracts the node's own needs from the open file limit. `threads` counts client threads.
    pub fn available(context: &'a Arc<Context>, threads: usize) -> Self {
        let allowed = rlimit::Resource::NOFILE.get_soft().unwrap_or(USUAL_DESCRIPTORS);
        let for_threads = threads.saturating_sub(RESERVED_THREADS) * DESCRIPTORS_PER_THREAD;
        let allowed = usize::try_from(allowed).unwrap_or(usize::MAX);
        Descriptors { context, count: allowed.saturating_sub(RESERVED_DESCRIPTORS + for_threads) }
    }

    /// Returns a connection limit with no extra slots for connections that watch keys.
    pub fn cap(self) -> Cap {
        self.cap_with(0, None)
    }

    /// Returns a connection limit with extra slots for connections that watch keys. Other
    /// connections may borrow unused slots if memory allows. Fault injection (`has_chaos`) halves
    /// the slots, because it holds a second descriptor per connection.
    pub fn cap_with_watchers(self, has_chaos: bool, metrics: Option<&Metrics>) -> Cap {
        let remaining = self.count.saturating_sub((CAPS + 1) * self.connections());
        self.cap_with((remaining / if has_chaos { 2 } else { 1 }).min(MAX_WATCHERS), metrics)
    }

    fn cap_with(self, watchers: usize, metrics: Option<&Metrics>) -> Cap {
        let gauge = metrics.map(Metrics::connections);
        Cap {
            context: self.context.clone(),
            connections: Connections::new(
                self.context.clone(),
                self.connections(),
                watchers,
                // `may_borrow`: ordinary connections may use free watcher slots.
                true,
                gauge,
            ),
            spare: self.count.saturating_sub(CAPS * self.connections()),
            sockets: Arc::default(),
        }
    }

    /// How many connections one cap admits. All caps together use at most half of the descriptors,
    /// which leaves some for connections that are being rejected or closed.
    fn connections(self) -> usize {
        (self.count / (2 * CAPS)).clamp(1, Connections::MOST)
    }
}

/// The limits of one or more listeners. Clones share them.
#[derive(Clone)]
pub struct Cap {
    pub context: Arc<Context>,
    pub connections: Connections,
    /// The descriptors that remain after all `CAPS` caps are full.
    spare: usize,
    /// The open sockets, including those that are being rejected or closed.
    sockets: Arc<AtomicUsize>,
}

impl Cap {
    /// Counts an accepted socket, or returns `None` if too many are open. The limit is the cap,
    /// plus this cap's connections beyond it, plus a `share` for sockets that are being rejected or
    /// closed. `spare`, minus the connections beyond any cap, is split evenly among the caps.
    ///
    /// The share is at least 1, so that a full listener can still accept a socket, and then evict a
    /// connection or reject the new one. At the limit, rejected and evicted connections are told to
    /// close without waiting for their clients.
    pub fn count_socket(&self) -> Option<CountedSocket> {
        let (connections, cap) = (&self.connections, self.connections.cap());
        let share = self.spare.saturating_sub(connections.beyond_cap_anywhere()) / CAPS;
        let limit = cap + connections.beyond_cap_here() + share.clamp(1, cap);
        let counted = CountedSocket(self.sockets.clone());
        let fits = self.sockets.fetch_add(1, Relaxed) < limit;
        if !fits {
            connections.reclaim_sockets();
        }
        fits.then_some(counted)
    }

    /// Whether every open socket is serving a watch, or has been idle for at least `duration`.
    pub fn is_idle_for(&self, duration: Duration) -> bool {
        let idle = self.connections.idle_for(duration) + self.connections.watching_here();
        self.sockets.load(Relaxed) <= idle
    }
}

/// Counts an open socket until it is dropped.
pub struct CountedSocket(Arc<AtomicUsize>);

impl Drop for CountedSocket {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, poll};

    use super::*;

    #[actix::test]
    async fn closing_connections_keep_their_sockets_until_a_new_one_lacks_room() {
        let cap = Descriptors { context: &Arc::default(), count: 6 }.cap();
        let [evicted, busy] = [(); 2].map(|()| cap.connections.track());
        busy.set_busy(true);
        let rejected = cap.connections.track();
        let mut waits = [
            evicted.socket_needed().boxed_local(),
            rejected.dismissed().boxed_local(),
            busy.dismissed().boxed_local(),
        ];
        let mut sockets = Vec::new();
        for has_room in [true, true, false] {
            sockets.push(cap.count_socket());
            assert_eq!(sockets.last().unwrap().is_some(), has_room);
            for (wait, is_closing) in waits.iter_mut().zip([true, true, false]) {
                assert_eq!(poll!(wait).is_ready(), is_closing && !has_room);
            }
        }
    }
}
