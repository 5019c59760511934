//! Measures the main results table: each HTTP workload on each system under test (`Subject`),
//! alternating between the systems.

use std::time::Duration;

use client::Endpoint;
use indicatif::ProgressBar;
use load::{LoadGenerator, LoadPlan};
use serde::Serialize;

use super::fill::fill;
use super::limits::Limits;
use super::{BenchError, ClusterSize, Load, Place, RunningCluster, Subject, Work};
use crate::numbers::{median, short};

/// The settings for measuring the table.
#[derive(Clone, Debug)]
pub struct Options {
    /// How often each workload runs on each subject.
    pub rounds: usize,
    /// How long each workload runs.
    pub duration: Duration,
    /// The systems to measure.
    pub subjects: Vec<Subject>,
    /// The number of keys for measuring memory and restart time; 0 skips those measurements.
    pub many_keys: u64,
    /// Where the clusters run. If it names an earlier build, that is measured too.
    pub place: Place,
}

/// A measured quantity.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Metric {
    /// Durable writes per second to one node.
    Put,
    /// The p99 latency of durable writes to one node, in ms.
    PutP99,
    /// Linearizable reads per second from one node.
    Get,
    /// Stale reads per second from one node.
    StaleGet,
    /// Writes per second, spread over all nodes.
    SpreadPut,
    /// The median latency of writes over one connection, in ms.
    OnePutP50,
    /// Increments per second, with 30 connections over all nodes.
    Increments,
    /// Writes per second to 9 keys, over all nodes.
    HotPut,
    /// The number of failed `HotPut` writes.
    HotErrors,
    /// Memory of the largest node with many keys, in MiB.
    Memory,
    /// The memory per key, in bytes.
    MemoryPerKey,
    /// The seconds until killed nodes with many keys serve again.
    Start,
    /// Durable writes per second to one node, through the v2 API.
    V2Put,
    // The rows in `goals.rs` describe the rest.
    GrpcPut,
    GrpcPutP99,
    GrpcPutCpu,
    GrpcRange,
    GrpcRangeP99,
    GrpcRangeCpu,
    GrpcErrors,
    Events,
    EventCpu,
    V3Memory,
    CompactionElections,
    CompactionErrors,
    CompactionP99,
    CompactionSeconds,
    CompactionDisk,
    ReturnSeconds,
    ReturnStall,
    DefragmentedDisk,
    IdleCpu,
    LargePut,
    WriteAmplification,
}

/// All results of a run.
#[derive(Default, Debug, Serialize)]
pub struct Table(Vec<Cell>);

#[derive(Debug, Serialize)]
struct Cell {
    metric: Metric,
    subject: Subject,
    figures: Vec<f64>,
}

pub(super) const CONNECTIONS: usize = 64;
pub(super) const KEYS: u64 = 1_000;
const HOT_KEYS: u64 = 9;
pub(super) const VALUE_BYTES: usize = 100;
const PERSEUS_CONNECTIONS: usize = 10;

/// Measures the main table on all subjects.
pub async fn measure(options: &Options) -> Result<Table, BenchError> {
    let mut table = Table::default();
    let subjects = options.place.with_before(&options.subjects);
    let steps = options.rounds * subjects.len();
    let progress = ProgressBar::new(steps as u64).with_message("rounds");
    for _ in 0..options.rounds {
        for subject in &subjects {
            match subject {
                Subject::Limits => table.measure_limits(options).await?,
                subject => table.measure_round(*subject, options).await?,
            }
            progress.inc(1);
        }
    }
    progress.finish_and_clear();
    if options.many_keys > 0 {
        for subject in &subjects {
            if matches!(subject.now(), Subject::Caspaxos | Subject::Raft) {
                table.measure_many_keys(*subject, options).await?;
            }
        }
    }
    Ok(table)
}

impl Table {
    pub(super) fn cells(&self) -> &[impl Serialize] {
        &self.0
    }

    pub(super) fn note(&mut self, metric: Metric, subject: Subject, figure: f64) {
        let cell = self.0.iter_mut().find(|cell| (cell.metric, cell.subject) == (metric, subject));
        match cell {
            Some(cell) => cell.figures.push(figure),
            None => self.0.push(Cell { metric, subject, figures: vec![figure] }),
        }
    }

    async fn measure_limits(&mut self, options: &Options) -> Result<(), BenchError> {
        let limits = Limits::start()?;
        let urls = [limits.url.clone()];
        for (metric, work) in [(Metric::StaleGet, Work::Get), (Metric::Put, Work::Put)] {
            let load = load(work, &urls, options);
            let figure = load.run(Subject::Limits, &options.place.directory).await?;
            self.note(metric, Subject::Limits, figure.per_second());
        }
        limits.stop().await;
        Ok(())
    }

