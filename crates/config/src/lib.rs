//! Translates files, flags and variables into a [`NodeConfig`], which holds all settings of one
//! node. Read `node/mod.rs` first, and then `deployment/mod.rs`.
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
//!    one node are in `deployment/validation/mod.rs` and `deployment/validation/raft.rs`; a cluster
//!    is expanded into its nodes, which obey the same rules, in `expand.rs` and `replicas.rs`.
//!
//! So a loaded [`Deployment`] or [`Cluster`] has passed all three. The command line of `raftkvd`
//! becomes a deployment by the same rules ([`raftkv`]), and [`etcd`] reads etcd's settings.
//!
//! This crate uses the ID and quorum types of [`caspaxos`] and [`identity`], but must not depend on
//! what the actors do with them. Its only I/O is on these files, and on certificates.

mod address;
mod cluster;
mod deployment;
mod error;
pub mod etcd;
mod gryadka_js;
mod json;
mod load;
mod node;
mod old_data;
pub mod raftkv;
mod secret;
#[cfg(test)]
mod tests;
mod users;

pub use address::RedisAddress;
pub use cluster::Cluster;
pub use cluster::deploy::{DeployError, write_deployment};
pub use cluster::validation::check_together;
pub use deployment::actors::{
    AcceptorActor, AcceptorLocation, AcceptorRef, Actors, LoadActor, LoadFormat, LocalStorage,
    ProposerActor, QuorumSizes,
};
pub use deployment::auto_compaction::AutoCompaction;
pub use deployment::chaos::ChaosAccess;
pub use deployment::garbage_collection::CollectionSettings;
pub use deployment::listen::Listen;
pub use deployment::memory_budget::MemoryBudget;
pub use deployment::names::parse_acceptor_id;
pub use deployment::raft::{ElectionTimes, RaftActor, RaftSettings, ReadDefault};
pub use deployment::redis_order::RedisOrder;
pub use deployment::reported_version::ReportedVersion;
pub use deployment::threads::Threads;
pub use deployment::{ChaosNode, Deployment, Serving, TlsFiles};
pub use error::{ConfigError, EXIT_BAD_CONFIG};
pub use load::ConfigFile;
pub use node::api::{ApiConfig, FeatureGate};
pub use node::listeners::{Endpoint, HostNames, Listeners, Serves, is_loopback};
pub use node::variables::{parse_duration, parse_flag};
pub use node::{
    DEFAULT_REQUEST_TIMEOUT, MAX_TIMEOUT, MemberConfig, NodeConfig, PeerConfig, PeerSchemes,
};
pub use old_data::OldData;
pub use secret::secret_text;
pub use users::{Role, Token, User, Users};
