//! The workloads of `gryadka-bench` that can be selected by name. Each workload in this file gets a
//! fresh cluster for each run, whereas the workloads of [`speed`] share one cluster.

use std::num::NonZeroUsize;
use std::str::FromStr;
use std::time::{Duration, Instant};

use client::v3::Status;
use serde::Deserialize;
use serde::ser::{Serialize, SerializeSeq, Serializer};

use super::cluster::Settings;
use super::grpc::{self, Clients};
use super::speed::{self, ROWS, Row, Sample};
use super::table::{Metric, VALUE_BYTES, increments, load};
use super::{
    BenchError, ClusterSize, Load, Options, RunningCluster, Subject, Table, Work, compaction,
};

const LARGE_VALUE_BYTES: usize = 64 << 10;
/// Idle nodes are measured for this multiple of the usual duration, as CPU time has 10 ms steps.
const IDLE_FACTOR: u32 = 6;

/// A workload, which produces a group of rows in the [`Table`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// gRPC puts: rate, p99 latency and server CPU.
    Put,
    /// Linearizable gRPC reads of one key: rate, p99 latency and server CPU.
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
    /// Catch-up and defragmentation with 400 MB of v3 values.
    LargeStore,
}

impl FromStr for Workload {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_value(text.into())
    }
}

/// The workloads that this file measures, by name. The others are defined in [`speed`].
const WORKLOADS: &[(&str, Workload)] = &[
    ("watch", Workload::Watch),
    ("memory", Workload::Memory),
    ("idle", Workload::Idle),
    ("large-values", Workload::LargeValues),
    ("increments", Workload::Increments),
    ("compaction", Workload::Compaction),
    ("large-store", Workload::LargeStore),
];

/// The workloads to measure, parsed from a comma-separated list of names.
#[derive(Debug)]
pub struct Selection {
    rows: Vec<&'static Row>,
    workloads: Vec<Workload>,
}

impl FromStr for Selection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let groups = ROWS.iter().map(Row::group);
        let mut known: Vec<&str> = groups.chain(ROWS.iter().map(|row| row.name)).collect();
        known.extend(WORKLOADS.iter().map(|(name, _)| *name).chain(["all"]));
        known.dedup();
        if let Some(name) = text.split(',').find(|name| !known.contains(name)) {
            return Err(format!(
                "there is no workload \"{name}\"; choose from {}",
                known.join(", ")
            ));
        }
        let has = |name: &str| text.split(',').any(|it| it == name || it == "all");
        Ok(Selection {
            rows: ROWS.iter().filter(|row| has(row.name) || has(row.group())).collect(),
            workloads: WORKLOADS.iter().filter(|it| has(it.0)).map(|it| it.1).collect(),
        })
    }
}

impl Workload {
    /// Returns this workload's definition in [`speed`], if it is measured there.
    fn row(self) -> Option<&'static Row> {
        let name = match self {
            Self::Put => "put",
            Self::Range => "range",
            Self::V2Put => "v2-put",
            _ => return None,
        };
        ROWS.iter().find(|row| row.name == name)
    }

    fn runs_on(self, subject: Subject) -> bool {
        use Subject::{Caspaxos, EtcdV2, EtcdV3, Raft};
        let subjects: &[Subject] = match self {
            Self::Put
            | Self::Range
            | Self::Watch
            | Self::Memory
            | Self::Idle
            | Self::LargeStore => &[Raft, EtcdV3],
            Self::Compaction => &[Raft],
            Self::LargeValues => &[Raft, EtcdV2],
            Self::V2Put | Self::Increments => &[Caspaxos, Raft, EtcdV2],
        };
        subjects.contains(&subject.now())
    }
}

/// The size of the gRPC workloads, and the speed of the disk.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    connections: usize,
    watchers: usize,
    data_bytes: u64,
    sync_delay: Duration,
}

impl Scale {
    /// Creates a scale in which 64 clients share `connections` (at least 1), and the compaction
    /// workload first writes `data_bytes`.
    pub fn new(connections: usize, watchers: usize, data_bytes: u64) -> Scale {
        Scale { connections, watchers, data_bytes, sync_delay: Duration::ZERO }
    }

    /// Adds `sync_delay` to every sync of every server. This needs strace.
    pub fn with_sync_delay(self, sync_delay: Duration) -> Scale {
        Scale { sync_delay, ..self }
    }

    fn settings(self) -> Settings {
        Settings { sync_delay: self.sync_delay, ..Settings::default() }
    }
}

/// The results of a [`Selection`].
#[derive(Default, Debug)]
pub struct RowResults {
    samples: Vec<Sample>,
    table: Option<Table>,
}

impl RowResults {
    /// Measures the workloads, and keeps the results so far if one fails. The workloads of `speed`
    /// also run once for each count of connection threads in `threads`.
    pub async fn add(
        &mut self,
        selection: &Selection,
        options: &Options,
        scale: Scale,
        threads: &[NonZeroUsize],
    ) -> Result<(), BenchError> {
        speed::measure(&selection.rows, options, scale.settings(), threads, &mut self.samples)
            .await?;
        for workload in &selection.workloads {
            self.table.get_or_insert_default().add(*workload, options, scale).await?;
        }
        Ok(())
    }

    /// Formats the results and their goals as Markdown tables.
    pub fn markdown(&self) -> String {
        let speed = (!self.samples.is_empty()).then(|| speed::markdown(&self.samples));
        Vec::from_iter(speed.into_iter().chain(self.table.iter().map(Table::markdown))).join("\n")
    }
}

/// Serializes the results of every round as one array.
impl Serialize for RowResults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = serializer.serialize_seq(None)?;
        speed::json(&self.samples).iter().try_for_each(|it| all.serialize_element(it))?;
        let mut cells = self.table.iter().flat_map(Table::cells);
        cells.try_for_each(|cell| all.serialize_element(cell))?;
        all.end()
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
        if let Some(row) = workload.row() {
            let mut samples = Vec::new();
            let measured =
                speed::measure(&[row], options, scale.settings(), &[], &mut samples).await;
            speed::note(&samples, self);
            return measured;
        }
        let mut subjects = options.place.with_before(&options.subjects);
        subjects.retain(|subject| workload.runs_on(*subject));
        let is_timed =
            !matches!(workload, Workload::Memory | Workload::Compaction | Workload::LargeStore);
        for subject in subjects.repeat(if is_timed { options.rounds } else { 1 }) {
            let (size, settings) = (ClusterSize::default(), scale.settings());
            let cluster =
                RunningCluster::start_with(subject, size, settings, &options.place, 1).await?;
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
    async fn measure(&mut self, workload: Workload) -> Result<Results, BenchError> {
        match workload {
            Workload::Put | Workload::Range | Workload::V2Put => unreachable!("it has a row"),
            Workload::Watch => self.watch().await.map_err(grpc::failed),
            Workload::Memory => self.memory().await.map_err(grpc::failed),
            Workload::Compaction => self.compaction().await.map_err(grpc::failed),
            Workload::LargeStore => {
                let clients = self.clients_with(0).await.map_err(grpc::failed)?;
                super::large::measure(&mut self.cluster, &clients).await
            }
            Workload::Idle => Ok(self.idle().await),
            Workload::LargeValues => self.large_values().await,
            Workload::Increments => {
                Ok(vec![(Metric::Increments, increments(&self.cluster.urls, self.options).await)])
            }
        }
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
        // Wait until the nodes have finished their start-up work.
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
