//! `perseus experiment`, `report` and `compare`: measure what clients see when nodes fail, for
//! gryadka's protocols and for other products.

use std::env;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;

use cli::FileKind;
use gryadka::process::{named_path, parse_duration, told_to_stop};
use lab::faults::{Experiment, Fault, LabError, Plan, Results, Target, Victim, isolated};
use structopt::StructOpt;
use structopt::clap::AppSettings;

use super::errors::{bad_arguments, count, failed};

const EXAMPLES: &str = "EXAMPLES:
    perseus experiment --target caspaxos --target raft --fault kill \\
      --fault isolate
        runs each combination ten times, on three nodes in network namespaces
    perseus experiment --runs 1 --out data/lab
        runs every fault on every target once
    perseus experiment --runs 10 --out data/lab --continue
        adds the remaining nine runs; also resumes after Ctrl-C
    perseus experiment --dry-run
        prints the number of runs and the estimated duration
    perseus experiment --target consul.json --fault kill
        tests another system, described in a file (tests/README.md)

TARGETS: caspaxos, caspaxos-redis, raft, etcd2, etcd3, etcd2-fast,
         gryadka-etcd, zookeeper, FILE.json
FAULTS:  none, kill, terminate, pause, kill-all, isolate, isolate-in,
         isolate-out, bridge, flap, slow-disk, full-disk, loss,
         rolling-restart

EXIT CODES:
    0    success
    1    a run failed, or a history was incorrect or undecided
    2    invalid arguments
    130  stopped by Ctrl-C; completed runs are reported";

#[derive(StructOpt)]
#[structopt(after_help = EXAMPLES, setting = AppSettings::AllowNegativeNumbers)]
pub struct Arguments {
    /// System to test; repeatable (default: all)
    #[structopt(long = "target", number_of_values = 1, value_name = "TARGET")]
    targets: Vec<Target>,
    /// Fault to inject; repeatable (default: all)
    #[structopt(long = "fault", number_of_values = 1, value_name = "FAULT")]
    faults: Vec<Fault>,
    /// Node to inject the fault into (default: leader)
    #[structopt(long, value_name = "leader|follower|random")]
    victim: Option<Victim>,
    /// Runs per fault and target (default: 10)
    #[structopt(long, parse(try_from_str = count::<1000>), value_name = "N")]
    runs: Option<usize>,
    /// Load duration before the fault, including a 1s warm-up (default: 4s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    before: Option<Duration>,
    /// Load duration after the fault (default: 5s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    after: Option<Duration>,
    /// Fault duration (default: 5s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    lasts: Option<Duration>,
    /// Request timeout before a retry (default: 1s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    timeout: Option<Duration>,
    /// Increments per second per node (default: unlimited)
    #[structopt(long, parse(try_from_str = count::<100_000>), value_name = "N")]
    rate: Option<usize>,
    /// Results directory (default: data/lab)
    #[structopt(long = "out", parse(try_from_str = named_path), value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Resume an experiment, skipping completed runs
    #[structopt(long = "continue")]
    goes_on: bool,
    /// Read without a quorum; stale responses count as violations
    #[structopt(long)]
    stale_reads: bool,
    /// Also save every run's history in Jepsen format
    #[structopt(long)]
    histories: bool,
    /// Print the number of runs and the estimated duration, then exit
    #[structopt(long)]
    dry_run: bool,
}

impl Arguments {
    fn experiment(&self) -> Experiment {
        let all = |given: &[Target]| match given {
            [] => Target::all(),
            given => given.to_vec(),
        };
        Experiment {
            targets: all(&self.targets),
            faults: if self.faults.is_empty() { Fault::ALL.to_vec() } else { self.faults.clone() },
            runs: self.runs.unwrap_or(10) as u32,
            plan: Plan {
                victim: self.victim.unwrap_or(Victim::Leader),
                before: self.before.unwrap_or(Duration::from_secs(4)),
                fault: self.lasts.unwrap_or(Duration::from_secs(5)),
                after: self.after.unwrap_or(Duration::from_secs(5)),
                rate: self.rate.map(|rate| rate as u32),
                timeout: self.timeout.unwrap_or(Duration::from_secs(1)),
                stale_reads: self.stale_reads,
            },
            keeps_histories: self.histories,
        }
    }
}

