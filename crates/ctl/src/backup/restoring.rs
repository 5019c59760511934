//! The steps of a restore. Every check comes before the first write.

use std::path::Path;

use super::archive::Archive;
use super::batched::Loader;
use super::hold::{self, Ids, Merges, Status};
use super::input::{Ceiling, Input};
use super::plan::Plan;
use super::users::Authentication;
use super::writes::{Merge, START_TIMEOUT, Target};
use super::{directories, one_by_one};
use crate::output::warn;
use crate::upgrade::raise_index_floor;
use crate::v3_data::when::When;
use crate::{ControlError, require_one_cluster};
use ::backup::Origin;
use client::{Endpoint, Operator};
use kv::DEFAULT_INDEX_BUMP;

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
    restore_at(path, are_lines, None, endpoints, merge, None).await
}

/// As [`restore`]. Indices continue `bump` above the highest of the backup; 0 leaves them alone.
pub async fn restore_with_bump(
    path: &Path,
    are_lines: bool,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: u64,
) -> Result<u64, ControlError> {
    restore_at(path, are_lines, None, endpoints, merge, Some(bump)).await
}

/// As [`restore_with_bump`]. An archive is restored as of `at`, by default as of its end.
pub async fn restore_at(
    path: &Path,
    are_lines: bool,
    at: Option<When>,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: Option<u64>,
) -> Result<u64, ControlError> {
    let path = path.to_owned();
    // A pipe may block, which must not keep Ctrl-C from being noticed.
    let opened = tokio::task::spawn_blocking(move || match at {
        _ if path.is_dir() && !are_lines => {
            let archive = Archive::open(&path)?;
            Ok((archive.to_backup(at.unwrap_or(When::Current))?, archive.ceiling()))
        }
        None => Ok((Input::open(&path, are_lines)?, Ceiling::default())),
        Some(_) => Err(ControlError::Arguments(format!(
            "{}: --at needs the directory of an archive; see `gryadkactl backup --follow`",
            path.display()
        ))),
    });
    let (input, ceiling) = opened.await.expect("opening does not panic")?;
    restore_input(input, endpoints, merge, bump, ceiling).await
}

pub async fn restore_input(
    mut input: Input,
    endpoints: &[Endpoint],
    merge: Option<Merge>,
    bump: Option<u64>,
    ceiling: Ceiling,
) -> Result<u64, ControlError> {
    let mut plan = Plan::read(&mut input)?;
    plan.origin.highest_index = plan.origin.highest_index.max(ceiling.index);
    if plan.revision > 0 {
        plan.revision = plan.revision.max(ceiling.revision);
    }
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let target = Target { endpoints, pin };
    let ids = Ids::of(plan.origin.digest);
    let status = hold::status(&target).await?;
    if let Err(Some(why)) = &status {
        warn(format!("warning: clients are not held off during this restore: {why}"));
    }
    let mut status = status.ok();
    if let Some(status) = &mut status {
        status.find_merges(&target).await;
    }
    let method = Method::choose(&target, status.as_ref(), ids, merge).await?;
    match method {
        Method::OneByOne => plan.without_v3()?,
        Method::Online => plan.for_online_merge(),
        Method::Hold | Method::ResumeCheck | Method::Resume => {}
    }
    let authentication = status.as_ref().and_then(|status| status.authentication);
    let is_merge = merge.is_some() && matches!(method, Method::Online | Method::OneByOne);
    plan.users.fit(authentication, is_merge)?;
    plan.fit(endpoints, &target.pin).await?;
    // A cluster that holds clients off serves no reads, and had no keys when it began to.
    if status.as_ref().is_none_or(|status| !status.awaited && status.unfinished.is_none()) {
        directories::check(&mut target.connect(0), &mut plan).await?;
    }
    let origin = &plan.origin;
    // Lines do not name their cluster. Merging them is how part of a backup is put back.
    let is_same = (input.are_lines && merge.is_some()) || is_same_cluster(origin, endpoints).await;
    let merges_v3 = method == Method::Online && plan.revision > 0;
    if let Some(status) = status.as_ref().filter(|_| merges_v3) {
        plan.revision = merge_floor(plan.revision, status.merges, is_same, bump)?;
    }
    let bump = bump.unwrap_or(DEFAULT_INDEX_BUMP);
    // The same cluster needs it too: its data directories may have been put back.
    if bump > 0 && (origin.cluster_id.is_some() || origin.highest_index > 0) {
        let floor = origin.highest_index.saturating_add(bump);
        raise_index_floor(endpoints, &target.pin, floor, is_same).await?;
    }
    if plan.revision > 0 {
        plan.revision = plan.revision.saturating_add_unsigned(bump);
    }
    let progress = match status {
        None => one_by_one::write(&target, &mut input, &plan, merge).await?,
        Some(status) => {
            let mut run = status.run(&target);
            run.merges_v3 = merges_v3;
            match method {
                Method::Hold | Method::ResumeCheck => run = hold::begin(&target, run, ids).await?,
                Method::Resume => run.start(Some(ids.writing)).await?,
                Method::Online | Method::OneByOne => run.start(None).await?,
            }
            let progress = Loader::new(&mut run, plan.keys, merge).write(&mut input, &plan).await?;
            run.ends_own_access =
                plan.users.is_enabled() && authentication == Some(Authentication::Disabled);
            run.finish().await?;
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

/// The revision of a backup, or 0 if a merge need not continue above it. The cluster's own earlier
/// backup needs no jump, unless a bump is asked for.
fn merge_floor(
    revision: i64,
    target: Option<Merges>,
    is_same_cluster: bool,
    bump: Option<u64>,
) -> Result<i64, ControlError> {
    let Some(target) = target else {
        return Err(ControlError::Refused(
            "this server's release would compact the history and end all watches in a merge of v3 \
             keys. No key was written. Upgrade it, or use `gryadkactl v3 revert --from`"
                .into(),
        ));
    };
    let floor = revision.saturating_add_unsigned(bump.unwrap_or(DEFAULT_INDEX_BUMP));
    let is_own_past = is_same_cluster && revision <= target.revision && bump.is_none();
    if is_own_past || floor <= target.revision {
        return Ok(0);
    }
    if !target.can_skip {
        warn("warning: revisions are not raised above the backup's; that needs feature level 6");
    }
    Ok(revision)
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
        status: Option<&Status>,
        ids: Ids,
        merge: Option<Merge>,
    ) -> Result<Method, ControlError> {
        const NOT_EMPTY: &str = "the cluster is not empty; to handle existing keys, pass --merge \
                                 keep or --merge replace";
        let has_history = |it: &Status| !it.awaited && it.merges.is_some_and(|it| it.revision > 1);
        let why = match status {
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
                // A mistake may have deleted every key. A hold would discard their history.
                true if merge.is_some() && has_history(status) => return Ok(Method::Online),
                true => {
                    if has_history(status) {
                        warn(
                            "warning: without --merge, a restore discards the cluster's v3 history",
                        );
                    }
                    return Ok(Method::Hold);
                }
                false if status.awaited => {
                    "clients wrote to the cluster before it awaited a restore; wipe it and start \
                     every node with --await-restore, or run `gryadkactl abort-restore` and merge"
                }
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
