//! Client identity, per-client usage, and the limits that all clients share fairly.
//!
//! A client is a user, if it has one, at an address. Every API runs its requests in a [`scope`], so
//! the code below it finds the client without passing it along.
//!
//! | file | job |
//! |---|---|
//! | `scheduler` | decides who is served, who waits and who is rejected; no I/O |
//! | `limit` | a shared limit, built on the scheduler |
//! | `crowd` | which connections fill a limit on connections; no I/O |
//! | `registry` | the clients and connections of a node |
//! | `report` | the figures that the operator sees |
//! | `usage` | one client's rates, leases and busiest prefixes; no I/O |
//! | `growth` | how much data a client has added lately; no I/O |
//! | `transfer` | whether a connection sends or reads its large messages slowly |
//! | `current` | the client and the keys of the request that is being served |
//! | `audit` | the audit log |
//! | `repeats` | which rejections the audit log only counts; no I/O |
//! | `slow_log`, `warnings` | the latest slow Redis commands, and log lines about limits |

pub mod audit;
mod crowd;
mod current;
mod growth;
mod limit;
mod registry;
mod repeats;
mod report;
mod scheduler;
pub mod slow_log;
mod transfer;
mod usage;
mod warnings;

pub use crowd::{Crowd, Traits};
pub use current::{
    Described, Ended, Requester, amend_audit, begin_request, current_session, current_traits,
    end_request, fork, holder, identify, note_bytes, note_key, note_leases, note_login_attempt,
    note_rejection, note_stream_bytes, scope, update_audit,
};
pub(crate) use current::{forget_growth, may_grow, note_growth};
pub(crate) use growth::{Allowance, DECAY_INTERVAL, MODEST_BYTES, decayed};
pub use limit::{Grant, Limit, Rejected};
pub use registry::{RedisState, Registry, Session};
pub use report::describe;
pub(crate) use scheduler::Claim;
pub use scheduler::Holder;
pub use slow_log::SlowLog;
pub use transfer::Transfer;
