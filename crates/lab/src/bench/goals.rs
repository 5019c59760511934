//! The benchmark goals: the baseline that each result is divided by, and the required ratio.
//!
//! A goal checks a claim in the manual, independently of the machine's speed. Other results are
//! shown without a goal.

use self::Beside::{Nothing, Number, Other, Own, Same};
use self::Goal::{AtLeast, AtMost};
use super::Subject::{self, Caspaxos, CaspaxosOnRedis, EtcdV2, EtcdV3, Limits, Raft};
use super::table::Metric::{self, *};
use super::table::Table;
use crate::numbers::short;

impl Table {
    /// Formats each result with its baseline and its goal, as a Markdown table.
    pub fn markdown(&self) -> String {
        let has_before = OURS.iter().any(|subject| self.before(Increments, *subject) != "-");
        let [head, line] = if has_before { [" before, ratio |", "---|"] } else { ["", ""] };
        let mut lines = vec![
            format!(
                "| work | subject | median (least to most) | beside | ratio | goal | reached \
                 |{head} limit |"
            ),
            format!("|---|---|---|---|---|---|---|{line}---|"),
        ];
        for &(work, metric, beside, subjects, goal) in ROWS {
            for &subject in subjects {
                let Some(median) = self.median(metric, subject) else { continue };
                let own = (metric, subject);
                let (other, ratio) = match beside {
                    Same(other) => (self.show(metric, other), self.ratio(own, (metric, other))),
                    Other(of, other) => (self.show(of, other), self.ratio(own, (of, other))),
                    Own(of) => {
                        let other = self.median(of, subject).map_or("-".into(), short);
                        (other, self.ratio(own, (of, subject)))
                    }
                    Number(number) => (short(number), Some(median / number)),
                    Nothing => (String::new(), None),
                };
                let verdict = match beside {
                    Nothing => goal.cells("", Some(median)),
                    _ => goal.cells("x", ratio),
                };
                let figure = self.show(metric, subject);
                let ratio = ratio.map_or(String::new(), |ratio| format!("{ratio:.2}x"));
                let before = match has_before {
                    true => format!(" {} |", self.before(metric, subject)),
                    false => String::new(),
                };
                let limit = limit(metric, beside, subject);
                lines.push(format!(
                    "| {work} | {subject} | {figure} | {other} | {ratio} | {verdict} |{before} \
                     {limit} |"
                ));
            }
        }
        lines.join("\n") + "\n"
    }

    /// Formats the earlier build's result, and the ratio of the current result to it.
    fn before(&self, metric: Metric, subject: Subject) -> String {
        let before = subject.before().and_then(|before| {
            let ratio = self.ratio((metric, subject), (metric, before))?;
            Some((short(self.median(metric, before)?), ratio))
        });
        match before {
            Some((figure, ratio)) if ratio.is_finite() => format!("{figure}, {ratio:.2}x"),
            Some((figure, _)) => figure,
            None => "-".into(),
        }
    }
}

/// The required ratio to etcd's rate with many clients: the README's 3x, less a third for variance.
pub(super) const WELL_AHEAD: f64 = 2.0;

pub(super) const ONE_CLIENT: &str = "a lone client waits for as many round trips as in etcd";
pub(super) const SHARED_CORES: &str = "the nodes and the client share this machine's cores";

/// Describes what limits a result, other than the speed of our code.
fn limit(metric: Metric, beside: Beside, subject: Subject) -> &'static str {
    match (metric, beside, subject) {
        // Two thirds of the keys were last written through another node, and so take two round
        // trips. The rate is therefore 1 / (1 + 2/3) of the baseline.
        (SpreadPut, Own(_), Caspaxos) => {
            "about 0.6x: two writes in three need a second round trip; less on shared cores"
        }
        (SpreadPut, Own(_), _) => "below 1x: two writes in three are forwarded, on shared cores",
        (SpreadPut, _, Caspaxos) => "two writes in three need a second round trip",
        (OnePutP50, ..) => ONE_CLIENT,
        (Increments, Same(_), _) => SHARED_CORES,
        (LargePut, ..) => "the nodes share this machine's cores and disk",
        (IdleCpu, ..) => "our default heartbeats are more frequent than etcd's",
        _ => "-",
    }
}

