//! The memory of what clients hold open: connections with their socket buffers, watch streams, and
//! calls that wait for a lock.
//!
//! As the memory fills, the client that holds the most can open no more streams. If the node is
//! still about to run out of memory, that client's heaviest connections are closed. Start at
//! `limit_open`, which runs after each measurement of the memory. A *waiter* is a watch stream or a
//! waiting call.
//!
//! cgroup v2 charges socket buffers to the node's limit. A connection that has got a small receive
//! buffer keeps it, and uploads only about 20 KB per round trip.

use std::collections::{BinaryHeap, HashMap};
use std::net::SocketAddr;

use os::lock;

use crate::clients::{Claim, Holder};
use crate::memory::SMALL_BYTES;
use crate::memory::calls::MIN_CALLS;
use crate::memory::meter::MAX_INTERVAL;
use crate::node::context::{Context, MAX_STREAMS};

/// The most memory that an idle connection takes, including its first stream.
pub const CONNECTION_BYTES: u64 = 32 << 10;
/// The memory of each further watch stream or lock waiter.
const WAITER_BYTES: u64 = 11 << 10;

fn held_bytes(connections: usize, waiters: usize, socket_bytes: u64) -> u64 {
    let further_waiters = waiters.saturating_sub(connections) as u64;
    connections as u64 * CONNECTION_BYTES + further_waiters * WAITER_BYTES + socket_bytes
}

/// Caps an estimate of what clients hold open at the measured memory that is not data. Some
/// connections take far less than their estimate, such as a Redis client's without TLS.
pub(crate) fn plausible_bytes(estimated_bytes: u64, memory: &health::capacity::Memory) -> u64 {
    match memory.measurement.used_bytes {
        0 => estimated_bytes,
        used_bytes => {
            estimated_bytes.min(used_bytes.saturating_sub(memory.data_memory.data_bytes()))
        }
    }
}

/// The receive buffer for a new connection when this many are open, or `None` for the system's
/// choice.
///
/// The kernel fills these buffers without asking, faster than the node can measure or close them.
/// So they are small once buffers of Linux's initial 128 KiB (`1 << 17`) could take half of the
/// free memory.
fn receive_buffer_bytes(connections: usize, memory: &health::capacity::Memory) -> Option<usize> {
    ((connections as u64) << 17 > memory.idle_pool_bytes() / 2).then_some(SMALL_BYTES)
}

/// The limit on watch streams and lock waiters, given that `used` are open. It is the lower of two
/// bounds. `openable` lets new waiters take about half of the room that is left, because their size
/// is an estimate. `fitting` waiters would make the memory full. Clients that hold few may exceed
/// the limit by a fifth (`Scheduler::claim`), so that excess must stay within `fitting` too.
fn waiter_capacity(used: u64, memory: &health::capacity::Memory) -> usize {
    let openable = used + memory.openable_bytes() / WAITER_BYTES;
    let fitting = used + memory.room_until_full_bytes() / WAITER_BYTES;
    openable.min(Claim::capacity_within(fitting)).clamp(MIN_CALLS, MAX_STREAMS as u64) as usize
}

impl Context {
    /// The value of `SO_RCVBUF` for a client's new connection, or `None` while memory is ample.
    pub fn receive_buffer_bytes(&self) -> Option<usize> {
        receive_buffer_bytes(self.clients.connection_count(), &self.accountant.account().memory)
    }

    /// The memory of all connections, watch streams and lock waiters, including `socket_bytes`.
    pub(crate) fn open_bytes(&self, socket_bytes: u64) -> u64 {
        held_bytes(self.clients.connection_count(), self.waiters.used(), socket_bytes)
    }

    /// Fits the limit on waiters to the free memory, and closes connections if they hold too much.
    pub(crate) fn limit_open(&self, account: &health::capacity::ResourceAccount) {
        let (memory, is_full) = (&account.memory, account.stage >= health::capacity::Stage::Full);
        self.waiters.set_capacity(waiter_capacity(self.waiters.used() as u64, memory));
        // Test first, since reading the socket queues is costly and can only lower the excess.
        if excess_bytes(memory, is_full) > 0 {
            self.close_heaviest(memory, is_full);
        }
    }

