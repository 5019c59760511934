//! What the tests of whole processes share: clusters of real nodes on
//! loopback addresses of their own, in directories of their own.
//!
//! Each test binary uses a part of it.
#![allow(dead_code, unused_macros)]

pub mod browser;
pub mod campaign;
pub mod deadlines;
mod directory;
pub mod elections;
pub mod fake;
pub mod hosts;
mod http;
pub mod load;
pub mod plain_proposers;
mod programs;
pub mod recorded;
pub mod redis_server;
mod requirements;
mod signals;
pub mod site;
mod threads;
mod waiting;

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};

use ::load::cluster::{Cluster as Processes, ClusterError, ends_with_stdin, etcd};
pub use ::load::cluster::{Process, Protocol, cluster_file};
use config::RaftSettings;
pub use directory::{directory, memory_directory};
use identity::ClusterId;
use lab::faults::Host;
pub use programs::{program, use_programs};
pub use requirements::*;
pub use signals::{freeze, uninterrupted};
use tempfile::TempDir;
pub use waiting::*;

pub use self::http::*;

/// Makes a test of each of these functions on each protocol: `caspaxos::NAME`
/// and `raft::NAME`. Those after `; once:` never reach a protocol, and run only on Raft.
macro_rules! on_both_protocols {
    ($($name:ident)* $(; once: $($once:ident)*)?) => {
        mod caspaxos {
            $(#[test]
            fn $name() {
                super::$name($crate::support::Protocol::Caspaxos);
            })*
        }
        mod raft {
            $(#[test]
            fn $name() {
                super::$name($crate::support::Protocol::Raft);
            })*
            $($(#[test]
            fn $once() {
                super::$once($crate::support::Protocol::Raft);
            })*)?
        }
    };
}

/// An address that refuses connections: no test may listen there.
pub const REFUSING_ADDRESS: &str = "127.0.0.1:1";

/// A loopback address that no other test uses: from the process id, which is
/// unique while the test runs, and a counter. Ports on it can be fixed, and
/// no outgoing connection ever takes one while its node is down.
pub fn own_address() -> String {
    /// Of the second byte: 0 and 255 are left out.
    const BYTES: u16 = 250;
    static NEXT: AtomicU16 = AtomicU16::new(1);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let counter = NEXT.fetch_add(1, Ordering::Relaxed);
    // 127.0.0.1 itself is everybody's.
    let second = 1 + (counter + u16::from(high) * 16) % BYTES;
    // More tests than that take the addresses of a process that is far away.
    let third = middle.wrapping_add(((counter / BYTES) as u8).wrapping_mul(0x55));
    format!("127.{second}.{third}.{low}")
}

/// A directory with the scripts, the shipped configurations and the matrix in it, as in a
/// clone of the repository.
pub fn checkout() -> TempDir {
    let dir = directory();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    // If this process wrote a script, another test's new child could hold it open, and it could not run.
    let mut copy = Command::new("cp");
    copy.arg("-r").args(["bin", "configs", "matrix"].map(|name| root.join(name))).arg(dir.path());
    assert!(copy.status().expect("cp").success());
    dir
}

/// Starts a program; it is killed when the test is done with it.
pub fn start(command: Command, log: &Path) -> Process {
    let command = threads::mix(command, 0, 1);
    let mut process = Process::new(command, log).unwrap_or_else(|error| panic!("{error}"));
    process.start().unwrap_or_else(|error| panic!("{error}"));
    process
}

/// Clients that write through a node, to so many keys; `wrk` takes few cycles for itself.
pub fn wrk(cluster: &Cluster, node: usize, duration: &str, keys: u32) -> Process {
    let script = cluster.dir.path().join("put.lua");
    // Only a campaign has the cores to itself.
    let delay = campaign::rounds("delay = function() return 20 end", "");
    let lua = format!(
        "{delay} wrk.method = 'PUT' wrk.body = string.rep('v', 64) i = 0 \
         request = function() i = i + 1 return wrk.format(nil, '/k' .. i % {keys}) end"
    );
    std::fs::write(&script, lua).expect("the script");
    let mut wrk = Command::new(require("wrk"));
    wrk.args(["-t1", "-c64", "-d", duration, "-s"]).arg(script).arg(cluster.url(node));
    start(wrk, &cluster.dir.path().join(format!("wrk{node}.log")))
}

/// A cluster of real processes in a directory of its own.
pub struct Cluster {
    pub protocol: Protocol,
    /// First, so that their logs are there when they end.
    processes: Processes,
    pub dir: TempDir,
    /// Where all of its nodes are, unless they have hosts of their own.
    pub address: String,
}

impl Cluster {
    /// Starts `count` nodes with embedded stores, and waits until each of them serves.
    pub fn start(protocol: Protocol, count: usize) -> Cluster {
        let address = own_address();
        Cluster::of_file(protocol, &file_at(&address, protocol, count), address)
    }

