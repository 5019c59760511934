//! Measures how the cost of a write scales. One `Dimension` varies at a time, and the others keep
//! their values from `table.rs`. Start at `measure_growth`.

mod accumulation;
mod goals;
mod workloads;

use std::str::FromStr;
use std::time::Duration;

use indicatif::ProgressBar;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use self::accumulation::Cost;
pub use self::workloads::Accumulation;
use super::fill::fill;
use super::plot::Panel;
use super::table::{CONNECTIONS, KEYS, VALUE_BYTES};
use super::{BenchError, ClusterSize, Figure, Load, Place, RunningCluster, Subject, Work, plot};
use crate::numbers::{median, short};

/// A pause in which the requests left over from a load finish. Otherwise they would compete with
/// the next load, as if there were twice the connections.
const SETTLING: Duration = Duration::from_millis(250);

/// A parameter that is varied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "lowercase")]
pub enum Dimension {
    /// The number of writing connections, each with one request in flight.
    Connections,
    /// The number of keys, all of which are preloaded.
    Keys,
    /// The size of a value, in bytes.
    #[display("bytes of a value")]
    ValueBytes,
    /// The number of nodes in the cluster.
    Nodes,
    /// The number of event loops per node that share the keys; CASPaxos only.
    Shards,
}

impl Dimension {
    /// All dimensions, in the order of the report.
    pub const ALL: [Dimension; 5] = [
        Dimension::Connections,
        Dimension::Keys,
        Dimension::ValueBytes,
        Dimension::Nodes,
        Dimension::Shards,
    ];

    fn is_of(self, subject: Subject) -> bool {
        self != Dimension::Shards || subject.now() == Subject::Caspaxos
    }

    fn points(self) -> &'static [u64] {
        match self {
            Dimension::Connections => &[1, 8, 64, 256, 1_024],
            Dimension::Keys => &[1_000, 100_000, 1_000_000],
            Dimension::ValueBytes => &[100, 1_024, 65_536],
            Dimension::Nodes => &[3, 5, 7],
            Dimension::Shards => &[1, 2],
        }
    }
}

impl FromStr for Dimension {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        serde_json::from_value(text.into()).map_err(|error| error.to_string())
    }
}

/// The settings of a scaling benchmark.
#[derive(Clone, Debug)]
pub struct GrowthOptions {
    /// How many times each value of a dimension is measured on each system.
    pub rounds: usize,
    /// How long the load runs for one measurement.
    pub duration: Duration,
    /// The dimensions to vary.
    pub dimensions: Vec<Dimension>,
    /// The subjects to measure, which must serve the v2 API for preloading.
    pub subjects: Vec<Subject>,
    /// Where the clusters run. If it names an earlier build, that is measured too.
    pub place: Place,
}

/// The results of a scaling benchmark.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Growth {
    points: Vec<Point>,
    broken_off: Vec<BrokenOff>,
    #[serde(default)]
    costs: Vec<Cost>,
}