/// Runs the experiment that the arguments describe.
pub fn run(arguments: Arguments) -> ExitCode {
    let experiment = arguments.experiment();
    if arguments.dry_run {
        let minutes = experiment.duration().as_secs().div_ceil(60);
        let Experiment { targets, faults, runs, .. } = &experiment;
        println!("{} targets, {} faults, {runs} runs: {minutes} min", targets.len(), faults.len());
        return ExitCode::SUCCESS;
    }
    let directory = arguments.directory.unwrap_or_else(|| PathBuf::from("data/lab"));
    if let Err(error) = FileKind::Results.check(&directory.join("results.json")) {
        return bad_arguments(&format!("error: {error}"));
    }
    // The experiment runs in a child process with its own namespaces. Only that child continues.
    if let Some(code) = go_inside() {
        return code;
    }
    let (faults, plan) = (&experiment.faults, experiment.plan);
    let begun = match arguments.goes_on {
        true => Results::continued(&directory, faults, plan),
        false => Ok(Results::new(faults, plan)),
    };
    let mut results = match begun {
        Ok(results) => results,
        Err(error) => return failed(&error.to_string()),
    };
    let performed = actix::System::new().block_on(async {
        tokio::select! {
            performed = experiment.perform(&directory, &mut results) => Some(performed),
            // SIGTERM or Ctrl-C. `false` ignores the end of standard input.
            _ = told_to_stop(false) => None,
        }
    });
    if let Some(Err(error)) = performed {
        return failed(&error.to_string());
    }
    let report = results.write(&directory).map(|()| results.markdown());
    if let Err(error) = report.map_err(|error| error.to_string()).and_then(|text| show(&text)) {
        return failed(&error);
    }
    eprintln!("{}", directory.join("report.html").display());
    match performed {
        None => {
            // The interrupted run's data is useless, and a failure to remove it is harmless.
            let _ = std::fs::remove_dir_all(directory.join("run"));
            ExitCode::from(130)
        }
        Some(_) if results.is_good() => ExitCode::SUCCESS,
        Some(_) => ExitCode::FAILURE,
    }
}

fn show(text: &str) -> Result<(), String> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.to_string()),
        _ => Ok(()),
    }
}

/// Regenerates the report from the results in a directory.
pub fn report(directory: &Path) -> ExitCode {
    let written = Results::read(directory).and_then(|results| {
        results.write(directory)?;
        Ok(results.markdown())
    });
    shown(written)
}

/// Shows two results side by side.
pub fn compare(one: &Path, other: &Path) -> ExitCode {
    let both = Results::read(one).and_then(|one| Ok(one.beside(&Results::read(other)?)));
    shown(both)
}

/// Prints a report or its error, and returns the exit code.
pub fn shown(text: Result<String, LabError>) -> ExitCode {
    match text.map_err(|error| error.to_string()).and_then(|text| show(&text)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(&error),
    }
}

/// The environment variable that tells the process started by `go_inside` not to start another.
const INSIDE: &str = "PERSEUS_HAS_NAMESPACES";

/// Runs this command again in private Linux namespaces, where it may create virtual hosts, and
/// returns its exit code. Returns `None` if this process is already inside. All processes that the
/// command starts end with this one.
pub fn go_inside() -> Option<ExitCode> {
    if env::var_os(INSIDE).is_some() {
        return None;
    }
    let program = match env::current_exe() {
        Ok(program) => program,
        Err(error) => return Some(failed(&format!("this program's own path: {error}"))),
    };
    let mut command = isolated(program);
    command.args(env::args_os().skip(1)).env(INSIDE, "1");
    Some(match actix::System::new().block_on(wait_for(command)) {
        Ok(status) => ExitCode::from(status.code().and_then(|it| it.try_into().ok()).unwrap_or(1)),
        Err(error) => failed(&format!("setpriv and unshare: {error}; apt-get install util-linux")),
    })
}

/// Waits for a command from [`isolated`] to exit. A stop signal for this process is forwarded to
/// the program inside.
async fn wait_for(command: Command) -> io::Result<ExitStatus> {
    let mut child = tokio::process::Command::from(command).spawn()?;
    tokio::select! {
        ended = child.wait() => return ended,
        _ = told_to_stop(false) => {}
    }
    if let Some(id) = child.id() {
        // Send SIGTERM to the wrapper's only child. It may have exited on the same Ctrl-C already.
        let tell = r#"kill -TERM $(cat "/proc/$0/task/$0/children") 2>/dev/null"#;
        let _ = Command::new("sh").args(["-c", tell, &id.to_string()]).status();
    }
    child.wait().await
}
