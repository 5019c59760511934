//! The cluster under test: real processes on loopback, whose files are removed when it is dropped.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::time::{Duration, Instant};

use derive_more::Display;
use load::cluster::etcd::etcd_with_flags;
use load::cluster::{
    Cluster, Node, Process, Protocol, cluster_file, ends_with_stdin, etcd, written_to_disk_of,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::BenchError;

/// The system that a benchmark measures.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    /// gryadka with CASPaxos and embedded stores.
    #[display("CASPaxos")]
    Caspaxos,
    /// gryadka with Raft.
    #[display("Raft")]
    Raft,
    /// gryadka with CASPaxos and acceptors in Redis.
    #[display("CASPaxos on Redis")]
    CaspaxosOnRedis,
    /// A real etcd, over its v2 API.
    #[display("etcd v2")]
    EtcdV2,
    /// A real etcd, over its v3 API.
    #[display("etcd v3")]
    EtcdV3,
    /// A no-op server on the same HTTP library, as an upper bound.
    #[display("bare HTTP")]
    Limits,
    /// `Caspaxos` from an earlier build.
    #[display("CASPaxos before")]
    CaspaxosBefore,
    /// `Raft` from an earlier build.
    #[display("Raft before")]
    RaftBefore,
    /// `CaspaxosOnRedis` from an earlier build.
    #[display("CASPaxos on Redis before")]
    CaspaxosOnRedisBefore,
}

impl Subject {
    /// The same subject from an earlier build. `None` unless this is gryadka's current build.
    pub(crate) fn before(self) -> Option<Subject> {
        match self {
            Subject::Caspaxos => Some(Subject::CaspaxosBefore),
            Subject::Raft => Some(Subject::RaftBefore),
            Subject::CaspaxosOnRedis => Some(Subject::CaspaxosOnRedisBefore),
            _ => None,
        }
    }

    /// The same subject from the current build.
    pub fn now(self) -> Subject {
        match self {
            Subject::CaspaxosBefore => Subject::Caspaxos,
            Subject::RaftBefore => Subject::Raft,
            Subject::CaspaxosOnRedisBefore => Subject::CaspaxosOnRedis,
            now => now,
        }
    }
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let subject: Subject =
            serde_json::from_value(text.into()).map_err(|error| error.to_string())?;
        match subject == subject.now() {
            true => Ok(subject),
            false => Err("--before DIR measures what is of an earlier build".into()),
        }
    }
}

/// The size of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClusterSize {
    /// The number of nodes.
    pub nodes: u16,
    /// The number of event loops per node that share the keys, on CASPaxos.
    pub shards: u16,
}

impl Default for ClusterSize {
    fn default() -> Self {
        ClusterSize { nodes: 3, shards: 1 }
    }
}

/// Overrides of the default node settings.
#[derive(Clone, Copy, Default)]
pub(super) struct Settings {
    pub(super) threads: Option<usize>,
    pub(super) serves_redis: bool,
    /// Whether every sync takes 4 ms longer, with `GRYADKA_REDIS_ORDER=key` set on the nodes.
    pub(super) has_slow_disk: bool,
    /// A delay that is added to every sync, also on etcd. If set, it replaces the slow disk's 4 ms.
    pub(super) sync_delay: Duration,
}

const SLOW_DISK_DELAY: Duration = Duration::from_millis(4);

impl Settings {
    /// The command prefix that runs a program with the configured sync delay.
    fn launcher(self) -> Vec<String> {
        let delay_us = match self.sync_delay {
            Duration::ZERO if self.has_slow_disk => SLOW_DISK_DELAY.as_micros(),
            Duration::ZERO => return vec!["env".into()],
            delay => delay.as_micros(),
        };
        let strace = format!(
            "strace -D -f -qq --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync \
             -e inject=fsync,fdatasync:delay_enter={delay_us}"
        );
        strace.split(' ').map(String::from).collect()
    }

    /// A command for a third-party server, with the sync delay. It exits when this process does.
    fn foreign(self, program: &str) -> Command {
        let launcher = self.launcher();
        let mut command = ends_with_stdin(&launcher[0]);
        command.args(&launcher[1..]).arg(program);
        command
    }
}

/// Where clusters keep their files, and where an earlier build is.
#[derive(Clone, Debug)]
pub struct Place {
    /// The directory for the clusters' files.
    pub directory: PathBuf,
    /// The directory with the binaries of an earlier build, for comparison.
    pub before: Option<PathBuf>,
}

