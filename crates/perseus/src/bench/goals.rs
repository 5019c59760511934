//! The goals: what each figure is divided by, and what the ratio is to be.

use super::Subject;
use super::table::{Metric, Table};
use crate::numbers::short;

impl Table {
    /// The rows of the goals, as a Markdown table.
    pub fn markdown(&self) -> String {
        let ours = [Subject::Caspaxos, Subject::Raft, Subject::CaspaxosOnRedis];
        let has_before =
            ours.iter().any(|subject| self.before(Metric::Increments, *subject) != "-");
        let [head, line] = if has_before { [" before, ratio |", "---|"] } else { ["", ""] };
        let mut lines = vec![
            format!(
                "| work | subject | median (least to most) | beside | ratio | goal | reached \
                 |{head}"
            ),
            format!("|---|---|---|---|---|---|---|{line}"),
        ];
        for row in ROWS {
            for subject in ours {
                let Some(goal) = (row.goals)(subject) else { continue };
                let Some(median) = self.median(row.metric, subject) else { continue };
                let own = (row.metric, subject);
                let (beside, ratio) = match row.beside {
                    Beside::Subject(metric, other) => {
                        (self.show(metric, other), self.ratio(own, (metric, other)))
                    }
                    Beside::Own(metric) => {
                        let beside = self.median(metric, subject).map_or("-".into(), short);
                        (beside, self.ratio(own, (metric, subject)))
                    }
                    Beside::Number(number) => (short(number), Some(median / number)),
                    Beside::Nothing => (String::new(), None),
                };
                let (what, reached) = match (row.beside, ratio) {
                    (Beside::Nothing, _) => (String::new(), Some(goal.is_met(median))),
                    (_, Some(ratio)) => (format!("{ratio:.2}x"), Some(goal.is_met(ratio))),
                    (_, None) => (String::new(), None),
                };
                let reached = reached.filter(|_| !matches!(goal, Goal::None));
                let reached = reached.map_or("-", |is| if is { "yes" } else { "no" });
                let before = match has_before {
                    true => format!(" {} |", self.before(row.metric, subject)),
                    false => String::new(),
                };
                lines.push(format!(
                    "| {} | {} | {} | {beside} | {what} | {} | {reached} |{before}",
                    row.work,
                    subject,
                    self.show(row.metric, subject),
                    goal.text(matches!(row.beside, Beside::Nothing)),
                ));
            }
        }
        lines.join("\n") + "\n"
    }

    /// The same of the earlier build, and how much it is now.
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

/// Increments a second of the original program on Redis with fsync always, as
/// it was measured on a machine of this kind.
const ORIGINAL_INCREMENTS: f64 = 1_300.0;

/// A row of the table.
struct Row {
    work: &'static str,
    metric: Metric,
    beside: Beside,
    goals: fn(Subject) -> Option<Goal>,
}

impl Row {
    const fn alone(metric: Metric, work: &'static str, goals: fn(Subject) -> Option<Goal>) -> Row {
        Row { work, metric, beside: Beside::Nothing, goals }
    }

    const fn beside(
        other: Subject,
        metric: Metric,
        work: &'static str,
        goals: fn(Subject) -> Option<Goal>,
    ) -> Row {
        Row { work, metric, beside: Beside::Subject(metric, other), goals }
    }
}

/// What a figure is divided by.
#[derive(Clone, Copy)]
enum Beside {
    /// A figure of another subject.
    Subject(Metric, Subject),
    /// Another figure of the same subject.
    Own(Metric),
    /// A number that was read elsewhere.
    Number(f64),
    /// Nothing: the figure itself has a goal.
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
    pub(super) fn is_met(self, figure: f64) -> bool {
        match self {
            Goal::AtLeast(least) => figure >= least,
            Goal::AtMost(most) => figure <= most,
            Goal::None => true,
        }
    }

