//! Data comes back from backups, archives, history and other members.

mod backup;
mod bulk;
mod recover;
pub mod self_repair;
mod undo;
