//! The goals for many keys and for large values.

use super::{Dimension, Growth, Point, Subject};
use crate::bench::goals::Goal::AtLeast;
use crate::bench::goals::{Goal, SHARED_CORES, WELL_AHEAD};
use crate::bench::table::KEYS;
use crate::numbers::median;

/// Each goal: a dimension, its value, and the required ratios to etcd's rate for CASPaxos and Raft.
const GOALS: [(Dimension, u64, [f64; 2]); 4] = [
    (Dimension::Keys, 100_000, [1.0, WELL_AHEAD]),
    (Dimension::Keys, 1_000_000, [1.0, WELL_AHEAD]),
    (Dimension::ValueBytes, 1_024, [WELL_AHEAD; 2]),
    (Dimension::ValueBytes, 65_536, [1.0; 2]),
];

impl Growth {
    /// A Markdown table of the goals that were measured; empty if none was.
    pub(super) fn goals(&self) -> String {
        let mut rows = String::new();
        for (dimension, at, of_etcd) in GOALS {
            for (subject, of_etcd) in [Subject::Caspaxos, Subject::Raft].into_iter().zip(of_etcd) {
                let (of_own, limit) = match (dimension, subject) {
                    (Dimension::Keys, Subject::Caspaxos) => (
                        Some(Goal::None),
                        "a key that was not written recently needs a second round trip",
                    ),
                    (Dimension::Keys, _) => (Some(AtLeast(0.7)), "-"),
                    _ => (None, SHARED_CORES),
                };
                let others = [
                    Some(("etcd v2", at, Subject::EtcdV2, AtLeast(of_etcd))),
                    of_own.map(|goal| ("its own with 1,000 keys", KEYS, subject, goal)),
                    subject.before().map(|before| ("the earlier build", at, before, AtLeast(0.95))),
                ];
                for (beside, other_at, other, goal) in others.into_iter().flatten() {
                    let ours = self.point(dimension, at, subject);
                    let Some(ratio) = ratio(ours, self.point(dimension, other_at, other)) else {
                        continue;
                    };
                    let verdict = goal.cells("x", Some(ratio));
                    rows += &format!(
                        "| {at} {dimension} | {subject} | {beside} | {ratio:.2}x | {verdict} | \
                         {limit} |\n"
                    );
                }
            }
        }
        if rows.is_empty() {
            return rows;
        }
        format!(
            "| PUT/s with | subject | beside | ratio | goal | reached | limit |\n|{}\n{rows}\n",
            "---|".repeat(7)
        )
    }
}

/// Divides our write rate by the other's in each round, and returns the median of those ratios.
fn ratio(ours: Option<&Point>, other: Option<&Point>) -> Option<f64> {
    let rounds = ours?.figures.iter().zip(&other?.figures);
    median(&rounds.map(|(our, other)| our.per_second() / other.per_second()).collect::<Vec<_>>())
}
