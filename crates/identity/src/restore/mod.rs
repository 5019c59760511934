//! The cluster-wide number that shows whether a restore is running, and the steps that raise it.

pub(crate) mod mark;
pub(crate) mod step;
