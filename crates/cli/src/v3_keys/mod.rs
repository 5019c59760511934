//! `gryadkactl v3`: reads, writes, watches, locks and reverts the etcd v3 keyspace. Start with
//! `V3Keys` in `commands`.

mod commands;
mod compact;
mod format;
mod history;
mod lock;
mod revert;
mod watch;

pub use commands::V3Keys;
pub use history::HistoryQuery;
pub use lock::V3Contender;
pub use revert::Revert;
