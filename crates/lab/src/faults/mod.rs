//! The laboratory: measures what clients see when a node crashes, hangs or is partitioned, on
//! gryadka and on other products.
//!
//! Start at [`Experiment`]. It runs each [`Target`] as real processes, one per [`Host`], and
//! injects each [`Fault`] while clients increment keys through every node. A [`Run`] records how
//! long each client got no response, and whether the history was linearizable. In a
//! [`Playground`], the user injects the faults.

mod clients;
mod deployment;
mod experiment;
mod fault;
mod hosts;
mod packet_delay;
mod page;
mod plan;
mod playground;
mod plots;
mod product;
mod regions;
mod results;
mod run;
mod statistics;
mod target;
mod verdict;

use std::path::PathBuf;

use client::ClientError;
pub use experiment::Experiment;
pub use fault::Fault;
pub use hosts::{Direction, Host, HostError, isolated};
use load::cluster::ClusterError;
pub use plan::{Plan, Victim};
pub use playground::{Playground, tell};
pub use product::Product;
pub use regions::Regions;
pub use results::{Results, TestedTarget};
pub use run::{NodeResults, Run, Usage};
pub use statistics::{Latency, Window};
pub use target::Target;
pub use verdict::{Evidence, Interval, Verdict};

/// Why an experiment or a run failed.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// The hosts could not be created or configured.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A target could not be set up or started.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A target is not installed.
    #[error("{target} is not there: {why}")]
    Missing {
        /// The target's name.
        target: String,
        /// The problem, and how to fix it.
        why: String,
    },
    /// The existing results were measured with another version of a target.
    #[error("{target} was {before} in the runs that there are; begin anew in another directory")]
    OtherVersion {
        /// The target's name.
        target: String,
        /// The version in the existing results.
        before: String,
    },
    /// A node did not start serving in time, initially or after a fault.
    #[error("node {node} does not serve its clients: {error}")]
    NotServing {
        /// The node's name.
        node: String,
        /// The error of the last probe.
        error: ClientError,
    },
    /// A file cannot be read or written, or has invalid contents.
    #[error("{}: {why}", .path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The I/O error, or what is wrong with the contents.
        why: String,
    },
}