/// Why the rest of a curve is missing.
#[derive(Debug, Serialize, Deserialize)]
struct BrokenOff {
    dimension: Dimension,
    subject: Subject,
    why: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct Point {
    dimension: Dimension,
    at: u64,
    subject: Subject,
    figures: Vec<Figure>,
    /// The bytes that a node wrote to disk per byte of value, in each round, if the OS reports it.
    written: Vec<f64>,
}

/// Measures durable writes to one node along each dimension. A failed curve does not abort the
/// others, because each takes minutes.
///
/// All clusters of a dimension exist at the same time and take turns: one runs while the others
/// are suspended. So a slowdown of the machine affects all alike, and each is filled only once.
pub async fn measure_growth(options: &GrowthOptions) -> Growth {
    let mut growth = Growth::default();
    let subjects = options.place.with_before(&options.subjects);
    let on = |dimension: Dimension| subjects.iter().filter(move |it| dimension.is_of(**it));
    let curves = options.dimensions.iter().map(|it| it.points().len() * on(*it).count());
    let steps = curves.sum::<usize>() * options.rounds;
    let progress = ProgressBar::new(steps as u64).with_message("figures");
    for dimension in &options.dimensions {
        let mut clusters = Vec::new();
        let all = dimension.points().iter().flat_map(|at| on(*dimension).map(|it| (*at, *it)));
        for ((at, subject), number) in all.zip(1..) {
            if !growth.has_broken_off(*dimension, subject) {
                let started = start((*dimension, at), subject, options, number).await;
                let started = started.map(|cluster| clusters.push((at, subject, cluster)));
                growth.note_error(*dimension, subject, started, &progress);
            }
        }
        for _ in 0..options.rounds {
            for (at, subject, cluster) in &mut clusters {
                if !growth.has_broken_off(*dimension, *subject) {
                    let point = (*dimension, *at);
                    let measured = growth.measure(point, *subject, cluster, options, &progress);
                    let measured = measured.await;
                    growth.note_error(*dimension, *subject, measured, &progress);
                }
                progress.inc(1);
            }
        }
    }
    progress.finish_and_clear();
    growth
}

/// Starts a cluster for one value of a dimension, preloads it if necessary, and suspends it.
async fn start(
    (dimension, at): (Dimension, u64),
    subject: Subject,
    options: &GrowthOptions,
    number: u8,
) -> Result<RunningCluster, BenchError> {
    let mut size = ClusterSize::default();
    match dimension {
        Dimension::Nodes => size.nodes = at as u16,
        Dimension::Shards => size.shards = at as u16,
        Dimension::Connections | Dimension::Keys | Dimension::ValueBytes => {}
    }
    let mut cluster = RunningCluster::start(subject, size, &options.place, number).await?;
    if dimension == Dimension::Keys {
        fill(&cluster, 0..at, VALUE_BYTES).await?;
    }
    cluster.pause();
    Ok(cluster)
}

impl Growth {
    /// Measures the server's CPU time for `accumulation` and the restart after it, at its base size
    /// and at ten times that. Uses a single Raft node, and also the earlier build if there is one.
    pub async fn add(&mut self, accumulation: Accumulation, place: &Place) {
        for subject in place.with_before(&[Subject::Raft]) {
            self.costs.push(Cost::measure(accumulation, subject, place).await);
        }
    }

    /// Resumes a cluster, measures it, and suspends it again.
    async fn measure(
        &mut self,
        (dimension, at): (Dimension, u64),
        subject: Subject,
        cluster: &mut RunningCluster,
        options: &GrowthOptions,
        progress: &ProgressBar,
    ) -> Result<(), BenchError> {
        cluster.resume().await?;
        let leader = cluster.leader();
        let mut load = Load {
            work: Work::Put,
            urls: &cluster.urls[leader..=leader],
            connections: CONNECTIONS,
            keys: KEYS,
            value_bytes: VALUE_BYTES,
            duration: options.duration,
        };
        match dimension {
            Dimension::Connections => load.connections = at as usize,
            Dimension::Keys => load.keys = at,
            Dimension::ValueBytes => load.value_bytes = at as usize,
            Dimension::Nodes | Dimension::Shards => {}
        }
        // Warm the server up, and write values of the measured size.
        let warm_up = Load { duration: Duration::from_secs(1), ..load.clone() };
        match warm_up.run(subject, &cluster.directory).await {
            // A warm-up without any success is tolerated, because an election may take all of it.
            Ok(_) | Err(BenchError::NoSuccess(_)) => {}
            Err(error) => return Err(error),
        }
        sleep(SETTLING).await;
        let leader = cluster.leader();
        load.urls = &cluster.urls[leader..=leader];
        let written_before = cluster.written_bytes();
        let figure = load.run(subject, &cluster.directory).await?;
        let value_bytes = figure.requests * load.value_bytes as u64;
        let written = cluster.written_bytes().zip(written_before).map(|(after, before)| {
            let copies = cluster.urls.len() as u64;
            (after - before) as f64 / (value_bytes * copies).max(1) as f64
        });
        sleep(SETTLING).await;
        cluster.pause();
        let per_second = short(figure.per_second());
        progress.suspend(|| log::info!("{subject}, {at} {dimension}: {per_second} PUT/s"));
        self.note(dimension, at, subject, figure, written);
        Ok(())
    }

