//! Finds quadratic costs in the v3 keyspace: the same workload at size N and at 10N.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::super::goals::Goal;
use super::super::grpc::{Clients, failed};
use super::super::{BenchError, ClusterSize, Place, RunningCluster, Subject};
use super::{Growth, workloads};

/// A linear cost grows 10 times, and a quadratic one 100 times.
const GOAL: Goal = Goal::AtMost(20.0);
/// CPU time comes in steps of 10 ms, so a shorter time at N counts as this.
const MIN_SECONDS: f64 = 0.05;

/// What accumulates in a v3 keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Accumulation {
    /// Leases whose keys are interleaved. All are revoked.
    Leases,
    /// Watchers of quiet keys, which resume from before the changes of other keys.
    Watchers,
    /// Versions of a few keys, which are replayed and compacted.
    Versions,
    /// Deletions of a prefix that once had many keys.
    Deletes,
}

impl Accumulation {
    /// All of them.
    pub const ALL: &[Accumulation] = &[Self::Leases, Self::Watchers, Self::Versions, Self::Deletes];

    /// The smaller size, N.
    fn count(self) -> usize {
        match self {
            Self::Leases => 100,
            Self::Watchers | Self::Deletes => 500,
            Self::Versions => 5_000,
        }
    }
}

impl fmt::Display for Accumulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl FromStr for Accumulation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        serde_json::from_value(text.into()).map_err(|error| error.to_string())
    }
}

/// The results of one workload on one build.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cost {
    accumulation: Accumulation,
    subject: Subject,
    /// At N and at 10N, or why they are missing.
    times: Result<[CpuTimes; 2], String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct CpuTimes {
    workload_seconds: f64,
    restart_seconds: f64,
}

impl Cost {
    pub(super) fn has_failed(&self) -> bool {
        self.times.is_err()
    }
}

impl Growth {
    /// Adds the server's CPU time for a workload and for the restart after it, at N and at 10N. It
    /// runs once on a single Raft node, and on the earlier build if `place` has one.
    pub async fn add(&mut self, accumulation: Accumulation, place: &Place) {
        for subject in place.with_before(&[Subject::Raft]) {
            let at = |factor| measure(accumulation, factor * accumulation.count(), subject, place);
            let times = async { Ok([at(1).await?, at(10).await?]) }.await;
            let times = times.map_err(|error: BenchError| error.to_string());
            self.costs.push(Cost { accumulation, subject, times });
        }
    }

    /// A Markdown table; empty if nothing was measured.
    pub(super) fn costs(&self) -> String {
        let (mut rows, mut failures) = (String::new(), String::new());
        for Cost { accumulation, subject, times } in &self.costs {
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
                let reached = if GOAL.is_met(ratio) { "yes" } else { "no" };
                rows += &format!("| {accumulation}, {phase} | {subject} | {count} | {few:.2} | ");
                rows += &format!("{many:.2} | {ratio:.1}x | {} | {reached} |\n", GOAL.text(false));
            }
        }
        if rows.is_empty() {
            return failures;
        }
        let head = "| CPU seconds | subject | N | at N | at 10N | ratio | goal | reached |";
        format!("{head}\n|{}\n{rows}\n{failures}", "---|".repeat(8))
    }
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
