//! Admission control for requests. Read `admission.rs` first.
//!
//! | module | job |
//! |---|---|
//! | `admission`, `admission_limit`, `permit` | bound the commands and the bytes in flight |
//! | `measurement` | measures the node's memory, disk and quota into the `health::capacity::ResourceAccount` |
//! | `accountant` | checks each command against that account, and ranks clients by added data |
//! | `quota_users` | ranks etcd's users by added data, and decides who gives way near the quota |

pub mod accountant;
pub mod admission;
mod admission_limit;
mod measurement;
pub(crate) mod permit;
pub(crate) mod quota_users;
