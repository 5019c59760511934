//! A gRPC load generator for benchmarks of etcd's v3 API. It only copies prepared frames and counts
//! the bytes of responses.
//!
//! A complete client takes about as much CPU per call as the server, and would cap the rates
//! on a small machine. This one decodes neither headers nor messages: a call has succeeded if
//! it returned a message of the expected size, because a failed unary call returns none.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use futures::future::try_join_all;
use rand::seq::IndexedRandom;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::arrivals::{self, Arrivals};
use crate::bench::error::Result;
use crate::bench::meter::Outcome;
use crate::bench::testbed::PROGRESS_TIMEOUT;

// Frame types and flags, from RFC 9113, section 6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_HEADER_BYTES: usize = 9;
const SETTINGS_INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];
const DEFAULT_WINDOW_BYTES: usize = 65_535;

const RECEIVE_WINDOW_BYTES: u32 = 1 << 30;
const READ_BYTES: usize = 256 << 10;

/// A unary call of the KV service, whose request fits one frame.
pub struct Call {
    headers: Vec<u8>,
    body: Vec<u8>,
    /// The response sizes that count as a success.
    response_bytes: Range<usize>,
}

impl Call {
    pub fn new(method: &str, request: &impl prost::Message, response_bytes: Range<usize>) -> Call {
        // POST and http from HPACK's static table, then literals that are not indexed.
        let mut headers = vec![0x83, 0x86];
        for (name, value) in [
            (":path", &*format!("/etcdserverpb.KV/{method}")),
            (":authority", "localhost"),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
        ] {
            headers.push(0);
            for text in [name, value] {
                headers.push(text.len() as u8);
                headers.extend(text.as_bytes());
            }
        }
        let message = request.encode_to_vec();
        // gRPC's framing: a zero for "not compressed", and then the length.
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        Call { headers, body, response_bytes }
    }
}

/// When no more calls are started.
#[derive(Clone, Copy)]
pub enum Until {
    /// The calls are repeated in turn for this long.
    Elapsed(Duration),
    /// Each call is made once, and again if it fails.
    AllSucceeded,
}

/// The progress of a load, shared by all connections.
struct Schedule<'a> {
    calls: &'a [Call],
    until: Until,
    began: Instant,
    started: usize,
    retries: Vec<&'a Call>,
    latencies: Vec<Duration>,
    failed: u64,
}

impl<'a> Schedule<'a> {
    fn new(calls: &'a [Call], until: Until) -> Self {
        let (began, retries, latencies) = (Instant::now(), Vec::new(), Vec::new());
        Schedule { calls, until, began, started: 0, retries, latencies, failed: 0 }
    }

    fn next(&mut self, now: Instant) -> Option<&'a Call> {
        let goes_on = match self.until {
            Until::Elapsed(duration) => now < self.began + duration,
            Until::AllSucceeded => self.started < self.calls.len(),
        };
        if !goes_on {
            return self.retries.pop();
        }
        self.started += 1;
        Some(&self.calls[(self.started - 1) % self.calls.len()])
    }

    fn finish(&mut self, stream: &Stream<'a>, is_reset: bool, now: Instant) {
        if !is_reset && stream.call.response_bytes.contains(&stream.received_bytes) {
            return self.latencies.push(now - stream.sent);
        }
        self.failed += 1;
        if matches!(self.until, Until::AllSucceeded) {
            self.retries.push(stream.call);
        }
    }
}

/// Keeps `depth` calls in flight on each connection. Connections go to `urls` in turn.
///
/// With `arrivals` per second, it instead starts a call at each arrival, and measures its latency
/// from the scheduled time. That includes any wait for one of the connection's `depth` streams.
pub async fn drive(
    urls: &[String],
    (connections, depth): (usize, usize),
    arrivals: Option<f64>,
    calls: &[Call],
    until: Until,
) -> Result<Outcome> {
    let planned = if let Until::Elapsed(duration) = until { duration } else { Duration::ZERO };
    let mut arrivals = arrivals.map_or(Vec::new(), |it| arrivals::start(it, planned, connections));
    let schedule = RefCell::new(Schedule::new(calls, until));
    let all =
        urls.iter().cycle().take(connections).map(|it| run(it, arrivals.pop(), depth, &schedule));
    tokio::time::timeout(planned + PROGRESS_TIMEOUT, try_join_all(all)).await??;
    let Schedule { began, latencies, failed, .. } = schedule.into_inner();
    Ok(Outcome::new(latencies, failed, began.elapsed()))
}

async fn run(
    url: &str,
    mut arrivals: Option<Arrivals>,
    depth: usize,
    schedule: &RefCell<Schedule<'_>>,
) -> io::Result<()> {
    let mut socket = TcpStream::connect(url.trim_start_matches("http://")).await?;
    socket.set_nodelay(true)?;
    let (mut connection, mut input) = (Connection::new(), BytesMut::with_capacity(2 * READ_BYTES));
    let (calls, is_closed_loop) = (schedule.borrow().calls, arrivals.is_none());
    loop {
        connection.receive(&mut input, &mut schedule.borrow_mut());
        if is_closed_loop {
            connection.start_calls(depth, &mut schedule.borrow_mut());
        }
        if connection.streams.is_empty() && connection.blocked.is_none() && arrivals.is_none() {
            return Ok(());
        }
        socket.write_all(&connection.output).await?;
        connection.output.clear();
        input.reserve(READ_BYTES);
        let call = calls.choose(&mut rand::rng()).expect("a workload has calls");
        let has_room =
            connection.streams.len() < depth && call.body.len() <= connection.send_window;
        let is_waiting = has_room && arrivals.is_some();
        tokio::select! {
            arrival = async { arrivals.as_mut()?.recv().await }, if is_waiting => match arrival {
                Some(due) => connection.start(call, due),
                None => arrivals = None,
            },
            read = socket.read_buf(&mut input) => if read? == 0 {
                return Err(io::Error::other(format!("{url} closed a connection")));
            },
        }
    }
}

