//! Perseus: load tests, fault experiments and benchmarks that run the same way on every protocol,
//! and on a real etcd for comparison. Start with `suite` or `faults`.
//!
//! [`faults`] injects faults into whole products. [`load`] has the workloads and their per-second
//! output. A [`suite`] is a finite run whose history is checked, and `bench` measures speed. A
//! [`driver`] speaks a product's own API. The [`linearizability`] crate records client histories
//! and checks them.
//!
//! This layer depends on commands and their outcomes ([`kv`]), the client protocol ([`client`]),
//! and cluster files ([`config`]). It sees a cluster only as addresses, and does not depend on the
//! server's actors.

pub mod bench;
pub mod driver;
pub mod faults;
pub mod jepsen;
mod numbers;
pub mod suite;

pub use load::perform;
