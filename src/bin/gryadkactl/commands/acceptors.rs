//! `gryadkactl acceptors`: shows and changes the acceptors of a running cluster.
//!
//! A CASPaxos proposer has one list of acceptors for the prepare phase and one for the accept
//! phase, each with a quorum size. A membership change edits them in single steps, with a *rescan*
//! of every key in between. This file only parses the arguments; `cli::boxed` does the work.

use std::time::Duration;

use cli::acceptors::plan::Operation;
use cli::acceptors::single_step::SingleStep;
use cli::{AcceptorControl, ControlError, Format, Layout, ProposerChoice, RescanRate, boxed};
use structopt::StructOpt;

use crate::connection::cluster_file::ClusterFile;
use crate::connection::settings::announce;
use crate::connection::variables::Effect;
use crate::runtime;

/// Show or change the membership of a running CASPaxos cluster
///
/// Acceptor and proposer names come from the cluster file (--cluster or GRYADKA_CLUSTER). Every
/// command is idempotent: completed steps are reported and skipped.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    export GRYADKA_CLUSTER=cluster.json
    gryadkactl acceptors dump
        shows each proposer's configuration and each acceptor's status
    gryadkactl acceptors grow a4
        adds a4, including all configuration steps and rescans
    gryadkactl acceptors replace a2 a5
        adds a5, then removes a2
    gryadkactl acceptors add-accept all a4 3
        single step: adds a4 to the accept list and sets its quorum to 3

Ctrl-C is safe at any time: run the same command again to resume.

EXIT CODES:
    0    success, or nothing to do
    1    incomplete: a node did not respond; run the command again
    2    invalid arguments or files
    3    rejected as unsafe
    130  interrupted; run the command again")]
pub enum Acceptors {
    /// Add an acceptor to the cluster
    Grow {
        #[structopt(flatten)]
        options: Options,
        #[structopt(flatten)]
        rescans: Rescans,
        /// The acceptor to add; it must be empty
        #[structopt(name = "ACCEPTOR")]
        acceptor: String,
    },
    /// Remove an acceptor from the cluster
    Shrink {
        #[structopt(flatten)]
        options: Options,
        #[structopt(flatten)]
        rescans: Rescans,
        /// The acceptor to remove; it may be down
        #[structopt(name = "ACCEPTOR")]
        acceptor: String,
    },
    /// Replace an acceptor: grow, then shrink
    Replace {
        #[structopt(flatten)]
        options: Options,
        #[structopt(flatten)]
        rescans: Rescans,
        /// The acceptor to remove; it may be down
        #[structopt(name = "OLD")]
        old: String,
        /// The acceptor to add; it must be empty
        #[structopt(name = "NEW")]
        new: String,
    },
    /// Single step: add to the accept list and set its quorum
    AddAccept(Single),
    /// Single step: add to the prepare list and set its quorum
    AddPrepare(Single),
    /// Single step: remove from the accept list and set its quorum
    RmAccept(Single),
    /// Single step: remove from the prepare list and set its quorum
    RmPrepare(Single),
    /// Re-replicate every key to the current acceptors
    Rescan {
        #[structopt(flatten)]
        options: Options,
        #[structopt(flatten)]
        rescans: Rescans,
    },
    /// Show proposer configurations and acceptor status
    Dump {
        #[structopt(flatten)]
        options: Options,
        /// Output format: table or json (default: table)
        #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
        write: Option<Format>,
    },
    /// List an acceptor's keys with modified index and ballot
    Ls {
        #[structopt(flatten)]
        options: Options,
        /// The acceptor; it must be in the accept or prepare list
        #[structopt(name = "ACCEPTOR")]
        acceptor: String,
        /// List tombstones (deleted keys) instead
        #[structopt(long)]
        deleted: bool,
    },
    /// Erase a non-member acceptor's data so that it can be added
    Wipe {
        #[structopt(flatten)]
        options: Options,
        /// The acceptor
        #[structopt(name = "ACCEPTOR")]
        acceptor: String,
    },
}

