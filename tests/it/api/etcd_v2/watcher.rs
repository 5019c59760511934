//! A client of the v2 API that reads watch responses as they arrive.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::{Answer, Cluster, TIMEOUT, form_request, get};

/// Sends `METHOD KEY?QUERY` to the first node.
pub fn send(cluster: &Cluster, request: &str) -> Answer {
    let (method, target) = request.split_once(' ').expect("a method and a key");
    form_request(method, &format!("{}/v2/keys/{target}", cluster.url(0)), "")
}

/// The body of a request that must succeed.
pub fn done(cluster: &Cluster, request: &str) -> Value {
    let response = send(cluster, request);
    assert!(response.status < 300, "{request}: {}", response.text());
    response.json()
}

pub fn index(response: &Answer) -> u64 {
    response.header("X-Etcd-Index").expect("an index").parse().unwrap()
}

/// A metric of the first node.
pub fn metric(cluster: &Cluster, name: &str) -> usize {
    let metrics = get(&format!("{}/metrics", cluster.admin_url(0)));
    let value = metrics.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.expect("the metric exists").parse().unwrap()
}

/// A connection that yields the events of its current response.
pub struct Watcher(BufReader<TcpStream>);

impl Watcher {
    pub fn connect(host: &str) -> Self {
        let stream = TcpStream::connect(host).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Watcher(BufReader::new(stream))
    }

    /// Establishes a watch for `KEY?QUERY` on the first node.
    pub fn open(cluster: &Cluster, target: &str) -> Self {
        let mut watcher = Watcher::connect(&cluster.host(0));
        assert_eq!(watcher.request(target, "").status(), 200, "{target}");
        watcher
    }

    /// Requests a watch. Each header ends with CRLF.
    pub fn request(&mut self, target: &str, headers: &str) -> &mut Self {
        let head = format!("GET /v2/keys/{target}&wait=true HTTP/1.1\r\nHost: x\r\n{headers}\r\n");
        self.0.get_mut().write_all(head.as_bytes()).unwrap();
        self
    }

    /// Reads the headers of a response.
    pub fn status(&mut self) -> u16 {
        let status = self.line().split(' ').nth(1).expect("a status").parse().unwrap();
        while !self.line().is_empty() {}
        status
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        assert_ne!(self.0.read_line(&mut line).unwrap(), 0, "the response is truncated");
        line.trim_end().to_owned()
    }
}

impl Iterator for Watcher {
    type Item = Value;

    fn next(&mut self) -> Option<Value> {
        let mut event = Vec::new();
        while !event.ends_with(b"\n") {
            let length = u64::from_str_radix(&self.line(), 16).expect("a chunk");
            self.0.by_ref().take(length).read_to_end(&mut event).unwrap();
            assert_eq!(self.line(), "");
            if length == 0 {
                assert!(event.is_empty(), "the response ends inside an event");
                return None;
            }
        }
        Some(serde_json::from_slice(&event).unwrap())
    }
}
