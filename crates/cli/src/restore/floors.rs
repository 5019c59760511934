//! Chooses the *floors* of a restore: the numbers from which the cluster's v2 index and v3 revision
//! continue. They must be above all that the backup's clients may have seen, or a fencing token
//! could be used twice. A `Bump` says by how much. Nothing here writes, so a warning comes before
//! any change.

use std::time::SystemTime;

use kv::floor::{Bump, Counter, floor, revision_floor, width_warning};
use os::terminal::warn;

use super::clock_check;
use super::hold::Merges;
use super::plan::Plan;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;

pub struct Floors {
    /// The floor for the v2 index, if that must rise.
    pub index: Option<u64>,
    /// The revision from which v3 continues.
    pub revision: i64,
}

/// The facts on which the floors depend.
pub struct FloorChoice<'a> {
    pub target: &'a ClusterHandle,
    pub plan: &'a Plan,
    /// The target's revision, if it reports one.
    pub merges: Option<Merges>,
    pub is_merge: bool,
    /// Whether the restore fills an empty cluster that serves v3 and has no history yet.
    pub starts_v3_history: bool,
}

impl FloorChoice<'_> {
    pub async fn choose(&self, bump: Bump) -> Result<Floors, ControlError> {
        let (origin, mut revision, now) =
            (&self.plan.origin, self.plan.revision, SystemTime::now());
        // Raise the index even in the backup's own cluster: its disks may have been rolled back.
        let has_index = origin.cluster_id.is_some() || origin.highest_index > 0;
        if bump.count() == 0 || !has_index && revision == 0 {
            return Ok(Floors { index: None, revision });
        }
        // etcd names no protocol, and has no floors.
        let protocol = self.target.ask("/version", None).await?["protocol"].take();
        if bump.uses_clock() && protocol.is_string() {
            clock_check::check(self.target).await?;
        }
        let counter = if protocol == "raft" { Counter::Cluster } else { Counter::Key };
        let index = floor(counter, origin.highest_index, bump, now)?;
        let shows_index = has_index && (!self.is_merge || self.plan.v2_keys > 0);
        let mut warning = width_warning(origin.highest_index, index).filter(|_| shows_index);
        // A backup may lack v3 data, although an earlier restore of it has led to v3 tokens.
        if revision > 0 || origin.cluster_id.is_some() && self.starts_v3_history {
            let highest = revision.max(self.merges.map_or(0, |it| it.revision));
            revision = revision_floor(revision, bump, now)?;
            warning = warning.or(width_warning(highest as u64, revision as u64));
        }
        if let Some(warning) = warning.filter(|_| protocol.is_string()) {
            warn(format!("warning: {warning}"));
        }
        Ok(Floors { index: has_index.then_some(index), revision })
    }
}

/// Returns the backup's `revision` if a merge must raise the cluster's revision above it, or else
/// 0. An earlier backup of the same cluster needs no raise, unless `bump` is given.
pub fn merge_floor(
    revision: i64,
    target: Merges,
    is_same_cluster: bool,
    bump: Option<Bump>,
) -> Result<i64, ControlError> {
    let floor = revision.saturating_add_unsigned(bump.unwrap_or(Bump::DEFAULT).count());
    let is_own_past = is_same_cluster && revision <= target.revision && bump.is_none();
    if is_own_past || floor <= target.revision {
        return Ok(0);
    }
    if !target.can_skip && bump.map(Bump::count) != Some(0) {
        return Err(ControlError::Refused(
            "revisions cannot continue above those of the backup below feature level 6. No key was \
             written. Run `gryadkactl upgrade finish`, or add --bump-index 0 to let them be reused"
                .into(),
        ));
    }
    Ok(revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_fails_only_if_it_must_raise_the_revision_and_cannot() {
        let old = Merges { revision: 50, compacted: 0, can_skip: false };
        assert!(merge_floor(90, old, false, None).is_err());
        assert_eq!(merge_floor(90, old, false, Some(Bump::AtLeast(0))).unwrap(), 90);
        assert_eq!(merge_floor(40, old, true, None).unwrap(), 0);
    }
}
