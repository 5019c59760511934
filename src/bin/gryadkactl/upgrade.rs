//! `gryadkactl upgrade`.

use std::path::PathBuf;

use gryadka::client::Endpoint;
use gryadka::ctl::{ControlError, finish_upgrade, show_upgrade};
use structopt::StructOpt;

/// Show or raise the cluster's feature level after a rolling upgrade
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl upgrade status --cluster cluster.json
    gryadkactl upgrade finish --cluster cluster.json

EXIT CODES:
    0  success
    1  a node is unavailable, or the outcome is unknown; run it again
    2  invalid arguments or files
    3  a node runs an older release; nothing was changed")]
pub enum Command {
    /// Show each node's release and the cluster's feature level
    Status(Nodes),
    /// Enable this release's features. Nodes cannot be rolled back afterwards
    Finish(Nodes),
}

#[derive(StructOpt)]
pub struct Nodes {
    /// The cluster file
    #[structopt(long, env = "GRYADKA_CLUSTER", value_name = "CLUSTER.json", parse(from_os_str))]
    cluster: Option<PathBuf>,
    /// Comma-separated client addresses (HOST:PORT) of all nodes; overrides --cluster
    #[structopt(long, env = "GRYADKA_ENDPOINTS", require_delimiter = true, value_name = "NODES")]
    endpoints: Vec<Endpoint>,
}

/// Runs the command and exits.
pub fn run(command: Command) -> ! {
    let (Command::Status(nodes) | Command::Finish(nodes)) = &command;
    let endpoints = match nodes.endpoints.is_empty() {
        true => super::keys::endpoints_of(nodes.cluster.as_ref()),
        false => super::keys::chosen(&nodes.endpoints),
    };
    let done = async {
        match command {
            Command::Status(_) => show_upgrade(&endpoints).await,
            Command::Finish(_) => finish_upgrade(&endpoints).await,
        }
    };
    super::run(done, ControlError::exit_status, "interrupted; see gryadkactl upgrade status")
}