    /// The same, with nodes that may be upset.
    pub fn start_with_chaos(protocol: Protocol, count: usize) -> Cluster {
        Cluster::with_chaos_and(protocol, count, serde_json::json!({}))
    }

    /// The same, with these settings on Raft.
    pub fn with_chaos_and(protocol: Protocol, count: usize, raft: serde_json::Value) -> Cluster {
        let address = own_address();
        let mut file = file_at(&address, protocol, count);
        if protocol == Protocol::Raft {
            file["raft"] = raft;
        }
        (1..=count).for_each(|i| file["nodes"][format!("p{i}")]["chaos"] = true.into());
        Cluster::of_file(protocol, &file, address)
    }

    /// Three replicas with these settings.
    pub fn replicas(settings: serde_json::Value) -> Cluster {
        let address = own_address();
        let mut file = file_at(&address, Protocol::Raft, 3);
        file["raft"] = settings;
        Cluster::of_file(Protocol::Raft, &file, address)
    }

    /// A replica on each of these hosts.
    pub fn on_hosts(hosts: &[Host; 3]) -> Cluster {
        let addresses = hosts.each_ref().map(|host| &host.address);
        let file = with_long_timeouts(cluster_file("test", Protocol::Raft, &addresses, BASE_PORT));
        Cluster::new(Protocol::Raft, String::new(), |dir| {
            Processes::new(&file, dir, |number| {
                let command = hosts[number].command(program("gryadka"));
                in_directory(threads::mix(command, number, hosts.len()), dir)
            })
        })
        .started()
    }

    /// Nodes of a real etcd.
    pub fn etcd(count: usize) -> Cluster {
        Cluster::with_etcd_flags(count, || ends_with_stdin(require("etcd")))
    }

    /// Nodes of a program that takes etcd's flags.
    pub fn with_etcd_flags(count: usize, command: impl Fn() -> Command) -> Cluster {
        let address = own_address();
        let addresses = vec![&address; count];
        let nodes = |dir: &Path| etcd(&addresses, BASE_PORT, dir, |_| command());
        Cluster::new(Protocol::Raft, address.clone(), nodes).started()
    }

    /// Starts the nodes of a cluster file.
    pub fn of_file(protocol: Protocol, file: &serde_json::Value, address: String) -> Cluster {
        Cluster::prepare(protocol, file, address).started()
    }

    /// The nodes of a cluster file, none of which runs.
    pub fn prepare(protocol: Protocol, file: &serde_json::Value, address: String) -> Cluster {
        Cluster::with_command(protocol, file, address, || Command::new(program("gryadka")))
    }

    /// The same, with another command for each. Raft gets long timeouts unless the file has some.
    pub fn with_command(
        protocol: Protocol,
        file: &serde_json::Value,
        address: String,
        command: impl Fn() -> Command,
    ) -> Cluster {
        let size = file["nodes"].as_object().map_or(1, |nodes| nodes.len());
        let file = with_long_timeouts(file.clone());
        Cluster::new(protocol, address, |dir| {
            Processes::new(&file, dir, |number| {
                in_directory(threads::mix(command(), number, size), dir)
            })
        })
    }

    fn new(
        protocol: Protocol,
        address: String,
        nodes: impl FnOnce(&Path) -> Result<Processes, ClusterError>,
    ) -> Cluster {
        let dir = directory();
        let processes = nodes(dir.path()).unwrap_or_else(|error| panic!("{error}"));
        Cluster { protocol, processes, dir, address }
    }

    /// Starts all nodes, and waits until each of them serves.
    pub fn started(mut self) -> Cluster {
        (0..self.size()).for_each(|index| self.launch(index));
        (0..self.size()).for_each(|index| self.wait_ready(index));
        self
    }

    /// How many nodes it has.
    pub fn size(&self) -> usize {
        self.processes.nodes.len()
    }

    pub fn name(&self, index: usize) -> &str {
        &self.processes.nodes[index].name
    }

    pub fn node(&mut self, index: usize) -> &mut Process {
        &mut self.processes.nodes[index].process
    }

    /// Starts a node that is not running.
    pub fn launch(&mut self, index: usize) {
        self.node(index).start().unwrap_or_else(|error| panic!("{error}"));
    }

    /// kill -9.
    pub fn kill(&mut self, index: usize) {
        self.node(index).kill();
    }

    /// Has strace do something to each sync of a node that runs, as its `inject` says.
    /// Returns once strace has attached.
    pub fn inject_into_syncs(&mut self, index: usize, what: &str) -> Process {
        require_ptrace();
        let process = self.node(index).id().expect("it runs").to_string();
        let mut strace = Command::new(require("strace"));
        strace.args(["-f", "-q", "-e", "trace=fsync,fdatasync", "-e"]);
        strace.arg(format!("inject=fsync,fdatasync:{what}")).args(["-p", &process]);
        let strace = start(strace, &self.dir.path().join("strace.log"));
        let is_traced = |status: &str| !status.contains("TracerPid:\t0\n");
        signals::wait_for_threads(self.node(index), "strace has attached", is_traced);
        strace
    }

