//! The performance goals of the speed workloads. Each is a ratio of two results of the same round.

use super::rows::Row;
use super::sample::{Sample, Server};
use crate::bench::Subject::{Caspaxos, CaspaxosBefore, Raft};
use crate::bench::goals::Goal::{AtLeast, AtMost};
use crate::bench::goals::{Goal, ONE_CLIENT, SHARED_CORES, WELL_AHEAD};
use crate::numbers::median;

pub type Field = fn(&Sample) -> f64;
/// Identifies the samples of one workload, by its name, on one server.
type Series = (&'static str, Server);

pub const RATE: Field = |sample| sample.per_second;
pub const CPU: Field = |sample| sample.cpu_us;
pub const THREAD: Field = |sample| sample.busiest_thread_us;
pub const MEDIAN: Field = |sample| sample.median_ms.unwrap_or(f64::INFINITY);
pub const P99: Field = |sample| sample.p99_ms.unwrap_or(f64::INFINITY);
const MAIN_THREAD: Field = |sample| sample.main_thread_us;

/// The number of connection threads that the goals for scaling apply to.
const THREADS: Option<usize> = Some(4);

/// The minimum ratio of each row's rate to etcd's, with the default threads.
const RATES: &[(&str, f64)] = &[
    ("put", 3.5),
    ("put-1000-in-flight", WELL_AHEAD),
    ("put-all-members", WELL_AHEAD),
    ("put-one-client", 1.0),
    ("put-one-client-follower", 1.0),
    ("range", 2.2),
    ("range-all-members", WELL_AHEAD),
    ("range-one-client", 1.0),
    ("kube-update", WELL_AHEAD),
    ("kube-list-page", WELL_AHEAD),
    ("v2-put", WELL_AHEAD),
    ("v2-get", WELL_AHEAD),
];
/// The rows in which our busiest thread is compared with etcd's total CPU time.
const SERIAL: &[&str] = &["put", "range", "kube-update"];
/// The limit on our busiest thread's CPU time per operation, as a share of etcd's total. A thread
/// within this limit keeps up with an etcd that saturates eight cores.
const MAX_SERIAL: f64 = 1.0 / 8.0;
/// Goals for the ratio of a row's rate to another row's rate on the same server.
const RATES_OVER_ROWS: &[(&str, &str, Goal)] = &[
    // These pairs have no goal, because they use different load generators.
    ("redis-set", "v2-put", Goal::None),
    ("redis-get", "v2-get", Goal::None),
    ("redis-incr-hot", "redis-incr", AtLeast(0.5)),
    // Both commands must share one commit. Two commits would halve the rate.
    ("pipeline-one-incr-expire", "pipeline-one-incr", AtLeast(0.8)),
];

/// What bounds a row's rate on one of our servers, other than the speed of our code.
pub fn limit(row: &Row, server: Server) -> &'static str {
    let Server::Cluster(Raft | Caspaxos, threads) = server else { return "-" };
    match row.name {
        "put-one-client" | "put-one-client-follower" | "range-one-client" => ONE_CLIENT,
        "put-all-members" | "kube-update" => "two writes in three are forwarded, on shared cores",
        "redis-incr" => "three replicas share the cores, and most writes need two round trips",
        _ if row.group() == "redis" => "three replicas share the cores, and Redis has one copy",
        _ if threads > Some(1) => SHARED_CORES,
        _ => "-",
    }
}

pub fn select(samples: &[Sample], series: Series) -> Vec<&Sample> {
    samples.iter().filter(|sample| (sample.row, sample.server) == series).collect()
}

/// Divides `field` of `one` by `by` of `other` in each round, and returns the median. Pairing by
/// round cancels out the drift of the machine's speed.
pub fn ratio(
    samples: &[Sample],
    one: Series,
    field: Field,
    other: Series,
    by: Field,
) -> Option<f64> {
    let rounds = select(samples, one).into_iter().zip(select(samples, other));
    median(&rounds.map(|(one, other)| field(one) / by(other)).collect::<Vec<_>>())
}

