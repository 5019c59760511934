//! Migrates a node's store and its proposer's `configuration.json` from the first release (commit
//! 900dea8), whose storage engine is fjall.
//!
//! The new store is built in `store.migrating`, and nodes do not start while that exists.
//! Then `store` becomes `store.900dea8` and the new store takes its place. An interrupted run
//! starts over from the old store under either name.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use acceptor_store::{StoredConfiguration, write_configuration};
use identity::ClusterId;
use storage::sync_directory;

use crate::configuration::{KnownCluster, OldConfiguration};
use crate::error::{Context, Result};
use crate::source::Source;
use crate::target::Target;
use crate::{acceptor, replica};

const STORE: &str = "store";
const KEPT_STORE: &str = "store.900dea8";
const WORK: &str = "store.migrating";
const CONFIGURATION: &str = "configuration.json";
const KEPT_CONFIGURATION: &str = "configuration.json.900dea8";
/// The file that holds the cluster ID in a migrated store. It is named like fjall's version file,
/// so that release 900dea8 rejects the directory instead of creating an empty database in it.
const MARKER: &str = "version";

pub fn has_store(data_dir: &Path) -> bool {
    [STORE, KEPT_STORE].iter().any(|name| data_dir.join(name).exists())
}

pub fn migrate_store(data_dir: &Path, cluster: &KnownCluster) -> Result<()> {
    let outcome = replace_store(data_dir, cluster).context(data_dir.display())?;
    println!("{}: {outcome}", data_dir.display());
    Ok(())
}

/// Converts the old store, which is `store`, or `store.900dea8` if a run was interrupted between
/// its two renames. An old store has a `keyspaces` directory, and a new one has a `manifest`.
fn replace_store(data_dir: &Path, cluster: &KnownCluster) -> Result<String> {
    const NO_STORE: &str = "no store found; run this on the node's host, in its working directory";
    if !has_store(data_dir) {
        return Err(NO_STORE.into());
    }
    let _migration_lock = lock(data_dir)?;
    let [store, kept, work] = [STORE, KEPT_STORE, WORK].map(|name| data_dir.join(name));
    let is_old = store.join("keyspaces").try_exists()?;
    if !is_old && store.join("manifest").try_exists()? {
        if let Some(id) = read_optional(&store.join(MARKER))? {
            check_id(String::from_utf8(id)?.trim().parse()?, cluster.id)?;
        }
        remove_work(data_dir)?;
        return Ok("nothing to migrate".into());
    }
    let old = match (is_old, kept.try_exists()?) {
        (true, false) => &store,
        (false, true) if work.try_exists()? && !store.try_exists()? => &kept,
        (true, true) => {
            return Err(format!(
                "both {STORE} and {KEPT_STORE} hold old data; move the outdated one away"
            )
            .into());
        }
        // Do not convert again: that would bring the member back without its later writes.
        (false, true) => {
            return Err(
                "the migrated store is missing; replace this member (docs/gryadka/disasters.md)"
                    .into(),
            );
        }
        (false, false) => return Err(NO_STORE.into()),
    };
    // fjall holds this lock while a node of the old release is running.
    let _node_lock = lock(&old.join("lock"))?;
    let metadata = old.symlink_metadata()?;
    if !metadata.is_dir() || metadata.dev() != data_dir.metadata()?.dev() {
        return Err(format!(
            "{STORE} is a symbolic link or mount point; link or mount the data directory instead"
        )
        .into());
    }
    let built = build(old, &work, cluster);
    // Between the two renames, `work` must stay: it marks the run as interrupted (see above).
    if built.is_err() && is_old {
        remove_work(data_dir)?;
    }
    let summary = built?;
    if is_old {
        sync_directory(data_dir)?;
        fs::rename(&store, &kept)?;
        sync_directory(data_dir)?;
    }
    fs::rename(work.join("new"), &store)?;
    sync_directory(data_dir)?;
    remove_work(data_dir)?;
    Ok(format!("migrated {summary}; the old data is in {}", kept.display()))
}

