//! The etcd v3 keyspace as a pure state machine: no clock, no I/O, no randomness.
//!
//! Every change appends a *row*, an entry in the underlying store, at its *position*: its revision
//! and its number within that revision. An in-memory index lists the versions of each key; values
//! stay in the rows. A range deletion is always one row, so every command fits into one commit.
//!
//! One thread applies [`Command`]s to the [`Machine`] in a [`Batch`], commits the rows, and
//! publishes a [`ReadView`], which is a point-in-time view. [`Reader`]s on other threads share the
//! index, lock it for one chunk of keys at a time, and ignore versions newer than their moment.
//! Read `batch/mod.rs` first.
//!
//! Applying a command yields only a small [`Output`]. The node that the client asked renders the
//! response from history, so large responses neither occupy the writer nor travel between nodes.
//!
//! Compaction only raises the compacted revision. Each replica then *reclaims*, or removes,
//! obsolete rows in bounded steps ([`Machine::reclaim`]), once no moment from before the compaction
//! is held.
//!
//! # The parts
//!
//! Each part uses only those listed before it.
//!
//! | part | job |
//! |---|---|
//! | `key_range`, `validation` | etcd's key ranges, and the checks of a request that need no state |
//! | `rows` | the stored format, and the interface to the store |
//! | `auth` | users, roles and permissions |
//! | `command` | the commands, their encoding in the Raft log, and their results |
//! | `index` | the versions of all keys, the leases and the times of revisions, in memory |
//! | `machine` | the writer's state, the views that it publishes, and the removal of obsolete rows |
//! | `read` | reads of a view: ranges, comparisons, history and exports |
//! | `batch` | applies commands to the machine, and returns the rows to commit |
//! | `compaction`, `lease` | decide when to propose a compaction, or the expiry of a lease |
//! | [`watch`] | delivers changes to watchers |
//! | `conversion` | builds a keyspace from etcd's data directory |

mod auth;
mod batch;
mod command;
mod compaction;
mod conversion;
mod index;
mod key_range;
mod lease;
mod machine;
mod read;
mod rows;
#[cfg(test)]
mod tests;
mod validation;
pub mod watch;

pub use auth::{Auth, AuthChange, AuthCommand, AuthData, Principal, ROOT, Rights, UserEntry};
pub use batch::Batch;
pub use command::{Command, CountDown, Import, MAX_IMPORT_BYTES, Output, Proposal};
pub use compaction::passing_write::passing_write;
pub use compaction::schedule::Compactor;
pub use conversion::inventory::Inventory;
pub use conversion::replay::{Logged, Replay};
pub use conversion::seed::{Digests, Seed, check_size};
pub use etcd_proto::Error;
pub use key_range::KeyRange;
pub use lease::lessor::Lessor;
pub use machine::alarms::Alarms;
pub use machine::changes::{Changes, Observer};
pub use machine::growth::{Growth, Written};
pub use machine::memory::IndexSizes;
pub use machine::{Machine, ReadView, Status};
pub use read::cursor::RangeCursor;
pub use read::export::Export;
pub use read::hash::HashOrder;
pub use read::history::History;
pub use read::reader::Reader;
pub use read::recent::{RecentCursor, RecentQuery, RevisionSummary};
pub use read::timeline::{Record, RecordVisitor, Timeline};
pub use read::usage::Tally;
pub use rows::{HISTORY_ROWS, Lease, RowVisitor, RowWrite, Rows, storage_error};
pub use validation::{
    MAX_REQUEST_BYTES, RequestLimits, TxnLists, check_compare, check_operation, check_range,
    highest_revision, is_read_only, is_serializable,
};
