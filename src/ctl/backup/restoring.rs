//! The steps of a restore. Every check comes before the first write.

use std::path::Path;

use super::batched::Loader;
use super::hold::{self, Ids, Status};
use super::input::Input;
use super::plan::Plan;
use super::writes::{Merge, START_TIMEOUT, Target};
use super::{directories, one_by_one};
use crate::backup::Origin;
use crate::client::{Endpoint, Operator};
use crate::ctl::output::warn;
use crate::ctl::upgrade::raise_index_floor;
use crate::ctl::{ControlError, require_one_cluster};
use crate::kv::DEFAULT_INDEX_BUMP;

/// Writes all keys of a backup to a cluster, which must be empty unless it says what
/// becomes of keys that are there. Nothing is written when the backup is damaged. With
/// `are_lines` the file has keys alone, without checksums. Tells how many were written; an
/// error when the cluster cannot have some, which are printed.
pub async fn restore(
    path: &Path,
    are_lines: bool,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
) -> Result<u64, ControlError> {
    restore_with_bump(path, are_lines, endpoints, merge, DEFAULT_INDEX_BUMP).await
}

/// As [`restore`]. Indices continue `bump` above the highest of the backup; 0 leaves them alone.
pub async fn restore_with_bump(
    path: &Path,
    are_lines: bool,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: u64,
) -> Result<u64, ControlError> {
    let path = path.to_owned();
    // A pipe may block, which must not keep Ctrl-C from being noticed.
    let input = tokio::task::spawn_blocking(move || Input::open(&path, are_lines));
    restore_input(input.await.expect("opening does not panic")?, endpoints, merge, bump).await
}

pub async fn restore_input(
    mut input: Input,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: u64,
) -> Result<u64, ControlError> {
    let mut plan = Plan::read(&mut input)?;
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let target = Target { endpoints, pin };
    let ids = Ids::of(plan.origin.digest);
    let method = Method::choose(&target, ids, merge).await?;
    match method {
        Method::OneByOne => plan.without_v3()?,
        Method::Online => plan.for_online_merge(),
        Method::Hold | Method::ResumeCheck | Method::Resume => {}
    }
    plan.fit(endpoints, &target.pin).await?;
    if !matches!(method, Method::ResumeCheck | Method::Resume) {
        directories::check(&mut target.connect(0), &mut plan).await?;
    }
    let origin = &plan.origin;
    // The same cluster needs it too: its data directories may have been put back.
    if bump > 0 && (origin.cluster_id.is_some() || origin.highest_index > 0) {
        let (floor, is_same) =
            (origin.highest_index.saturating_add(bump), is_same_cluster(origin, endpoints));
        raise_index_floor(endpoints, &target.pin, floor, is_same.await).await?;
    }
    if plan.revision > 0 {
        plan.revision = plan.revision.saturating_add_unsigned(bump);
    }
    let loader = |hold| Loader::new(&target, plan.keys, merge, hold);
    let progress = match method {
        Method::OneByOne => one_by_one::write(&target, &mut input, &plan, merge).await?,
        Method::Online => loader(None).write(&mut input, &plan).await?,
        Method::Hold | Method::ResumeCheck | Method::Resume => {
            if method != Method::Resume {
                hold::begin(&target, ids).await?;
            }
            let progress = loader(Some(ids.writing)).write(&mut input, &plan).await?;
            hold::end(&target, ids.writing).await?;
            progress
        }
    };
    let written = progress.finish()?;
    match (plan.keys.saturating_sub(written), merge) {
        (0, _) => {}
        (kept, Some(Merge::Keep)) => warn(format!("note: {kept} existing keys were kept")),
        (lost, _) => warn(format!("warning: the leases of {lost} keys expired during the restore")),
    }
    Ok(written)
}

#[derive(Clone, Copy, PartialEq)]
enum Method {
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
    async fn choose(
        target: &Target<'_>,
        ids: Ids,
        merge: Option<Merge>,
    ) -> Result<Method, ControlError> {
        const NOT_EMPTY: &str = "the cluster is not empty; to handle existing keys, pass --merge \
                                 keep or --merge replace";
        let why = match hold::status(target).await? {
            Some(Status { unfinished: Some(it), .. }) if it == ids.checking => {
                return Ok(Method::ResumeCheck);
            }
            Some(Status { unfinished: Some(it), .. }) if it == ids.writing => {
                return Ok(Method::Resume);
            }
            Some(Status { unfinished: Some(_), .. }) => {
                "the restore of another backup is unfinished; complete it, or run `gryadkactl \
                 abort-restore`"
            }
            Some(status) => match status.finds_no_key(target).await? {
                true => return Ok(Method::Hold),
                false if merge.is_some() => return Ok(Method::Online),
                false => NOT_EMPTY,
            },
            None if merge.is_some() || one_by_one::is_empty(target).await? => {
                return Ok(Method::OneByOne);
            }
            None => NOT_EMPTY,
        };
        Err(ControlError::Refused(why.into()))
    }
}

/// Whether the backup was taken from the target cluster.
async fn is_same_cluster(origin: &Origin, endpoints: &[Endpoint]) -> bool {
    let Some(source) = &origin.cluster_id else { return false };
    for endpoint in endpoints {
        if let Ok(Some(target)) = Operator::new(endpoint.url()).cluster_id(START_TIMEOUT).await {
            return target == *source;
        }
    }
    false
}
