//! The demo: a cluster of three node processes on loopback, and a load generator. The processes,
//! sockets and disks are real; only the machine is shared.
//!
//! `gryadka` runs it when it has no deployment file, and starts each node by running itself with
//! one.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::Endpoint;
use config::{EXIT_BAD_CONFIG, LoadFormat};
use load::cluster::{Cluster, ClusterError, Node, Protocol, cluster_file};
use load::{LoadGenerator, LoadPlan, LoadReport};

/// The demo's settings.
#[derive(Debug, Clone)]
pub struct Options {
    /// Client listeners are at this port + 1, + 2, + 3.
    pub base_port: u16,
    /// How long the load runs. With `None`, it runs until it is stopped.
    pub duration: Option<Duration>,
    /// The format of the line that is printed each second.
    pub format: LoadFormat,
    /// Prints only the summary.
    pub is_quiet: bool,
}

/// Why the demo failed.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The nodes could not be started.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The demo's directory cannot be used.
    #[error("{ROOT} cannot be written here: {0}; run the demo in a writable directory")]
    Directory(io::Error),
    /// Another demo has locked the directory.
    #[error("{ROOT} is in use by another demo; stop it, or run this one in another directory")]
    InUse,
    /// No operation of the load succeeded.
    #[error("not one increment succeeded; see the logs in {ROOT}")]
    NoSuccess,
    /// The load's output could not be written.
    #[error("the output cannot be written: {0}")]
    Output(io::ErrorKind),
}

impl DemoError {
    /// The exit code: 2 if the directory is in use, the node's code if a node exited, otherwise 1.
    pub fn exit_status(&self) -> i32 {
        match self {
            DemoError::InUse => EXIT_BAD_CONFIG,
            DemoError::Cluster(ClusterError::Ended { status, .. }) => status.code().unwrap_or(1),
            DemoError::Cluster(_)
            | DemoError::Directory(_)
            | DemoError::NoSuccess
            | DemoError::Output(_) => 1,
        }
    }
}

const NODES: usize = 3;
/// The largest base port that leaves room for the peer (+100) and admin (+200) listeners.
pub const HIGHEST_BASE_PORT: u16 = u16::MAX - 200 - NODES as u16;
/// A node's Redis port is its client port plus this.
const REDIS_OFFSET: u16 = 50;
/// Where the nodes keep their data, logs and deployment files.
const ROOT: &str = "data/demo";
/// How often the demo checks whether a node has exited.
const WATCH: Duration = Duration::from_millis(200);

/// Runs the demo until its duration has passed or `stop` resolves.
pub fn run(options: Options, stop: impl Future<Output = ()>) -> Result<(), DemoError> {
    let root = Path::new(ROOT);
    let _lock = lock(root)?;
    let is_first = !root.join("p1/store").exists();
    let mut file =
        cluster_file("demo", Protocol::Caspaxos, &["127.0.0.1"; NODES], options.base_port);
    for number in 1..=NODES {
        let name = format!("p{number}");
        file["nodes"][&name]["data_dir"] = format!("{ROOT}/{name}").into();
        // Lets the dashboard inject faults into the connections.
        file["nodes"][&name]["chaos"] = true.into();
        let port = options.base_port + REDIS_OFFSET + number as u16;
        file["nodes"][&name]["listen"]["redis"] = format!("127.0.0.1:{port}").into();
    }
    let program = std::env::current_exe().map_err(ClusterError::of_file("this program's path"))?;
    let mut cluster = Cluster::new(&file, root, |_| Command::new(&program))?;
    actix::System::new().block_on(async {
        let result = match cluster.start().await {
            Ok(()) => {
                print_guide(&options, &cluster.nodes, is_first);
                put_load(options, &mut cluster.nodes, stop).await
            }
            Err(error) => Err(error.into()),
        };
        cluster.stop().await;
        result
    })
}