    fn close_heaviest(&self, memory: &health::capacity::Memory, is_full: bool) {
        let counts_sockets = memory.measurement.socket_bytes > 0;
        let queues = if counts_sockets { socket_queues() } else { HashMap::new() };
        let mut open = Vec::new();
        let (mut total_bytes, mut ended_bytes, mut unsent_bytes) = (0, 0, 0);
        for session in self.clients.sessions() {
            let holder = Holder { client: session.client(), connection: session.id };
            let (unsent, unread) = queues.get(&session.peer).copied().unwrap_or_default();
            let bytes = held_bytes(1, self.waiters.held_on(holder), charged_bytes(unsent + unread));
            total_bytes += bytes;
            unsent_bytes += unsent;
            match session.has_ended() {
                true => ended_bytes += bytes,
                false => open.push((holder, bytes)),
            }
        }
        // Judge again, by only the memory that closing client connections can free. That needs the
        // sockets' queues, so keep the first result if `/proc` does not show them.
        let are_queues_unknown = counts_sockets && queues.is_empty();
        let excess_bytes = match are_queues_unknown {
            true => excess_bytes(memory, is_full),
            false => excess_bytes(&attribute(*memory, total_bytes, unsent_bytes), is_full),
        };
        if excess_bytes == 0 {
            return;
        }
        // Connections that are already closing will free their memory anyway.
        let excess_bytes = excess_bytes.saturating_sub(ended_bytes + self.recently_closed_bytes());
        for connection in heaviest(open, excess_bytes) {
            let why = "the memory is nearly full, and its client holds the most open";
            self.clients.end_connection(connection, why);
        }
    }

    /// The memory of connections that were just closed. The measurement includes it until the
    /// allocator has returned it. It is estimated as the drop in `open_bytes` since a baseline,
    /// which this call records unless there is one from the last `MAX_INTERVAL`.
    fn recently_closed_bytes(&self) -> u64 {
        let (now, heap_bytes) = (self.environment.now(), self.open_bytes(0));
        let mut closing = lock(&self.closing);
        closing.take_if(|(began, _)| now >= *began + MAX_INTERVAL);
        let (_, earlier_heap_bytes) = *closing.get_or_insert((now, heap_bytes));
        earlier_heap_bytes.saturating_sub(heap_bytes)
    }
}

/// The most memory that the kernel charges for `queued_bytes` in a socket's queue.
fn charged_bytes(queued_bytes: u64) -> u64 {
    2 * queued_bytes
}

/// How many bytes to free by closing connections. It is 0 until the whole process nears the size at
/// which the node counts as full. Then it is enough to get a margin below that size, unless closing
/// cannot avert running out of memory. Room for `MIN_CALLS` waiters is always left.
fn excess_bytes(memory: &health::capacity::Memory, is_full: bool) -> u64 {
    let closable_bytes = memory.traffic.connection_bytes.saturating_sub(MIN_CALLS * WAITER_BYTES);
    memory.excess_open_bytes(is_full).min(closable_bytes)
}

/// Caps the measured usage at what client connections hold, since closing those frees no socket to
/// a peer. `excess_bytes` counts socket buffers twice, because one event for many watchers can
/// double them. That applies only to unsent bytes, so only those count as socket bytes here.
fn attribute(
    mut memory: health::capacity::Memory,
    total_bytes: u64,
    unsent_bytes: u64,
) -> health::capacity::Memory {
    memory.traffic.connection_bytes = memory.traffic.connection_bytes.min(total_bytes);
    memory.measurement.socket_bytes =
        memory.measurement.socket_bytes.min(charged_bytes(unsent_bytes));
    memory
}

/// Chooses connections that hold `excess_bytes` together. Each is the heaviest connection of the
/// client that then holds the most, and the newest among equals.
fn heaviest(open: Vec<(Holder, u64)>, mut excess_bytes: u64) -> Vec<u64> {
    let mut by_client = HashMap::<u64, BinaryHeap<(u64, u64)>>::new();
    for (Holder { client, connection }, bytes) in open {
        by_client.entry(client).or_default().push((bytes, connection));
    }
    let total = |connections: &BinaryHeap<_>| connections.iter().map(|(bytes, _)| bytes).sum();
    let mut clients: BinaryHeap<(u64, u64)> =
        by_client.iter().map(|(client, connections)| (total(connections), *client)).collect();
    let mut chosen = Vec::new();
    while excess_bytes > 0
        && let Some((client_bytes, client)) = clients.pop()
        && let Some((bytes, connection)) = by_client.get_mut(&client).and_then(BinaryHeap::pop)
    {
        chosen.push(connection);
        excess_bytes = excess_bytes.saturating_sub(bytes);
        clients.push((client_bytes - bytes, client));
    }
    chosen
}

