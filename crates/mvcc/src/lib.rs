//! The etcd v3 keyspace as a pure state machine: no clock, no I/O, no randomness.
//!
//! Every change appends a *row*, an entry in the underlying store, at its *position*: its revision
//! and its number within that revision. An in-memory index lists the versions of each key; values
//! stay in the rows. A range deletion is always one row, so every command fits into one commit.
//!
//! One thread applies [`Command`]s to the [`Machine`] in a [`Batch`], commits the rows, and
//! publishes a [`Moment`], which is a point-in-time view. [`Reader`]s on other threads share the
//! index, lock it for one chunk of keys at a time, and ignore versions newer than their moment.
//! Read `batch.rs` first.
//!
//! Applying a command yields only a small [`Output`]. The node that the client asked renders the
//! response from history, so large responses neither occupy the writer nor travel between nodes.
//!
//! Compaction only raises the compacted revision. Each replica then *reclaims*, or removes,
//! obsolete rows in bounded steps ([`Machine::reclaim`]), once no moment from before the compaction
//! is held.

mod alarms;
mod auth;
mod batch;
mod changes;
mod command;
mod compactor;
mod controls;
mod cost;
mod counts;
mod cursor;
mod deletions;
mod export;
mod growth;
mod hash;
mod history;
mod holdings;
mod index;
mod key_range;
mod leases;
mod lessor;
mod machine;
mod planted;
mod query;
mod reader;
mod recent;
mod reclaim;
mod response;
mod retention;
mod rows;
mod seed;
mod sorting;
#[cfg(test)]
mod tests;
mod timeline;
mod timers;
mod times;
mod txn;
mod validation;
mod versions;
pub mod watch;
mod work;

pub use alarms::Alarms;
pub use auth::{Account, Auth, AuthChange, AuthCommand, AuthData, Principal, Rights};
pub use batch::Batch;
pub use batch::{Logged, Replay};
pub use changes::{Changes, Observer};
pub use command::MAX_IMPORT_BYTES;
pub use command::{Command, CountDown, Import, Lease, Output, Proposal};
pub use compactor::Compactor;
pub use cursor::RangeCursor;
pub use etcd_proto::Error;
pub use export::Export;
pub use growth::{Growth, Written};
pub use history::History;
pub use holdings::IndexSizes;
pub use key_range::KeyRange;
pub use lessor::Lessor;
pub use machine::{Machine, Moment, Status};
pub use planted::{Bug, is_planted};
pub use query::over_budget;
pub use reader::Reader;
pub use recent::{RecentCursor, RecentQuery, RevisionSummary};
pub use rows::{HISTORY_ROWS, RowWrite, Rows, storage_error};
pub use seed::{Digests, Seed, check_size};
pub use timeline::{Record, Timeline};
pub use validation::RequestLimits;
pub use validation::highest_revision;
pub use validation::{MAX_REQUEST_BYTES, check_range, is_read_only, is_serializable};
pub use validation::{TxnLists, check_compare, check_operation};
