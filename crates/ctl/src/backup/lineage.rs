//! Whether a backup comes from the history that a cluster has.
//!
//! Only then may a restore keep that history. A client of any other history would resume its watch
//! at a revision that means something else here, and would never learn of the keys that are gone.
//! The cluster ID is not proof, because `gryadka-etcd` derives it from its flags, as etcd does.

use etcd_proto::KeyValue;

use super::comparison::compare;
use super::hold::Merges;
use super::input::Input;
use super::plan::Plan;
use super::writes::{START_TIMEOUT, Target};
use crate::ControlError;
use crate::v3_data::selection::Selection;
use client::Operator;

/// What the backup that is made from an etcd snapshot has instead of a cluster ID.
const SNAPSHOT_ID: &str = "etcd";

/// Whether the backup names the target's cluster ID.
pub async fn has_same_id(plan: &Plan, target: &Target<'_>) -> bool {
    let Some(source) = &plan.origin.cluster_id else { return false };
    for endpoint in target.endpoints {
        if let Ok(Some(id)) = Operator::new(endpoint.url()).cluster_id(START_TIMEOUT).await {
            return id == *source;
        }
    }
    false
}

/// Whether the cluster's history proves that the backup was taken from it. A `bump` is the
/// operator's word that clients may have seen that many revisions after the backup.
pub async fn is_own(
    input: &mut Input,
    plan: &Plan,
    target: &Target<'_>,
    history: Merges,
    bump: Option<u64>,
) -> Result<bool, ControlError> {
    let highest_seen = plan.revision.saturating_add_unsigned(bump.unwrap_or(0));
    let is_snapshot = plan.origin.cluster_id.as_deref() == Some(SNAPSHOT_ID);
    if highest_seen > history.revision || !(is_snapshot || has_same_id(plan, target).await) {
        return Ok(false);
    }
    let revision = plan.saved_revision.max(history.oldest());
    let mut evidence = Evidence::new(plan.saved_revision, revision);
    let mut nodes = target.v3().await?;
    let visit =
        &mut |saved: Option<&KeyValue>, found: Option<&KeyValue>| evidence.add(saved, found);
    compare(input, &mut nodes, &Selection::all(), revision, visit).await?;
    Ok(evidence.is_proof())
}

/// What the keys of one revision show. It is the backup's revision or, if that has been compacted,
/// the oldest one. Keys that have changed in between show nothing.
struct Evidence {
    saved_revision: i64,
    revision: i64,
    has_match: bool,
    has_contradiction: bool,
}

impl Evidence {
    fn new(saved_revision: i64, revision: i64) -> Evidence {
        Evidence { saved_revision, revision, has_match: false, has_contradiction: false }
    }

    fn add(&mut self, saved: Option<&KeyValue>, found: Option<&KeyValue>) {
        let may_have_changed = match found {
            Some(found) => found.mod_revision > self.saved_revision,
            None => self.revision > self.saved_revision,
        };
        if saved == found {
            self.has_match = true;
        } else if !may_have_changed {
            self.has_contradiction = true;
        } else if let Some(found) = found.filter(|it| it.create_revision <= self.saved_revision) {
            // The key has existed since before the backup.
            let created = saved.map(|it| it.create_revision);
            self.has_contradiction |= created != Some(found.create_revision);
        }
    }

    fn is_proof(&self) -> bool {
        self.has_match && !self.has_contradiction
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_takes_one_identical_key_and_no_contradiction() {
        let key = |create_revision, mod_revision| {
            Some(KeyValue { create_revision, mod_revision, ..KeyValue::default() })
        };
        // The backup has revision 5.
        for (revision, saved, found, is_consistent) in [
            (5, key(3, 4), key(3, 5), false),
            (5, key(3, 4), None, false),
            (5, None, key(3, 4), false),
            (9, key(3, 4), None, true),
            (9, key(3, 4), key(3, 7), true),
            (9, key(3, 4), key(7, 7), true),
            (9, None, key(7, 7), true),
            (9, None, key(3, 7), false),
            (9, key(3, 4), key(3, 5), false),
        ] {
            let mut evidence = Evidence::new(5, revision);
            evidence.add(saved.as_ref(), found.as_ref());
            assert!(!evidence.is_proof());
            evidence.add(key(2, 2).as_ref(), key(2, 2).as_ref());
            assert_eq!(evidence.is_proof(), is_consistent, "{revision} {saved:?} {found:?}");
        }
    }
}
