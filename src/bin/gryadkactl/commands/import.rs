//! `gryadkactl import`: imports the keys of the upstream Gryadka JS.

use std::time::Duration;

use cli::{ControlError, Import, boxed};
use config::RedisAddress;
use gryadka::process::parse_duration;
use structopt::StructOpt;

use crate::connection::nodes::Nodes;
use crate::connection::variables::Effect;
use crate::runtime;

/// Import keys from the JavaScript Gryadka into a running cluster
///
/// Stop the source cluster's proposers first. Its acceptors are only read. Existing keys are
/// never overwritten, so the command is safe to repeat. Read imported values through /change,
/// or through /v2/keys if they came from Gryadka's etcd-like server.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    export GRYADKA_CLUSTER=cluster.json
    gryadkactl import 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379
    gryadkactl import 10.0.0.1:6379 --dry-run
        shows what would be imported

EXIT CODES:
    0  all keys that have a value are in the cluster
    1  incomplete: a server did not respond; run the command again
    2  invalid arguments or files
    3  some keys were skipped or differ from the source, or the nodes belong
       to different clusters; the output says why")]
pub struct Arguments {
    #[structopt(flatten)]
    nodes: Nodes,
    /// The Redis address (HOST:PORT) of every source acceptor
    #[structopt(name = "ACCEPTOR", required = true)]
    acceptors: Vec<RedisAddress>,
    /// Number of source acceptors that must respond (default: a majority)
    #[structopt(long, value_name = "N")]
    quorum: Option<usize>,
    /// Read the source but write nothing
    #[structopt(long)]
    dry_run: bool,
    /// Request timeout (default: 10s)
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_duration))]
    timeout: Option<Duration>,
}

const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Imports, and exits.
pub fn run(arguments: Arguments) -> ! {
    let Arguments { nodes, acceptors, quorum, dry_run, timeout } = arguments;
    let timeout = timeout.or(nodes.command_timeout()).unwrap_or(DEFAULT_REQUEST_TIMEOUT);
    let settings = nodes.settings(Effect::Destroys);
    let import = Import { acceptors, quorum, is_dry: dry_run };
    let interrupted = "interrupted; imported keys are kept; run the same command again to resume";
    let perform = async {
        let cluster =
            if dry_run { settings.open().await } else { settings.open_destructive().await };
        boxed::import(import, &cluster?, timeout).await
    };
    runtime::run(perform, ControlError::exit_status, interrupted)
}
