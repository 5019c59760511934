//! Client identity, per-client usage, and the limits that all clients share fairly.
//!
//! A client is an IP address plus the user name, if any. Every API runs its requests in a
//! [`scope`], from which the code that it calls gets the client. Read `current.rs` first.
//!
//! | file | job |
//! |---|---|
//! | `scheduler` | decides who is served, who waits and who is rejected; no I/O |
//! | `limit` | a shared limit, built on the scheduler |
//! | `eviction` | chooses the connections to close when too many are open; no I/O |
//! | `registry` | the clients and connections of a node |
//! | `report` | each client's usage and certificates, for the operator |
//! | `usage` | one client's rates, leases and busiest prefixes; no I/O |
//! | `growth` | how much data a client has added lately; no I/O |
//! | `transfer` | whether a connection sends or reads its large messages slowly |
//! | `current` | the client and the keys of the request that is being served |
//! | `audit` | the audit log |
//! | `audit_sampling` | which rejections the audit log only counts; no I/O |
//! | `slow_log`, `warnings` | the latest slow Redis commands, and log lines about limits |

pub mod audit;
mod audit_sampling;
mod current;
mod eviction;
mod growth;
mod limit;
mod registry;
mod report;
mod scheduler;
pub mod slow_log;
mod transfer;
mod usage;
mod warnings;

pub use current::{
    LogSuffix, RequestSummary, Requester, amend_audit, begin_request, current_session,
    current_traits, end_request, fork, hang_up, holder, identify, note_bytes, note_dashboard,
    note_key, note_leases, note_login_attempt, note_rejection, note_stream_bytes, scope,
    update_audit,
};
pub(crate) use current::{forget_growth, may_grow, note_growth};
pub use eviction::{ConnectionAttributes, DominantGroup};
pub(crate) use growth::{Allowance, DECAY_INTERVAL, MODEST_BYTES, decayed, is_modest};
pub use limit::{Grant, Limit, Rejected};
pub use registry::{Certificate, RedisState, Registry, Session};
pub use report::{describe, earliest_by_issuer};
pub(crate) use scheduler::Claim;
pub use scheduler::Holder;
pub use slow_log::SlowLog;
pub use transfer::Transfer;
