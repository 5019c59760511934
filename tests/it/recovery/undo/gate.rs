//! Disturbs `gryadkactl` at an exact point: when it is about to send certain bytes to a node.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::channel;
use std::thread::spawn;

use crate::support::{Cluster, TIMEOUT};

/// The node gets neither the `marker` nor anything after it on that connection.
pub fn kill_before(cluster: &Cluster, mut command: Command, marker: &'static str) {
    let (found, is_found) = channel();
    relay(cluster, &mut command, marker, move |_| {
        let _ = found.send(());
        true
    });
    let mut tool = command.stdout(Stdio::null()).spawn().unwrap();
    let reached = is_found.recv_timeout(TIMEOUT);
    tool.kill().unwrap();
    tool.wait().unwrap();
    reached.expect("the tool sends the marker");
}

/// Runs the command, and responds with 503 to one of its HTTP requests with this `marker`, counted
/// from 0. Returns whether it has sent that request.
pub fn fail_one(cluster: &Cluster, mut command: Command, marker: &'static str, nth: usize) -> bool {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    relay(cluster, &mut command, marker, move |client| {
        // Nothing more is relayed on this connection, so a further request would wait for its timeout.
        let response =
            b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        counted.fetch_add(1, Relaxed) == nth && client.write_all(response).is_ok()
    });
    command.output().unwrap();
    count.load(Relaxed) > nth
}

/// Passes the command's connections on to the node. At each marker, `stops` says whether that ends.
pub fn relay(
    cluster: &Cluster,
    command: &mut Command,
    marker: &'static str,
    stops: impl Fn(&mut TcpStream) -> bool + Clone + Send + 'static,
) {
    let listener = TcpListener::bind((cluster.address.as_str(), 0)).unwrap();
    command.env("GRYADKA_ENDPOINTS", listener.local_addr().unwrap().to_string());
    let host = cluster.host(0);
    spawn(move || {
        for client in listener.incoming().flatten() {
            let node = TcpStream::connect(&host).unwrap();
            let (mut from, mut to) = (node.try_clone().unwrap(), client.try_clone().unwrap());
            spawn(move || std::io::copy(&mut from, &mut to));
            let stops = stops.clone();
            spawn(move || forward(client, node, marker.as_bytes(), stops));
        }
    });
}

fn forward(
    mut client: TcpStream,
    mut node: TcpStream,
    marker: &[u8],
    stops: impl Fn(&mut TcpStream) -> bool,
) {
    let (mut seen, mut buffer) = (Vec::<u8>::new(), [0; 4096]);
    while let Ok(count @ 1..) = client.read(&mut buffer) {
        seen.drain(..seen.len().saturating_sub(marker.len() - 1));
        seen.extend(&buffer[..count]);
        let is_found = seen.windows(marker.len()).any(|it| it == marker);
        if is_found && stops(&mut client) || node.write_all(&buffer[..count]).is_err() {
            return;
        }
    }
}
