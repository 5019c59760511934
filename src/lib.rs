//! **gryadka**: a replicated key-value server made of actors.
//!
//! A node is one process; its deployment file says which actors it runs. The
//! layers, from the bottom up (a module imports only from those before it in
//! this list; `perseus` and those up to `ctl` are crates of their own):
//!
//! | module | what it knows | what it must not know |
//! |---|---|---|
//! | [`kv`] | commands, records, `apply` | how a record is replicated |
//! | [`tree`] | etcd v2's directories, TTLs and expiry | how nodes are stored, clocks |
//! | [`mvcc`] | etcd v3's revisions, transactions, leases and watches | how rows are stored, clocks |
//! | [`resp`] | Redis's protocol, commands and scripts | how a key is replicated, sockets |
//! | [`etcd_files`] | etcd's data directories and snapshots | our own store |
//! | [`identity`] | which cluster this is, which store is an old copy | how the others are asked |
//! | [`caspaxos`] | ballots, the acceptor step, the proposer | clocks, sockets, disks |
//! | [`files`] | how an operator's file is locked and replaced | its contents |
//! | [`config`] | cluster and deployment files, their validation | what the actors do |
//! | [`etcd_bootstrap`] | how the members of `gryadka-etcd` agree on a new cluster | clocks, sockets, disks |
//! | [`tls`] | certificates, and whose they are | what their owners may do |
//! | [`client`] | how a client speaks to a node | how a node answers |
//! | [`linearizability`] | histories of clients, and their verdict | who answered |
//! | [`charts`] | how charts are drawn | what they show |
//! | [`load`] | workloads and their clients | how clusters are started |
//! | [`disk`] | the node's ordered maps, their codec, snapshot files | protocols |
//! | [`store`] | acceptors on the node's disk, on Redis, in memory | who asks |
//! | [`raft`] | replicas: the log, the state machine, who answers what | sockets, actors |
//! | [`chaos`] | what becomes of messages where the operator wants them lost | what they say |
//! | [`backup`] | the lines of a backup, and how damage shows in them | where the keys come from |
//! | [`ctl`] | how operators change the acceptors, step by step | who serves |
//! | [`rpc`] | how calls travel between nodes, and what their senders learn | what comes of them |
//! | [`actors`] | who runs what on which thread | HTTP |
//! | [`http`] | one file per API: parse, send one message, answer; each protocol's admin and peer routes | how a protocol reaches agreement |
//! | [`grpc`] | the etcd v3 API: its transports, permissions and handlers | how keys are stored |
//! | [`redis`] | Redis clients' connections, logins and Sentinel discovery | what commands do |
//! | [`node`] | the composition root: a deployment file in, a running node out | the laboratory |
//! | [`perseus`] | suites, the laboratory, benchmarks, processes | what a node is made of |
//! | [`demo`] | three local nodes under load | |
//! | [`process`] | what the programs share: arguments, the log, signals, exit codes | what a node does |
//!
//! `tests/contract/layers.rs` checks imports against this table. Three more crates lie below
//! all of it: `crates/log` (the storage engine), `crates/address` (server addresses) and
//! `crates/etcd-proto` (etcd v3's messages). `crates/migrate` is a separate tool.
//!
//! Deprecated names of earlier releases are all defined in `src/aliases.rs`.

pub use ::{backup, chaos, config, ctl, identity, linearizability, tls};
pub use ::identity::generation;
pub use aliases::{bench, caspaxos, client, control, kv, perseus, raft, store, transport};

pub mod actors;
mod aliases;
pub mod demo;
pub mod grpc;
pub mod http;
pub mod node;
pub mod process;
pub mod redis;
pub mod rpc;
