//! `gryadkactl clients`: lists the clients that cause the most load, or disconnects them.

use std::net::IpAddr;

use cli::{ControlError, Format, boxed};
use structopt::StructOpt;

use crate::connection::nodes::Nodes;
use crate::connection::variables::Effect;
use crate::runtime;

#[derive(StructOpt)]
#[structopt(
    about = "Show who uses the cluster and with which certificates, or close a client's connections",
    after_help = "EXAMPLES:
    gryadkactl clients --cluster cluster.json
    gryadkactl clients --cluster cluster.json --disconnect-address 10.0.3.7

EXIT CODES:
    0  all nodes have responded
    1  a node is unavailable or denies access
    2  invalid arguments or files
    3  the nodes belong to different clusters"
)]
pub struct Arguments {
    #[structopt(flatten)]
    nodes: Nodes,
    /// How many of the heaviest clients, and of each issuer's certificates, are shown (default: 20)
    #[structopt(long, value_name = "N")]
    limit: Option<usize>,
    /// Output format: table or json (default: table)
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    write: Option<Format>,
    /// Close the connections of this user
    #[structopt(long, value_name = "NAME", conflicts_with_all = &["limit", "write"])]
    disconnect_user: Option<String>,
    /// Close the connections from this address; with --disconnect-user, only those that match both
    #[structopt(long, value_name = "IP", conflicts_with_all = &["limit", "write"])]
    disconnect_address: Option<IpAddr>,
}

/// Runs the command and exits.
pub fn run(arguments: Arguments) -> ! {
    let Arguments { nodes, limit, write, disconnect_user, disconnect_address } = arguments;
    let disconnects = disconnect_user.is_some() || disconnect_address.is_some();
    let settings = nodes.settings(if disconnects { Effect::Writes } else { Effect::Reads });
    let (limit, format) = (limit.unwrap_or(20), write.unwrap_or(Format::Table));
    let work = async {
        let cluster = settings.open().await?;
        match (disconnect_user.as_deref(), disconnect_address) {
            (None, None) => boxed::show_clients(&cluster, limit, format).await,
            (user, address) => boxed::disconnect_clients(&cluster, user, address).await,
        }
    };
    runtime::run(work, ControlError::exit_status, "interrupted")
}
