//! Finds quadratic costs in the v3 keyspace: the same workload at size N and at 10N.

use serde::{Deserialize, Serialize};

use super::workloads::{self, Accumulation};
use crate::bench::goals::Goal;
use crate::bench::grpc::{Clients, failed};
use crate::bench::{BenchError, ClusterSize, Place, RunningCluster, Subject};

/// The highest allowed ratio of the costs at 10N and at N. Linear gives 10, and quadratic 100.
const GOAL: Goal = Goal::AtMost(20.0);
/// The ratio's divisor is at least this, because CPU time is counted in coarse steps of 10 ms.
const MIN_SECONDS: f64 = 0.05;

/// The results of one workload on one build.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cost {
    accumulation: Accumulation,
    subject: Subject,
    /// The CPU times at sizes N and 10N, or the error that prevented the measurement.
    times: Result<[CpuTimes; 2], String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct CpuTimes {
    workload_seconds: f64,
    restart_seconds: f64,
}

impl Cost {
    pub(super) async fn measure(
        accumulation: Accumulation,
        subject: Subject,
        place: &Place,
    ) -> Cost {
        let at = |factor| measure(accumulation, factor * accumulation.count(), subject, place);
        let times = async { Ok([at(1).await?, at(10).await?]) }.await;
        Cost { accumulation, subject, times: times.map_err(|error: BenchError| error.to_string()) }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.times.is_err()
    }
}

/// Formats the CPU times at N and 10N as a Markdown table. Empty if nothing was measured.
pub(super) fn table(costs: &[Cost]) -> String {
    let (mut rows, mut failures) = (String::new(), String::new());
    for Cost { accumulation, subject, times } in costs {
        let [few, many] = match times {
            Ok(times) => times,
            Err(why) => {
                failures += &format!("{subject} by {accumulation} broke off: {why}\n\n");
                continue;
            }
        };
        for (phase, few, many) in [
            ("workload", few.workload_seconds, many.workload_seconds),
            ("restart", few.restart_seconds, many.restart_seconds),
        ] {
            let (count, ratio) = (accumulation.count(), many / few.max(MIN_SECONDS));
            rows += &format!("| {accumulation}, {phase} | {subject} | {count} | {few:.2} | ");
            rows += &format!("{many:.2} | {ratio:.1}x | {} |\n", GOAL.cells("x", Some(ratio)));
        }
    }
    if rows.is_empty() {
        return failures;
    }
    let head = "| CPU seconds | subject | N | at N | at 10N | ratio | goal | reached |";
    format!("{head}\n|{}\n{rows}\n{failures}", "---|".repeat(8))
}

async fn measure(
    accumulation: Accumulation,
    count: usize,
    subject: Subject,
    place: &Place,
) -> Result<CpuTimes, BenchError> {
    log::info!("{subject}, {count} {accumulation}");
    let size = ClusterSize { nodes: 1, ..ClusterSize::default() };
    let mut cluster = RunningCluster::start(subject, size, place, 1).await?;
    let clients = Clients::connect(&cluster, 1).await.map_err(failed)?;
    let client = clients.first();
    workloads::prepare(accumulation, client, count).await.map_err(failed)?;
    let before = cluster.cpu_time();
    workloads::run(accumulation, client, count).await.map_err(failed)?;
    let workload_seconds = cluster.cpu_time().saturating_sub(before).as_secs_f64();
    cluster.restart().await?;
    Ok(CpuTimes { workload_seconds, restart_seconds: cluster.cpu_time().as_secs_f64() })
}

#[cfg(test)]
mod tests {
    use super::super::Growth;
    use super::*;

    #[test]
    fn a_quadratic_cost_misses_its_goal_and_a_failure_is_an_error() {
        let times =
            |workload_seconds, restart_seconds| CpuTimes { workload_seconds, restart_seconds };
        let cost = |accumulation, times| Cost { accumulation, subject: Subject::Raft, times };
        let mut growth = Growth::default();
        growth.costs.push(cost(Accumulation::Deletes, Ok([times(0.1, 0.0), times(9.0, 0.2)])));
        let table = growth.markdown();
        assert!(table.contains("workload | Raft | 500 | 0.10 | 9.00 | 90.0x | <= 20x | no |"));
        assert!(table.contains("restart | Raft | 500 | 0.00 | 0.20 | 4.0x | <= 20x | yes |"));
        assert!(growth.check().is_ok());
        growth.costs.push(cost(Accumulation::Leases, Err("no disk".into())));
        assert!(growth.markdown().ends_with("Raft by leases broke off: no disk\n\n"));
        assert!(growth.check().is_err());
    }
}