struct Stream<'a> {
    call: &'a Call,
    sent: Instant,
    received_bytes: usize,
}

/// The state of a connection, without its socket.
struct Connection<'a> {
    output: Vec<u8>,
    streams: HashMap<u32, Stream<'a>>,
    next_stream: u32,
    send_window: usize,
    /// The next call, if it waits for the send window.
    blocked: Option<&'a Call>,
    /// The bytes of `DATA` frames received since this client last sent a window update.
    consumed_bytes: u32,
}

impl<'a> Connection<'a> {
    fn new() -> Self {
        let mut connection = Connection {
            output: b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".into(),
            streams: HashMap::new(),
            next_stream: 1,
            send_window: DEFAULT_WINDOW_BYTES,
            blocked: None,
            consumed_bytes: 0,
        };
        let window = RECEIVE_WINDOW_BYTES.to_be_bytes();
        connection.send(SETTINGS, 0, 0, &[&SETTINGS_INITIAL_WINDOW_SIZE[..], &window].concat());
        connection.send(WINDOW_UPDATE, 0, 0, &window);
        connection
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.output.extend_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
        self.output.extend_from_slice(&[kind, flags]);
        self.output.extend_from_slice(&stream.to_be_bytes());
        self.output.extend_from_slice(payload);
    }

    fn start_calls(&mut self, depth: usize, schedule: &mut Schedule<'a>) {
        let now = Instant::now();
        while self.streams.len() < depth {
            let Some(call) = self.blocked.take().or_else(|| schedule.next(now)) else { return };
            if call.body.len() > self.send_window {
                self.blocked = Some(call);
                return;
            }
            self.start(call, now);
        }
    }

    /// Queues a call's frames. The call must fit the send window. Its latency counts from `sent`.
    fn start(&mut self, call: &'a Call, sent: Instant) {
        self.send_window -= call.body.len();
        self.send(HEADERS, END_HEADERS, self.next_stream, &call.headers);
        self.send(DATA, END_STREAM, self.next_stream, &call.body);
        self.streams.insert(self.next_stream, Stream { call, sent, received_bytes: 0 });
        // The streams that a client opens have odd IDs.
        self.next_stream += 2;
    }

    /// Consumes all complete frames.
    fn receive(&mut self, input: &mut BytesMut, schedule: &mut Schedule<'a>) {
        let now = Instant::now();
        while let Some(mut header) = input.get(..FRAME_HEADER_BYTES) {
            let length = header.get_uint(3) as usize;
            let (kind, flags, id) = (header.get_u8(), header.get_u8(), header.get_u32());
            let Some(mut payload) = input[FRAME_HEADER_BYTES..].get(..length) else { break };
            match kind {
                DATA => {
                    self.consumed_bytes += length as u32;
                    self.streams.entry(id).and_modify(|stream| stream.received_bytes += length);
                }
                HEADERS | RST_STREAM if kind == RST_STREAM || flags & END_STREAM != 0 => {
                    if let Some(stream) = self.streams.remove(&id) {
                        schedule.finish(&stream, kind == RST_STREAM, now);
                    }
                }
                SETTINGS if flags & ACK == 0 => self.send(SETTINGS, ACK, 0, &[]),
                PING if flags & ACK == 0 => self.send(PING, ACK, 0, payload),
                WINDOW_UPDATE if id == 0 => self.send_window += payload.get_u32() as usize,
                _ => {}
            }
            input.advance(FRAME_HEADER_BYTES + length);
        }
        if self.consumed_bytes > RECEIVE_WINDOW_BYTES / 64 {
            let consumed = std::mem::take(&mut self.consumed_bytes);
            self.send(WINDOW_UPDATE, 0, 0, &consumed.to_be_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_response_of_the_expected_size_is_a_success() {
        let calls = [Call::new("Range", &(), 100..200)];
        let mut schedule = Schedule::new(&calls, Until::Elapsed(Duration::from_secs(1 << 20)));
        let (mut client, mut server) = (Connection::new(), Connection::new());
        client.start_calls(5, &mut schedule);
        server.output.clear();
        // Right, too short, reset, an error status without a message, and still open.
        for (stream, bytes) in [(1, 60), (1, 60), (3, 10), (5, 120), (9, 120)] {
            server.send(DATA, 0, stream, &vec![0; bytes]);
        }
        server.send(RST_STREAM, 0, 5, &[0; 4]);
        for stream in [1, 3, 7] {
            server.send(HEADERS, END_HEADERS | END_STREAM, stream, b"trailers");
        }
        let mut input = BytesMut::new();
        for byte in server.output {
            input.extend_from_slice(&[byte]);
            client.receive(&mut input, &mut schedule);
        }
        assert_eq!((schedule.latencies.len(), schedule.failed, client.streams.len()), (1, 3, 1));
    }
}
