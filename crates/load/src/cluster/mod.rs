//! Clusters of real processes, which can be started, killed and restarted on their data. They exit
//! with this process, even if it crashes.
//!
//! Start at [`Cluster`], which is built from a cluster file ([`cluster_file`] generates one). It
//! finds the ready nodes and the leader over HTTP. Each `Node` owns a `Process`.

mod error;
pub mod etcd;
mod file;
mod process;

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use config::{Deployment, write_deployment};
pub use error::ClusterError;
pub use etcd::etcd;
pub use file::{Protocol, cluster_file};
pub use process::{Process, ends_with_stdin};
use serde_json::Value;

/// How long nodes may take until they serve.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long nodes may take to exit when they are asked to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(10);

/// A cluster of real server processes, which are killed when it is dropped.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes, sorted by name.
    pub nodes: Vec<Node>,
}

/// A node's process and addresses.
#[derive(Debug)]
pub struct Node {
    /// The node's name, such as `p1`, which identifies it in error messages.
    pub name: String,
    /// Its client listener, `http://IP:PORT`; `None` when it serves no clients.
    pub url: Option<String>,
    /// The URL of the node's admin listener. An etcd node has none.
    pub admin_url: Option<String>,
    /// The node's server process, which can be started again after it is killed.
    pub process: Process,
    /// The Redis server that stores the node's data, if the node has no embedded store.
    pub store: Option<Process>,
}

impl Cluster {
    /// Sets up the nodes of a cluster file without starting them. The file, and a deployment and a
    /// log for each node, are written to `directory`. `program` returns the command for a
    /// zero-based node index, and this function adds the arguments.
    pub fn new(
        file: &Value,
        directory: &Path,
        program: impl Fn(usize) -> Command,
    ) -> Result<Cluster, ClusterError> {
        let path = directory.join("cluster.json");
        fs::write(&path, format!("{file:#}\n")).map_err(ClusterError::of_file(&path))?;
        let cluster = config::Cluster::load(&path)?;
        let deployments = directory.join("deployment");
        write_deployment(&cluster, &[], &deployments)?;
        let node = |number: usize, deployment: &Deployment| -> Result<Node, ClusterError> {
            let name = &deployment.node;
            let mut command = program(number);
            command.arg(deployments.join(format!("{name}.json"))).arg("--exit-with-stdin");
            let log = directory.join(format!("{name}.log"));
            Ok(Node {
                name: name.clone(),
                url: deployment.client_url().map(String::from),
                admin_url: deployment.admin_url().map(String::from),
                process: Process::new(command, &log)?,
                store: None,
            })
        };
        let nodes = (0..).zip(cluster.deployments().values());
        let nodes = nodes.map(|(number, deployment)| node(number, deployment));
        Ok(Cluster { nodes: nodes.collect::<Result<_, _>>()? })
    }

