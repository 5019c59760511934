//! **gryadka**: a replicated key-value server built from actix actors.
//!
//! A node is one process, and its deployment file says which actors it runs. Start reading at
//! [`node`], which assembles them; `docs/internals/architecture.md` follows a request through the
//! code.
//!
//! The table lists the layers from the lowest to the highest. A module may import only from the
//! rows above its own. `perseus` and the rows from `kv` to `requests` are separate crates.
//!
//! | module | responsibility | independent of |
//! |---|---|---|
//! | [`kv`] | key-value commands, records and `apply` | replication |
//! | [`tree`] | etcd v2's directories, TTLs and expiry | storage, clocks |
//! | [`mvcc`] | etcd v3's revisions, transactions, leases and watches | storage, clocks |
//! | [`resp`] | the Redis protocol, commands and scripts | replication, sockets |
//! | [`etcd_files`] | etcd's data directories and snapshots | gryadka's store |
//! | [`identity`] | cluster IDs, and the generations that reveal a stale store | the network |
//! | [`caspaxos`] | the CASPaxos proposer and acceptor | clocks, sockets, disks |
//! | [`files`] | locking and replacing an operator's files | file contents |
//! | [`config`] | parsing and validating cluster and deployment files | actors |
//! | [`etcd_bootstrap`] | how the members of `gryadka-etcd` agree on a new cluster | clocks, sockets, disks |
//! | `resolver` | host names and the addresses that worked | what a connection carries |
//! | [`tls`] | certificates and the identities in them | authorization |
//! | [`client`] | the client library | the server's implementation |
//! | [`linearizability`] | client histories and the linearizability checker | the system under test |
//! | [`charts`] | drawing charts | the meaning of the data |
//! | [`load`] | workloads and the load generator | starting clusters |
//! | [`disk`] | a node's ordered maps on disk, their encoding, snapshot streams | consensus protocols |
//! | [`store`] | acceptor storage: embedded, in Redis or in memory | its callers |
//! | [`raft`] | the Raft replica: log, state machine and request handling | sockets, actors |
//! | [`chaos`] | fault injection: dropping and delaying messages | message contents |
//! | [`backup`] | the backup format and its checksums | the source of the keys |
//! | [`ctl`] | the operator commands of `gryadkactl` | the server's implementation |
//! | [`requests`] | admission, fair limits, and the logic of v2, v3 and Redis requests | sockets |
//! | [`rpc`] | batched calls between nodes, and their delivery status | what the calls do |
//! | `output` | writing logs without blocking | what the lines say |
//! | [`actors`] | the actors and their threads | HTTP |
//! | `operations` | operators' commands and background tasks | HTTP |
//! | `serving` | the connections, credentials and metrics of all APIs | routes and commands |
//! | [`grpc`] | the etcd v3 API: transports, permissions and handlers | storage |
//! | [`redis`] | Redis connections, authentication and Sentinel discovery | command semantics |
//! | [`http`] | the HTTP APIs, one file each, and the admin and peer routes | consensus internals |
//! | [`node`] | starting a node from its deployment file | the fault laboratory |
//! | [`perseus`] | request suites, the fault laboratory, benchmarks, process control | a node's internals |
//! | [`demo`] | three local nodes under load | |
//! | [`process`] | arguments, logging, signals and exit codes for all binaries | what a node does |
//!
//! `tests/contract/layers.rs` checks imports against this table. Nine more crates lie below all
//! of it. Two of them make a member's decisions, without I/O:
//!
//! - `crates/health/src/capacity` decides whether a command fits the memory, disk and quota (`admission.rs`), and
//!   how much history the compaction mode `fit` keeps (`history.rs`). [`requests`] supplies the
//!   measurements (`crates/service/src/limits/measurement.rs`), and compacts the history (`crates/service/src/v3/compaction/fit.rs`).
//! - `crates/health` decides whether a member is serving (`facts.rs`). `src/frontend/health.rs` uses
//!   its verdict for all probes and reports.
//!
//! The others are `crates/storage/src/engine` (the storage engine), `crates/kv/src/packed` (compact indexes),
//! `crates/os/src/system.rs` (all unsafe code), `crates/os/src/address.rs` (server addresses), `crates/health/src/status`
//! (a node's status), `crates/etcd-proto` (etcd v3's messages) and `crates/os` (helpers for
//! mutexes, logs and tasks). `crates/migrate` is a separate tool.

pub use operations::Location;

pub mod actors;
pub mod demo;
mod frontend;
pub mod grpc;
pub mod http;
mod log_output;
pub mod node;
pub mod operations;
pub mod process;
pub mod recovery;
pub mod redis;
