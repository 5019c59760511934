//! Chooses how a backup is written, given the state of the cluster.

use super::hold::{Ids, Status};
use super::one_by_one;
use super::plan::Plan;
use super::writes::{Merge, Target};
use crate::ControlError;

#[derive(Clone, Copy, PartialEq)]
pub enum Method {
    /// Batches into an empty cluster, which holds clients off.
    Hold,
    /// The same after an interruption before the cluster was known to be empty.
    ResumeCheck,
    /// The same after a later interruption.
    Resume,
    /// Batches into a cluster that keeps serving the keys it has.
    Online,
    /// The target takes no batches.
    OneByOne,
}

impl Method {
    pub fn holds_clients(self) -> bool {
        !matches!(self, Method::Online | Method::OneByOne)
    }

    pub async fn choose(
        target: &Target<'_>,
        status: Option<&Status>,
        plan: &Plan,
        merge: Option<Merge>,
    ) -> Result<Method, ControlError> {
        const NOT_EMPTY: &str = "the cluster is not empty; to handle existing keys, pass --merge \
                                 keep or --merge replace";
        let ids = Ids::of(plan.origin.digest);
        let why = match status {
            Some(status) if plan.is_partial() && status.holds_clients() => {
                "the cluster waits for a whole backup; restore one without --prefix, or run \
                 `gryadkactl abort-restore`"
            }
            Some(_) if plan.is_partial() => return Ok(Method::Online),
            Some(Status { unfinished: Some(it), .. }) if *it == ids.checking => {
                return Ok(Method::ResumeCheck);
            }
            Some(Status { unfinished: Some(it), .. }) if *it == ids.writing => {
                return Ok(Method::Resume);
            }
            Some(Status { unfinished: Some(_), .. }) => {
                "the restore of another backup is unfinished; complete it, or run `gryadkactl \
                 abort-restore`"
            }
            Some(status) => match status.finds_no_key(target).await? {
                true => return Method::for_empty(status, plan, merge),
                false if status.awaited => {
                    "clients wrote to the cluster before it awaited a restore; wipe it and start \
                     every node with --await-restore, or run `gryadkactl abort-restore` and merge"
                }
                false if merge.is_some() => return Ok(Method::Online),
                false => NOT_EMPTY,
            },
            // The plan then refuses, and says why. etcd may not serve the v2 keys that a check reads.
            None if plan.v3_keys > 0 => return Ok(Method::OneByOne),
            None if merge.is_some() || one_by_one::is_empty(target).await? => {
                return Ok(Method::OneByOne);
            }
            None => NOT_EMPTY,
        };
        Err(ControlError::Refused(why.into()))
    }

    /// A mistake may have deleted every key, so that the history has their only copy.
    fn for_empty(
        status: &Status,
        plan: &Plan,
        merge: Option<Merge>,
    ) -> Result<Method, ControlError> {
        let hold_compacts = plan.revision > 0 && !status.can_preserve;
        // On an earlier release, a merge goes without its leases, but never without its logins.
        let needs_hold = if hold_compacts && merge.is_some() {
            plan.users.is_enabled()
        } else {
            plan.needs_hold()
        };
        let may_serve = !status.awaited && !needs_hold;
        match status.has_history() {
            true if may_serve && (merge.is_some() || hold_compacts) => Ok(Method::Online),
            true if hold_compacts => Err(ControlError::Refused(
                "this server's release would discard the cluster's v3 history, from which \
                 `gryadkactl v3 revert` can bring back the deleted keys. No key was written. \
                 Upgrade it, or first run `gryadkactl v3 compact current`, which ends undo"
                    .into(),
            )),
            true | false => Ok(Method::Hold),
        }
    }
}
