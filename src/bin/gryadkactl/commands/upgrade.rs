//! `gryadkactl upgrade`: shows or raises the cluster's feature level after a rolling upgrade.

use cli::{ControlError, boxed};
use structopt::StructOpt;

use crate::connection::nodes::Nodes;
use crate::connection::variables::Effect;
use crate::runtime;

/// Show or raise the cluster's feature level after a rolling upgrade
///
/// For `finish`, --endpoints must list all nodes.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl upgrade status --cluster cluster.json
    gryadkactl upgrade finish --cluster cluster.json

EXIT CODES:
    0  success
    1  a node is unavailable, or the outcome is unknown; run it again
    2  invalid arguments or files
    3  a node runs a release before 0.10.0; nothing was changed")]
pub enum Command {
    /// Show each node's release and the cluster's feature level
    Status(Nodes),
    /// Enable this release's features. If that raises the feature level, nodes cannot be rolled
    /// back
    Finish(Nodes),
}

/// Runs the command and exits.
pub fn run(command: Command) -> ! {
    let settings = match &command {
        Command::Status(nodes) => nodes.settings(Effect::Reads),
        Command::Finish(nodes) => nodes.settings(Effect::Destroys),
    };
    let done = async {
        match command {
            Command::Status(_) => boxed::show_upgrade(&settings.open().await?).await,
            Command::Finish(_) => boxed::finish_upgrade(&settings.open_destructive().await?).await,
        }
    };
    runtime::run(done, ControlError::exit_status, "interrupted; see gryadkactl upgrade status")
}