impl Place {
    /// Returns the systems to measure. If there is an earlier build, it precedes each gryadka one.
    pub(crate) fn with_before(&self, subjects: &[Subject]) -> Vec<Subject> {
        let before = |now: Subject| now.before().filter(|_| self.before.is_some());
        subjects.iter().flat_map(|now| before(*now).into_iter().chain([*now])).collect()
    }
}

/// A running cluster. Dropping it kills its processes and removes its files.
pub struct RunningCluster {
    /// The directory with the cluster's files.
    pub directory: PathBuf,
    cluster: Cluster,
    /// The client URL of each node.
    pub urls: Vec<String>,
}

/// Node i serves clients at this port plus i. The ports of Redis acceptors are 300 higher.
const BASE_PORT: u16 = 28_000;
/// The port of the first node's Redis listener.
const REDIS_CLIENT_PORT: u16 = BASE_PORT + 351;
const REDIS_START_TIMEOUT: Duration = Duration::from_secs(60);

impl RunningCluster {
    /// Starts a cluster with empty stores, and waits until all nodes serve. Clusters that exist at
    /// the same time need different `number`s.
    pub async fn start(
        subject: Subject,
        size: ClusterSize,
        place: &Place,
        number: u8,
    ) -> Result<RunningCluster, BenchError> {
        Self::start_with(subject, size, Settings::default(), place, number).await
    }

    pub(super) async fn start_with(
        subject: Subject,
        size: ClusterSize,
        settings: Settings,
        place: &Place,
        number: u8,
    ) -> Result<RunningCluster, BenchError> {
        let directory = &empty_directory(place, number)?;
        let address = format!("127.0.0.{number}");
        let cluster = match subject {
            Subject::EtcdV2 | Subject::EtcdV3 => {
                let addresses = vec![address; size.nodes.into()];
                match std::env::var("ETCD_V3_BIN").ok().filter(|_| subject == Subject::EtcdV3) {
                    Some(programs) => {
                        let program = |_| settings.foreign(&format!("{programs}/etcd"));
                        etcd_with_flags(&addresses, BASE_PORT, directory, &[], program)?
                    }
                    None => etcd(&addresses, BASE_PORT, directory, |_| settings.foreign("etcd"))?,
                }
            }
            ours => {
                let programs = match (ours == ours.now(), &place.before) {
                    (false, Some(before)) => before.clone(),
                    _ => own_programs()?,
                };
                own(ours.now(), size, settings, directory, &address, &programs)?
            }
        };
        let (directory, urls) = (directory.to_path_buf(), cluster.urls());
        let mut running = RunningCluster { directory, cluster, urls };
        running.cluster.start().await?;
        Ok(running)
    }

    /// Starts one Redis that syncs every write, using the directory and address of cluster 1.
    pub(super) async fn start_redis(
        settings: Settings,
        place: &Place,
    ) -> Result<RunningCluster, BenchError> {
        let directory = empty_directory(place, 1)?;
        let mut redis = settings.foreign("redis-server");
        redis.current_dir(&directory).args(["--port", &REDIS_CLIENT_PORT.to_string()]);
        redis.args(["--bind", "127.0.0.1", "--save", ""]);
        redis.args(["--appendonly", "yes", "--appendfsync", "always"]);
        let process = Process::new(redis, &directory.join("redis.log"))?;
        let node = Node { name: "redis".into(), url: None, admin_url: None, process, store: None };
        let urls = vec![format!("redis://127.0.0.1:{REDIS_CLIENT_PORT}")];
        let mut running =
            RunningCluster { directory, cluster: Cluster { nodes: vec![node] }, urls };
        running.cluster.start().await?;
        let began = Instant::now();
        while let Err(error) = TcpStream::connect(running.redis_address(0)) {
            running.cluster.nodes[0].check()?;
            if began.elapsed() > REDIS_START_TIMEOUT {
                return Err(BenchError::Program { program: "redis-server".into(), error });
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(running)
    }

    /// The address of a node's Redis listener in cluster 1.
    pub(super) fn redis_address(&self, node: usize) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], REDIS_CLIENT_PORT + node as u16))
    }

    pub(super) fn process_ids(&self) -> impl Iterator<Item = u32> {
        self.cluster.nodes.iter().filter_map(|node| node.process.id())
    }

    /// Suspends all processes with SIGSTOP, so that another cluster can be measured.
    pub fn pause(&mut self) {
        self.signal("STOP");
    }

    /// Resumes the processes, and waits until all nodes serve.
    pub async fn resume(&mut self) -> Result<(), BenchError> {
        self.signal("CONT");
        Ok(self.cluster.start().await?)
    }

    fn signal(&mut self, name: &str) {
        let processes = self.cluster.nodes.iter_mut().flat_map(Node::processes);
        processes.for_each(|process| process.signal(name));
    }

    /// Kills all processes and restarts them on the same data. Returns the time until all served.
    pub async fn restart(&mut self) -> Result<Duration, BenchError> {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
        let began = Instant::now();
        self.cluster.start().await?;
        Ok(began.elapsed())
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.cluster.nodes[node].kill();
    }

    /// Starts a node again, without waiting for it.
    pub(super) fn launch(&mut self, node: usize) -> Result<(), BenchError> {
        Ok(self.cluster.nodes[node].process.start()?)
    }

    /// The index of the leader, or 0 if there is none.
    pub fn leader(&self) -> usize {
        self.cluster.leader().unwrap_or(0)
    }

    /// The highest memory use of any node, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let nodes = self.cluster.nodes.iter().map(|node| node.process.memory_bytes());
        nodes.max().unwrap_or(0)
    }

    /// User and system time, summed over the nodes.
    pub(super) fn cpu_time(&self) -> Duration {
        self.cluster.nodes.iter().map(|node| node.process.processor_time()).sum()
    }

    /// The bytes written to the cluster's disk, including writes by other processes.
    pub fn written_bytes(&self) -> Option<u64> {
        written_to_disk_of(&self.directory)
    }

    /// The cluster's disk use, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        fn size(path: &Path) -> u64 {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            entries
                .map(|entry| match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => size(&entry.path()),
                    // A file that was deleted meanwhile counts as empty. A block has 512 bytes.
                    metadata => metadata.map_or(0, |file| file.blocks() * 512),
                })
                .sum()
        }
        size(&self.directory)
    }
}

