//! Admission control and memory limits for requests. Read `admission.rs` first.
//!
//! | module | job |
//! |---|---|
//! | `clients` | knows who sends each request, and shares every limit fairly |
//! | `admission`, `admission_limit`, `permit` | bound the commands and the bytes in flight |
//! | `memory` | bounds the memory of requests, responses and events |
//! | `held_open` | bounds the memory of connections, watch streams and lock waiters |
//! | `survey` | measures the node's memory, disk and quota into the `health::capacity::ResourceAccount` |
//! | `accountant` | checks each command against that account, and ranks clients by added data |
//! | `quota_users` | ranks etcd's users by added data, and decides who gives way near the quota |

pub mod accountant;
pub mod admission;
mod admission_limit;
mod measurement;
pub(crate) mod permit;
pub(crate) mod quota_users;
