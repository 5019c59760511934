//! Workloads that can be selected one by one. Each run gets a fresh cluster.

use std::str::FromStr;
use std::time::{Duration, Instant};

use client::v3::Status;
use serde::Deserialize;

use super::grpc::{self, Clients};
use super::table::{KEYS, Metric, VALUE_BYTES, increments, load};
use super::{
    BenchError, ClusterSize, Load, Options, RunningCluster, Subject, Table, Work, compaction,
};

const LARGE_VALUE_BYTES: usize = 64 << 10;
/// CPU time is counted in 10 ms ticks, so idle nodes are measured this many times longer.
const IDLE_FACTOR: u32 = 6;

/// What produces a group of rows in the [`Table`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Workload {
    /// gRPC puts: rate, p99 latency and server CPU.
    Put,
    /// The same for linearizable reads of one key.
    Range,
    /// Events delivered to many v3 watchers.
    Watch,
    /// Resident memory with many v3 keys.
    Memory,
    /// Compaction of a large v3 keyspace under load; not on etcd, whose quota it exceeds.
    Compaction,
    /// CPU use without clients.
    Idle,
    /// HTTP writes of 64 KiB values.
    LargeValues,
    /// Writes through the v2 API.
    V2Put,
    /// The read-increment-write loop.
    Increments,
}

impl FromStr for Workload {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_value(text.into())
    }
}

impl Workload {
    fn runs_on(self, subject: Subject) -> bool {
        use Subject::{Caspaxos, EtcdV2, EtcdV3, Raft};
        let subjects: &[Subject] = match self {
            Self::Put | Self::Range | Self::Watch | Self::Memory | Self::Idle => &[Raft, EtcdV3],
            Self::Compaction => &[Raft],
            Self::LargeValues => &[Raft, EtcdV2],
            Self::V2Put | Self::Increments => &[Caspaxos, Raft, EtcdV2],
        };
        subjects.contains(&subject.now())
    }
}

/// The size of the gRPC workloads.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    connections: usize,
    watchers: usize,
    data_bytes: u64,
}

impl Scale {
    /// The 64 clients share `connections` (at least 1). `data_bytes` is written before compaction.
    pub fn new(connections: usize, watchers: usize, data_bytes: u64) -> Scale {
        Scale { connections, watchers, data_bytes }
    }
}

impl Table {
    /// Adds a workload's rows, alternating between the subjects that it applies to.
    pub async fn add(
        &mut self,
        workload: Workload,
        options: &Options,
        scale: Scale,
    ) -> Result<(), BenchError> {
        let mut subjects = options.place.with_before(&options.subjects);
        subjects.retain(|subject| workload.runs_on(*subject));
        let is_timed = !matches!(workload, Workload::Memory | Workload::Compaction);
        for subject in subjects.repeat(if is_timed { options.rounds } else { 1 }) {
            let cluster =
                RunningCluster::start(subject, ClusterSize::default(), &options.place, 1).await?;
            let results = Run { subject, cluster, options, scale }.measure(workload).await?;
            log::info!("{subject}: {results:.2?}");
            results.into_iter().for_each(|(metric, result)| self.note(metric, subject, result));
        }
        Ok(())
    }
}

type Results = Vec<(Metric, f64)>;

struct Run<'a> {
    subject: Subject,
    cluster: RunningCluster,
    options: &'a Options,
    scale: Scale,
}