    /// SIGTERM, and waits until it has ended.
    pub fn stop(&mut self, index: usize) {
        let node = self.node(index);
        node.signal("TERM");
        assert!(wait_for_end(node).success(), "{}", node.log());
    }

    pub fn log(&self, index: usize) -> String {
        self.processes.nodes[index].process.log()
    }

    /// See [`wait_for_log`].
    #[track_caller]
    pub fn wait_for_log(&self, index: usize, text: &str) -> String {
        wait_for_log(&self.processes.nodes[index].process, text)
    }

    /// Waits until the log of any node contains a text.
    #[track_caller]
    pub fn wait_for_any_log(&self, text: &str) {
        wait_until(&format!("a node logs {text:?}"), || {
            (0..self.size()).any(|index| self.log(index).contains(text))
        });
    }

    pub fn url(&self, index: usize) -> String {
        self.processes.nodes[index].url.clone().expect("it serves clients")
    }

    /// The host and port of a client listener.
    pub fn host(&self, index: usize) -> String {
        self.url(index)["http://".len()..].to_owned()
    }

    /// The client listeners of all nodes.
    pub fn urls(&self) -> Vec<String> {
        self.processes.urls()
    }

    /// Its id.
    pub fn id(&self) -> ClusterId {
        let version = get(&format!("{}/version", self.url(0))).json();
        version["clusterId"].as_str().expect("it is known").parse().expect("an id")
    }

    pub fn admin_url(&self, index: usize) -> String {
        self.processes.nodes[index].admin_url.clone().expect("it has operators")
    }

    /// What an admin listener answers, if the node runs.
    pub fn ask(&self, index: usize, path: &str) -> Option<serde_json::Value> {
        let answer = request("GET", &format!("{}{path}", self.admin_url(index)), None).ok()?;
        (answer.status == 200).then(|| answer.json())
    }

    /// The node that leads: of Raft, once there is one.
    pub fn leader(&self) -> Option<usize> {
        let mut leader = None;
        if self.protocol == Protocol::Raft {
            wait_until("a node leads", || {
                leader = self.processes.leader();
                leader.is_some()
            });
        }
        leader
    }

    /// The highest term that any replica knows.
    pub fn term(&self) -> u64 {
        let terms = (0..self.size()).filter_map(|it| self.ask(it, "/raft")?["term"].as_u64());
        terms.max().expect("one runs")
    }

    pub fn wait_ready(&self, index: usize) {
        let node = &self.processes.nodes[index];
        wait_until(&format!("{} is ready", node.name), || node.is_ready());
    }
}

/// Keeps a busy machine from causing elections, and idle replicas from using it. A failover still
/// fits into the deadline of a request.
pub fn with_long_timeouts(mut file: serde_json::Value) -> serde_json::Value {
    let has_timeouts = ["heartbeat_ms", "election_ms"].iter().any(|it| !file["raft"][it].is_null());
    if file["replicas"].is_object() && !has_timeouts && !campaign::is_campaign() {
        file["raft"]["heartbeat_ms"] = 200.into();
        file["raft"]["election_ms"] = serde_json::json!({ "min": 1_000, "max": 2_000 });
    }
    file
}

/// The `raft` settings for a test that is about failover, or that needs many elections.
pub fn shipped_timeouts() -> serde_json::Value {
    let RaftSettings { heartbeat_ms, election_ms, .. } = RaftSettings::default();
    serde_json::json!({ "heartbeat_ms": heartbeat_ms, "election_ms": election_ms })
}

fn in_directory(mut command: Command, directory: &Path) -> Command {
    command.current_dir(directory);
    command
}

const BASE_PORT: u16 = 8000;

/// The file of a cluster at one address. With CASPaxos two event loops share the keys of
/// the second node.
pub fn file_at(address: &str, protocol: Protocol, count: usize) -> serde_json::Value {
    let mut file = cluster_file("test", protocol, &vec![address; count], BASE_PORT);
    if protocol == Protocol::Caspaxos && count > 1 {
        file["proposers"]["p2"]["shards"] = 2.into();
    }
    file
}

/// Has Redis servers keep the acceptors of a cluster file, from this port on.
pub fn move_to_redis(file: &mut serde_json::Value, address: &str, first_port: u16) {
    let acceptors = file["acceptors"].as_object_mut().expect("there are acceptors");
    for (acceptor, port) in acceptors.values_mut().zip(first_port..) {
        *acceptor = serde_json::json!({ "storage": { "host": address, "port": port } });
    }
}

/// The output of `gryadkactl` without the line that names the cluster, whose ID differs each time.
pub fn without_cluster_name(text: &str) -> String {
    let is_name = |line: &str| line.starts_with("using ") && line.contains(", from ");
    text.split_inclusive('\n').filter(|line| !is_name(line)).collect()
}
