//! Chooses the directories that a node writes to, and checks that they are writable.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

use crate::config::{Deployment, RaftActor};

/// Returns the directory for the Raft snapshots that a replica sends and receives.
///
/// This is the configured directory, with one exception. The default `DATA_DIR-snap` is replaced by
/// `DATA_DIR/snapshots` if it is unwritable, or if it does not exist and `DATA_DIR` is a mount
/// point. Snapshot files do not outlive the process, so the choice may differ between starts.
pub fn snapshot_dir(deployment: &Deployment, actor: &RaftActor) -> PathBuf {
    let (data, configured) = (&deployment.data_dir, &actor.snapshot_dir);
    let mut default = data.file_name().unwrap_or_default().to_owned();
    default.push("-snap");
    let is_unsuitable =
        || check_writable(configured).is_err() || is_volume(data) && !configured.exists();
    match *configured == data.with_file_name(default) && is_unsuitable() {
        true => data.join("snapshots"),
        false => configured.clone(),
    }
}

/// Whether a directory is on a different file system than its parent.
pub fn is_volume(directory: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let parent = directory.with_file_name(".");
    device(directory).zip(device(&parent)).is_some_and(|(own, parent)| own != parent)
}

/// Checks that the node could write to or create its directories. Creates nothing.
pub fn check_directories(deployment: &Deployment) -> Result<(), String> {
    let data = &deployment.data_dir;
    let snapshots = deployment.actors.raft.as_ref().map(|actor| snapshot_dir(deployment, actor));
    [data.clone(), data.join("store")].into_iter().chain(snapshots).try_for_each(|directory| {
        check_writable(&directory)
            .map_err(|error| format!("{}: cannot be written: {error}", directory.display()))
    })
}

fn check_writable(directory: &Path) -> io::Result<()> {
    let existing = directory.ancestors().find(|path| path.symlink_metadata().is_ok());
    // The trailing dot makes the check fail for anything but a directory.
    Ok(access(existing.unwrap_or(Path::new("")).join("."), Access::WRITE_OK)?)
}
