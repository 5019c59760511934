//! Saves the keys of a running cluster to a file (`download.rs`), and reads such files
//! (`input.rs`).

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
