//! Chooses how a backup is written, given the state of the cluster.
//!
//! A *hold* makes the cluster reject client requests until the restore ends. Its ID (`Ids`) is
//! derived from the backup, so a rerun recognizes an interrupted restore. A *merge* (`--merge`) may
//! write into a cluster that has keys. `History` says whether the cluster's v3 history stays, so
//! that the restored keys get new revisions, or goes, so that they keep their own.

use super::hold::{History, Ids, Status};
use super::plan::Plan;
use super::writes::Merge;
use super::{lineage, one_by_one};
use crate::backup::input::Input;
use crate::cluster::ClusterHandle;
use crate::error::ControlError;

#[derive(Clone, Copy, PartialEq)]
pub enum Method {
    /// Writes batches into an empty cluster, which rejects client requests until the restore ends.
    Hold,
    /// Resumes a `Hold` that was interrupted before the cluster was known to be empty.
    ResumeCheck,
    /// Resumes a `Hold` that was interrupted after that check.
    Resume,
    /// Writes batches into a cluster that keeps serving clients.
    Online,
    /// One request per key, for a target that does not accept batches.
    OneByOne,
}

impl Method {
    pub(crate) fn holds_clients(self) -> bool {
        !matches!(self, Method::Online | Method::OneByOne)
    }

    /// Fails if the cluster's state does not allow this restore. `status` is `None` if the target
    /// accepts no batches. `bump` is how many revisions may have followed the backup.
    pub(crate) async fn choose(
        target: &ClusterHandle,
        status: Option<&Status>,
        input: &mut Input,
        plan: &Plan,
        merge: Option<Merge>,
        bump: Option<u64>,
    ) -> Result<(Method, History), ControlError> {
        const NOT_EMPTY: &str = "the cluster is not empty; to handle existing keys, pass --merge \
                                 keep or --merge replace";
        let is_merge = merge.is_some();
        let why = match status {
            Some(status) if plan.is_partial() && status.holds_clients() => {
                "the cluster waits for a whole backup; restore one without --prefix, or run \
                 `gryadkactl abort-restore`"
            }
            Some(_) if plan.is_partial() => return Ok((Method::Online, History::Stays)),
            Some(Status { unfinished: Some(id), .. }) => {
                for history in [History::Goes, History::Stays] {
                    let ids = Ids::of(plan.origin.digest, history);
                    if *id == ids.checking {
                        return Ok((Method::ResumeCheck, history));
                    } else if *id == ids.writing {
                        return Ok((Method::Resume, history));
                    }
                }
                "the restore of another backup is unfinished; complete it, or run `gryadkactl \
                 abort-restore`"
            }
            Some(status) => match status.finds_no_key(target).await? {
                true => return Method::for_empty(target, status, input, plan, merge, bump).await,
                false if status.awaited => {
                    "clients wrote to the cluster before it awaited a restore; wipe it and start \
                     every node with --await-restore, or run `gryadkactl abort-restore` and merge"
                }
                false if is_merge => return Ok((Method::Online, History::Stays)),
                false => NOT_EMPTY,
            },
            // Skip the emptiness check if the backup has v3 keys: the plan later rejects those keys
            // with a reason, and etcd may not serve the v2 API that the check uses.
            None if plan.v3_keys > 0 || is_merge || one_by_one::is_empty(target).await? => {
                return Ok((Method::OneByOne, History::Stays));
            }
            None => NOT_EMPTY,
        };
        Err(ControlError::Refused(why.into()))
    }

    /// Chooses the method for a cluster without keys. Its v3 history is kept if the backup comes
    /// from that history, which may have the only copy of keys that were deleted by mistake. Any
    /// other history is discarded, because the backup's clients know different revisions.
    async fn for_empty(
        target: &ClusterHandle,
        status: &Status,
        input: &mut Input,
        plan: &Plan,
        merge: Option<Merge>,
        bump: Option<u64>,
    ) -> Result<(Method, History), ControlError> {
        // No history is kept if no past revision is readable, or if the cluster awaits a restore.
        let Some(history) = status.history().filter(|_| !status.awaited) else {
            return Ok((Method::Hold, History::Goes));
        };
        let (is_merge, has_v3) = (merge.is_some(), plan.revision > 0);
        // Merging plain key lines counts as a partial restore, so their origin is not checked.
        let is_part = input.are_lines && is_merge;
        // Even a merge discards a foreign history, and takes a hold to do so.
        if has_v3 && !is_part && !lineage::is_own(input, plan, target, history, bump).await? {
            return Ok((Method::Hold, History::Goes));
        }
        // From here on, no history is discarded. A merge then blocks no clients, unless the backup
        // has users or leases.
        if is_merge && !plan.needs_hold() {
            return Ok((Method::Online, History::Stays));
        }
        // For a backup without v3 data, `Goes` compacts nothing: there is no revision to restore.
        Ok((Method::Hold, if has_v3 { History::Stays } else { History::Goes }))
    }
}