const DEFAULT_RETRY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(StructOpt)]
pub struct Options {
    #[structopt(flatten)]
    cluster: ClusterFile,
    /// How long to retry an unresponsive node (default: 30s)
    #[structopt(long, value_name = "TIME", parse(try_from_str = gryadka::process::parse_duration))]
    timeout: Option<Duration>,
}

#[derive(StructOpt)]
pub struct Rescans {
    /// Rescan at most N keys per second (default: unlimited)
    #[structopt(long, value_name = "N", parse(try_from_str = rate))]
    rate: Option<u32>,
}

impl Rescans {
    fn pace(&self) -> RescanRate {
        RescanRate { keys_per_second: self.rate }
    }
}

#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES, from three acceptors to four:
    gryadkactl acceptors add-accept all a4 3
    gryadkactl acceptors rescan
    gryadkactl acceptors add-prepare all a4 3")]
pub struct Single {
    #[structopt(flatten)]
    options: Options,
    /// The proposer that performs the step, or `all`; every proposer adopts the result
    #[structopt(name = "PROPOSER")]
    at: ProposerChoice,
    /// The acceptor
    #[structopt(name = "ACCEPTOR")]
    acceptor: String,
    /// The list's quorum size after the step
    #[structopt(name = "QUORUM")]
    quorum: usize,
}

fn rate(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(rate) if rate > 0 => Ok(rate),
        _ => Err(format!("\"{text}\" is not a number of keys per second; use 1 or more")),
    }
}

/// Runs the command and exits.
pub fn run(command: Acceptors) -> ! {
    let interrupted = "interrupted; no step is half done: run the same command again to resume";
    runtime::run(perform(command), ControlError::exit_status, interrupted)
}

async fn perform(command: Acceptors) -> Result<(), ControlError> {
    match command {
        Acceptors::Grow { options, rescans, acceptor } => {
            let operation = Operation::Grow(acceptor.as_str().into());
            boxed::operate(&open(&options, Effect::Writes)?, &operation, rescans.pace()).await
        }
        Acceptors::Shrink { options, rescans, acceptor } => {
            let operation = Operation::Shrink(acceptor.as_str().into());
            boxed::operate(&open(&options, Effect::Writes)?, &operation, rescans.pace()).await
        }
        Acceptors::Replace { options, rescans, old, new } => {
            let (old, new) = (old.as_str().into(), new.as_str().into());
            boxed::operate(
                &open(&options, Effect::Writes)?,
                &Operation::Replace { old, new },
                rescans.pace(),
            )
            .await
        }
        Acceptors::AddAccept(single) => step(SingleStep::AddAccept, single).await,
        Acceptors::AddPrepare(single) => step(SingleStep::AddPrepare, single).await,
        Acceptors::RmAccept(single) => step(SingleStep::RemoveAccept, single).await,
        Acceptors::RmPrepare(single) => step(SingleStep::RemovePrepare, single).await,
        Acceptors::Rescan { options, rescans } => {
            boxed::rescan(&open(&options, Effect::Writes)?, rescans.pace()).await
        }
        Acceptors::Dump { options, write } => {
            boxed::dump(&open(&options, Effect::Reads)?, write.unwrap_or(Format::Table)).await
        }
        Acceptors::Ls { options, acceptor, deleted } => {
            boxed::list_registers(&open(&options, Effect::Reads)?, &acceptor, deleted).await
        }
        Acceptors::Wipe { options, acceptor } => {
            let control = open(&options, Effect::Destroys)?;
            announce(&control.cluster, options.cluster.source()).await?;
            boxed::wipe(&control, &acceptor).await
        }
    }
}

async fn step(step: SingleStep, single: Single) -> Result<(), ControlError> {
    let Single { options, at, acceptor, quorum } = single;
    boxed::step(&open(&options, Effect::Writes)?, step, &at, &acceptor, quorum).await
}

/// Loads the cluster file. `effect` says how much harm the command could do to the wrong cluster,
/// which decides how strictly the environment variables must agree on the cluster.
fn open(
    Options { cluster, timeout }: &Options,
    effect: Effect,
) -> Result<AcceptorControl, ControlError> {
    Ok(AcceptorControl::new(
        Layout::load(&cluster.choose(effect))?,
        timeout.unwrap_or(DEFAULT_RETRY_TIMEOUT),
    ))
}
