//! `gryadkactl recover`: forces a new cluster from one node's data.

use std::path::PathBuf;
use std::time::SystemTime;

use cli::say;
use config::{Deployment, EXIT_BAD_CONFIG};
use gryadka::node::preflight;
use gryadka::process::{fail, input_path};
use gryadka::recovery::{WHAT_MAY_BE_LOST, describe_loss, recover};
use kv::floor::{Bump, Counter, floor, width_warning};
use os::terminal::warn;
use structopt::StructOpt;

use super::bump::BumpOptions;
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
    #[structopt(flatten)]
    bump: BumpOptions,
}

/// Runs the recovery and exits.
pub fn run(Arguments { deployment: file, yes_i_lose, bump }: Arguments) -> ! {
    let deployment = Deployment::load(&file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    let (loss, bump) = (describe_loss(&deployment), bump.given().unwrap_or(Bump::DEFAULT));
    if !yes_i_lose {
        // The store stays closed, so this is the least floor that any data leads to.
        let least = floor(Counter::Key, 0, bump, SystemTime::now()).unwrap_or_default();
        let notes = loss.as_deref().into_iter().chain(width_warning(0, least));
        let notes = String::from_iter(notes.map(|note| format!("Note: {note}.\n")));
        fail(EXIT_BAD_CONFIG, format!("{WHAT_MAY_BE_LOST}.\n{notes}To do it, add --yes-i-lose"));
    }
    let found = || {
        preflight(&deployment)?;
        recover(&deployment, bump, |it| warn(format!("warning: {it}")))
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