/// Returns the label, result and target of each goal whose inputs were all measured.
pub fn goals(samples: &[Sample], row: &Row, server: Server) -> Vec<(String, f64, Goal)> {
    let Server::Cluster(subject @ (Raft | Caspaxos), threads) = server else { return Vec::new() };
    let (name, reference, mut goals) = (row.name, (row.name, row.reference()), Vec::new());
    let mut add = |measure: &str, field, other, by, goal| {
        let result = ratio(samples, (name, server), field, other, by);
        goals.extend(result.map(|result| (measure.to_owned(), result, goal)));
    };
    if threads.is_none() {
        if let Some(before) = subject.before().map(Server::of) {
            add("rate over the earlier build's", RATE, (name, before), RATE, AtLeast(0.95));
        }
        for (_, least) in RATES.iter().filter(|it| it.0 == name) {
            add("rate over etcd's", RATE, reference, RATE, AtLeast(*least));
        }
        match name {
            "pipeline-incr" => add("rate over Redis's", RATE, reference, RATE, AtLeast(0.25)),
            "pipeline-renewal" => add("p99 over Redis's", P99, reference, P99, AtMost(3.0)),
            _ => {}
        }
        for (_, other, goal) in RATES_OVER_ROWS.iter().filter(|it| it.0 == name) {
            add(&format!("rate over {other}'s"), RATE, (*other, server), RATE, *goal);
        }
    }
    if threads == THREADS {
        if SERIAL.contains(&name) {
            add("serial", THREAD, reference, CPU, AtMost(MAX_SERIAL));
        }
        if name == "range" {
            add("serial of the main thread", MAIN_THREAD, reference, CPU, Goal::None);
        }
        if subject == Caspaxos && row.group() == "v2" {
            for other in [Server::Cluster(Caspaxos, Some(1)), Server::of(CaspaxosBefore)] {
                let measure = format!("busiest thread over that of {other}");
                add(&measure, THREAD, (name, other), THREAD, Goal::None);
            }
        }
        add("CPU over the default's", CPU, (name, Server::of(subject)), CPU, Goal::None);
    }
    let failed: u64 = select(samples, (name, server)).iter().map(|sample| sample.failed).sum();
    goals.extend((failed > 0).then(|| ("failures".into(), failed as f64, AtMost(0.0))));
    goals
}

#[cfg(test)]
mod tests {
    use super::super::super::Subject::EtcdV3;
    use super::super::rows::ROWS;
    use super::*;

    fn range(server: Server, per_second: f64, cpu_us: f64, thread_us: f64) -> Sample {
        Sample {
            row: "range",
            server,
            per_second,
            failed: 0,
            median_ms: None,
            p99_ms: None,
            cpu_us,
            busiest_thread: "client-1".into(),
            busiest_thread_us: thread_us,
            main_thread_us: thread_us / 2.0,
        }
    }

    fn verdicts(samples: &[Sample], server: Server) -> Vec<String> {
        let row = ROWS.iter().find(|row| row.name == "range").unwrap();
        let goals = goals(samples, row, server).into_iter();
        goals
            .map(|(what, result, goal)| format!("{what} {result} {}", goal.cells("", Some(result))))
            .collect()
    }

    #[test]
    fn goals_are_judged_within_rounds_and_a_failure_misses_them() {
        let (etcd, default) = (Server::of(EtcdV3), Server::of(Raft));
        let threaded = Server::Cluster(Raft, THREADS);
        let mut samples = Vec::new();
        for slowdown in [1.0, 2.0, 4.0] {
            samples.push(range(etcd, 1000.0 / slowdown, 100.0 * slowdown, 30.0));
            samples.push(range(default, 3000.0 / slowdown, 20.0 * slowdown, 20.0));
            samples.push(range(threaded, 1.0, 30.0 * slowdown, 10.0 * slowdown));
        }
        assert_eq!(
            verdicts(&samples, threaded),
            [
                "serial 0.1 <= 0.125 | yes",
                "serial of the main thread 0.05 - | -",
                "CPU over the default's 1.5 - | -"
            ]
        );
        samples[1].failed = 2;
        assert_eq!(
            verdicts(&samples, default),
            ["rate over etcd's 3 >= 2.2 | yes", "failures 2 <= 0 | no"]
        );
        assert!(verdicts(&samples, etcd).is_empty());
        samples.retain(|sample| sample.server == threaded);
        assert!(verdicts(&samples, threaded).is_empty());
    }

    #[test]
    fn a_redis_row_is_compared_with_the_earlier_build() {
        let row = ROWS.iter().find(|row| row.name == "redis-set").unwrap();
        let samples = [(CaspaxosBefore, 100.0), (Caspaxos, 90.0)].map(|(subject, rate)| {
            assert!(row.runs_on(Server::of(subject)));
            Sample { row: row.name, ..range(Server::of(subject), rate, 1.0, 1.0) }
        });
        let table = super::super::markdown(&samples);
        assert!(
            table.contains("| rate over the earlier build's | 0.900 | >= 0.95 | no |"),
            "{table}"
        );
    }

    #[test]
    fn every_goal_names_a_row() {
        let pairs = RATES_OVER_ROWS.iter().flat_map(|it| [it.0, it.1]);
        for name in RATES.iter().map(|it| it.0).chain(SERIAL.iter().copied()).chain(pairs) {
            assert!(ROWS.iter().any(|row| row.name == name), "{name}");
        }
    }
}
