//! `gryadkactl v3`: reads, writes, watches and reverts the etcd v3 keyspace. Start with
//! `V3Keys` in `commands`.

mod commands;
mod compact;
pub(crate) mod format;
mod history;
mod revert;
mod watch;

pub use commands::V3Keys;
pub use history::HistoryQuery;
pub use revert::Revert;