    /// Runs the HTTP workloads once on a new cluster. CASPaxos on Redis runs only the increments,
    /// and etcd v3 only the reads. Only Raft runs stale reads, and only gryadka the hot keys.
    async fn measure_round(
        &mut self,
        subject: Subject,
        options: &Options,
    ) -> Result<(), BenchError> {
        let cluster =
            RunningCluster::start(subject, ClusterSize::default(), &options.place, 1).await?;
        let leader = cluster.leader();
        let (one, all) = (&cluster.urls[leader..=leader], &cluster.urls[..]);
        let run = async |load: Load<'_>| load.run(subject, &cluster.directory).await;
        // Warm the server up, and create every key.
        run(load(Work::Put, one, options)).await?;
        if subject.now() != Subject::CaspaxosOnRedis {
            if subject != Subject::EtcdV3 {
                let put = run(load(Work::Put, one, options)).await?;
                self.note(Metric::Put, subject, put.per_second());
                self.note(Metric::PutP99, subject, put.p99_us as f64 / 1e3);
                if subject != Subject::EtcdV2 {
                    // Measure gryadka with the v2 API requests that etcd gets, too.
                    let puts = load(Work::Put, one, options);
                    let v2 = puts.run(Subject::EtcdV2, &cluster.directory).await?;
                    self.note(Metric::V2Put, subject, v2.per_second());
                }
                let spread = run(load(Work::Put, all, options)).await?;
                self.note(Metric::SpreadPut, subject, spread.per_second());
                let single = Load { connections: 1, ..load(Work::Put, one, options) };
                self.note(Metric::OnePutP50, subject, run(single).await?.p50_us as f64 / 1e3);
            }
            let get = run(load(Work::Get, one, options)).await?;
            self.note(Metric::Get, subject, get.per_second());
        }
        if subject.now() == Subject::Raft {
            let stale = run(load(Work::StaleGet, one, options)).await?;
            self.note(Metric::StaleGet, subject, stale.per_second());
        }
        if matches!(subject.now(), Subject::Raft | Subject::Caspaxos) {
            let hot = Load { keys: HOT_KEYS, ..load(Work::Put, all, options) };
            let hot = run(hot).await?;
            self.note(Metric::HotPut, subject, hot.per_second());
            self.note(Metric::HotErrors, subject, hot.errors as f64);
        }
        if subject != Subject::EtcdV3 {
            self.note(Metric::Increments, subject, increments(all, options).await);
        }
        Ok(())
    }

    async fn measure_many_keys(
        &mut self,
        subject: Subject,
        options: &Options,
    ) -> Result<(), BenchError> {
        let mut cluster =
            RunningCluster::start(subject, ClusterSize::default(), &options.place, 1).await?;
        let before = cluster.memory_bytes() as f64;
        fill(&cluster, 0..options.many_keys, VALUE_BYTES).await?;
        let after = cluster.memory_bytes() as f64;
        self.note(Metric::Memory, subject, after / f64::from(1 << 20));
        let per_key = (after - before) / options.many_keys as f64;
        self.note(Metric::MemoryPerKey, subject, per_key);
        self.note(Metric::Start, subject, cluster.restart().await?.as_secs_f64());
        Ok(())
    }

    /// The median over all rounds. For error counts it is the maximum, as a median would hide them.
    pub(super) fn median(&self, metric: Metric, subject: Subject) -> Option<f64> {
        let figures = &self.cell(metric, subject)?.figures;
        match metric {
            Metric::HotErrors | Metric::GrpcErrors => figures.iter().copied().reduce(f64::max),
            _ => median(figures),
        }
    }

    /// Divides the first result by the second. If both were measured in each round, this is the
    /// median of the per-round ratios, because the machine's speed drifts.
    pub(super) fn ratio(
        &self,
        (metric, subject): (Metric, Subject),
        (of, other): (Metric, Subject),
    ) -> Option<f64> {
        let (ours, others) = (self.cell(metric, subject)?, self.cell(of, other)?);
        if ours.figures.len() != others.figures.len() {
            return Some(self.median(metric, subject)? / self.median(of, other)?);
        }
        let pairs = ours.figures.iter().zip(&others.figures);
        median(&pairs.map(|(our, other)| our / other).collect::<Vec<f64>>())
    }

    fn cell(&self, metric: Metric, subject: Subject) -> Option<&Cell> {
        self.0.iter().find(|cell| (cell.metric, cell.subject) == (metric, subject))
    }

    /// Formats the median and the range of a cell.
    pub(super) fn show(&self, metric: Metric, subject: Subject) -> String {
        let found = self.cell(metric, subject).zip(self.median(metric, subject));
        let Some((cell, median)) = found else {
            return "-".into();
        };
        let least = cell.figures.iter().copied().fold(f64::INFINITY, f64::min);
        let most = cell.figures.iter().copied().fold(0.0, f64::max);
        match cell.figures.len() {
            1 => short(median),
            _ => format!("{} ({} to {})", short(median), short(least), short(most)),
        }
    }
}

pub(super) fn load<'a>(work: Work, urls: &'a [String], options: &Options) -> Load<'a> {
    Load {
        work,
        urls,
        connections: CONNECTIONS,
        keys: KEYS,
        value_bytes: VALUE_BYTES,
        duration: options.duration,
    }
}

/// Measures increments per second with the `load` crate's generator.
pub(super) async fn increments(urls: &[String], options: &Options) -> f64 {
    let endpoints = urls
        .iter()
        .zip(1..)
        .map(|(url, number)| Endpoint::new(&format!("n{number}"), url).expect("they are plain"));
    let mut plan = LoadPlan::new(endpoints.collect(), Box::new(std::io::sink()));
    plan.connections = PERSEUS_CONNECTIONS;
    plan.duration = Some(options.duration);
    plan.quiet = true;
    let mut load = LoadGenerator::start_on(&actix::Arbiter::current(), plan);
    match load.report().await {
        Some(report) => report.iterations() as f64 / report.elapsed.as_secs_f64(),
        None => 0.0,
    }
}
