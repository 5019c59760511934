//! Benchmarks gryadka against a real etcd on the same machine, with clusters of real processes. The
//! main table's load comes from `wrk` and the `load` crate, and the same run measures a no-op
//! server as an upper bound. Results are checked only against the benchmarks' own goals.
//!
//! Start with `table`, which measures each `Subject` on a `RunningCluster` and returns a `Table`.
//! `rows` has the selectable workloads, `growth` the scaling curves, and `soak` the long runs.

pub mod boxed;
mod cluster;
mod compaction;
mod error;
mod fill;
mod goals;
mod growth;
mod grpc;
mod large;
mod limits;
pub(crate) mod plot;
mod rows;
mod soak;
mod speed;
mod table;
mod wrk;

pub use cluster::{ClusterSize, Place, RunningCluster, Subject};
pub use error::BenchError;
pub use growth::{Accumulation, Dimension, Growth, GrowthOptions, measure_growth};
pub use rows::{RowResults, Scale, Selection, Workload};
pub use soak::{Soak, SoakOptions, soak};
pub use table::{Options, Table, measure};
pub use wrk::{Figure, Load, Work};
