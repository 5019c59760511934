//! `perseus`: a load generator, fault injector and linearizability checker. These files parse the
//! command line, and the `perseus` crate does the work. Start at `Arguments` below.

mod check;
mod errors;
mod experiment;
mod playground;
mod plot;
mod regions;
mod suite;

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use client::Endpoint;
use config::{Cluster, LoadFormat};
use errors::{bad_arguments, count, failed};
use gryadka::process;
use gryadka::process::{input_path, parse_duration};
use lab::driver::Api;
use load::{LoadGenerator, LoadPlan, LoadReport};
use plot::{Plot, draw, open_plot, report_output};
use structopt::StructOpt;
use structopt::clap::AppSettings;

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

const MAX_COUNT: usize = 1024;

const EXAMPLES: &str = "EXAMPLES:
    perseus run \\
      --endpoints n1=127.0.0.1:8001,n2=127.0.0.1:8002,n3=127.0.0.1:8003
        increments keys on three nodes and reports every second until Ctrl-C
    perseus run --cluster configs/gryadka-cluster.json --duration 1m \\
      --format perseus
        uses the nodes of a cluster file and also shows errors per node
    perseus run --endpoints 127.0.0.1:2379 --connections 8 --duration 10s \\
      --quiet
        runs against etcd (started with --enable-v2); prints only the summary
    perseus run --endpoints n1=127.0.0.1:8001,n2=127.0.0.1:8002 \\
      --format counters --clients 5
        runs five clients that contend for nine keys

EXIT CODES:
    0  at least one iteration succeeded
    1  no iteration succeeded, or the output could not be written
    2  invalid arguments";

/// Load generator, fault injector and linearizability checker.
#[derive(StructOpt)]
#[structopt(name = "perseus", after_help = EXAMPLES)]
enum Arguments {
    /// Run an increment workload against gryadka, etcd or ZooKeeper
    Run(Run),
    /// Put and get random keys, and verify every response
    Suite(suite::Arguments),
    /// Inject faults and measure availability, latency and consistency
    Experiment(experiment::Arguments),
    /// Measure latency with the nodes in three distant regions
    Regions(regions::Arguments),
    /// Regenerate an experiment's report
    Report {
        /// The results directory
        #[structopt(parse(from_os_str))]
        directory: PathBuf,
    },
    /// Compare the results of two experiments
    Compare {
        /// The first results directory
        #[structopt(parse(from_os_str))]
        one: PathBuf,
        /// The second results directory
        #[structopt(parse(from_os_str))]
        other: PathBuf,
    },
    /// Check a history for linearizability
    ///
    /// Exit codes: 0 linearizable, 1 not linearizable, 2 invalid history, 3 undecided.
    Check {
        /// A Jepsen history, as EDN or JSON lines (tests/README.md); - is standard input
        #[structopt(parse(from_os_str = input_path))]
        file: PathBuf,
    },
    /// Start a temporary three-node cluster and open a shell
    Up(playground::Arguments),
    /// Inside `perseus up`: inject a fault, such as pause or isolate-in
    Fault {
        /// A fault listed by `perseus experiment --help`
        fault: String,
        /// The node name
        node: String,
    },
    /// Inside `perseus up`: partition a node from its peers
    Cut {
        /// The node name
        node: String,
    },
    /// Inside `perseus up`: kill a node with SIGKILL
    Kill {
        /// The node name
        node: String,
    },
    /// Inside `perseus up`: undo all faults
    Heal,
    /// Inside `perseus up`: stop the cluster and exit the shell
    Down,
}

#[derive(StructOpt)]
#[structopt(after_help = EXAMPLES, setting = AppSettings::AllowNegativeNumbers)]
struct Run {
    /// Comma-separated endpoints, each NAME=ADDRESS or ADDRESS. An address is http://HOST:PORT
    /// or HOST:PORT
    #[structopt(long, conflicts_with = "cluster", use_delimiter = true, value_name = "NODES")]
    endpoints: Vec<Endpoint>,
    /// Read the endpoints from a cluster file
    #[structopt(long, parse(from_os_str = input_path), value_name = "CLUSTER.json")]
    cluster: Option<PathBuf>,
    /// Client API (default: etcd-v2)
    #[structopt(long, value_name = "etcd-v2|etcd-v3|zookeeper")]
    api: Option<Api>,
    /// Connections per node, each incrementing its own key; for the totals and perseus formats
    /// (default: 1)
    #[structopt(long, parse(try_from_str = count::<MAX_COUNT>), value_name = "N")]
    connections: Option<usize>,
    /// Duration, such as 10s, 2m or 500ms (default: until Ctrl-C)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    duration: Option<Duration>,
    /// Output format and workload: totals and perseus increment separate keys; counters
    /// increments shared keys (default: totals)
    #[structopt(long, value_name = "totals|perseus|counters")]
    format: Option<LoadFormat>,
    /// Number of contending clients for --format counters (default: 3)
    #[structopt(long, parse(try_from_str = count::<MAX_COUNT>), value_name = "N")]
    clients: Option<usize>,
    /// Number of shared keys for --format counters (default: 9)
    #[structopt(long, parse(try_from_str = count::<MAX_COUNT>), value_name = "N")]
    keys: Option<usize>,
    /// Request timeout (default: 1s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    timeout: Option<Duration>,
    /// Print only the final summary
    #[structopt(long)]
    quiet: bool,
    /// Write an SVG plot of increments per second; - is standard output
    #[structopt(long, parse(from_os_str), value_name = "FILE.svg")]
    plot: Option<PathBuf>,
}