impl Drop for RunningCluster {
    fn drop(&mut self) {
        self.cluster.nodes.clear();
        // A failure is ignored, because leftover files only waste disk space.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

fn empty_directory(place: &Place, number: u8) -> Result<PathBuf, BenchError> {
    let directory = place.directory.join(format!("cluster-{number}"));
    if directory.exists() {
        fs::remove_dir_all(&directory).map_err(BenchError::of_file(&directory))?;
    }
    fs::create_dir_all(&directory).map_err(BenchError::of_file(&directory))?;
    Ok(directory)
}

/// The directory of this binary, which also holds the others from the same build.
fn own_programs() -> Result<PathBuf, BenchError> {
    let own = std::env::current_exe().map_err(BenchError::of_file("this program's own path"))?;
    Ok(own.with_file_name(""))
}

/// Configures gryadka nodes, and any Redis servers that they need.
fn own(
    subject: Subject,
    ClusterSize { nodes, shards }: ClusterSize,
    settings: Settings,
    directory: &Path,
    address: &str,
    programs: &Path,
) -> Result<Cluster, BenchError> {
    let protocol = if subject == Subject::Raft { Protocol::Raft } else { Protocol::Caspaxos };
    let addresses = vec![address; nodes.into()];
    let mut file = cluster_file("bench", protocol, &addresses, BASE_PORT);
    for number in 1..=nodes {
        if settings.serves_redis {
            let listener = format!("{address}:{}", REDIS_CLIENT_PORT + number - 1);
            file["nodes"][format!("p{number}")]["listen"]["redis"] = listener.into();
        }
        if protocol == Protocol::Caspaxos {
            file["proposers"][format!("p{number}")]["shards"] = shards.into();
        }
        if subject == Subject::CaspaxosOnRedis {
            let storage = json!({ "host": address, "port": BASE_PORT + 300 + number });
            file["acceptors"][format!("a{number}")] = json!({ "storage": storage });
        }
    }
    let mut cluster = Cluster::new(&file, directory, |_| {
        let launcher = settings.launcher();
        let mut command = Command::new(&launcher[0]);
        command.args(&launcher[1..]).arg(programs.join("gryadka")).current_dir(directory);
        command.envs(settings.has_slow_disk.then_some(("GRYADKA_REDIS_ORDER", "key")));
        command.envs(settings.threads.map(|threads| ("GRYADKA_THREADS", threads.to_string())));
        command
    })?;
    if subject == Subject::CaspaxosOnRedis {
        for (node, number) in cluster.nodes.iter_mut().zip(1..) {
            let name = format!("a{number}");
            let mut redis = ends_with_stdin("redis-server");
            redis.current_dir(directory).arg(format!("deployment/{name}/redis.conf"));
            node.store = Some(Process::new(redis, &directory.join(format!("{name}.log")))?);
        }
    }
    Ok(cluster)
}
