//! Routes that operate the cluster, and the dashboard (`page`). Each file handles one group of
//! routes. Read `routes.rs` in the parent folder first, which maps paths to handlers.

pub mod acceptors;
mod awaiting;
pub mod backup;
pub mod chaos;
pub(super) mod clients;
pub mod configuration;
pub mod copies;
pub mod load;
mod load_keys;
pub mod page;
pub mod restore;
mod root_user;
pub mod scrub;
pub mod upgrade;
pub(super) mod viewer;
