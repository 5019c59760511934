//! The commands for both servers, `gryadka-etcd` and `gryadka`.
//!
//! `short_commands`, `lock`, `usage` and `compare` work on whichever keyspaces a cluster serves.
//! `status`, `scrub` and `store_dump` inspect its nodes. `upgrade` raises its feature level, and
//! `helm_rollout` plans the steps of the Helm chart's hooks.

pub mod compare;
pub mod helm_rollout;
pub mod lock;
pub mod scrub;
pub mod short_commands;
pub mod status;
pub mod store_dump;
pub mod upgrade;
pub mod usage;
