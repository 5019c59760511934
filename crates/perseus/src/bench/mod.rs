//! The server's speed, beside a real etcd on the same machine: whole clusters
//! of real processes, loads from `wrk` and from Perseus, and the limits of the
//! machine in the same run. It measures; it judges nothing but its own goals.

#[doc(hidden)]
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
pub(crate) mod picture;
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