impl Run<'_> {
    async fn measure(&self, workload: Workload) -> Result<Results, BenchError> {
        match workload {
            Workload::Put => self.put().await.map_err(grpc::failed),
            Workload::Range => self.range().await.map_err(grpc::failed),
            Workload::Watch => self.watch().await.map_err(grpc::failed),
            Workload::Memory => self.memory().await.map_err(grpc::failed),
            Workload::Compaction => self.compaction().await.map_err(grpc::failed),
            Workload::Idle => Ok(self.idle().await),
            Workload::LargeValues => self.large_values().await,
            Workload::V2Put => self.v2_put().await,
            Workload::Increments => {
                Ok(vec![(Metric::Increments, increments(&self.cluster.urls, self.options).await)])
            }
        }
    }

    async fn put(&self) -> Result<Results, Status> {
        let (clients, meter) = (self.clients_with(KEYS).await?, Meter::start(self));
        let sample = clients.put_while(|| meter.is_running()).await?;
        Ok(vec![
            (Metric::GrpcPut, sample.per_second),
            (Metric::GrpcPutP99, sample.p99_ms),
            (Metric::GrpcPutCpu, meter.cpu_seconds() * 1e6 / sample.succeeded),
            (Metric::GrpcErrors, sample.failed),
        ])
    }

    async fn range(&self) -> Result<Results, Status> {
        let (clients, meter) = (self.clients_with(KEYS).await?, Meter::start(self));
        let sample = clients.get_while(|| meter.is_running()).await?;
        Ok(vec![
            (Metric::GrpcRange, sample.per_second),
            (Metric::GrpcRangeP99, sample.p99_ms),
            (Metric::GrpcRangeCpu, meter.cpu_seconds() * 1e6 / sample.succeeded),
            (Metric::GrpcErrors, sample.failed),
        ])
    }

    async fn watch(&self) -> Result<Results, Status> {
        let clients = self.clients_with(0).await?;
        let mut watchers = clients.watchers(self.scale.watchers).await?;
        let meter = Meter::start(self);
        let mut events = clients.broadcast(&mut watchers).await?;
        while meter.is_running() {
            events += clients.broadcast(&mut watchers).await?;
        }
        Ok(vec![
            (Metric::Events, events as f64 / meter.seconds()),
            (Metric::EventCpu, meter.cpu_seconds() * 1e6 / events as f64),
        ])
    }

    async fn memory(&self) -> Result<Results, Status> {
        self.clients_with(self.options.many_keys).await?;
        tokio::time::sleep(self.options.duration).await;
        Ok(vec![(Metric::V3Memory, self.cluster.memory_bytes() as f64 / f64::from(1 << 20))])
    }

    async fn compaction(&self) -> Result<Results, Status> {
        let (clients, settle) = (self.clients_with(0).await?, self.options.duration * 2);
        compaction::measure(&self.cluster, &clients, self.scale.data_bytes, settle).await
    }

    async fn idle(&self) -> Results {
        // Lets the work of starting up finish.
        tokio::time::sleep(self.options.duration).await;
        let meter = Meter::start(self);
        tokio::time::sleep(self.options.duration * IDLE_FACTOR).await;
        vec![(Metric::IdleCpu, 100.0 * meter.cpu_seconds() / meter.seconds())]
    }

    async fn large_values(&self) -> Result<Results, BenchError> {
        let load = Load { value_bytes: LARGE_VALUE_BYTES, ..self.http_puts() };
        let before = self.cluster.written_bytes();
        let puts = load.run(self.subject, &self.cluster.directory).await?;
        let mut results = vec![(Metric::LargePut, puts.per_second())];
        if let Some((before, after)) = before.zip(self.cluster.written_bytes()) {
            let values = puts.per_second() * puts.duration_us as f64 / 1e6;
            let replicated = values * (LARGE_VALUE_BYTES * self.cluster.urls.len()) as f64;
            results.push((Metric::WriteAmplification, (after - before) as f64 / replicated));
        }
        Ok(results)
    }

    async fn v2_put(&self) -> Result<Results, BenchError> {
        let puts = self.http_puts().run(Subject::EtcdV2, &self.cluster.directory).await?;
        let metric = if self.subject == Subject::EtcdV2 { Metric::Put } else { Metric::V2Put };
        Ok(vec![(metric, puts.per_second())])
    }

    fn http_puts(&self) -> Load<'_> {
        let leader = self.cluster.leader();
        load(Work::Put, &self.cluster.urls[leader..=leader], self.options)
    }

    async fn clients_with(&self, keys: u64) -> Result<Clients, Status> {
        let clients = Clients::connect(&self.cluster, self.scale.connections).await?;
        clients.fill(keys, grpc::key, VALUE_BYTES).await?;
        Ok(clients)
    }
}

/// Elapsed time, and the CPU time of all nodes, since a measurement began.
struct Meter<'a> {
    run: &'a Run<'a>,
    began: Instant,
    cpu_before: Duration,
}

impl<'a> Meter<'a> {
    fn start(run: &'a Run<'a>) -> Self {
        Meter { run, cpu_before: run.cluster.cpu_time(), began: Instant::now() }
    }

    fn is_running(&self) -> bool {
        self.began.elapsed() < self.run.options.duration
    }

    fn seconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }

    fn cpu_seconds(&self) -> f64 {
        self.run.cluster.cpu_time().saturating_sub(self.cpu_before).as_secs_f64()
    }
}
