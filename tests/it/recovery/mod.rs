//! Data comes back from backups, archives, history and other members.

mod backup;
mod bulk;
mod recover;
mod replaced_host;
pub mod self_repair;
mod undo;
