//! Parses and validates cluster files and deployment files. Read `deployment.rs` first.
//!
//! There are two kinds of file, both JSON:
//!
//! - A **deployment file** describes one node: its listeners, peers and actors ([`Deployment`]). A
//!   node needs nothing else. The flat proposer file of Gryadka JS is read as one too.
//! - A **cluster file** describes a whole cluster: nodes, acceptors, proposers, replicas, loads
//!   ([`Cluster`]). `gryadkactl deploy` turns it into deployment files, and into a `redis.conf` for
//!   each acceptor that lives in Redis ([`write_deployment`]).
//!
//! A file is checked in three passes, and each error ([`ConfigError`]) names
//! the file, the path inside it, the value and the remedy:
//!
//! 1. *shape*: it is JSON, not too large, and no object has a key twice;
//! 2. *fields*: each field has its type, and leaves such as addresses and
//!    names are well formed; no field is unknown;
//! 3. *consistency*: quorums intersect, names resolve, and no address is used twice. The rules of
//!    one node are in `check.rs` and `check_raft.rs`; a cluster is expanded into its nodes, which
//!    obey the same rules, in `expand.rs` and `replicas.rs`.
//!
//! So a loaded [`Deployment`] or [`Cluster`] has passed all three. The command line of `raftkvd`
//! becomes a deployment by the same rules ([`raftkv`]).
//!
//! This crate uses the ID and quorum types of [`caspaxos`] and [`identity`], but must not depend on
//! what the actors do with them. Its only I/O is reading and writing these files.

mod address;
mod auto_compaction;
mod chaos;
mod check;
mod check_cluster;
mod check_raft;
mod cluster;
mod cluster_file;
mod collection;
mod deploy;
mod deployment;
mod error;
mod etcd;
mod expand;
mod json;
mod listen;
mod load;
mod memory_budget;
mod names;
mod nodes;
mod old_data;
mod omission;
mod original;
mod raft;
pub mod raftkv;
mod redis_conf;
mod redis_order;
mod replicas;
mod reported_version;
mod secret;
#[cfg(test)]
mod tests;
mod threads;
mod users;

pub use address::{BadUrl, HttpUrl, RedisAddress};
pub use auto_compaction::AutoCompaction;
pub use chaos::ChaosAccess;
pub use check_cluster::check_together;
pub use cluster::Cluster;
pub use collection::CollectionSettings;
pub use deploy::{DeployError, write_deployment};
pub use deployment::{
    AcceptorActor, AcceptorPlace, AcceptorRef, Actors, ChaosNode, Deployment, LoadActor,
    LoadFormat, LocalStorage, ProposerActor, QuorumSizes, Serving, TlsFiles,
};
pub use error::{ConfigError, EXIT_BAD_CONFIG};
pub use etcd::EtcdOptions;
pub use json::wrong_beginning;
pub use listen::Listen;
pub use load::Described;
pub use memory_budget::MemoryBudget;
pub use names::parse_acceptor_id;
pub use old_data::OldData;
pub use raft::{ElectionTimes, RaftActor, RaftSettings, ReadDefault};
pub use redis_order::RedisOrder;
pub use reported_version::ReportedVersion;
pub use secret::secret_text;
pub use threads::Threads;
pub use users::{Role, Token, User, Users};
