//! Defines the speed workloads (*rows*): which requests go to which nodes, and how many at a time.

use super::pipeline::Load;
use super::redis::{Command, Counters};
use super::requests::Grpc;
use super::sample::Server;
use crate::bench::table::CONNECTIONS;
use crate::bench::{Subject, Work};

#[derive(Debug)]
pub struct Row {
    pub name: &'static str,
    pub requests: Requests,
    pub nodes: Nodes,
    pub connections: usize,
    /// Requests in flight on each connection.
    pub depth: usize,
    /// Makes a gRPC row an open loop with random arrivals; `depth` is then only a limit.
    pub arrivals_per_second: Option<f64>,
}

#[derive(Clone, Copy, Debug)]
pub enum Requests {
    Grpc(Grpc),
    V2(Work),
    Redis(Command),
    /// Over one Redis connection, on a slow disk.
    Pipeline(Load),
}

#[derive(Clone, Copy, Debug)]
pub enum Nodes {
    /// The leader, or the first node if there is none.
    Leader,
    Followers,
    All,
}

const fn grpc(
    name: &'static str,
    call: Grpc,
    nodes: Nodes,
    connections: usize,
    depth: usize,
) -> Row {
    Row { connections, depth, ..unpipelined(name, Requests::Grpc(call), nodes) }
}

const fn unpipelined(name: &'static str, requests: Requests, nodes: Nodes) -> Row {
    Row { name, requests, nodes, connections: CONNECTIONS, depth: 1, arrivals_per_second: None }
}

const fn increments(name: &'static str, counters: Counters) -> Row {
    unpipelined(name, Requests::Redis(Command::Incr(counters)), Nodes::All)
}

const fn pipeline(name: &'static str, load: Load, depth: usize) -> Row {
    Row { connections: 1, depth, ..unpipelined(name, Requests::Pipeline(load), Nodes::Leader) }
}

pub const ROWS: &[Row] = &[
    grpc("put", Grpc::Put, Nodes::Leader, 8, 8),
    grpc("put-all-members", Grpc::Put, Nodes::All, 9, 7),
    grpc("put-1000-in-flight", Grpc::Put, Nodes::Leader, 50, 20),
    grpc("put-one-client", Grpc::Put, Nodes::Leader, 1, 1),
    grpc("put-one-client-follower", Grpc::Put, Nodes::Followers, 1, 1),
    Row {
        arrivals_per_second: Some(2000.0),
        ..grpc("put-random-arrivals", Grpc::Put, Nodes::All, 9, 100)
    },
    grpc("range", Grpc::Range, Nodes::Leader, 8, 8),
    grpc("range-all-members", Grpc::Range, Nodes::All, 9, 7),
    grpc("range-one-client", Grpc::Range, Nodes::Leader, 1, 1),
    grpc("kube-update", Grpc::UpdateObject, Nodes::All, 3, 21),
    grpc("kube-list-page", Grpc::ListPage, Nodes::All, 3, 2),
    unpipelined("v2-put", Requests::V2(Work::Put), Nodes::Leader),
    unpipelined("v2-get", Requests::V2(Work::Get), Nodes::Leader),
    unpipelined("redis-set", Requests::Redis(Command::Set), Nodes::Leader),
    unpipelined("redis-get", Requests::Redis(Command::Get), Nodes::Leader),
    increments("redis-incr", Counters::Shared),
    increments("redis-incr-own-keys", Counters::PerNode),
    increments("redis-incr-hot", Counters::One),
    pipeline("pipeline-incr", Load::Incr, 256),
    pipeline("pipeline-renewal", Load::Renewals, 100_000),
    pipeline("pipeline-one-incr", Load::Incr, 1),
    pipeline("pipeline-one-incr-expire", Load::IncrAndExpire, 1),
];

impl Row {
    /// The name that selects all rows of this row's API.
    pub(crate) fn group(&self) -> &'static str {
        match self.requests {
            Requests::Grpc(_) => "grpc",
            Requests::V2(_) => "v2",
            Requests::Redis(_) => "redis",
            Requests::Pipeline(_) => "pipeline",
        }
    }

    pub(crate) fn has_slow_disk(&self) -> bool {
        matches!(self.requests, Requests::Pipeline(_))
    }

    /// The server that ours are compared with.
    pub(crate) fn reference(&self) -> Server {
        match self.requests {
            Requests::Grpc(_) => Server::of(Subject::EtcdV3),
            Requests::V2(_) => Server::of(Subject::EtcdV2),
            Requests::Redis(_) | Requests::Pipeline(_) => Server::Redis,
        }
    }

    pub(crate) fn runs_on(&self, server: Server) -> bool {
        let is_ours = |subject: Subject| match self.requests {
            Requests::Grpc(_) => subject.now() == Subject::Raft,
            Requests::V2(_) => matches!(subject.now(), Subject::Raft | Subject::Caspaxos),
            Requests::Redis(_) | Requests::Pipeline(_) => subject.now() == Subject::Caspaxos,
        };
        server == self.reference() || matches!(server, Server::Cluster(it, _) if is_ours(it))
    }
}
