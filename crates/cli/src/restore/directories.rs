//! Restores empty directories and directory TTLs.

use std::collections::BTreeSet;

use client::Connection;
use os::terminal::warn;

use super::plan::Plan;
use super::writes::{Merge, retrying, stopped};
use crate::error::ControlError;
use crate::keyspace::v2::is_misfit;

/// Removes from the plan, with a warning, the directories whose names are taken. An existing
/// directory is never given a TTL, which would also delete keys that are not in the backup.
pub async fn check(connection: &mut Connection, plan: &mut Plan) -> Result<(), ControlError> {
    let mut taken = BTreeSet::new();
    for (name, ttl) in &plan.directories {
        let why = match connection.entry(name).await {
            Ok(None) => continue,
            Ok(Some(entry)) if !entry.is_directory => "a key has its name",
            Ok(Some(entry)) if entry.ttl.is_some() == ttl.is_some() => continue,
            Ok(Some(_)) if ttl.is_some() => "it exists without a TTL",
            Ok(Some(_)) => "it exists with a TTL",
            Err(error) if is_misfit(&error) => "its parent is a key",
            Err(error) => return Err(ControlError::NotNow(format!("{name:?}: {error}"))),
        };
        let instead = if ttl.is_some() { "; its TTL moves to the restored keys" } else { "" };
        warn(format!("warning: directory {name:?} is not restored: {why}{instead}"));
        taken.insert(name.clone());
    }
    plan.flatten(taken);
    Ok(())
}

/// Creates the directories. Call it before the keys are written, so that an interrupted restore
/// leaves no directory without its TTL.
pub async fn create(
    connection: &mut Connection,
    plan: &Plan,
    merge: Option<Merge>,
) -> Result<(), ControlError> {
    for (name, ttl) in &plan.directories {
        let created = retrying(async || connection.create_directory(name, *ttl).await).await;
        created.map_err(|error| stopped(name, &error, merge))?;
    }
    Ok(())
}

/// Reapplies the TTL of each directory that expired during the restore, and was then recreated
/// without a TTL when a key inside it was restored.
pub async fn reapply_ttls(
    connection: &mut Connection,
    plan: &Plan,
    merge: Option<Merge>,
) -> Result<(), ControlError> {
    for (name, ttl) in &plan.directories {
        let Some(ttl) = *ttl else { continue };
        let repair = async || match connection.entry(name).await? {
            Some(entry) if entry.is_directory && entry.ttl.is_none() => {
                connection.set_directory_ttl(name, ttl).await
            }
            Some(_) | None => Ok(false),
        };
        retrying(repair).await.map_err(|error| stopped(name, &error, merge))?;
    }
    Ok(())
}
