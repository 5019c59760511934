//! The results of a benchmark run: for each workload, server and metric, one value per *round* (one
//! repetition of all measurements).

use derive_more::Display;
use serde::Serialize;

use super::error::Result;
use super::server::Server;
use crate::numbers::median;

/// A measured quantity. Times are per successful operation, unless they are in seconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Display)]
#[serde(rename_all = "snake_case")]
pub enum Metric {
    #[display("per second")]
    PerSecond,
    #[display("median, ms")]
    MedianMs,
    #[display("p99, ms")]
    P99Ms,
    #[display("p99.9, ms")]
    P999Ms,
    #[display("failed")]
    Failed,
    /// The CPU time of all threads on all nodes.
    #[display("CPU, µs")]
    CpuUs,
    #[display("busiest thread, µs")]
    BusiestThreadUs,
    /// On our nodes, the main thread runs the consensus loop.
    #[display("main thread, µs")]
    MainThreadUs,
    /// The rate at which the busiest thread would saturate a core.
    #[display("projected ceiling per second")]
    Ceiling,
    #[display("bytes written per byte of value")]
    Written,
    #[display("MiB of the largest node")]
    MemoryMib,
    #[display("bytes per key")]
    BytesPerKey,
    #[display("MiB on disk, all nodes")]
    DiskMib,
    #[display("seconds to serve after a kill")]
    RestartSeconds,
}

/// What one run of a workload has measured.
pub type Sample = Vec<(Metric, f64)>;

/// The values of one metric in all rounds.
#[derive(Debug, Serialize)]
pub struct Series {
    pub metric: Metric,
    pub workload: String,
    /// The table of the report in which the workload appears.
    pub group: &'static str,
    #[serde(flatten)]
    pub server: Server,
    pub figures: Vec<f64>,
}

impl Series {
    /// The median over all rounds. For failures it is the maximum, as a median would hide them.
    pub fn summary(&self) -> f64 {
        match self.metric {
            Metric::Failed => self.figures.iter().copied().fold(0.0, f64::max),
            _ => median(&self.figures).unwrap_or(f64::NAN),
        }
    }

    /// Divides this series by `other`. It takes the median of the ratios within each round, which
    /// cancels out the drift of the machine.
    pub fn over(&self, other: &Series) -> f64 {
        let rounds = self.figures.iter().zip(&other.figures);
        median(&Vec::from_iter(rounds.map(|(own, other)| own / other))).unwrap_or(f64::NAN)
    }
}

/// All results of a run, in the order in which they were first measured. As JSON, they are an array
/// of the series.
#[derive(Default, Debug, Serialize)]
#[serde(transparent)]
pub struct Results {
    pub(super) series: Vec<Series>,
    /// Why some results are missing.
    #[serde(skip)]
    pub(super) failures: Vec<String>,
}

impl Results {
    pub(super) fn add(
        &mut self,
        group: &'static str,
        workload: &str,
        server: Server,
        sample: Sample,
    ) {
        for (metric, value) in sample {
            let index = self.position(workload, server, metric).unwrap_or_else(|| {
                let (workload, figures) = (workload.into(), Vec::new());
                self.series.push(Series { metric, workload, group, server, figures });
                self.series.len() - 1
            });
            self.series[index].figures.push(value);
        }
    }

    pub(super) fn get(&self, workload: &str, server: Server, metric: Metric) -> Option<&Series> {
        self.position(workload, server, metric).map(|index| &self.series[index])
    }

    fn position(&self, workload: &str, server: Server, metric: Metric) -> Option<usize> {
        let key = (workload, server, metric);
        self.series.iter().position(|it| (&*it.workload, it.server, it.metric) == key)
    }

    /// Fails if a measurement failed, which leaves the results incomplete.
    pub fn check(&self) -> Result {
        match self.failures.len() {
            0 => Ok(()),
            count => Err(format!("{count} of the measurements broke off").into()),
        }
    }
}
