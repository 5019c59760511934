//! Saves the keys of a running cluster to a file, and restores them.
//!
//! `download.rs` takes a backup. `follow.rs` maintains an *archive* (a continuous backup), and
//! `archive.rs` reads one. For restores, start with `restoring.rs`: it scans the file (`Input`),
//! decides what to write (`Plan`), and chooses how to write it (`Method`).

mod access;
mod archive;
mod batched;
mod comparison;
mod deleted_keys;
mod directories;
mod download;
mod etcd_snapshot;
mod etcd_v3;
mod export;
mod fitting;
mod follow;
mod hold;
mod input;
mod kept_source;
mod lineage;
mod listed;
mod method;
mod missing;
mod one_by_one;
mod output;
mod past_keys;
mod plan;
mod present;
mod preview;
mod replacing;
mod restoring;
mod run;
mod saved_keys;
mod unfinished;
mod users;
mod writes;

pub(super) use self::access::is_v3_protected;
pub(super) use self::archive::Archive;
pub use self::archive::verify_archive;
pub(super) use self::download::back_up;
pub use self::etcd_v3::EtcdSource;
pub use self::export::export_etcd;
pub use self::follow::{ArchiveHealth, Retention, follow};
pub(super) use self::hold::abort_restore;
pub use self::input::verify;
pub(super) use self::kept_source::KeptSource;
pub use self::listed::back_up_listed;
pub(super) use self::missing::MissingKeys;
pub(super) use self::past_keys::{PastKeys, read_keys};
pub use self::replacing::commit_backup;
pub use self::restoring::{RestoreOptions, restore};
pub(super) use self::saved_keys::Draft;
pub use self::writes::{Merge, how_to_go_on};
