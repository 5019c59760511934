//! What clients get from the HTTP, etcd and Redis APIs.

mod applications;
mod client;
pub mod etcd_v2;
mod grpc;
mod leaderless_coordination;
mod leaderless_watches;
mod raw_conditions;
pub mod redis;
mod redis_pipelines;
mod replica_api;
mod replica_tree;
mod scripted;
mod slow_listing;
mod v3_store;