/// Increments per second of the upstream program on Redis with `appendfsync always`, as measured
/// on a similar machine.
const ORIGINAL: Beside = Number(1_300.0);

/// The baseline that a result is divided by.
#[derive(Clone, Copy)]
enum Beside {
    /// The same metric of another subject.
    Same(Subject),
    /// Another metric of another subject.
    Other(Metric, Subject),
    /// Another metric of the same subject.
    Own(Metric),
    /// A constant that was measured elsewhere.
    Number(f64),
    /// No baseline: the goal applies to the result itself.
    Nothing,
}

#[derive(Clone, Copy)]
pub(super) enum Goal {
    AtLeast(f64),
    AtMost(f64),
    /// The result is shown for information.
    None,
}

impl Goal {
    /// The Markdown cells "goal" and "reached" for a result, if there is one.
    pub(super) fn cells(self, unit: &str, result: Option<f64>) -> String {
        let (goal, is_met) = match self {
            AtLeast(least) => (format!(">= {least}{unit}"), result.map(|result| result >= least)),
            AtMost(most) => (format!("<= {most}{unit}"), result.map(|result| result <= most)),
            Goal::None => ("-".into(), None),
        };
        format!("{goal} | {}", is_met.map_or("-", |is_met| if is_met { "yes" } else { "no" }))
    }
}

/// The label, the metric, its baseline, the subjects, and their goal.
type Row = (&'static str, Metric, Beside, &'static [Subject], Goal);

