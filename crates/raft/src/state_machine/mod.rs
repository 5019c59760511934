//! The replicated state machine: its rows, how entries change them, and how they are read.
//!
//! Read `command.rs` first: it defines `Command` and `Output`. `Application` applies entries, and
//! `State` serves reads of the result. `StateMachine` is the adapter that openraft calls.

pub mod adapter;
pub mod applied;
pub mod apply;
pub mod catch_up_limits;
pub mod command;
pub mod forwarded_writes;
pub mod hash;
pub mod reads;
pub mod receipts;
pub mod request_tables;
pub mod resident;
pub mod rows;
pub mod state;
pub mod sweep;
pub mod transaction;
pub mod v3_rows;