    fn has_broken_off(&self, dimension: Dimension, subject: Subject) -> bool {
        self.broken_off.iter().any(|it| (it.dimension, it.subject) == (dimension, subject))
    }

    fn note_error(
        &mut self,
        dimension: Dimension,
        subject: Subject,
        result: Result<(), BenchError>,
        progress: &ProgressBar,
    ) {
        if let Err(error) = result {
            progress.suspend(|| log::error!("{subject} by {dimension}: {error}"));
            self.broken_off.push(BrokenOff { dimension, subject, why: error.to_string() });
        }
    }

    fn note(
        &mut self,
        dimension: Dimension,
        at: u64,
        subject: Subject,
        figure: Figure,
        written: Option<f64>,
    ) {
        let is_it = |it: &&mut Point| (it.dimension, it.at, it.subject) == (dimension, at, subject);
        match self.points.iter_mut().find(is_it) {
            Some(point) => {
                point.figures.push(figure);
                point.written.extend(written);
            }
            None => {
                let (figures, written) = (vec![figure], Vec::from_iter(written));
                self.points.push(Point { dimension, at, subject, figures, written });
            }
        }
    }

    fn point(&self, dimension: Dimension, at: u64, subject: Subject) -> Option<&Point> {
        let is_it =
            |point: &&Point| (point.dimension, point.at, point.subject) == (dimension, at, subject);
        self.points.iter().find(is_it)
    }

    fn median(
        &self,
        dimension: Dimension,
        at: u64,
        subject: Subject,
        what: impl Fn(&Figure) -> f64,
    ) -> Option<f64> {
        let point = self.point(dimension, at, subject)?;
        median(&point.figures.iter().map(what).collect::<Vec<f64>>())
    }

    /// The highest error count of any round. A median would hide errors in a single round.
    fn most_errors(&self, dimension: Dimension, at: u64, subject: Subject) -> Option<u64> {
        self.point(dimension, at, subject)?.figures.iter().map(|figure| figure.errors).max()
    }

    /// A Markdown table for each dimension. "Written" is what a node writes to its disk for
    /// each byte of a value.
    pub fn markdown(&self) -> String {
        let mut text = String::new();
        for dimension in self.dimensions() {
            let subjects = &self.subjects(dimension);
            let head =
                |subject: &Subject| format!(" {subject} PUT/s | p99 ms | written | errors |");
            text += &format!("| {dimension} |{}\n", subjects.iter().map(head).collect::<String>());
            text += &format!("|---|{}\n", "---|".repeat(4 * subjects.len()));
            for &at in dimension.points() {
                text += &format!("| {at} |");
                for &subject in subjects {
                    let show = |what: fn(&Figure) -> f64| {
                        self.median(dimension, at, subject, what).map_or("-".into(), short)
                    };
                    let per_second = show(Figure::per_second);
                    let p99 = show(|figure| figure.p99_us as f64 / 1e3);
                    let errors = self.most_errors(dimension, at, subject);
                    let errors = errors.map_or("-".into(), |errors| errors.to_string());
                    let written = self.point(dimension, at, subject);
                    let written = written.and_then(|point| median(&point.written));
                    let written = written.map_or("-".into(), |times| format!("{times:.1}x"));
                    text += &format!(" {per_second} | {p99} | {written} | {errors} |");
                }
                text += "\n";
            }
            text += "\n";
        }
        text += &self.goals();
        text += &accumulation::table(&self.costs);
        for BrokenOff { dimension, subject, why } in &self.broken_off {
            text += &format!("{subject} by {dimension} broke off: {why}\n\n");
        }
        text
    }

