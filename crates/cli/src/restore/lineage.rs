//! Decides whether a backup was taken from the target cluster's own v3 history.
//!
//! Only then may a restore keep that history. A client of any other history would resume its watch
//! at a revision that means something else here, and would never learn of the keys that are gone.
//!
//! Every bootstrap generates a new cluster ID, so another history has the same ID only if data
//! directories were rolled back. Comparing the revisions and keys detects that.
//!
//! If the history is kept, the restored keys get new revisions. Keys with a lease are then left
//! out, because etcd's locks are ordered by revision.

use etcd_proto::KeyValue;

use super::comparison::compare;
use super::hold::Merges;
use super::plan::Plan;
use super::writes::{connect_v3, unread_id};
use crate::backup::input::Input;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;

/// The placeholder cluster ID of a backup that was converted from an etcd snapshot.
const SNAPSHOT_ID: &str = "etcd";

/// Whether the backup has the target's cluster ID. `None` if no node reports its ID.
pub async fn has_same_id(plan: &Plan, target: &ClusterHandle) -> Option<bool> {
    let Some(source) = &plan.origin.cluster_id else { return Some(false) };
    Some(target.id().await? == *source)
}

/// The highest revision that clients may have seen. With `bump`, the operator states how many
/// revisions may have followed the backup.
pub fn highest_seen(plan: &Plan, bump: Option<u64>) -> i64 {
    plan.revision.saturating_add_unsigned(bump.unwrap_or(0))
}

/// Whether the backup was taken from the cluster's history. `history` has the cluster's current and
/// oldest readable revisions, and `plan.saved_revision` is the backup's revision.
pub async fn is_own(
    input: &mut Input,
    plan: &Plan,
    target: &ClusterHandle,
    history: Merges,
    bump: Option<u64>,
) -> Result<bool, ControlError> {
    let is_identified = match plan.origin.cluster_id.as_deref() {
        // An etcd snapshot has no cluster ID. The only proof is to compare all keys at the
        // snapshot's revision, so the cluster must still have that revision.
        Some(SNAPSHOT_ID) => history.oldest() <= plan.saved_revision,
        _ => has_same_id(plan, target).await.ok_or_else(unread_id)?,
    };
    // A history that has not reached what the backup's clients may have seen is not theirs.
    if !is_identified || highest_seen(plan, bump) > history.revision {
        return Ok(false);
    }
    // If the backup's revision is compacted, compare with the oldest readable one. That checks only
    // what cannot have changed in between.
    let revision = plan.saved_revision.max(history.oldest());
    let mut is_contradicted = false;
    let mut nodes = connect_v3(target).await?;
    let visit = &mut |saved: Option<&KeyValue>, found: Option<&KeyValue>| {
        is_contradicted |= contradicts((plan.saved_revision, saved), (revision, found));
    };
    compare(input, &mut nodes, &Selection::all(), revision, visit).await?;
    Ok(!is_contradicted)
}

/// Whether two states of a key cannot come from one history. Each is a revision and the key at that
/// revision: `saved` in the backup, and `found` in the cluster. `saved` must not be later.
pub fn contradicts(
    (saved_revision, saved): (i64, Option<&KeyValue>),
    (revision, found): (i64, Option<&KeyValue>),
) -> bool {
    match found {
        // At a later revision, a missing key may just have been deleted.
        None => saved.is_some() && revision == saved_revision,
        // The key has not changed since `saved_revision`, so the backup must have exactly this.
        Some(found) if found.mod_revision <= saved_revision => saved != Some(found),
        // The key existed at `saved_revision`, so the backup must have the same create revision.
        Some(found) if found.create_revision <= saved_revision => {
            saved.map(|it| it.create_revision) != Some(found.create_revision)
        }
        Some(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cannot_have_changed_is_a_contradiction() {
        let key = |create_revision, mod_revision| {
            Some(KeyValue { create_revision, mod_revision, ..KeyValue::default() })
        };
        // The backup has revision 5.
        for (revision, saved, found, is_consistent) in [
            (5, key(3, 4), key(3, 4), true),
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
            let is_contradicted = contradicts((5, saved.as_ref()), (revision, found.as_ref()));
            assert_eq!(is_contradicted, !is_consistent, "{revision} {saved:?} {found:?}");
        }
    }
}
