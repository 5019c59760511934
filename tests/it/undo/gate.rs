//! Kills `gryadkactl` at an exact point: when it is about to send certain bytes to a node.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::thread::spawn;

use crate::support::{Cluster, TIMEOUT};

/// The node gets neither the `marker` nor anything after it on that connection.
pub fn kill_before(cluster: &Cluster, mut command: Command, marker: &'static str) {
    let listener = TcpListener::bind((cluster.address.as_str(), 0)).unwrap();
    command.env("GRYADKA_ENDPOINTS", listener.local_addr().unwrap().to_string());
    let (host, (found, is_found)) = (cluster.host(0), channel());
    spawn(move || {
        for client in listener.incoming().flatten() {
            let node = TcpStream::connect(&host).unwrap();
            let (mut from, mut to) = (node.try_clone().unwrap(), client.try_clone().unwrap());
            spawn(move || std::io::copy(&mut from, &mut to));
            let found = found.clone();
            spawn(move || forward(client, node, marker.as_bytes(), &found));
        }
    });
    let mut tool = command.stdout(Stdio::null()).spawn().unwrap();
    let reached = is_found.recv_timeout(TIMEOUT);
    tool.kill().unwrap();
    tool.wait().unwrap();
    reached.expect("the tool sends the marker");
}

fn forward(mut client: TcpStream, mut node: TcpStream, marker: &[u8], found: &Sender<()>) {
    let (mut seen, mut buffer) = (Vec::<u8>::new(), [0; 4096]);
    while let Ok(count @ 1..) = client.read(&mut buffer) {
        seen.drain(..seen.len().saturating_sub(marker.len()));
        seen.extend(&buffer[..count]);
        if seen.windows(marker.len()).any(|it| it == marker) {
            let _ = found.send(());
            return;
        }
        if node.write_all(&buffer[..count]).is_err() {
            return;
        }
    }
}