    /// Fails if a measurement failed, which leaves a dimension or a workload incomplete.
    pub fn check(&self) -> Result<(), BenchError> {
        match self.broken_off.len() + self.costs.iter().filter(|it| it.has_failed()).count() {
            0 => Ok(()),
            curves => Err(BenchError::BrokenOff(curves)),
        }
    }

    /// Plots the write rates as SVG.
    pub fn svg(&self) -> Result<String, BenchError> {
        let curve = |dimension: Dimension, subject: Subject| {
            let at = |&at: &u64| self.median(dimension, at, subject, Figure::per_second);
            (subject.to_string(), dimension.points().iter().map(at).collect())
        };
        let panel = |dimension: Dimension| Panel {
            title: format!("PUT/s by {dimension}"),
            ticks: dimension.points().iter().map(u64::to_string).collect(),
            curves: self.subjects(dimension).iter().map(|it| curve(dimension, *it)).collect(),
        };
        plot::draw(&self.dimensions().map(panel).collect::<Vec<Panel>>())
            .map_err(|error| BenchError::Picture(error.to_string()))
    }

    /// The subjects that were measured along a dimension, in order of first appearance.
    fn subjects(&self, dimension: Dimension) -> Vec<Subject> {
        let mut subjects = Vec::new();
        for point in self.points.iter().filter(|point| point.dimension == dimension) {
            if !subjects.contains(&point.subject) {
                subjects.push(point.subject);
            }
        }
        subjects
    }

    fn dimensions(&self) -> impl Iterator<Item = Dimension> {
        let is_there =
            |dimension: &Dimension| self.points.iter().any(|point| point.dimension == *dimension);
        Dimension::ALL.into_iter().filter(is_there)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(requests: u64) -> Figure {
        Figure { requests, duration_us: 1_000_000, p50_us: 1, p99_us: 1_500, p999_us: 1, errors: 0 }
    }

    #[test]
    fn goals_are_judged_round_by_round() {
        let mut growth = Growth::default();
        for (few, many, etcd) in [(1_000, 600, 150), (500, 300, 75), (900, 300, 300)] {
            growth.note(Dimension::Keys, 1_000, Subject::Raft, figure(few), None);
            growth.note(Dimension::Keys, 100_000, Subject::Raft, figure(many), None);
            growth.note(Dimension::Keys, 100_000, Subject::EtcdV2, figure(etcd), None);
        }
        let table = growth.markdown();
        assert!(table.contains("| Raft | etcd v2 | 4.00x | >= 2x | yes |"), "{table}");
        assert!(table.contains("1,000 keys | 0.60x | >= 0.7x | no |"), "{table}");
    }

    #[test]
    fn each_dimension_has_a_table_and_a_panel() {
        let mut growth = Growth::default();
        for (at, requests) in [(3, 1_000), (3, 3_000), (3, 2_000), (5, 500)] {
            growth.note(Dimension::Nodes, at, Subject::Raft, figure(requests), Some(1.5));
        }
        let table = growth.markdown();
        assert!(table.contains("| 3 | 2,000 | 1.50 | 1.5x | 0 |"), "{table}");
        assert!(!table.contains("connections"), "{table}");
        assert!(growth.check().is_ok());
        let (dimension, subject) = (Dimension::Nodes, Subject::EtcdV2);
        growth.broken_off.push(BrokenOff { dimension, subject, why: "no disk".into() });
        assert!(growth.markdown().ends_with("etcd v2 by nodes broke off: no disk\n\n"));
        assert!(growth.check().is_err());
        let svg = growth.svg().unwrap();
        for text in ["PUT/s by nodes", "Raft", "3", "5", "7", "2,000"] {
            assert!(svg.contains(&format!("\n{text}\n")), "{text} is not in: {svg}");
        }
        assert!(!svg.contains("connections"), "{svg}");
    }
}
