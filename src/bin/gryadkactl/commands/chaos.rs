//! `gryadkactl chaos`: injects network faults and crashes.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use cli::{ControlError, explain_login, say};
use client::OperatorError;
use config::{ChaosNode, Cluster};
use gryadka::operations::chaos::{self, ChaosControl};
use gryadka::process::input_path;
use structopt::StructOpt;

use crate::connection::cluster_file::ClusterFile;
use crate::connection::variables::Effect;
use crate::runtime;

/// Inject faults: message loss, delays, partitions and crashes
///
/// Identify nodes by name or zero-based index in the cluster file (--cluster or
/// GRYADKA_CLUSTER). Row i, column j of the connection matrix applies to messages from node i
/// to node j. Every node needs "chaos": true in the cluster file.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    export GRYADKA_CLUSTER=cluster.json
    gryadkactl chaos upload matrix
        loads n rows of n drop probabilities, each from 0 to 1
    gryadkactl chaos edit p1 p2 0.5
        drops half of the messages from p1 to p2
    gryadkactl chaos edit 0 1 20~5 --delay
        delays each message from node 0 to node 1 by 15 to 25 ms
    gryadkactl chaos partition p1,p2 / p3,p4,p5
        partitions the network into two groups
    gryadkactl chaos heal
        removes all injected network faults

EXIT CODES:
    0  success on every node
    1  a node did not respond
    2  invalid arguments or files
    3  rejected: chaos is disabled, or the nodes belong to different clusters")]
pub enum Chaos {
    /// Replace the connection matrix
    Upload {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// n lines of n numbers, or a JSON list of lists; - is standard input
        #[structopt(name = "FILE", parse(from_os_str = input_path))]
        file: PathBuf,
        /// The file holds delays in milliseconds: 20, or 20~5 with jitter
        #[structopt(long)]
        delay: bool,
    },
    /// Set one entry of the connection matrix
    Edit {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The sending node
        #[structopt(name = "ROW")]
        row: String,
        /// The receiving node
        #[structopt(name = "COL")]
        column: String,
        /// The probability that a message is dropped
        #[structopt(name = "VALUE", allow_hyphen_values = true)]
        value: String,
        /// VALUE is a delay in milliseconds: 20, or 20~5 with jitter
        #[structopt(long)]
        delay: bool,
    },
    /// Print the connection matrix, one row per line
    Get {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The node to read (default: the node with the newest matrix)
        #[structopt(name = "NODE")]
        node: Option<String>,
        /// Print delays instead of drop probabilities
        #[structopt(long)]
        delay: bool,
    },
    /// Simulate a crash: disconnect a node from peers and clients
    Kill {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The node
        #[structopt(name = "NODE")]
        node: String,
        /// Abort the node's process instead
        #[structopt(long)]
        process: bool,
    },
    /// Undo `kill` (does not restart a dead process)
    Revive {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The node
        #[structopt(name = "NODE")]
        node: String,
    },
    /// Partition the network into groups of nodes
    Partition {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The groups: a,b / c,d,e
        #[structopt(name = "GROUPS", required = true)]
        groups: Vec<String>,
    },
    /// Disconnect a node from its peers, but not from clients
    Isolate {
        #[structopt(flatten)]
        cluster: ClusterFile,
        /// The node
        #[structopt(name = "NODE")]
        node: String,
    },
    /// Remove all message loss and delays, and revive all nodes
    Heal {
        #[structopt(flatten)]
        cluster: ClusterFile,
    },
}

/// Runs the command and exits.
pub fn run(command: Chaos) -> ! {
    let interrupted = "interrupted; the change may have reached only some nodes";
    let work = async { perform(command).await.map(|done| say(&done)) };
    runtime::run(work, ControlError::exit_status, interrupted)
}

async fn perform(command: Chaos) -> Result<String, ControlError> {
    let effect = if matches!(command, Chaos::Get { .. }) { Effect::Reads } else { Effect::Writes };
    let open = |cluster: &ClusterFile| load(&cluster.choose(effect));
    let result = match command {
        Chaos::Upload { cluster, file, delay } => {
            let (control, text) = (open(&cluster)?, read(&file)?);
            let result = match delay {
                true => control.upload_delay(&text).await,
                false => control.upload(&text).await,
            };
            result.map_err(|error| match error {
                chaos::ControlError::Arguments(why) => {
                    chaos::ControlError::Arguments(format!("{}: {why}", file.display()))
                }
                other => other,
            })
        }
        Chaos::Edit { cluster, row, column, value, delay } => {
            open(&cluster)?.edit(&row, &column, &value, delay).await
        }
        Chaos::Get { cluster, node, delay } => open(&cluster)?.get(node.as_deref(), delay).await,
        Chaos::Kill { cluster, node, process } => open(&cluster)?.kill(&node, process).await,
        Chaos::Revive { cluster, node } => open(&cluster)?.revive(&node).await,
        Chaos::Partition { cluster, groups } => open(&cluster)?.partition(&groups.join(" ")).await,
        Chaos::Isolate { cluster, node } => open(&cluster)?.isolate(&node).await,
        Chaos::Heal { cluster } => open(&cluster)?.heal().await,
    };
    result.map_err(|error| match error {
        chaos::ControlError::Arguments(why) => ControlError::Arguments(why),
        chaos::ControlError::Unavailable(why) => ControlError::NotNow(why),
        chaos::ControlError::Node(error) => match explain_login(error) {
            OperatorError::Refused { message, .. } => ControlError::Refused(message),
            silent => ControlError::NotNow(silent.to_string()),
        },
    })
}

/// Reads a cluster file. Must be called within an actix system.
fn load(file: &Path) -> Result<ChaosControl, ControlError> {
    let cluster = Cluster::load(file)?;
    let mut places = Vec::new();
    for deployment in cluster.in_order() {
        let name = deployment.node.clone();
        let Some(admin) = deployment.admin_url() else {
            // Skip a node that serves no clients, such as one with only an acceptor.
            if deployment.serving().is_none() {
                continue;
            }
            return Err(ControlError::Arguments(format!(
                "{}: nodes.{name}.listen.admin is missing; it is needed to reach the \
                     node; add \"admin\": \"IP:PORT\" and restart the node",
                file.display()
            )));
        };
        places.push(ChaosNode { name, peer: deployment.peer_url().map(String::from), admin });
    }
    Ok(ChaosControl::of(&places, None))
}

fn read(file: &Path) -> Result<String, ControlError> {
    const MAX_FILE_BYTES: u64 = 1 << 20;
    let wrong = |why: String| ControlError::Arguments(format!("{}: {why}", file.display()));
    let mut text = Vec::new();
    File::open(file)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut text))
        .map_err(|error| wrong(error.to_string()))?;
    if text.len() as u64 > MAX_FILE_BYTES {
        return Err(wrong("is larger than the limit of 1 MiB".into()));
    }
    os::text::decode(&text).map(String::from).map_err(|error| wrong(error.to_string()))
}
