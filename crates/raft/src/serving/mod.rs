//! How a running replica handles requests from clients and other replicas.

pub mod batches;
pub mod callers;
pub mod check_quorum;
pub mod clients;
pub mod compacting;
pub mod comparing;
pub mod dispatch;
pub mod expiring;
pub mod following;
pub mod gathering;
pub mod leader;
pub mod leadership;
pub mod leases;
pub mod progress;
pub mod raising;
pub mod receiving;
pub mod reserve;
pub mod restoring;
pub mod serve;
pub mod timing;
pub mod v3;
pub mod writes;
