//! Saves the keys of a running cluster to a file (`download.rs`), and reads such files
//! (`input.rs`).

pub(crate) mod download;
pub(crate) mod etcd_snapshot;
pub mod input;
mod listed;
pub(crate) mod output;
pub(crate) mod pending_file;

pub(super) use self::download::back_up;
pub use self::input::verify;
pub use self::listed::back_up_listed;
