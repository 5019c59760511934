//! The errors that abort a suite.

use std::io;

use client::OperatorError;

use super::PlotError;

/// Why a suite was aborted.
#[derive(Debug, thiserror::Error)]
pub enum SuiteError {
    /// No node responds.
    #[error("no node answers, so nothing is checked; the last error: {error}")]
    NoAnswer {
        /// Why the last attempt failed.
        error: String,
    },
    /// A node could not be killed.
    #[error("node {node} was not killed: {error}")]
    Kill {
        /// The node's name.
        node: String,
        /// The error of the request.
        error: Box<OperatorError>,
    },
    /// A killed node could not be revived.
    #[error("node {node} is not revived: {error}; POST {{}} to {url}/chaos/revive, or restart it")]
    Revive {
        /// The node's name.
        node: String,
        /// The node's admin listener.
        url: String,
        /// The error of the last attempt.
        error: Box<OperatorError>,
    },
    /// A line could not be printed.
    #[error("the output cannot be written: {0}")]
    Output(#[from] io::Error),
    /// The plot could not be drawn.
    #[error(transparent)]
    Plot(#[from] PlotError),
}
