//! Checks that the cluster has room for the keys of a restore. The members write them in their own
//! name, so no user's share of the quota applies.

use etcd_proto::KeyValue;

use super::comparison::compare;
use super::plan::Plan;
use super::writes::{Merge, connect_v3};
use crate::backup::input::Input;
use crate::capacity::{Growth, Members};
use crate::cluster::ClusterHandle;
use crate::error::ControlError;

/// How much of the existing history fits alongside the restored keys.
#[derive(Clone, Copy, PartialEq)]
pub enum Extent {
    Whole,
    /// The retention policy `fit` may compact any part of the history to make room.
    AsFarAsItFits,
}

pub struct CapacityCheck<'a> {
    target: &'a ClusterHandle,
    plan: &'a Plan,
    members: Members,
    growth: Growth,
}

impl<'a> CapacityCheck<'a> {
    /// Reads the members' free space. `growth` is the space needed if every key is new.
    pub async fn new(
        target: &'a ClusterHandle,
        plan: &'a Plan,
        growth: Growth,
    ) -> CapacityCheck<'a> {
        let members = Members::read(target).await;
        CapacityCheck { target, plan, members, growth }
    }

    /// If space seems short, refines the estimate with the v3 keys that the cluster already has.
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

    /// Fails if a member would run out of room. `frees_history`: the restore compacts the history.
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

    pub fn extent(&self) -> Extent {
        if self.members.discard(self.growth) { Extent::AsFarAsItFits } else { Extent::Whole }
    }
}
