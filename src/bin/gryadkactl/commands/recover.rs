//! `gryadkactl recover`: forces a new cluster from one node's data.

use std::path::PathBuf;

use cli::say;
use config::{Deployment, EXIT_BAD_CONFIG};
use gryadka::node::preflight;
use gryadka::process::{fail, input_path};
use gryadka::recovery::{WHAT_MAY_BE_LOST, describe_loss, recover};
use kv::DEFAULT_INDEX_BUMP;
use structopt::StructOpt;

use crate::runtime;

/// Force a new cluster from one node after permanent quorum loss
///
/// Disaster recovery: stop the node first. Writes that reached only other nodes are lost.
/// Afterwards, start the node and add members as usual.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl recover deployment/p1.json
        explains what may be lost and changes nothing
    gryadkactl recover deployment/p1.json --yes-i-lose
        performs the recovery

EXIT CODES:
    0  success
    1  the node is running, or its data is unusable
    2  invalid arguments or files, or --yes-i-lose is missing")]
pub struct Arguments {
    /// The surviving node's deployment file
    #[structopt(name = "DEPLOYMENT.json", parse(from_os_str = input_path))]
    deployment: PathBuf,
    /// Confirm that writes stored only on other nodes may be lost
    #[structopt(long)]
    yes_i_lose: bool,
    /// Skip at least N indices and revisions, even if the clock requires fewer; with 0, nothing is
    /// skipped and fencing tokens may be reused
    #[structopt(long, value_name = "N", parse(try_from_str = gryadka::recovery::parse_index_bump))]
    bump_index: Option<u64>,
}

/// Runs the recovery and exits.
pub fn run(Arguments { deployment: file, yes_i_lose, bump_index }: Arguments) -> ! {
    let deployment = Deployment::load(&file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    let loss = describe_loss(&deployment);
    if !yes_i_lose {
        let loss = loss.map(|loss| format!("Note: {loss}.\n")).unwrap_or_default();
        fail(EXIT_BAD_CONFIG, format!("{WHAT_MAY_BE_LOST}.\n{loss}To do it, add --yes-i-lose"));
    }
    let found = || {
        preflight(&deployment)?;
        recover(&deployment, bump_index.unwrap_or(DEFAULT_INDEX_BUMP))
    };
    let system = actix::System::new();
    match system.block_on(async { found() }) {
        Ok((cluster, left_behind)) => {
            let name = &deployment.node;
            say(&format!("{name} is the only node of the new cluster {cluster}"));
            say(&format!("left behind: {}", left_behind.join(", ")));
            loss.iter().for_each(|loss| say(loss));
            runtime::end()
        }
        Err(error) => fail(1, format!("{}: {error}", file.display())),
    }
}
