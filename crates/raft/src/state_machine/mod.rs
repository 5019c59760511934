//! The replicated state machine: its rows, how entries change them, and how they are read.
//!
//! `Application` applies the commands of `types/command.rs`, and `State` serves reads of the result.
//!
//! A state machine is a pure crate that reaches its rows through traits, which `transaction`
//! implements for writes and `reads` for reads. It can rely on this:
//!
//! - A command may change many rows and clear ranges of any size. Readers and crashes see all
//!   of it or none.
//! - Every replica reports every change to its [`Observer`](observer::Observer), in index order.
//! - A read reports an index at which its result was exactly the state.
//! - Snapshots and the state hash cover every row.
//!
//! Another machine adds variants in `types/command.rs` and `message/encoding.rs`, and takes a
//! two-byte prefix in `rows`. It gets an arm in `execute` and, if a command frees space, in
//! `capacity/cost.rs`.

pub mod applied;
pub mod apply;
pub mod catch_up_limits;
pub mod forwarded_writes;
pub mod hash;
pub mod observer;
pub mod reads;
pub mod request_tables;
pub mod resident;
pub mod rows;
pub mod state;
pub mod sweep;
pub mod transaction;
pub mod v3_rows;
