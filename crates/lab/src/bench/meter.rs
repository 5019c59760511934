//! Turns a load into a sample: the clients' rate and latency, and the servers' CPU time.
//!
//! A machine with few cores cannot show how a server scales, but it can show the limit: with cores
//! to spare, the rate is at most the inverse of the busiest thread's time per operation.

use std::collections::BTreeMap;
use std::time::Duration;

use load::cluster::Process;

use super::error::Result;
use super::results::{Metric, Sample};
use super::testbed::Testbed;

/// The results of a load, as its clients observed them.
#[derive(Default)]
pub struct Outcome {
    pub succeeded: u64,
    pub failed: u64,
    pub elapsed: Duration,
    /// The median, the 99th and the 99.9th percentile, as far as the client reports them.
    pub latencies: [Option<Duration>; 3],
}

impl Outcome {
    /// The outcome of operations that succeeded with these latencies.
    pub fn new(mut latencies: Vec<Duration>, failed: u64, elapsed: Duration) -> Outcome {
        latencies.sort_unstable();
        let count = latencies.len();
        let latencies = [500, 990, 999].map(|it| latencies.get(count * it / 1000).copied());
        Outcome { succeeded: count as u64, failed, elapsed, latencies }
    }
}

/// Runs a load, and measures the servers' CPU time meanwhile.
pub async fn measure(
    testbed: &Testbed,
    load: impl Future<Output = Result<Outcome>>,
) -> Result<Sample> {
    let before = Usage::read(testbed);
    let outcome = load.await?;
    Ok(Usage::read(testbed).sample(&before, &outcome))
}

/// The CPU time that the nodes have used so far.
pub struct Usage {
    /// This includes threads that have ended.
    total: Duration,
    /// The nanoseconds of each thread, by the IDs of its process and of itself.
    threads: BTreeMap<(i32, i32), u64>,
}

impl Usage {
    pub fn read(testbed: &Testbed) -> Usage {
        let processes = testbed.processes().filter_map(Process::procfs);
        let tasks = processes.flat_map(|process| process.tasks()).flatten().flatten();
        let threads =
            tasks.filter_map(|it| Some(((it.pid, it.tid), it.schedstat().ok()?.sum_exec_runtime)));
        Usage { total: testbed.cpu_time(), threads: threads.collect() }
    }

    /// The metrics of a load that began at `before`. Without a success, CPU times are infinite.
    pub fn sample(&self, before: &Usage, outcome: &Outcome) -> Sample {
        let succeeded = outcome.succeeded as f64;
        let threads = self.threads.iter().map(|(id, now)| {
            let nanoseconds = now.saturating_sub(before.threads.get(id).copied().unwrap_or(0));
            (id, nanoseconds as f64 / 1e3 / succeeded)
        });
        let busiest = threads.clone().map(|(_, us)| us).fold(0.0, f64::max);
        let main = threads.filter(|((process, thread), _)| process == thread).map(|(_, us)| us);
        let total = self.total.saturating_sub(before.total);
        let mut sample = vec![
            (Metric::PerSecond, succeeded / outcome.elapsed.as_secs_f64()),
            (Metric::Failed, outcome.failed as f64),
            (Metric::CpuUs, total.as_secs_f64() * 1e6 / succeeded),
            (Metric::BusiestThreadUs, busiest),
            (Metric::MainThreadUs, main.fold(0.0, f64::max)),
            (Metric::Ceiling, 1e6 / busiest),
        ];
        let latencies =
            [Metric::MedianMs, Metric::P99Ms, Metric::P999Ms].into_iter().zip(outcome.latencies);
        sample.extend(latencies.filter_map(|(metric, it)| Some((metric, it?.as_secs_f64() * 1e3))));
        sample
    }
}
