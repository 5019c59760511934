//! Backups: all keys of a running cluster in a file, and back.

mod archive;
mod batched;
mod directories;
mod download;
mod etcd_snapshot;
mod etcd_v3;
mod export;
mod follow;
mod hold;
mod input;
mod listed;
mod method;
mod missing;
mod one_by_one;
mod output;
mod past_keys;
mod plan;
mod present;
mod preview;
mod restoring;
mod run;
mod users;
mod writes;

pub(super) use self::archive::Archive;
pub use self::archive::verify_archive;
pub use self::download::back_up;
pub use self::etcd_v3::EtcdSource;
pub use self::export::export_etcd;
pub use self::follow::{ArchiveHealth, Retention, follow};
pub use self::hold::abort_restore;
pub use self::input::verify;
pub use self::listed::back_up_listed;
pub(super) use self::missing::MissingKeys;
pub(super) use self::past_keys::{PastKeys, read_keys};
pub use self::restoring::{RestoreOptions, restore, restore_at, restore_with_bump};
pub use self::writes::{Merge, how_to_go_on};
