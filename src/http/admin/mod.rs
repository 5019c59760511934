//! Routes that operate the cluster, and the dashboard. Each file handles one group of
//! routes. Read `http/routes/mod.rs` in the parent folder first, which maps paths to handlers.

pub mod acceptors;
mod await_restore;
pub mod backup;
pub mod chaos;
pub(crate) mod clients;
pub mod configuration;
pub mod copies;
pub mod dashboard;
pub mod restore;
pub mod restore_batch;
mod restore_keys;
mod root_user;
pub mod scrub;
pub mod upgrade;
pub(crate) mod viewer;
