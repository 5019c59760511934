//! The guarantees hold while nodes are killed and messages are lost.

mod abandoned;
pub mod chaos;
mod exactly_once;
mod faults;
mod v3_faults;
