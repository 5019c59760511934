//! Decides whether a member has the memory, disk space and quota for more data. The module does no
//! I/O. Read `account.rs` first.
//!
//! One value, the `ResourceAccount`, holds the use and the limit of a member's memory, disk and
//! quota. Each command states its `Cost`, and `ResourceAccount::admit` decides for clients, leaders
//! and followers.
//!
//! Memory is *counted*: the indexes know how much they have allocated, and messages in transit
//! reserve their size before they are built. So the account distinguishes live data from history
//! (old versions) and traffic, and knows what a request will take. The process's *measured* memory
//! is only a backstop for what the counts miss. It may delay or reject, but never discards history.
//!
//! | file | job |
//! |---|---|
//! | `cost` | what a command does to the stored data |
//! | `memory` | the parts of the memory, and the pool that they leave for responses |
//! | `stage` | how close the memory is to its limit |
//! | `backpressure` | backpressure on deletes |
//! | `account` | the `ResourceAccount`, and the stage that follows from it |
//! | `admission` | whether a command is admitted |
//! | `limit`, `history` | how much history fits under one limit, and under all of a cluster's |

mod account;
mod admission;
mod backpressure;
mod cost;
mod history;
mod limit;
mod memory;
mod stage;
#[cfg(test)]
mod tests;

pub use account::{ResourceAccount, Usage};
pub use admission::{Role, Shortage, Source};
pub use backpressure::Backpressure;
pub use cost::{Cost, Effect, SET_ASIDE_BYTES};
pub use history::{Budget, Excess};
pub use limit::{Limit, Resource, kept_bytes};
pub use memory::{Cause, DataMemory, Measurement, Memory, Traffic};
pub use stage::Stage;