    pub(super) fn text(self, is_absolute: bool) -> String {
        let unit = if is_absolute { "" } else { "x" };
        match self {
            Goal::AtLeast(least) => format!(">= {least}{unit}"),
            Goal::AtMost(most) => format!("<= {most}{unit}"),
            Goal::None => "-".into(),
        }
    }
}

fn both(subject: Subject, goal: Goal) -> Option<Goal> {
    matches!(subject, Subject::Caspaxos | Subject::Raft).then_some(goal)
}

const ROWS: &[Row] = &[
    Row {
        work: "PUT/s, 64 connections, one node; beside etcd v2",
        metric: Metric::Put,
        beside: Beside::Subject(Metric::Put, Subject::EtcdV2),
        goals: |subject| {
            both(subject, Goal::AtLeast(if subject == Subject::Raft { 3.0 } else { 3.5 }))
        },
    },
    Row {
        work: "its p99, ms; beside etcd v2",
        metric: Metric::PutP99,
        beside: Beside::Subject(Metric::PutP99, Subject::EtcdV2),
        goals: |subject| both(subject, Goal::AtMost(0.5)),
    },
    Row {
        work: "v2 PUT/s, the same requests; beside etcd v2",
        metric: Metric::V2Put,
        beside: Beside::Subject(Metric::Put, Subject::EtcdV2),
        goals: |subject| both(subject, Goal::AtLeast(3.5)),
    },
    Row {
        work: "linearizable GET/s; beside etcd v3 range",
        metric: Metric::Get,
        beside: Beside::Subject(Metric::Get, Subject::EtcdV3),
        goals: |subject| both(subject, Goal::AtLeast(5.0)),
    },
    Row {
        work: "stale GET/s; beside the bare HTTP library",
        metric: Metric::StaleGet,
        beside: Beside::Subject(Metric::StaleGet, Subject::Limits),
        goals: |subject| (subject == Subject::Raft).then_some(Goal::AtLeast(0.8)),
    },
    Row {
        work: "PUT/s over all three nodes; beside one node",
        metric: Metric::SpreadPut,
        beside: Beside::Own(Metric::Put),
        goals: |subject| {
            both(subject, Goal::AtLeast(if subject == Subject::Raft { 0.8 } else { 0.9 }))
        },
    },
    Row {
        work: "PUT p50 over one connection, ms; beside etcd v2",
        metric: Metric::OnePutP50,
        beside: Beside::Subject(Metric::OnePutP50, Subject::EtcdV2),
        goals: |subject| both(subject, Goal::AtMost(1.0)),
    },
    Row {
        work: "increments/s, 30 connections, three nodes; beside etcd v2",
        metric: Metric::Increments,
        beside: Beside::Subject(Metric::Increments, Subject::EtcdV2),
        goals: |subject| both(subject, Goal::AtLeast(3.0)),
    },
    Row {
        work: "the same; beside the original on Redis (1,300/s, read elsewhere)",
        metric: Metric::Increments,
        beside: Beside::Number(ORIGINAL_INCREMENTS),
        goals: |subject| match subject {
            Subject::Caspaxos => Some(Goal::AtLeast(15.0)),
            Subject::CaspaxosOnRedis => Some(Goal::AtLeast(5.0)),
            _ => None,
        },
    },
    Row {
        work: "PUT/s of 9 keys over all three nodes; beside 1,000 keys",
        metric: Metric::HotPut,
        beside: Beside::Own(Metric::SpreadPut),
        goals: |subject| both(subject, Goal::AtLeast(0.5)),
    },
    Row {
        work: "failed requests of that",
        metric: Metric::HotErrors,
        beside: Beside::Nothing,
        goals: |subject| both(subject, Goal::AtMost(0.0)),
    },
    Row {
        work: "MiB of a node with 1,000,000 keys",
        metric: Metric::Memory,
        beside: Beside::Nothing,
        goals: |subject| both(subject, Goal::AtMost(250.0)),
    },
    Row {
        work: "seconds to serve them after a kill",
        metric: Metric::Start,
        beside: Beside::Nothing,
        goals: |subject| both(subject, Goal::AtMost(1.0)),
    },
    Row::beside(Subject::EtcdV3, Metric::GrpcPut, "gRPC put/s, 64 clients; beside etcd v3", |_| {
        Some(Goal::AtLeast(2.0))
    }),
    Row::beside(Subject::EtcdV3, Metric::GrpcPutP99, "gRPC put p99, ms; beside etcd v3", |_| {
        Some(Goal::AtMost(0.5))
    }),
    Row::beside(
        Subject::EtcdV3,
        Metric::GrpcPutCpu,
        "server CPU per put, µs; beside etcd v3",
        |_| Some(Goal::AtMost(0.333)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::GrpcRange,
        "gRPC linearizable range/s; beside etcd v3",
        |_| Some(Goal::AtLeast(1.5)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::GrpcRangeP99,
        "gRPC range p99, ms; beside etcd v3",
        |_| Some(Goal::AtMost(0.5)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::GrpcRangeCpu,
        "server CPU per range, µs; beside etcd v3",
        |_| Some(Goal::AtMost(0.333)),
    ),
    Row::alone(Metric::GrpcErrors, "failed puts or ranges", |_| Some(Goal::AtMost(0.0))),
    Row::beside(Subject::EtcdV3, Metric::Events, "v3 watch events/s; beside etcd v3", |_| {
        Some(Goal::AtLeast(2.0))
    }),
    Row::beside(
        Subject::EtcdV3,
        Metric::EventCpu,
        "server CPU per event, µs; beside etcd v3",
        |_| Some(Goal::None),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::V3Memory,
        "MiB of a node with many v3 keys; beside etcd v3",
        |_| Some(Goal::AtMost(1.0)),
    ),
    Row::alone(Metric::CompactionElections, "elections while filling and compacting", |_| {
        Some(Goal::AtMost(0.0))
    }),
    Row::alone(Metric::CompactionErrors, "failed puts during compaction", |_| {
        Some(Goal::AtMost(0.0))
    }),
    Row::alone(Metric::CompactionP99, "put p99 during compaction, ms", |_| Some(Goal::None)),
    Row::alone(Metric::CompactionSeconds, "seconds until the space is free", |_| Some(Goal::None)),
    Row::alone(Metric::CompactionDisk, "share of disk use left with a quarter of the data", |_| {
        Some(Goal::AtMost(0.6))
    }),
    Row::beside(
        Subject::EtcdV3,
        Metric::ReturnSeconds,
        "seconds until a follower has caught up with 400 MB; beside etcd v3",
        |_| Some(Goal::AtMost(0.5)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::ReturnStall,
        "longest put meanwhile, ms; beside etcd v3",
        |_| Some(Goal::AtMost(0.15)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::DefragmentedDisk,
        "disk use after Defragment, times the live data; beside etcd v3",
        |_| Some(Goal::AtMost(0.55)),
    ),
    Row::beside(
        Subject::EtcdV3,
        Metric::IdleCpu,
        "three idle nodes, % of a core; beside etcd v3",
        |_| Some(Goal::AtMost(0.5)),
    ),
    Row::beside(
        Subject::EtcdV2,
        Metric::LargePut,
        "PUT/s of 64 KiB values; beside etcd v2",
        |_| Some(Goal::AtLeast(2.0)),
    ),
    Row::alone(
        Metric::WriteAmplification,
        "bytes written to a disk per byte of those values",
        |_| Some(Goal::AtMost(1.2)),
    ),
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
                   40,000) | 10,000 | 3.00x | >= 3x | yes |";
        assert!(table.markdown().contains(row), "{}", table.markdown());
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
