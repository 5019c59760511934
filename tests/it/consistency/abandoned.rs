//! A release whose client has given up must not free the lock of the next holder.
//!
//! The clients here close only their sending side. To a node that is the same as closing the
//! connection, and the tests can still read its verdict.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::api::redis::{listener, prepare};
use crate::support::{Cluster, Protocol, TIMEOUT, form_request, freeze, get, wait_until};

const LOCK: &str = "/v2/keys/redis/lock";
const REDIS_RELEASE: &str = "DEL lock\r\n";
const HTTP_RELEASE: &str = "DELETE /v2/keys/redis/lock HTTP/1.1\r\nHost: localhost\r\n\r\n";
/// Longer than a closed connection keeps its request alive. A test can only be slower than this.
const GRACE: Duration = Duration::from_millis(400);

/// A connection that the node has served, as in a pool.
fn pooled(address: &str, release: &str) -> BufReader<TcpStream> {
    let (request, end) = match release {
        REDIS_RELEASE => ("ECHO ok\r\n", "ok"),
        _ => ("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", "ok"),
    };
    let mut stream = BufReader::new(TcpStream::connect(address).unwrap());
    stream.get_ref().set_read_timeout(Some(TIMEOUT)).unwrap();
    send(&stream, request);
    assert!(stream.by_ref().lines().any(|line| line.unwrap() == end));
    stream
}

fn send(stream: &BufReader<TcpStream>, request: &str) {
    stream.get_ref().write_all(request.as_bytes()).unwrap();
}

fn leave(stream: &BufReader<TcpStream>) {
    stream.get_ref().shutdown(Shutdown::Write).unwrap();
}

fn assert_rejected(stream: BufReader<TcpStream>) {
    let reply = stream.lines().next().unwrap().unwrap();
    assert!(["-TRYAGAIN", "HTTP/1.1 50"].iter().any(|it| reply.starts_with(it)), "{reply}");
}

fn acquire(cluster: &Cluster, node: usize, form: &str) {
    let url = format!("{}{LOCK}?prevExist=false", cluster.url(node));
    wait_until("the lock is taken", || form_request("PUT", &url, form).status == 201);
}

fn holder(cluster: &Cluster) -> serde_json::Value {
    let read = || get(&format!("{}{LOCK}?quorum=true", cluster.url(0)));
    wait_until("the lock can be read", || read().status < 500);
    read().json()["node"]["value"].take()
}

#[test]
fn releases_that_waited_at_a_frozen_node_are_rejected() {
    let mut cluster = prepare(3, &[], |_, _| {}).started();
    let (redis, http) = (listener(&cluster, 0), cluster.host(0));
    let gone =
        [(&redis, REDIS_RELEASE), (&http, HTTP_RELEASE)].map(|(at, it)| (pooled(at, it), it));
    let staying = pooled(&redis, REDIS_RELEASE);
    freeze(cluster.node(0));
    for (stream, release) in &gone {
        send(stream, release);
        leave(stream);
    }
    send(&staying, REDIS_RELEASE);
    acquire(&cluster, 1, "value=a&ttl=2");
    acquire(&cluster, 1, "value=b");

    cluster.node(0).signal("CONT");
    gone.into_iter().for_each(|(stream, _)| assert_rejected(stream));
    assert_rejected(staying);
    assert_eq!(holder(&cluster), "b");
}

/// `node` must not be able to send a value without its peers, so it has not written the key.
fn releases_end_with_their_clients(mut cluster: Cluster, node: usize, clients: &[(String, &str)]) {
    let others = [(node + 1) % 3, (node + 2) % 3];
    acquire(&cluster, others[0], "value=a");
    let streams = Vec::from_iter(clients.iter().map(|(at, release)| pooled(at, release)));
    others.into_iter().for_each(|other| freeze(cluster.node(other)));
    streams.iter().zip(clients).for_each(|(stream, (_, release))| send(stream, release));
    std::thread::sleep(GRACE);
    streams.iter().for_each(leave);
    std::thread::sleep(GRACE);

    others.into_iter().for_each(|other| cluster.node(other).signal("CONT"));
    streams.into_iter().for_each(assert_rejected);
    assert_eq!(holder(&cluster), "a");
}

#[test]
fn a_replica_without_a_leader_stops_trying_when_the_client_leaves() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    acquire(&cluster, 0, "value=a");
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    wait_until("nobody leads", || cluster.ask(0, "/raft").is_some_and(|it| it["leader"].is_null()));
    let gone = pooled(&cluster.host(0), HTTP_RELEASE);
    send(&gone, HTTP_RELEASE);
    std::thread::sleep(GRACE);
    leave(&gone);
    assert_rejected(gone);
    cluster.launch(1);
    assert_eq!(holder(&cluster), "a");
}

#[test]
fn a_release_behind_other_commands_ends_with_its_client() {
    let mut cluster = prepare(3, &[], |_, _| {}).started();
    acquire(&cluster, 1, "value=a");
    let pipelines = ["GET lock\r\nDEL lock\r\n", "WATCH lock\r\nMULTI\r\nDEL lock\r\nEXEC\r\n"];
    let streams = pipelines.map(|_| pooled(&listener(&cluster, 0), REDIS_RELEASE));
    [1, 2].into_iter().for_each(|other| freeze(cluster.node(other)));
    for (stream, pipeline) in streams.iter().zip(pipelines) {
        send(stream, pipeline);
        leave(stream);
    }
    std::thread::sleep(GRACE);

    [1, 2].into_iter().for_each(|other| cluster.node(other).signal("CONT"));
    for stream in streams {
        let last = stream.lines().last().unwrap().unwrap();
        assert!(last.starts_with('-'), "{last}");
    }
    assert_eq!(holder(&cluster), "a");
}

#[test]
fn a_proposer_without_a_quorum_stops_trying_when_the_client_leaves() {
    let cluster = prepare(3, &[], |_, _| {}).started();
    let clients = [(listener(&cluster, 0), REDIS_RELEASE), (cluster.host(0), HTTP_RELEASE)];
    releases_end_with_their_clients(cluster, 0, &clients);
}
