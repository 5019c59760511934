//! What the commands of `gryadkactl` do. Their options are in `src/bin/gryadkactl/commands`. Start
//! with `cluster`, through which commands reach a cluster; `boxed.rs` lists the commands.
//!
//! Each part uses only those listed before it.
//!
//! | part | its job |
//! |---|---|
//! | `error`, `output` | what a command reports: errors, exit codes, tables and files |
//! | `cluster` | reaches the nodes, fails over between them, and asks what they are |
//! | `keyspace` | reads the v2 and v3 keys, for the key commands and for backups |
//! | `capacity` | checks that the members have space for a restore or a revert |
//! | `backup`, `archive`, `restore` | for both servers: single backups, continuous backups, and restores |
//! | `etcd_commands` | for `gryadka-etcd` and etcd's API: `v3`, `history`, `revert`, `import-etcd` and `export-etcd` |
//! | `gryadka_commands` | for `gryadka`: the v2 keys, `acceptors` and `import` |
//! | `common_commands` | for both servers: `get`, `put`, `lock`, `status`, `compare`, `upgrade` and the rest |
//! | `boxed` | the entry point: each command as a boxed future |

mod archive;
pub mod backup;
pub mod boxed;
mod capacity;
pub mod cluster;
mod common_commands;
mod error;
mod etcd_commands;
mod gryadka_commands;
mod keyspace;
mod output;
mod restore;

pub use archive::recorder::{ArchiveHealth, Retention};
pub use archive::verify_archive;
pub use backup::{back_up_listed, verify as verify_backup};
pub use cluster::certificates::reload_certificates;
pub use cluster::{ClusterHandle, Timeouts, check_release};
pub use common_commands::compare::Operand;
pub use common_commands::helm_rollout;
pub use common_commands::lock::{LockCommand, hold_lock, pass_on_ctrl_c, run_if_lock_guard};
pub use common_commands::short_commands::WatchCommand;
pub use common_commands::status::{StatusOptions, show_status_at, show_status_of};
pub use common_commands::store_dump::show_store;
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
pub use output::destination::{FileKind, is_stream};
pub use output::format::{Format, KeyFormat, UnknownFormat};
pub use output::{output_failure, say};
pub use restore::restorer::RestoreOptions;
pub use restore::writes::{Merge, how_to_go_on};
