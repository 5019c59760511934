//! The result of one run of a speed workload: client throughput and latency, and server CPU time.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fmt, fs};

use serde::{Serialize, Serializer};

use crate::bench::{RunningCluster, Subject};

/// The server under test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    /// Three nodes, and their number of connection threads unless it is the default.
    Cluster(Subject, Option<usize>),
    /// One Redis with `appendfsync always`.
    Redis,
}

impl Server {
    pub const fn of(subject: Subject) -> Server {
        Server::Cluster(subject, None)
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Server::Cluster(subject, None) => write!(f, "{subject}"),
            Server::Cluster(subject, Some(1)) => write!(f, "{subject}, 1 thread"),
            Server::Cluster(subject, Some(threads)) => write!(f, "{subject}, {threads} threads"),
            Server::Redis => f.write_str("Redis"),
        }
    }
}

impl Serialize for Server {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The results as observed by the clients.
#[derive(Default)]
pub struct Outcome {
    pub succeeded: u64,
    pub failed: u64,
    pub elapsed: Duration,
    pub median: Option<Duration>,
    pub p99: Option<Duration>,
}

/// One run of a row. CPU times are per successful operation, and infinite if there was none.
#[derive(Clone, Debug, Serialize)]
pub struct Sample {
    #[serde(rename = "metric")]
    pub row: &'static str,
    pub server: Server,
    pub per_second: f64,
    pub failed: u64,
    pub median_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// The CPU time of all threads on all nodes.
    pub cpu_us: f64,
    pub busiest_thread: String,
    pub busiest_thread_us: f64,
    /// The CPU time of the busiest main thread, which on our nodes is the consensus loop.
    pub main_thread_us: f64,
}

impl Sample {
    pub fn new(row: &'static str, server: Server, outcome: &Outcome, usage: &Usage) -> Sample {
        let succeeded = outcome.succeeded as f64;
        let per_operation = |time: Duration| match outcome.succeeded {
            0 => f64::INFINITY,
            _ => time.as_secs_f64() * 1e6 / succeeded,
        };
        let busiest = usage.threads.iter().max_by_key(|thread| thread.time);
        let main = usage.threads.iter().filter(|thread| thread.is_main).map(|it| it.time).max();
        let name = busiest.map(|thread| if thread.is_main { "main" } else { &thread.name });
        Sample {
            row,
            server,
            per_second: succeeded / outcome.elapsed.as_secs_f64(),
            failed: outcome.failed,
            median_ms: outcome.median.map(|median| median.as_secs_f64() * 1e3),
            p99_ms: outcome.p99.map(|p99| p99.as_secs_f64() * 1e3),
            cpu_us: per_operation(usage.total),
            busiest_thread: name.unwrap_or_default().into(),
            busiest_thread_us: per_operation(busiest.map(|it| it.time).unwrap_or_default()),
            main_thread_us: per_operation(main.unwrap_or_default()),
        }
    }
}

/// The CPU time that a cluster used during a load.
pub struct Usage {
    /// The CPU time of all node processes, including threads that have ended.
    total: Duration,
    threads: Vec<Thread>,
}

struct Thread {
    name: String,
    is_main: bool,
    time: Duration,
}

pub struct Meter<'a> {
    cluster: &'a RunningCluster,
    total: Duration,
    threads: BTreeMap<u32, Thread>,
}

impl<'a> Meter<'a> {
    pub fn start(cluster: &'a RunningCluster) -> Self {
        Meter { cluster, total: cluster.cpu_time(), threads: threads(cluster) }
    }

    pub fn stop(self) -> Usage {
        let since_start = |(id, thread): (u32, Thread)| {
            let before = self.threads.get(&id).map(|it| it.time).unwrap_or_default();
            Thread { time: thread.time.saturating_sub(before), ..thread }
        };
        let threads = threads(self.cluster).into_iter().map(since_start).collect();
        Usage { total: self.cluster.cpu_time().saturating_sub(self.total), threads }
    }
}

/// The threads of all nodes by ID, with the time that they have run.
fn threads(cluster: &RunningCluster) -> BTreeMap<u32, Thread> {
    let of_process = |process: u32| {
        let tasks = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
        tasks.filter_map(move |task| {
            let id = task.file_name().to_str()?.parse().ok()?;
            let read = |file| fs::read_to_string(task.path().join(file)).ok();
            let time = Duration::from_nanos(read("schedstat")?.split(' ').next()?.parse().ok()?);
            Some((id, Thread { name: read("comm")?.trim().into(), is_main: id == process, time }))
        })
    };
    cluster.process_ids().flat_map(of_process).collect()
}
