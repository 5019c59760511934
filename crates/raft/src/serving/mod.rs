//! How a running replica handles requests from clients and other replicas.
//!
//! Most files add methods to `Replica`. Read `clients.rs` first. A write then passes through
//! the module `write`, and a read through `reads.rs`. Messages from other
//! replicas arrive in `dispatch.rs`.

pub mod clients;
pub mod dispatch;
pub mod displacement;
pub mod peer_calls;
pub mod peer_checks;
pub mod reads;
mod token_sharing;
pub mod token_uses;
pub mod v3;
