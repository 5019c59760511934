//! Benchmarks gryadka against a real etcd on the same machine, with clusters of real processes, and
//! runs the training from which `bin/optimize` takes its profile.
//!
//! Each command of `gryadka-bench` is a list of [`Suite`]s, which [`suites`] defines. A suite is a
//! list of workloads. [`run`] starts a cluster (`Testbed`) of each server, runs the workloads on
//! it, and adds their metrics to the [`Results`]. The report compares those with the table in
//! `goals`. The load generators are in `clients`.

mod clients;
mod error;
mod goals;
mod launch;
mod limits;
mod meter;
mod options;
pub(crate) mod plot;
mod report;
mod results;
mod runner;
mod server;
pub mod suites;
mod testbed;
mod workload;

pub use error::{Result, file_error};
pub use options::Options;
pub use results::Results;
pub use runner::run;
pub use server::Subject;
pub use workload::Suite;
