//! The goals for many keys and for large values.

use super::super::goals::Goal;
use super::super::table::KEYS;
use super::{Dimension, Growth, Point, Subject};
use crate::numbers::median;

/// The points that have goals, and for CASPaxos and Raft the least ratios to etcd v2, and
/// to their own figure with few keys.
const GOALS: [(Dimension, u64, [f64; 2], Option<f64>); 4] = [
    (Dimension::Keys, 100_000, [2.5, 2.5], Some(0.9)),
    (Dimension::Keys, 1_000_000, [2.5, 2.5], Some(0.7)),
    (Dimension::ValueBytes, 1_024, [3.0, 2.5], None),
    (Dimension::ValueBytes, 65_536, [4.0, 2.5], None),
];

impl Growth {
    /// A Markdown table of the goals that were measured; empty if none was.
    pub(super) fn goals(&self) -> String {
        let mut rows = String::new();
        for (dimension, at, of_etcd, of_own) in GOALS {
            for (subject, of_etcd) in [Subject::Caspaxos, Subject::Raft].into_iter().zip(of_etcd) {
                let others = [
                    Some(("etcd v2", at, Subject::EtcdV2, of_etcd)),
                    of_own.map(|least| ("its own with 1,000 keys", KEYS, subject, least)),
                    subject.before().map(|before| ("the earlier build", at, before, 1.0)),
                ];
                for (beside, other_at, other, least) in others.into_iter().flatten() {
                    let ours = self.point(dimension, at, subject);
                    let Some(ratio) = ratio(ours, self.point(dimension, other_at, other)) else {
                        continue;
                    };
                    let verdict = Goal::AtLeast(least).cells("x", Some(ratio));
                    rows += &format!(
                        "| {at} {dimension} | {subject} | {beside} | {ratio:.2}x | {verdict} |\n"
                    );
                }
            }
        }
        if rows.is_empty() {
            return rows;
        }
        format!(
            "| PUT/s with | subject | beside | ratio | goal | reached |\n|{}\n{rows}\n",
            "---|".repeat(6)
        )
    }
}

/// The median of the ratios of each round.
fn ratio(ours: Option<&Point>, other: Option<&Point>) -> Option<f64> {
    let rounds = ours?.figures.iter().zip(&other?.figures);
    median(&rounds.map(|(our, other)| our.per_second() / other.per_second()).collect::<Vec<_>>())
}
