//! The chart, the package and the tools that deploy a cluster.

mod chart;
mod deploy;
mod package;
mod remote;
