//! How a replica without data finds its cluster, or bootstraps a new one.
//!
//! `gryadka` and `raftkvd` wait for all initial members (`all_members.rs`). The members of
//! `gryadka-etcd` need only a majority, as etcd's do (`etcd`). For both, `cluster_match.rs`
//! distinguishes a member's own cluster from another that used its URL.

pub(crate) mod all_members;
pub mod etcd;
