//! Limits on connections, which act only while memory or sockets are short.

use std::io::Read;
use std::net::{SocketAddr, TcpStream};

use socket2::{Domain, Socket, Type};

use super::*;

/// Connects from 127.0.0.`source` with the segments of an Ethernet, and sends `request`.
fn open(address: &str, source: u8, request: &[u8]) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, source], 0)).into()).unwrap();
    socket.set_tcp_mss(1460).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.connect(&address.parse::<SocketAddr>().unwrap().into()).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.write_all(request).unwrap();
    stream
}

#[track_caller]
fn read_until(mut stream: &TcpStream, expected: &[u8]) {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(expected) {
        stream.read_exact(&mut byte).unwrap();
        read.extend(byte);
    }
}

#[test]
fn idle_redis_connections_stay_until_they_really_fill_the_memory() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    crate::support::deadlines::lengthen();
    let mut cluster = start(Protocol::Caspaxos, 1, AMPLE_KIB, None);
    let address = format!("{}:{REDIS_PORT}", cluster.host(0).rsplit_once(':').unwrap().0);
    let ping = |mut stream: &TcpStream| {
        stream.write_all(b"PING\r\n").unwrap();
        read_until(stream, b"+PONG\r\n");
    };
    let pool = Vec::from_iter((0..3000).map(|_| open(&address, 2, b"")).inspect(ping));
    // At 32 KiB each, the connections alone would exceed this limit.
    set_limit(&mut cluster, 0, 90 << 10);
    set_limit(&mut cluster, 0, 91 << 10);
    pool.iter().for_each(ping);

    wait_until("the heaviest client loses connections", || {
        let used_kib = process_status(&mut cluster, "RssAnon");
        write_meminfo(&mut cluster, 0, used_kib, AMPLE_KIB);
        cluster.log(0).contains("closing a connection of 127.0.0.2, because the memory")
    });
}

#[test]
fn the_kernel_buffers_little_of_a_request_only_if_many_could_fill_the_memory() {
    const REQUEST: &[u8] = b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n";
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let mut cluster = start(Protocol::Raft, 1, AMPLE_KIB, None);
    let host = cluster.host(0);
    let connect = |_| Some(open(&host, 2, REQUEST)).inspect(|it| read_until(it, b"}")).unwrap();
    let earlier = Vec::from_iter((0..300).map(connect));
    set_limit(&mut cluster, 0, 80 << 10);
    let (ample, short) = (earlier.last().unwrap(), &connect(0));
    let buffer_bytes = |client: &TcpStream| {
        let peer = client.local_addr().unwrap().to_string();
        let mut ss = Command::new(crate::support::require("ss"));
        let shown = ss.args(["-tmnH", "src", &host, "dst", &peer]).output();
        let shown = String::from_utf8(shown.unwrap().stdout).unwrap();
        let size = shown.split(',').find_map(|field| field.strip_prefix("rb"));
        size.expect("ss shows the socket").parse::<u32>().unwrap()
    };
    assert_eq!(buffer_bytes(short), 32 << 10);
    assert!(buffer_bytes(ample) > 64 << 10);

    let mut upload = short;
    let head = "PUT /large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n";
    upload.write_all(&[head.as_bytes(), &vec![b'v'; 1_000_000]].concat()).unwrap();
    read_until(upload, b"HTTP/1.1 204");
}

#[test]
fn connections_that_ignore_their_rejection_keep_no_other_client_out() {
    // A health check whose response gets no window, so that its connection stays busy.
    const CALL: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\x06\x04\0\0\0\0\0\0\x04\0\0\0\0\
        \0\0\x35\x01\x04\0\0\0\x01\x04\x1c/grpc.health.v1.Health/Check\x01\x01a\x83\x86\
        \x5f\x10application/grpc\0\0\x05\0\x01\0\0\0\x01\0\0\0\0\0";
    const HEADERS: &[u8] = b"\x01\x04\0\0\0\x01";
    // Room for 96 connections, and for 10 more sockets.
    let limited = || {
        let mut node = Command::new("sh");
        node.args(["-c", "ulimit -n 448 && exec \"$0\" \"$@\""]).arg(program("gryadka"));
        node
    };
    let address = own_address();
    let file = file_at(&address, Protocol::Raft, 1);
    let cluster = Cluster::with_command(Protocol::Raft, &file, address, limited).started();
    let call = |source| open(&cluster.host(0), source, CALL);
    let busy = Vec::from_iter((0..96).map(|_| call(2)).inspect(|it| read_until(it, HEADERS)));
    let rejected = Vec::from_iter((0..200).map(|_| call(2)));
    read_until(&call(3), HEADERS);
    drop((busy, rejected));
}
