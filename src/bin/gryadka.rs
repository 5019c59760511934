//! `gryadka`: runs a node from its deployment file or, without one, the demo cluster.
//!
//! A *deployment file* is one node's JSON configuration, which `gryadkactl deploy` generates.

use std::path::PathBuf;
use std::time::Duration;

use config::{Deployment, EXIT_BAD_CONFIG, LoadFormat, NodeConfig, Threads};
use gryadka::{demo, process};
use structopt::StructOpt;

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

/// Run a node of the gryadka replicated key-value store. Without a deployment file, run a demo:
/// three local nodes under an increment workload, with throughput printed every second.
#[derive(StructOpt)]
#[structopt(
    name = "gryadka",
    after_help = "EXAMPLES:
    gryadka
        runs the demo on ports 8001 to 8003 until Ctrl-C
    gryadka --duration 15s --base-port 9000
        runs the demo for 15 seconds on ports 9001 to 9003
    gryadka deployment/p1.json
        runs one node (see gryadkactl deploy --help)

EXIT CODES:
    0   clean shutdown
    1   failed to run
    2   invalid arguments or files
    69  self-repair has failed too often
    70  a consensus or storage invariant was violated
    74  disk failure"
)]
struct Arguments {
    /// The node's deployment file
    #[structopt(name = "DEPLOYMENT.json", parse(from_os_str))]
    deployment: Option<PathBuf>,
    /// Shut down when standard input is closed
    #[structopt(long, requires = "DEPLOYMENT.json")]
    exit_with_stdin: bool,
    /// Reject clients until `gryadkactl restore` has finished. Give it to every node of a new
    /// cluster; remove it once the cluster is restored
    #[structopt(long, requires = "DEPLOYMENT.json")]
    await_restore: bool,
    /// Threads that serve clients, 1 to 64; 1 runs everything on one event loop (default:
    /// GRYADKA_THREADS, else the file's setting, else one less than the cores, at most 8)
    #[structopt(long, value_name = "N", requires = "DEPLOYMENT.json")]
    threads: Option<Threads>,
    /// Replace a store that is corrupt, missing or stale with the others' data (default:
    /// GRYADKA_SELF_REPAIR, else the file's setting, else true)
    #[structopt(long, value_name = "BOOL", require_equals = true, requires = "DEPLOYMENT.json")]
    self_repair: Option<Option<bool>>,
    /// Write a JSON line for each change and failed login to this file, or to standard output for -
    /// (default: GRYADKA_AUDIT_LOG, else none)
    #[structopt(long, value_name = "PATH", requires = "DEPLOYMENT.json")]
    audit_log: Option<PathBuf>,
    /// Log format: text or json (default: text)
    #[structopt(long, value_name = "FORMAT", requires = "DEPLOYMENT.json")]
    log_format: Option<process::LogFormat>,
    /// Demo duration, such as 15s or 2m (default: until Ctrl-C)
    #[structopt(
        long,
        value_name = "TIME",
        conflicts_with = "DEPLOYMENT.json",
        parse(try_from_str = gryadka::process::parse_duration)
    )]
    duration: Option<Duration>,
    /// Demo nodes serve clients on PORT+1, PORT+2 and PORT+3 (default: 8000)
    #[structopt(
        long,
        value_name = "PORT",
        conflicts_with = "DEPLOYMENT.json",
        parse(try_from_str = base_port)
    )]
    base_port: Option<u16>,
    /// Demo output format: totals, perseus or counters (default: totals)
    #[structopt(long, conflicts_with = "DEPLOYMENT.json")]
    format: Option<LoadFormat>,
    /// Print only the demo's final summary
    #[structopt(long, conflicts_with = "DEPLOYMENT.json")]
    quiet: bool,
}

fn base_port(text: &str) -> Result<u16, String> {
    let highest = demo::HIGHEST_BASE_PORT;
    match text.parse() {
        Ok(port) if (1..=highest).contains(&port) => Ok(port),
        _ => Err(format!("\"{text}\" leaves no room for the nodes' ports; use 1 to {highest}")),
    }
}

fn main() {
    gryadka::process::end_on_panic();
    let arguments: Arguments = process::arguments();
    process::start_log(arguments.log_format.unwrap_or_default());
    match arguments.deployment.clone() {
        Some(file) => run_node(file, &arguments),
        None => run_demo(arguments),
    }
}

fn run_node(file: PathBuf, arguments: &Arguments) {
    let mut node =
        Deployment::load(&file).unwrap_or_else(|error| process::fail(EXIT_BAD_CONFIG, error));
    process::start_audit_log(arguments.audit_log.as_deref());
    node.await_restore = arguments.await_restore;
    node.threads = process::threads(arguments.threads, node.threads);
    node.self_repair = process::self_repair(arguments.self_repair, node.self_repair);
    node.redis_order = process::redis_order(node.redis_order);
    process::run_node(file.display(), NodeConfig::new(node), arguments.exit_with_stdin);
}

fn run_demo(arguments: Arguments) {
    let options = demo::Options {
        base_port: arguments.base_port.unwrap_or(8000),
        duration: arguments.duration,
        format: arguments.format.unwrap_or(LoadFormat::Totals),
        is_quiet: arguments.quiet,
    };
    let stop = async {
        // Wait for SIGTERM or Ctrl-C. `false` ignores the end of standard input.
        process::told_to_stop(false).await;
    };
    if let Err(error) = demo::run(options, stop) {
        process::fail(error.exit_status(), error);
    }
}
