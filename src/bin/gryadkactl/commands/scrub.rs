//! `gryadkactl scrub`: has each node verify its stored data, and Raft members compare their states.

use cli::{ControlError, boxed};
use structopt::StructOpt;

use crate::connection::nodes::Nodes;
use crate::connection::variables::Effect;
use crate::runtime;

#[derive(StructOpt)]
#[structopt(
    about = "Verify all stored bytes, and compare the states of Raft members",
    after_help = "EXAMPLES:
    gryadkactl scrub --cluster cluster.json

EXIT CODES:
    0  all nodes are intact
    1  a node is damaged, differs or is unavailable
    2  invalid arguments or files
    3  the nodes belong to different clusters"
)]
pub struct Arguments {
    #[structopt(flatten)]
    nodes: Nodes,
}

/// Runs the command and exits.
pub fn run(Arguments { nodes }: Arguments) -> ! {
    let settings = nodes.settings(Effect::Reads);
    let done = async { boxed::scrub(&settings.open().await?).await };
    runtime::run(done, ControlError::exit_status, "interrupted; the nodes go on")
}
