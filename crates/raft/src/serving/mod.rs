//! How a running replica handles requests from clients and other replicas.
//!
//! Most files add methods to `Replica`. Read `clients.rs` first. A write then passes through
//! `batches.rs`, `leader.rs` and `writes.rs`, and a read through `reads.rs`. Messages from other
//! replicas arrive in `dispatch.rs`.

pub mod appending;
pub mod batch_delay;
pub mod batches;
pub mod callers;
mod calling_back;
pub mod check_quorum;
pub mod clients;
pub mod compacting;
pub mod dispatch;
pub mod displacement;
pub mod expiring;
pub mod following;
pub mod forwarding;
pub mod gathering;
pub mod leader;
pub mod leader_contact;
pub mod leadership;
pub mod leases;
mod outages;
pub mod progress;
pub mod queues;
pub mod raising;
pub mod reads;
pub mod receiving;
pub mod reserve;
pub mod restoring;
mod revision_times;
pub mod revocations;
pub mod revoking;
pub mod serve;
mod stalls;
pub mod succession;
pub mod timing;
pub mod v3;
pub mod writes;
