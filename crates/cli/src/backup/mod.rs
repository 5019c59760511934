//! Saves the keys of a running cluster to a file, and restores them.
//!
//! `download.rs` takes a backup. `archive/recorder/mod.rs` maintains an *archive* (a continuous backup), and
//! `archive/mod.rs` reads one. For restores, start with `restore/restorer.rs`: it scans the file (`Input`),
//! decides what to write (`Plan`), and chooses how to write it (`Method`).

pub(crate) mod download;
pub(crate) mod etcd_snapshot;
mod etcd_v3;
mod export;
pub mod input;
mod listed;
pub(crate) mod output;
mod pending_file;

pub(super) use self::download::back_up;
pub use self::etcd_v3::EtcdSource;
pub use self::export::export_etcd;
pub use self::input::verify;
pub use self::listed::back_up_listed;
