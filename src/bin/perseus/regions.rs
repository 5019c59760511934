//! `perseus regions`: latency when the nodes are far apart.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use gryadka::process::{named_path, parse_duration, told_to_stop};
use lab::faults::{LabError, Regions, Target};
use structopt::StructOpt;

use super::experiment::{go_inside, shown};

const EXAMPLES: &str = "EXAMPLES:
    perseus regions
        compares both protocols and etcd in the CASPaxos paper's regions
    perseus regions --target raft --round-trips 70ms,70ms,70ms";

#[derive(StructOpt)]
#[structopt(after_help = EXAMPLES)]
pub struct Arguments {
    /// System to test, as for `perseus experiment`; repeatable (default: caspaxos, raft, etcd2)
    #[structopt(long = "target", number_of_values = 1, value_name = "TARGET")]
    targets: Vec<Target>,
    /// Round trips between regions A-B, A-C and B-C. A leader starts in C
    #[structopt(long, parse(try_from_str = round_trips), value_name = "TIMES")]
    #[structopt(default_value = "22ms,169ms,189ms")]
    round_trips: [Duration; 3],
    /// Duration of each of the five workloads
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    #[structopt(default_value = "10s")]
    duration: Duration,
    /// Directory for regions.md and regions.svg
    #[structopt(long = "out", parse(try_from_str = named_path), value_name = "DIR", default_value = "data/lab")]
    directory: PathBuf,
}

fn round_trips(text: &str) -> Result<[Duration; 3], String> {
    let times = text.split(',').map(parse_duration).collect::<Result<Vec<_>, _>>()?;
    let range = Duration::from_millis(1)..=Duration::from_secs(1);
    let times = <[Duration; 3]>::try_from(times).ok();
    times
        .filter(|times| times.iter().all(|time| range.contains(time)))
        .ok_or_else(|| "expected three times from 1ms to 1s, such as 20ms,70ms,140ms".into())
}

/// Measures all targets and prints the table.
pub fn run(arguments: Arguments) -> ExitCode {
    go_inside().unwrap_or_else(|| {
        actix::System::new().block_on(async {
            tokio::select! {
                table = measure(arguments) => shown(table),
                _ = told_to_stop(false) => ExitCode::from(130),
            }
        })
    })
}

async fn measure(arguments: Arguments) -> Result<String, LabError> {
    let Arguments { mut targets, round_trips, duration, directory } = arguments;
    if targets.is_empty() {
        targets = vec![Target::Caspaxos, Target::Raft, Target::Etcd2];
    }
    let mut regions = Regions::new(round_trips)?;
    for target in &targets {
        eprintln!("measuring {target}");
        regions.measure(target, duration, &directory).await?;
    }
    regions.report(&directory)
}