/// Locks the directory against a second demo, until the returned file is dropped.
fn lock(root: &Path) -> Result<File, DemoError> {
    fs::create_dir_all(root).map_err(DemoError::Directory)?;
    let file = File::create(root.join("lock")).map_err(DemoError::Directory)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(DemoError::InUse),
        Err(TryLockError::Error(error)) => Err(DemoError::Directory(error)),
    }
}

fn print_guide(options: &Options, nodes: &[Node], is_first: bool) {
    if options.is_quiet {
        return;
    }
    let url = |index: usize| nodes[index].url.as_deref().unwrap_or_default();
    let pid = |node: &Node| node.process.id().unwrap_or_default();
    let processes = nodes.iter().map(|node| format!("{} (pid {})", node.name, pid(node)));
    let processes: Vec<String> = processes.collect();
    let kept = if is_first { "kept for the next run" } else { "reused from an earlier run" };
    let guide = format!(
        "# this demo runs CASPaxos, which etcdctl cannot use; to start a server for etcdctl, run:\n\
         #   cargo run --release --bin gryadka-etcd     (if installed: gryadka-etcd)\n\
         # three nodes: {}\n\
         # data and logs are in {ROOT}, {kept}\n\
         # try them from another terminal:\n\
         #   curl -X PUT {}/hello -d world\n\
         #   curl {}/hello\n\
         #   curl {}/v2/keys/hello\n\
         #   curl {}/health\n\
         #   redis-cli -p {} SET lock me NX PX 30000\n\
         # or open the dashboard: {}\n",
        processes.join(", "),
        url(0),
        url(1),
        url(2),
        url(0),
        options.base_port + REDIS_OFFSET + 1,
        format_args!("http://127.0.0.1:{}", options.base_port + 201),
    );
    // Ignore a write error. If stdout is closed, the load stops too, which ends the demo.
    let _ = io::stdout().write_all(guide.as_bytes());
}

/// Runs the load to its end, and reports any node that exits meanwhile.
async fn put_load(
    options: Options,
    nodes: &mut [Node],
    stop: impl Future<Output = ()>,
) -> Result<(), DemoError> {
    let endpoint = |node: &Node| Endpoint::new(&node.name, node.url.as_ref()?).ok();
    let endpoints = nodes.iter().filter_map(endpoint).collect();
    let mut plan = LoadPlan::new(endpoints, Box::new(io::stdout()));
    plan.format = options.format;
    plan.duration = options.duration;
    plan.quiet = options.is_quiet;
    let mut load = LoadGenerator::start_on(&actix::Arbiter::current(), plan);
    let mut stop = std::pin::pin!(stop);
    let mut is_stopped = false;
    let mut ended = [false; NODES];
    let report = loop {
        tokio::select! {
            report = load.report() => break report,
            () = &mut stop, if !is_stopped => {
                // The generator prints its summary before it returns the report.
                load.stop();
                is_stopped = true;
            }
            () = tokio::time::sleep(WATCH) => {
                nodes.iter_mut().zip(&mut ended).for_each(|(node, ended)| report_exit(node, ended));
            }
        }
    };
    match report {
        // The reader has closed the pipe, which is not an error.
        Some(LoadReport { output_error: Some(io::ErrorKind::BrokenPipe), .. }) => Ok(()),
        Some(LoadReport { output_error: Some(error), .. }) => Err(DemoError::Output(error)),
        Some(report) if report.iterations() > 0 => Ok(()),
        Some(_) | None => Err(DemoError::NoSuccess),
    }
}

fn report_exit(node: &mut Node, is_reported: &mut bool) {
    if let Some(status) = node.process.ended()
        && !std::mem::replace(is_reported, true)
    {
        let (name, log) = (&node.name, node.process.log_path().display());
        let program = own_command();
        eprintln!(
            "# {name} ended ({status}), see {log}; to bring it back:\n\
             #   {program} {ROOT}/deployment/{name}.json"
        );
    }
}

/// The path of this binary as one shell word.
fn own_command() -> String {
    let path = std::env::current_exe().map_or("gryadka".into(), |path| path.display().to_string());
    match path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
        true => path,
        false => format!("'{}'", path.replace('\'', r"'\''")),
    }
}
