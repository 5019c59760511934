//! The laboratory: what clients see when a node dies, hangs or is cut off, on our own
//! protocols and on other products.
//!
//! An [`Experiment`] starts each [`Target`] as real processes, each on a [`Host`] of its
//! own, and has each [`Fault`] happen to one of them while clients count up keys through
//! every node. A [`Run`] tells how long each of them got no answer, and whether all answers
//! were right. In a [`Playground`] somebody else says what happens.

mod clients;
mod distance;
mod experiment;
mod failures;
mod fault;
mod figures;
mod hosts;
mod page;
mod pictures;
mod plan;
mod playground;
mod product;
mod regions;
mod results;
mod run;
mod site;
mod target;
mod verdict;

use std::path::PathBuf;

use ::client::ClientError;

pub use experiment::Experiment;
pub use fault::Fault;
pub use figures::{Latency, Window};
pub use hosts::{Direction, Host, HostError, isolated};
pub use plan::{Plan, Victim};
pub use playground::{Playground, tell};
pub use product::Product;
pub use regions::Regions;
pub use results::{Results, Tried};
pub use run::{NodeFigures, Run, Usage};
pub use target::Target;
pub use verdict::{Evidence, Interval, Verdict};

use crate::cluster::ClusterError;

/// Why something was not tried.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// There are no hosts.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A target does not run.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A target is not installed.
    #[error("{target} is not there: {why}")]
    Missing {
        /// Which one.
        target: String,
        /// What is wrong, and how to mend it.
        why: String,
    },
    /// The runs that there are already were of another version of a target.
    #[error("{target} was {before} in the runs that there are; begin anew in another directory")]
    OtherVersion {
        /// Which one.
        target: String,
        /// Its version then.
        before: String,
    },
    /// A node does not serve, or not again.
    #[error("node {node} does not serve its clients: {error}")]
    NotServing {
        /// Which one.
        node: String,
        /// What the last client was told.
        error: ClientError,
    },
    /// A file cannot be read or written, or says something else.
    #[error("{}: {why}", .path.display())]
    File {
        /// Which one.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
}