fn endpoints(run: &Run) -> Result<Vec<Endpoint>, String> {
    if let Some(file) = &run.cluster {
        let cluster = Cluster::load(file).map_err(|error| error.to_string())?;
        let endpoints = cluster.endpoints().into_iter();
        let endpoints = endpoints.map(|(name, url)| Endpoint::new(&name, &url));
        return endpoints.collect::<Result<_, _>>().map_err(|error| error.to_string());
    }
    let endpoints = run.endpoints.clone();
    if endpoints.is_empty() {
        return Err("no nodes; give --cluster CLUSTER.json, or --endpoints n1=HOST:PORT,...".into());
    }
    for (index, endpoint) in endpoints.iter().enumerate() {
        if endpoints[..index].iter().any(|other| other.name() == endpoint.name()) {
            let name = endpoint.name();
            return Err(format!(
                "Invalid value for '--endpoints': two nodes are called \"{name}\"; \
                 give each its own name, as n1=HOST:PORT"
            ));
        }
    }
    Ok(endpoints)
}

fn plan(run: Run) -> Result<LoadPlan, String> {
    let mut plan = LoadPlan::new(endpoints(&run)?, report_output(run.plot.as_deref()));
    // Apply the defaults here, as `suite` does. If clap knew them, it would silently use the
    // default for an option that is given without a value.
    plan.api = run.api.unwrap_or(Api::EtcdV2);
    plan.api.require_client()?;
    plan.format = run.format.unwrap_or(LoadFormat::Totals);
    plan.connections = run.connections.unwrap_or(1);
    plan.clients = run.clients.unwrap_or(3);
    plan.keys = run.keys.unwrap_or(9);
    plan.duration = run.duration;
    plan.request_timeout = run.timeout.unwrap_or(Duration::from_secs(1));
    plan.quiet = run.quiet;
    plan.keeps_seconds = run.plot.is_some();
    Ok(plan)
}

fn main() -> ExitCode {
    gryadka::process::end_on_panic();
    env_logger::init();
    let arguments = process::arguments();
    process::secure_connections();
    let run = match arguments {
        Arguments::Run(run) => run,
        Arguments::Suite(arguments) => return suite::run(arguments),
        Arguments::Experiment(arguments) => return experiment::run(arguments),
        Arguments::Regions(arguments) => return regions::run(arguments),
        Arguments::Report { directory } => return experiment::report(&directory),
        Arguments::Compare { one, other } => return experiment::compare(&one, &other),
        Arguments::Check { file } => return check::run(&file),
        Arguments::Up(arguments) => return playground::up(arguments),
        // `say` sends a command to the control socket of the cluster that `perseus up` runs.
        Arguments::Fault { fault, node } => return playground::say(&format!("{fault} {node}")),
        Arguments::Cut { node } => return playground::say(&format!("isolate {node}")),
        Arguments::Kill { node } => return playground::say(&format!("kill {node}")),
        Arguments::Heal => return playground::say("heal"),
        Arguments::Down => return playground::say("down"),
    };
    let path = run.plot.clone();
    match plan(run).and_then(|plan| Ok((plan, open_plot(path.as_deref())?))) {
        Ok((plan, plot)) => actix::System::new().block_on(run_plan(plan, plot)),
        Err(message) => bad_arguments(&format!("error: {message}")),
    }
}

/// Runs until the plan is done, the output is closed or a signal comes.
async fn run_plan(plan: LoadPlan, plot: Option<Plot>) -> ExitCode {
    let mut load = LoadGenerator::start_on(&actix::Arbiter::current(), plan);
    let report = tokio::select! {
        report = load.report() => report,
        // SIGTERM or Ctrl-C. `false` ignores the end of standard input.
        _ = process::told_to_stop(false) => {
            load.stop();
            load.report().await
        }
    };
    let report = report.expect("the load runs on this arbiter, which has not ended");
    if let Some(Err(error)) = plot.map(|mut file| draw(&mut file, &report.picture())) {
        return failed(&format!("--plot: {error}"));
    }
    exit_code(&report)
}

/// Returns the run's exit code. A broken pipe is a success, as a reader like `head` stops early. An
/// *iteration* is one increment: a read followed by a write.
fn exit_code(report: &LoadReport) -> ExitCode {
    match report.output_error {
        Some(io::ErrorKind::BrokenPipe) => ExitCode::SUCCESS,
        Some(error) => failed(&format!("the output cannot be written: {error}")),
        None if report.iterations() == 0 => {
            failed("no iteration succeeded; see the last error of each node above")
        }
        None => ExitCode::SUCCESS,
    }
}
