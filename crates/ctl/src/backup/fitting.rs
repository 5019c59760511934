//! Whether the keys of a restore fit into the cluster.

use etcd_proto::KeyValue;

use super::comparison::{compare, unread};
use super::hold::Merges;
use super::input::Input;
use super::plan::Plan;
use super::writes::{Merge, connect_v3};
use crate::ControlError;
use crate::handle::ClusterHandle;
use crate::room::{Growth, Members, history};

/// How much of a history that stays also fits beside the restored keys.
#[derive(Clone, Copy, PartialEq)]
pub enum Extent {
    Whole,
    From(i64),
    Unchecked,
}

pub struct Fitting<'a> {
    target: &'a ClusterHandle,
    plan: &'a Plan,
    members: Members,
    growth: Growth,
}

impl<'a> Fitting<'a> {
    /// In `growth`, every key counts as new.
    pub async fn new(target: &'a ClusterHandle, plan: &'a Plan, growth: Growth) -> Fitting<'a> {
        let members = Members::read(target).await;
        Fitting { target, plan, members, growth }
    }

    /// Takes the v3 keys that the cluster has into account, unless there is room anyway.
    pub async fn count_existing(
        &mut self,
        input: &mut Input,
        merge: Option<Merge>,
    ) -> Result<(), ControlError> {
        if self.members.shortage(self.growth, false).is_none() {
            return Ok(());
        }
        let mut growth = Growth::default();
        let visit = &mut |saved: Option<&KeyValue>, found: Option<&KeyValue>| {
            let is_kept = found.is_some() && merge == Some(Merge::Keep);
            if saved.is_some_and(|it| it.lease == 0) && !is_kept {
                growth.add(found, saved);
            }
        };
        let mut nodes = connect_v3(self.target).await?;
        compare(input, &mut nodes, &self.plan.selection(), 0, visit).await?;
        self.growth = growth;
        Ok(())
    }

    /// Fails if a member would run out of room.
    pub fn check(&self, frees_history: bool) -> Result<(), ControlError> {
        let Some(shortage) = self.members.shortage(self.growth, frees_history) else {
            return Ok(());
        };
        let compaction = if frees_history {
            ""
        } else {
            ". A compaction may free space too, but ends undo for the history that it discards"
        };
        Err(ControlError::Refused(format!(
            "{shortage}. No key was written. Raise the limit, or pass `restore` the option \
             --ignore-limits{compaction}"
        )))
    }

    /// For a cluster whose keys were deleted. Fails if `fit` would discard their only copy.
    pub async fn check_history(
        &self,
        revisions: Merges,
        ignores_limits: bool,
    ) -> Result<Extent, ControlError> {
        if !self.members.discard(self.growth) {
            return Ok(Extent::Whole);
        } else if ignores_limits {
            return Ok(Extent::Unchecked);
        }
        let mut first = revisions.oldest();
        if self.plan.saved_revision < revisions.revision {
            first = first.max(self.plan.saved_revision);
        }
        let mut nodes = connect_v3(self.target).await?;
        let found = history::since_deletion(&mut nodes, first, revisions.revision).await;
        let (revision, since, last_put) = found.map_err(|status| unread(&nodes, &status))?;
        let Some(shortage) = self.members.push_out(self.growth, since) else {
            return Ok(Extent::From(revision));
        };
        // Only a whole backup is known to come from this history.
        let is_whole = self.plan.origin.cluster_id.is_some() && !self.plan.is_partial();
        let is_saved = is_whole && revision == self.plan.saved_revision;
        if is_saved && last_put <= revision {
            return Ok(Extent::Unchecked);
        }
        let newer = if is_saved { last_put } else { revision };
        Err(ControlError::Refused(format!(
            "{shortage} to keep revision {revision}. The history may have the only copy of keys \
             that are newer than the backup. No key was written. Raise the limit, or bring those \
             keys back with `gryadkactl revert --prefix '' --to {newer} --ignore-limits --yes`, \
             which ends undo, and then restore with --merge keep. To save them in a file instead, \
             pass `restore` the option --ignore-limits"
        )))
    }
}
