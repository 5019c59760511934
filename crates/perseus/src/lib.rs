//! Perseus: load, histories and their verdict; the same on every protocol,
//! and on a real etcd beside them.
//!
//! The [`lab`] has faults happen to whole products. [`load`] holds the workloads and what
//! is told of them each second; a [`suite`] is a run that ends, and is judged. A
//! [`driver`] speaks a product's own API. The crate [`linearizability`] has the histories of
//! clients, and judges them.
//!
//! This layer knows commands and their outcomes ([`kv`]), how clients speak to a node
//! ([`client`]), and cluster files ([`config`]): a cluster is its addresses. It does
//! not know the actors that answer.

pub mod bench;
pub mod cluster;
pub mod driver;
pub mod jepsen;
pub mod lab;
mod numbers;
pub mod suite;

pub use ::load;
pub use ::load::perform;
pub use charts::uplot;
