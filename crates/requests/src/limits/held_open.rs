//! The memory of what clients hold open: connections with their socket buffers, watch streams, and
//! calls that wait for a lock.
//!
//! As the memory fills, the client that holds the most can open no more streams. If the member
//! is about to become full all the same, that client loses its heaviest connections.

use std::collections::{BinaryHeap, HashMap};
use std::net::{IpAddr, SocketAddr};

use util::lock;

use crate::limits::clients::Holder;
use crate::limits::memory::calls::MIN_CALLS;
use crate::limits::memory::meter::MAX_INTERVAL;
use crate::node::context::{Context, MAX_STREAMS};

/// The memory of an idle connection's buffers, including its first stream.
pub const CONNECTION_BYTES: u64 = 32 << 10;
/// The memory of each further watch stream or lock waiter.
const WAITER_BYTES: u64 = 11 << 10;

fn held_bytes(connections: usize, waiters: usize, socket_bytes: u64) -> u64 {
    let further_waiters = waiters.saturating_sub(connections) as u64;
    connections as u64 * CONNECTION_BYTES + further_waiters * WAITER_BYTES + socket_bytes
}

impl Context {
    /// The memory of all connections, watch streams and lock waiters, including `socket_bytes`.
    pub(super) fn open_bytes(&self, socket_bytes: u64) -> u64 {
        held_bytes(self.clients.connection_count(), self.waiters.used(), socket_bytes)
    }

    /// Fits the limit on waiters to the free memory, and closes connections that exceed it.
    pub(super) fn limit_open(&self, memory: &room::Memory) {
        let waiters = self.waiters.used() as u64 + memory.openable_bytes() / WAITER_BYTES;
        self.waiters.set_capacity(waiters.clamp(MIN_CALLS, MAX_STREAMS as u64) as usize);

        let least_bytes = MIN_CALLS * WAITER_BYTES;
        let closable_bytes = memory.traffic.connection_bytes.saturating_sub(least_bytes);
        let excess_bytes = memory.excess_open_bytes().min(closable_bytes);
        if excess_bytes == 0 {
            return;
        }
        // The measurement includes closed connections until the allocator has returned their memory.
        let (now, heap_bytes) = (self.environment.now(), self.open_bytes(0));
        let mut closing = lock(&self.closing);
        closing.take_if(|(began, _)| now >= *began + MAX_INTERVAL);
        let (_, earlier_heap_bytes) = *closing.get_or_insert((now, heap_bytes));
        let freed_bytes = earlier_heap_bytes.saturating_sub(heap_bytes);
        if excess_bytes > freed_bytes {
            self.close_heaviest(excess_bytes - freed_bytes, memory.measurement.socket_bytes > 0);
        }
    }

    fn close_heaviest(&self, mut excess_bytes: u64, counts_sockets: bool) {
        let queues = if counts_sockets { socket_queues() } else { HashMap::new() };
        let mut open = Vec::new();
        for session in self.clients.sessions() {
            let holder = Holder { client: session.client(), connection: session.id };
            let socket_bytes = queues.get(&session.peer).copied().unwrap_or(0);
            // The excess counts socket buffers twice too.
            let bytes = held_bytes(1, self.waiters.held_on(holder), 2 * socket_bytes);
            match session.has_ended() {
                true => excess_bytes = excess_bytes.saturating_sub(bytes),
                false => open.push((holder, bytes)),
            }
        }
        for connection in heaviest(open, excess_bytes) {
            let why = "the memory is nearly full, and its client holds the most open";
            self.clients.end_connection(connection, why);
        }
    }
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

/// The bytes that wait in each TCP socket, by its remote address. See proc_net(5).
fn socket_queues() -> HashMap<SocketAddr, u64> {
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"].map(std::fs::read_to_string);
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(socket_queue).collect()
}

fn socket_queue(line: &str) -> Option<(SocketAddr, u64)> {
    let mut fields = line.split_whitespace();
    let (address, port) = fields.nth(2)?.split_once(':')?;
    let (unsent, unread) = fields.nth(1)?.split_once(':')?;
    let hex = |digits| u32::from_str_radix(digits, 16).ok();
    // An address is printed as words in the machine's byte order.
    let mut octets = Vec::new();
    for start in (0..address.len()).step_by(8) {
        octets.extend(hex(address.get(start..start + 8)?)?.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(octets) {
        Ok(octets) => IpAddr::from(octets),
        Err(octets) => IpAddr::from(<[u8; 16]>::try_from(octets).ok()?).to_canonical(),
    };
    Some(((address, hex(port)? as u16).into(), u64::from(hex(unsent)?) + u64::from(hex(unread)?)))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_client_that_holds_the_most_loses_its_heaviest_connections_and_no_more() {
        let open = [(1, 1, 30), (1, 2, 50), (1, 3, 30), (2, 4, 70), (3, 5, 10)];
        let open = open.map(|(client, connection, bytes)| (Holder { client, connection }, bytes));
        let chosen = [0, 50, 51, 121, 999].map(|excess| heaviest(open.into(), excess));
        assert_eq!(chosen, [&[][..], &[2], &[2, 4], &[2, 4, 3], &[2, 4, 3, 1, 5]]);
    }

    #[test]
    fn a_socket_shows_what_waits_in_it_under_its_clients_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, peer) = listener.accept().unwrap();
        client.write_all(&[7; 1000]).unwrap();
        socket.peek(&mut [0]).unwrap();
        // The table can omit a socket while others come and go.
        assert!((0..100).any(|_| socket_queues().get(&peer) == Some(&1000)));

        let word = |octets| format!("{:08X}", u32::from_ne_bytes(octets));
        let mapped = [[0; 4], [0; 4], [0, 0, 255, 255], [10, 0, 0, 1]].map(word).concat();
        let line = format!("  4: {mapped}:094B {mapped}:C000 01 00000100:00000002 00:00000000");
        assert_eq!(socket_queue(&line), Some((([10, 0, 0, 1], 0xC000).into(), 258)));
    }
}