/// Writes the complete, durable new store to `work/new`.
fn build(old: &Path, work: &Path, cluster: &KnownCluster) -> Result<String> {
    let (copy, new, access) = (work.join("copy"), work.join("new"), old.metadata()?);
    fs::create_dir_all(work).context(work.display())?;
    fs::set_permissions(work, access.permissions())?;
    remove_tree(&copy)?;
    remove_tree(&new)?;
    let source = Source::open(old, &copy)?;
    let mut target = Target::create(&new)?;
    let mut roles = Vec::from_iter(acceptor::convert(&source, &mut target, cluster)?);
    roles.extend(replica::convert(&source, &mut target, cluster.id)?);
    if roles.is_empty() {
        return Err("the store holds neither an acceptor nor a replica".into());
    }
    target.finish()?;
    fs::write(new.join(MARKER), format!("{}\n", cluster.id))?;
    let file_access = old.join("version").metadata()?;
    for entry in fs::read_dir(&new)? {
        copy_access(&file_access, &entry?.path())?;
    }
    copy_access(&access, &new)?;
    Ok(roles.join(" and "))
}

/// Adds the proposer's stored configuration to `cluster`. Returns whether its file exists.
pub fn read_configuration(data_dir: &Path, cluster: &mut KnownCluster) -> Result<bool> {
    for name in [CONFIGURATION, KEPT_CONFIGURATION] {
        if let Some(old) = old_configuration(&data_dir.join(name))? {
            cluster.learn(old);
        }
    }
    Ok(data_dir.join(CONFIGURATION).try_exists()?)
}

/// Converts `configuration.json` if it is in the old format, and keeps a copy of the old file.
pub fn migrate_configuration(data_dir: &Path, cluster: ClusterId) -> Result<()> {
    let (path, kept) = (data_dir.join(CONFIGURATION), data_dir.join(KEPT_CONFIGURATION));
    let Some(old) = old_configuration(&path)? else {
        return match acceptor_store::read_configuration(&path)? {
            Some(new) if kept.exists() => check_id(new.cluster, cluster).context(path.display()),
            _ => Ok(()),
        };
    };
    let access = path.metadata()?;
    fs::copy(&path, &kept).context(kept.display())?;
    copy_access(&access, &kept)?;
    sync_directory(data_dir)?;
    let new = StoredConfiguration { cluster, configuration: old.into() };
    write_configuration(&path, &new).context(path.display())?;
    copy_access(&access, &path)?;
    println!("{}: migrated; the old file is {}", path.display(), kept.display());
    Ok(())
}

fn old_configuration(path: &Path) -> Result<Option<OldConfiguration>> {
    let Some(text) = read_optional(path)? else { return Ok(None) };
    // Treat a file that does not parse as absent: it is in a newer format, or an incomplete copy.
    Ok(serde_json::from_slice(&text).ok())
}

/// Rejects a second run with another id, which would split the cluster.
pub fn check_id(stored: ClusterId, given: ClusterId) -> Result<()> {
    if stored != given {
        return Err(format!(
            "already migrated with --cluster-id {stored}; use the same id on every host"
        )
        .into());
    }
    Ok(())
}

/// Gives a file the owner and mode of the one it replaces, since root may run the migration,
/// and syncs it.
fn copy_access(from: &Metadata, to: &Path) -> Result<()> {
    if to.metadata()?.uid() != from.uid() {
        chown(to, Some(from.uid()), Some(from.gid())).context("run this as the data's owner")?;
    }
    fs::set_permissions(to, from.permissions())?;
    File::open(to)?.sync_all().context(to.display())
}

fn lock(path: &Path) -> Result<File> {
    let file = File::open(path).context(path.display())?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err("in use by another process; stop it first".into()),
        Err(TryLockError::Error(error)) => Err(error).context(path.display()),
    }
}

fn read_optional(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).context(path.display()),
    }
}

fn remove_work(data_dir: &Path) -> Result<()> {
    remove_tree(&data_dir.join(WORK))?;
    Ok(sync_directory(data_dir)?)
}

fn remove_tree(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.context(path.display()),
    }
}
