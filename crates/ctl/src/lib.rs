//! The commands of `gryadkactl`: membership changes, keys, backups, status and fault injection.
//! Start with `handle.rs`, through which commands reach a cluster; `boxed.rs` lists the commands.
//!
//! The nodes, not this crate, make changes of CASPaxos acceptors safe. They reject a step that
//! could lose a value, and a proposer that missed a step learns it when the acceptors reject its
//! requests. This crate only takes the steps in order and reports progress.
//!
//! - [`plan`] and [`single`] are pure: they compute the next acceptor lists from the current ones.
//! - [`Layout`] has the addresses of acceptors and proposers, from the cluster file.
//! - [`ChaosControl`] installs connection matrices and kills nodes.
//! - [`Keys`] runs the v2 key commands.
//! - [`boxed::back_up`] saves all keys to a file, and [`boxed::restore`] writes them back.
//! - [`show_store`] shows what a stopped node has on its disk.
//! - [`recover()`] bootstraps a new cluster from one node's data, after a majority is lost.
//! - [`RebuildPlan`] replaces a member of a Raft cluster with an empty one.
//! - [`Import`] copies the keys of Gryadka JS, the upstream JavaScript project.
//! - [`AcceptorControl`] surveys the proposers, and runs configuration steps and rescans.
//!
//! Acceptor changes keep no state between runs. The progress of an interrupted operation is in
//! the cluster's configuration, where the next run finds it.

mod backup;
pub mod boxed;
mod certificates;
mod chaos;
mod clients;
mod debug;
mod denial;
mod destination;
mod dump;
mod error;
mod floor;
mod handle;
mod import;
pub mod journal;
mod keys;
mod layout;
mod listing;
mod lock;
mod metrics;
mod operate;
mod other_keyspace;
mod output;
pub mod plan;
mod rebuild;
mod recover;
mod rescan;
pub mod rollout;
mod room;
mod scrub;
pub mod single;
mod status;
mod stored;
mod survey;
mod top;
mod upgrade;
mod v3_data;
mod v3_keys;
mod watch;

pub use backup::commit_backup;
pub use backup::{ArchiveHealth, RestoreOptions, Retention, verify_archive};
pub use backup::{EtcdSource, Merge, back_up_listed, how_to_go_on, verify as verify_backup};
pub use certificates::reload_certificates;
pub use chaos::ChaosControl;
pub use clients::{CLIENTS_PATH, merge_clients, sort_clients};
pub use destination::{FileKind, is_stream};
pub use dump::{Format, UnknownFormat};
pub use error::ControlError;
pub use handle::{ClusterHandle, Timeouts, check_release};
pub use import::Import;
pub use keys::{KeyCommand, KeyError, Keys};
pub use layout::{Layout, ProposerAt};
pub use listing::KeyFormat;
pub use lock::{hold_lock, pass_on_ctrl_c, run_if_lock_guard};
pub use operate::{AcceptorControl, At, Pace};
pub use output::{output_failure, say};
pub use output::{report_error, warn};
pub use rebuild::{RebuildError, RebuildPlan, write_members};
pub use recover::describe_loss;
pub use recover::{WHAT_MAY_BE_LOST, lock_own_store, parse_index_bump, recover};
pub use status::{StatusOptions, show_status_at, show_status_of};
pub use stored::show_store;
pub use v3_data::{selection::Selection, when::When};
pub use v3_keys::V3Keys;
pub use v3_keys::{HistoryQuery, Revert, V3Contender, passing_write};
pub use watch::{show_changes, show_leaders};