/// The unsent and the unread bytes of each TCP socket, by its remote address. See proc_net(5).
fn socket_queues() -> HashMap<SocketAddr, (u64, u64)> {
    let Ok(process) = procfs::process::Process::myself() else { return HashMap::new() };
    let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
    let queues = sockets.map(|socket| {
        let (ip, port) = (socket.remote_address.ip(), socket.remote_address.port());
        ((ip.to_canonical(), port).into(), (socket.tx_queue.into(), socket.rx_queue.into()))
    });
    queues.collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::clients::{Limit, Registry};

    #[test]
    fn the_client_that_holds_the_most_loses_its_heaviest_connections_and_no_more() {
        let open = [(1, 1, 30), (1, 2, 50), (1, 3, 30), (2, 4, 70), (3, 5, 10)];
        let open = open.map(|(client, connection, bytes)| (Holder { client, connection }, bytes));
        let chosen = [0, 50, 51, 121, 999].map(|excess| heaviest(open.into(), excess));
        assert_eq!(chosen, [&[][..], &[2], &[2, 4], &[2, 4, 3], &[2, 4, 3, 1, 5]]);
    }

    /// A member of 64 MiB with so much data, and so many waiters.
    fn member(data_mib: u64, waiters: usize) -> health::capacity::Memory {
        let mut memory = health::capacity::Memory::default();
        memory.measurement.limit_bytes = 64 << 20;
        memory.data_memory.key_bytes = data_mib << 20;
        memory.traffic.connection_bytes = waiters as u64 * WAITER_BYTES;
        memory
    }

    #[test]
    fn a_client_that_keeps_opening_connections_cannot_fill_the_memory_with_the_reserve() {
        let (limit, clients) = (Limit::new(0), Registry::default());
        let mut grants = Vec::new();
        for attempt in 0..20_000 {
            limit.set_capacity(waiter_capacity(grants.len() as u64, &member(10, grants.len())));
            let mut grant = limit.nothing_for(Holder { client: 1, connection: attempt / 1000 });
            if grant.claim(&clients, "streams") {
                grants.push(grant);
            }
        }
        assert!(grants.len() > 4000, "{}", grants.len());
        assert!(member(10, grants.len()).room_until_full_bytes() > 0, "{}", grants.len());
    }

    #[test]
    fn a_client_without_streams_may_open_one_until_the_process_is_full() {
        let (limit, clients) = (Limit::new(720), Registry::default());
        let mut heavy = limit.nothing_for(Holder { client: 1, connection: 1 });
        assert!(heavy.try_grow_to(720));
        assert!(waiter_capacity(720, &member(50, 720)) > 720, "anybody may while there is room");
        let mut modest = limit.nothing_for(Holder { client: 2, connection: 2 });
        for (data_mib, is_admitted) in [(52, true), (60, false)] {
            limit.set_capacity(waiter_capacity(720, &member(data_mib, 720)));
            assert!(!heavy.claim(&clients, "streams"));
            assert_eq!(modest.claim(&clients, "streams"), is_admitted, "{data_mib} MiB");
        }
    }

    #[test]
    fn connections_count_for_no_more_than_the_measured_memory_beside_the_data() {
        for (used_mib, expected_mib) in [(0, 40), (8, 0), (30, 20), (60, 40)] {
            let mut memory = member(10, 0);
            memory.measurement.used_bytes = used_mib << 20;
            assert_eq!(plausible_bytes(40 << 20, &memory), expected_mib << 20);
        }
    }

    #[test]
    fn receive_buffers_are_small_only_if_full_ones_would_take_half_of_the_free_memory() {
        let cases = [(10, 190), (10, 210), (50, 30), (50, 50)];
        let bytes =
            cases.map(|(mib, connections)| receive_buffer_bytes(connections, &member(mib, 0)));
        assert_eq!(bytes, [None, Some(SMALL_BYTES), None, Some(SMALL_BYTES)]);
        assert_eq!(receive_buffer_bytes(65_536, &health::capacity::Memory::default()), None);
    }

    #[test]
    fn only_the_clients_unsent_bytes_are_expected_to_double() {
        let closes = |data_mib, socket_mib: u64, clients_mib: u64, unsent_mib: u64| {
            let mut memory = member(data_mib, 0);
            memory.measurement.used_bytes = (data_mib + socket_mib) << 20;
            memory.measurement.socket_bytes = socket_mib << 20;
            memory.traffic.connection_bytes = socket_mib << 20;
            excess_bytes(&attribute(memory, clients_mib << 20, unsent_mib << 20), false) > 0
        };
        assert!(closes(10, 30, 30, 15), "watchers that do not read");
        assert!(!closes(10, 36, 36, 0), "a burst of requests that wait for their turn");
        assert!(!closes(45, 10, 10, 0), "idle clients beside the sockets of peers");
    }

    #[test]
    fn a_socket_shows_what_waits_in_it_under_its_clients_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, peer) = listener.accept().unwrap();
        client.write_all(&[7; 1000]).unwrap();
        socket.peek(&mut [0]).unwrap();
        // The table can omit a socket while others come and go.
        assert!((0..100).any(|_| socket_queues().get(&peer) == Some(&(0, 1000))));
    }
}
