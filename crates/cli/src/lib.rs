//! What the commands of `gryadkactl` do. Their options are in `src/bin/gryadkactl/commands`. Start
//! with `cluster`, through which commands reach a cluster; `boxed.rs` lists the commands.
//!
//! | module | commands |
//! |---|---|
//! | `v2_keys`, `v3_keys` | `get`, `put`, `watch` and the other commands on keys; v3's `history`, `revert` and `du` |
//! | `short_commands` | chooses between those two for a command without `v3` in front |
//! | `v3_data` | reads v3's keys, changes and times for those commands and for backups |
//! | `lock` | `lock` and `elect` |
//! | `status` | `status`, `top`, `clients` and `debug` |
//! | `backup`, `archive`, `restore` | single backups, continuous backups, and restores |
//! | `compare` | compares two clusters or snapshots |
//! | `capacity` | checks that the members have space for a restore or a revert |
//! | `acceptors` | changes the members of a CASPaxos cluster |
//! | `helm_rollout` | plans the steps of the Helm chart's hooks |

mod archive;
pub mod backup;
pub mod boxed;
mod capacity;
pub mod cluster;
mod compare;
mod error;
mod etcd_commands;
mod gryadka_commands;
pub mod helm_rollout;
mod keyspace;
mod lock;
mod output;
mod restore;
mod scrub;
mod short_commands;
mod status;
mod store_dump;
mod upgrade;

pub use archive::recorder::{ArchiveHealth, Retention};
pub use archive::verify_archive;
pub use backup::{back_up_listed, verify as verify_backup};
pub use cluster::certificates::reload_certificates;
pub use cluster::{ClusterHandle, Timeouts, check_release};
pub use compare::Operand;
pub use error::login::{explain as explain_login, lacked_login};
pub use error::{ControlError, KeyError};
pub use etcd_commands::import::EtcdSource;
pub use etcd_commands::v3_keys::{HistoryQuery, Revert, V3Keys};
pub use gryadka_commands::acceptors;
pub use gryadka_commands::acceptors::change::{AcceptorControl, ProposerChoice, RescanRate};
pub use gryadka_commands::acceptors::layout::{Layout, ProposerAt};
pub use gryadka_commands::import_js::Import;
pub use gryadka_commands::v2_keys::{KeyCommand, Keys};
pub use keyspace::v3::selection::Selection;
pub use keyspace::v3::when::When;
pub use lock::{LockCommand, hold_lock, pass_on_ctrl_c, run_if_lock_guard};
pub use output::destination::{FileKind, is_stream};
pub use output::format::{Format, KeyFormat, UnknownFormat};
pub use output::{output_failure, say};
pub use restore::restorer::RestoreOptions;
pub use restore::writes::{Merge, how_to_go_on};
pub use short_commands::WatchCommand;
pub use status::{StatusOptions, show_status_at, show_status_of};
pub use store_dump::show_store;
