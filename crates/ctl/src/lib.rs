//! How an operator changes the acceptors of a running cluster, and upsets its
//! connections.
//!
//! The nodes guard themselves: a step that could hide a value is refused, and
//! a proposer that missed a step is turned away by the acceptors and learns it from
//! them. So nothing here is needed for safety; this layer is there to make the
//! right steps in the right order, and to say what happens.
//!
//! - [`plan`] and [`single`] are pure: from the lists in force to the next ones.
//! - [`Layout`] is what the cluster file says: where acceptors and proposers are.
//! - [`ChaosControl`] puts connection matrices in force and kills nodes.
//! - [`Keys`] gets and puts keys for people.
//! - [`back_up`] saves all keys to a file, and [`restore`] writes them back.
//! - [`show_store`] shows what a stopped node has on its disk.
//! - [`found_anew`] makes a new cluster of what one node has, when most others are lost.
//! - [`replace_member`] gives a member of a Raft cluster a successor without data.
//! - [`Import`] copies the keys of the original, Gryadka in JavaScript.
//! - [`AcceptorControl`] asks the proposers, makes steps and rescans.
//!
//! Nothing is kept between runs. What an interrupted operation has done is in
//! the configuration, and the next run reads it there.

mod backup;
#[doc(hidden)]
pub mod boxed;
mod certificates;
mod chaos;
mod clients;
mod debug;
mod denial;
mod destination;
mod dump;
mod error;
mod handle;
mod import;
#[doc(hidden)]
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
#[doc(hidden)]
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

#[doc(hidden)]
pub use backup::{ArchiveHealth, RestoreOptions, Retention, verify_archive};
pub use backup::{
    EtcdSource, Merge, abort_restore, back_up, back_up_listed, how_to_go_on, restore,
    restore_with_bump, verify as verify_backup,
};
#[doc(hidden)]
pub use certificates::reload_certificates;
pub use chaos::ChaosControl;
#[doc(hidden)]
pub use clients::{CLIENTS_PATH, merge_clients, sort_clients};
#[doc(hidden)]
pub use destination::{FileKind, is_stream};
pub use dump::{Format, UnknownFormat};
pub use error::ControlError;
pub use handle::require_one_cluster;
#[doc(hidden)]
pub use handle::{ClusterHandle, Timeouts};
pub use import::Import;
#[doc(hidden)]
pub use keys::directory::confirm;
pub use keys::{KeyCommand, KeyError, Keys};
pub use layout::{Layout, ProposerAt};
pub use listing::KeyFormat;
pub use lock::{hold_lock, pass_on_ctrl_c, run_if_lock_guard};
pub use operate::{AcceptorControl, At, Pace};
pub use output::{output_failure, say};
#[doc(hidden)]
pub use output::{report_error, warn};
pub use rebuild::{RebuildError, RebuildPlan, replace_member, write_members};
#[doc(hidden)]
pub use recover::describe_loss;
pub use recover::{WHAT_MAY_BE_LOST, found_anew, lock_own_store, parse_index_bump, recover};
pub use status::show_status;
#[doc(hidden)]
pub use status::{StatusOptions, show_status_at, show_status_of};
pub use stored::show_store;
pub use top::show_top;
pub use upgrade::{finish_upgrade, show_upgrade};
#[doc(hidden)]
pub use v3_data::{selection::Selection, when::When};
pub use v3_keys::V3Keys;
#[doc(hidden)]
pub use v3_keys::{HistoryQuery, Revert, V3Contender, passing_write};
pub use watch::{show_changes, show_leaders};
