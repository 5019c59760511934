//! Restores key by key through the v2 API, where batches are unavailable: on etcd, at feature level
//! 1 (a cluster whose upgrade is not finished), or without the admin role.
//!
//! A *misfit* is a key that the cluster can never accept, because it is too large or its path
//! conflicts with another key or directory. It is reported and skipped.

use std::cell::RefCell;
use std::time::Duration;

use client::{ClientError, Connection, Entry, Expected, OperatorError, Written};
use futures::future::try_join_all;

use super::directories;
use super::plan::Plan;
use super::writes::{Merge, Progress, START_TIMEOUT, connect, retrying, stopped};
use crate::backup::input::Input;
use crate::cluster::{ClusterHandle, Node, STALL_TIMEOUT};
use crate::error::ControlError;
use crate::keyspace::v2::is_misfit;

/// How many keys are written concurrently.
const WRITERS: usize = 32;
/// The maximum attempts for a key that clients keep changing between the read and the write.
const MAX_ATTEMPTS: usize = 32;

/// Writes the backup's v2 keys and directories. `merge` says what happens to an existing key;
/// without it, such a key is an error. With `keeps_expiring`, existing keys are replaced unless
/// they have a TTL, because they may be locks.
pub async fn write(
    target: &ClusterHandle,
    input: &mut Input,
    plan: &Plan,
    merge: Option<Merge>,
    keeps_expiring: bool,
) -> Result<Progress, ControlError> {
    directories::create(&mut connect(target, 0), plan, merge).await?;
    let (entries, progress) = (RefCell::new(input.entries()?), Progress::new(plan.keys));
    let next = || entries.borrow_mut().next();
    let writers = (0..WRITERS).map(async |number: usize| {
        let mut connection = connect(target, number);
        while let Some(entry) = next() {
            let Some(backup::Entry::Node(item)) = Some(entry?).filter(|it| plan.selects(it)) else {
                continue;
            };
            let (key, Some(value)) = (item.key.as_str(), &item.value) else { continue };
            if keeps_expiring {
                let ttl = plan.ttl_of(&item);
                let replace = async || replace_permanent(&mut connection, key, value, ttl).await;
                match retrying(replace).await {
                    Ok(Replaced::Yes) => progress.advance(1, 1),
                    Ok(Replaced::HasTtl) => progress.advance(1, 0),
                    Ok(Replaced::Skipped(why)) => progress.skip(&format!("{key:?}: {why}")),
                    Err(error) if is_misfit(&error) => progress.skip(&format!("{key:?}: {error}")),
                    Err(error) => return Err(stopped(key, &error, merge)),
                }
                continue;
            }
            let write = async || match (merge == Some(Merge::Replace), plan.ttl_of(&item)) {
                (true, None) => connection.set(key, value).await,
                (true, Some(ttl)) => connection.set_with_ttl(key, value, ttl).await,
                (false, None) => connection.create(key, value).await,
                (false, Some(ttl)) => connection.create_with_ttl(key, value, ttl).await,
            };
            let done = retrying(write).await;
            progress.advance(1, matches!(done, Ok(Written::Done { .. })).into());
            let misfit = match done {
                Ok(Written::Done { .. }) => None,
                Ok(Written::Conflict(_) | Written::NotFound { .. }) => {
                    let there = connection.get(key).await.err().filter(is_misfit);
                    if there.is_none() && merge.is_none() {
                        let why = format!("another client wrote {key:?} during the restore");
                        return Err(ControlError::Refused(why));
                    }
                    there
                }
                Err(error) if is_misfit(&error) => Some(error),
                Err(error) => return Err(stopped(key, &error, merge)),
            };
            if let Some(error) = misfit {
                progress.skip(&format!("{key:?}: {error}"));
            }
        }
        Ok(())
    });
    try_join_all(writers).await?;
    directories::reapply_ttls(&mut connect(target, 0), plan, merge).await?;
    Ok(progress)
}

enum Replaced {
    Yes,
    HasTtl,
    Skipped(&'static str),
}

/// Overwrites a key unless it has a TTL. The write is conditional on the read, so it never
/// overwrites a lock that a client takes in between.
async fn replace_permanent(
    connection: &mut Connection,
    key: &str,
    value: &[u8],
    ttl: Option<Duration>,
) -> Result<Replaced, ClientError> {
    for _ in 0..MAX_ATTEMPTS {
        let found = connection.entry(key).await?;
        let is_directory = found.as_ref().is_some_and(|it| it.is_directory);
        let expected = match found.filter(|_| !is_directory) {
            Some(found) if found.ttl.is_some() => return Ok(Replaced::HasTtl),
            found => found.map(|it| Expected::Index(it.modified_index)),
        };
        let written = match (expected, ttl) {
            (None, None) => connection.create(key, value).await?,
            (None, Some(ttl)) => connection.create_with_ttl(key, value, ttl).await?,
            (Some(index), None) => connection.compare_and_swap(key, index, value).await?,
            (Some(index), Some(ttl)) => connection.swap_with_ttl(key, index, value, ttl).await?,
        };
        match written {
            Written::Done { .. } => return Ok(Replaced::Yes),
            _ if is_directory => return Ok(Replaced::Skipped("a directory has its name")),
            Written::Conflict(_) | Written::NotFound { .. } => {}
        }
    }
    Ok(Replaced::Skipped("clients keep changing it"))
}

pub async fn is_empty(target: &ClusterHandle) -> Result<bool, ControlError> {
    let all = "/v2/keys/?recursive=true&hidden=true&quorum=true";
    let may_pass = |error: &OperatorError| {
        !matches!(error, OperatorError::Refused { status: 400..429 | 507, .. })
    };
    // A listing with a limit is usually enough. If it has only directories, list everything.
    for path in [&format!("{all}&limit=1"), all] {
        let list = async |node: &Node| node.get(path, STALL_TIMEOUT).await;
        let answer = match target.ask_any(START_TIMEOUT, may_pass, list).await {
            // The cluster has more keys than fit in one listing.
            Err(OperatorError::Refused { status: 413 | 507, .. }) => return Ok(false),
            answer => answer?,
        };
        let Ok(entries) = Entry::from_listing(&answer["node"]) else { return Ok(false) };
        // Ignore permanent directories, which deleted keys leave behind.
        let has_keys = entries.iter().any(|it| !it.is_directory || it.ttl.is_some());
        if has_keys || entries.is_empty() {
            return Ok(!has_keys);
        }
    }
    Ok(true)
}
