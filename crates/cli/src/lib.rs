//! The commands of `gryadkactl`: membership changes, keys, backups, status and fault injection.
//! Start with `cluster/mod.rs`, through which commands reach a cluster; `boxed.rs` lists the commands.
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

pub mod acceptors;
mod archive;
pub mod backup;
pub mod boxed;
mod capacity;
pub mod cluster;
mod error;
pub mod helm_rollout;
mod import_gryadka_js;
mod lock;
mod other_keyspace;
mod output;
mod restore;
mod scrub;
mod status;
mod store_dump;
mod upgrade;
mod v2_keys;
mod v3_data;
mod v3_keys;

pub use acceptors::change::{AcceptorControl, ProposerChoice, RescanRate};
pub use acceptors::dump::{Format, UnknownFormat};
pub use acceptors::layout::{Layout, ProposerAt};
pub use archive::recorder::{ArchiveHealth, Retention};
pub use archive::verify_archive;
pub use backup::{EtcdSource, back_up_listed, verify as verify_backup};
pub use cluster::certificates::reload_certificates;
pub use cluster::login_errors::{explain as explain_login, lacked_login};
pub use cluster::{ClusterHandle, Timeouts, check_release};
pub use error::ControlError;
pub use import_gryadka_js::Import;
pub use lock::{hold_lock, pass_on_ctrl_c, run_if_lock_guard};
pub use output::destination::{FileKind, is_stream};
pub use output::{output_failure, say};
pub use restore::restorer::RestoreOptions;
pub use restore::writes::{Merge, how_to_go_on};
pub use status::{StatusOptions, show_status_at, show_status_of};
pub use store_dump::show_store;
pub use v2_keys::listing::KeyFormat;
pub use v2_keys::watch::{show_changes, show_leaders};
pub use v2_keys::{KeyCommand, KeyError, Keys};
pub use v3_data::selection::Selection;
pub use v3_data::when::When;
pub use v3_keys::{HistoryQuery, Revert, V3Contender, V3Keys};