const BOTH: &[Subject] = &[Caspaxos, Raft];
const OURS: &[Subject] = &[Caspaxos, Raft, CaspaxosOnRedis];

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("PUT/s, 64 connections, one node; beside etcd v2", Put, Same(EtcdV2), BOTH, AtLeast(WELL_AHEAD)),
    ("its p99, ms; beside etcd v2", PutP99, Same(EtcdV2), BOTH, AtMost(0.5)),
    ("v2 PUT/s, the same requests; beside etcd v2", V2Put, Other(Put, EtcdV2), BOTH, AtLeast(WELL_AHEAD)),
    ("linearizable GET/s; beside etcd v3 range", Get, Same(EtcdV3), BOTH, AtLeast(WELL_AHEAD)),
    ("stale GET/s; beside the bare HTTP library", StaleGet, Same(Limits), &[Raft], Goal::None),
    ("PUT/s over all three nodes; beside one node", SpreadPut, Own(Put), BOTH, Goal::None),
    ("the same; beside etcd v2 over three nodes", SpreadPut, Same(EtcdV2), BOTH, AtLeast(1.0)),
    ("PUT p50 over one connection, ms; beside etcd v2", OnePutP50, Same(EtcdV2), BOTH, AtMost(1.0)),
    ("increments/s, 30 connections, three nodes; beside etcd v2", Increments, Same(EtcdV2), BOTH, AtLeast(WELL_AHEAD)),
    ("the same; beside the original on Redis (1,300/s, read elsewhere)", Increments, ORIGINAL, &[Caspaxos, CaspaxosOnRedis], Goal::None),
    ("PUT/s of 9 keys over all three nodes; beside 1,000 keys", HotPut, Own(SpreadPut), BOTH, AtLeast(0.5)),
    ("failed requests of that", HotErrors, Nothing, BOTH, AtMost(0.0)),
    ("MiB of a node with 1,000,000 keys", Memory, Nothing, BOTH, AtMost(250.0)),
    ("seconds to serve them after a kill", Start, Nothing, BOTH, Goal::None),
    ("gRPC put/s, 64 clients; beside etcd v3", GrpcPut, Same(EtcdV3), OURS, AtLeast(2.0)),
    ("gRPC put p99, ms; beside etcd v3", GrpcPutP99, Same(EtcdV3), OURS, AtMost(0.5)),
    ("server CPU per put, µs; beside etcd v3", GrpcPutCpu, Same(EtcdV3), OURS, AtMost(0.333)),
    ("gRPC linearizable range/s; beside etcd v3", GrpcRange, Same(EtcdV3), OURS, AtLeast(1.5)),
    ("gRPC range p99, ms; beside etcd v3", GrpcRangeP99, Same(EtcdV3), OURS, AtMost(0.5)),
    ("server CPU per range, µs; beside etcd v3", GrpcRangeCpu, Same(EtcdV3), OURS, AtMost(0.333)),
    ("failed puts or ranges", GrpcErrors, Nothing, OURS, AtMost(0.0)),
    ("v3 watch events/s; beside etcd v3", Events, Same(EtcdV3), OURS, AtLeast(2.0)),
    ("server CPU per event, µs; beside etcd v3", EventCpu, Same(EtcdV3), OURS, Goal::None),
    ("MiB of a node with many v3 keys; beside etcd v3", V3Memory, Same(EtcdV3), OURS, AtMost(1.0)),
    ("elections while filling and compacting", CompactionElections, Nothing, OURS, AtMost(0.0)),
    ("failed puts during compaction", CompactionErrors, Nothing, OURS, AtMost(0.0)),
    ("put p99 during compaction, ms", CompactionP99, Nothing, OURS, Goal::None),
    ("seconds until the space is free", CompactionSeconds, Nothing, OURS, Goal::None),
    ("share of disk use left with a quarter of the data", CompactionDisk, Nothing, OURS, AtMost(0.6)),
    ("seconds until a follower has caught up with 400 MB; beside etcd v3", ReturnSeconds, Same(EtcdV3), OURS, AtMost(0.5)),
    ("longest put meanwhile, ms; beside etcd v3", ReturnStall, Same(EtcdV3), OURS, AtMost(0.15)),
    ("disk use after Defragment, times the live data; beside etcd v3", DefragmentedDisk, Same(EtcdV3), OURS, AtMost(0.55)),
    ("three idle nodes, % of a core; beside etcd v3", IdleCpu, Same(EtcdV3), OURS, Goal::None),
    ("PUT/s of 64 KiB values; beside etcd v2", LargePut, Same(EtcdV2), OURS, AtLeast(1.0)),
    ("bytes written to a disk per byte of those values", WriteAmplification, Nothing, OURS, AtMost(1.2)),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_ratio_of_medians() {
        let mut table = Table::default();
        for figure in [30_000.0, 10.0, 40_000.0] {
            table.note(Metric::Put, Subject::Raft, figure);
        }
        table.note(Metric::Put, Subject::EtcdV2, 10_000.0);
        let row = "| PUT/s, 64 connections, one node; beside etcd v2 | Raft | 30,000 (10.0 to \
                   40,000) | 10,000 | 3.00x | >= 2x | yes | - |";
        assert!(table.markdown().contains(row), "{}", table.markdown());
    }

    #[test]
    fn writes_through_all_nodes_show_their_limit_and_must_keep_up_with_etcd() {
        let mut table = Table::default();
        table.note(Put, Caspaxos, 2_000.0);
        table.note(SpreadPut, Caspaxos, 1_000.0);
        table.note(SpreadPut, EtcdV2, 1_250.0);
        let rows = table.markdown();
        assert!(rows.contains("| 0.50x | - | - | about 0.6x: two writes in three"), "{rows}");
        assert!(rows.contains("| 0.80x | >= 1x | no |"), "{rows}");
    }

    #[test]
    fn what_was_read_in_pairs_is_compared_in_pairs() {
        let mut table = Table::default();
        // The machine became slower by half.
        for (now, before) in [(2_000.0, 1_000.0), (1_000.0, 500.0), (900.0, 500.0)] {
            table.note(Metric::Increments, Subject::Raft, now);
            table.note(Metric::Increments, Subject::RaftBefore, before);
        }
        let rows = table.markdown();
        assert!(
            rows.contains("| 1,000 (900.0 to 2,000) | - |") && rows.contains("| 500.0, 2.00x |")
        );
    }
}