    /// Starts the nodes that are not running, and waits until all of them serve.
    pub async fn start(&mut self) -> Result<(), ClusterError> {
        self.nodes.iter_mut().try_for_each(Node::start)?;
        let began = Instant::now();
        for number in 0..self.nodes.len() {
            while !self.nodes[number].is_ready() {
                self.nodes.iter_mut().try_for_each(Node::check)?;
                if began.elapsed() > START_TIMEOUT {
                    return Err(self.nodes[number].not_ready());
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Asks the nodes to exit by closing their standard input, and kills those that do not.
    pub async fn stop(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.process.close_stdin());
        let began = Instant::now();
        for Node { name, process, store, .. } in &mut self.nodes {
            while process.is_running() {
                if began.elapsed() > STOP_TIMEOUT {
                    log::warn!("node {name} did not stop in time and is killed");
                    process.kill();
                }
                tokio::time::sleep(POLL).await;
            }
            store.iter_mut().for_each(Process::kill);
        }
    }

    /// The client URLs of the nodes that have one.
    pub fn urls(&self) -> Vec<String> {
        self.nodes.iter().filter_map(|node| node.url.clone()).collect()
    }

    /// The index of the leader, if any. The highest term wins, because a deposed leader may not
    /// have noticed yet.
    pub fn leader(&self) -> Option<usize> {
        let leads = |(number, node): (usize, &Node)| Some((node.leads_in()?, number));
        self.nodes.iter().enumerate().filter_map(leads).max().map(|(_, number)| number)
    }
}

impl Node {
    /// Starts the node and its store, unless they are running.
    pub fn start(&mut self) -> Result<(), ClusterError> {
        self.processes().try_for_each(Process::start)
    }

    /// Kills the node and its store with SIGKILL.
    pub fn kill(&mut self) {
        self.processes().for_each(Process::kill);
    }

    /// The process that writes the node's data to disk.
    pub fn keeper(&self) -> &Process {
        self.store.as_ref().unwrap_or(&self.process)
    }

    /// The node's processes, with the store first.
    pub fn processes(&mut self) -> impl Iterator<Item = &mut Process> {
        self.store.iter_mut().chain([&mut self.process])
    }

    /// Whether the node serves; true if it has no client listener. The PID is checked because
    /// another cluster may hold the port, in which case this node is about to exit.
    pub fn is_ready(&self) -> bool {
        let Some(url) = &self.url else { return true };
        let is_ours = |version: Value| match version["pid"].as_u64() {
            Some(pid) => self.process.id().map(u64::from) == Some(pid),
            // etcd does not report its PID.
            None => true,
        };
        // Also accept `/readyz`, because a node that is out of space is ready but fails `/health`.
        let passes = |probe| get(url, probe).is_some();
        get(url, "/version").is_some_and(is_ours) && (passes("/health") || passes("/readyz"))
    }

    /// The node's term if it is the leader. For etcd, that is always 0.
    fn leads_in(&self) -> Option<u64> {
        match &self.admin_url {
            Some(url) => {
                get(url, "/raft").filter(|state| state["role"] == "leader")?["term"].as_u64()
            }
            None => {
                let url = self.url.as_ref()?;
                let leads = match get(url, "/v2/stats/self") {
                    Some(state) => state["state"] == "StateLeader",
                    None => get_text(url, "/metrics")?.contains("\netcd_server_is_leader 1\n"),
                };
                leads.then_some(0)
            }
        }
    }

    /// Fails if the node's process has exited.
    pub fn check(&mut self) -> Result<(), ClusterError> {
        let Some(status) = self.process.ended() else { return Ok(()) };
        let (node, log) = (self.name.clone(), self.process.log_path().to_path_buf());
        Err(ClusterError::Ended { node, status, log, tail: self.process.log_tail() })
    }

    fn not_ready(&self) -> ClusterError {
        let (node, log) = (self.name.clone(), self.process.log_path().to_path_buf());
        let seconds = START_TIMEOUT.as_secs();
        ClusterError::NotReady { node, seconds, log, tail: self.process.log_tail() }
    }
}

/// The bytes that all processes have written to the disk that holds `directory`, or `None` if the
/// OS does not report them. The per-process counters are unusable: they may count a write of a few
/// bytes as a megabyte.
pub fn written_to_disk_of(directory: &Path) -> Option<u64> {
    let device = fs::metadata(directory).ok()?.dev();
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let statistics = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")).ok()?;
    // The seventh field counts the sectors written, in units of 512 bytes on any device.
    let sectors: u64 = statistics.split_whitespace().nth(6)?.parse().ok()?;
    Some(sectors * 512)
}

fn get(url: &str, path: &str) -> Option<Value> {
    serde_json::from_str(&get_text(url, path)?).ok()
}

/// Sends a GET, and returns the body if the status is 200. HTTP/1.0 avoids a chunked body.
fn get_text(url: &str, path: &str) -> Option<String> {
    const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
    let host = os::address::Address::parse(url)?.authority();
    let mut stream = TcpStream::connect_timeout(&host.parse().ok()?, PROBE_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(PROBE_TIMEOUT)).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\nConnection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    head.split(' ').nth(1).filter(|status| *status == "200")?;
    Some(body.into())
}
