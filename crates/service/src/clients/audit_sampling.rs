//! Decides which rejections the audit log lists, and counts the others. No I/O and no clock.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Serialize;

/// How many rejections of one kind are listed in a period.
const MAX_LISTED: u64 = 20;
const MAX_KINDS: usize = 256;

/// The fields that repeated rejections share. Once `MAX_KINDS` kinds are tracked, all further kinds
/// are counted together as `Kind::default()`.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Kind {
    pub user: Option<String>,
    pub address: Option<IpAddr>,
    pub api: String,
    pub operation: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub login_failed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login_user: Option<String>,
    pub outcome: String,
}

#[derive(Default)]
pub struct RejectionSampler(BTreeMap<Kind, u64>);

impl RejectionSampler {
    /// Returns whether this rejection gets a line of its own.
    pub fn add(&mut self, kind: Kind) -> bool {
        let has_place = self.0.len() < MAX_KINDS || self.0.contains_key(&kind);
        let count = self.0.entry(if has_place { kind } else { Kind::default() }).or_default();
        *count += 1;
        *count <= MAX_LISTED
    }

    /// Returns how many rejections of each kind got no line of their own. In the next period, those
    /// kinds are only counted, from their first rejection on.
    pub(crate) fn end_period(&mut self) -> Vec<(Kind, u64)> {
        self.0.retain(|_, count| *count > MAX_LISTED);
        let unlisted = |count: &mut u64| std::mem::replace(count, MAX_LISTED) - MAX_LISTED;
        self.0.iter_mut().map(|(kind, count)| (kind.clone(), unlisted(count))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rejection_is_listed_or_counted_however_many_kinds_there_are() {
        let kind = |number: usize| Kind { operation: number.to_string(), ..Kind::default() };
        let mut repeats = RejectionSampler::default();
        let listed = (0..30_000).filter(|it| repeats.add(kind(it % 1000))).count() as u64;
        let counted: u64 = repeats.end_period().iter().map(|(_, count)| count).sum();
        assert_eq!(listed, (MAX_KINDS as u64 + 1) * MAX_LISTED);
        assert_eq!(listed + counted, 30_000);
        assert!(!repeats.add(kind(0)));
        assert_eq!(repeats.end_period().len(), 1);
        assert!(repeats.add(kind(1)));
    }
}
