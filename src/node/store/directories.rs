//! Inspects the directories that a node writes to.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use config::Deployment;
use rustix::fs::{Access, access};

/// Whether a directory is on a different file system than its parent.
pub fn is_volume(directory: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let parent = directory.with_file_name(".");
    device(directory).zip(device(&parent)).is_some_and(|(own, parent)| own != parent)
}

/// Checks that the node could write to or create its directories. Creates nothing.
pub fn check_directories(deployment: &Deployment) -> Result<(), String> {
    let data = &deployment.data_dir;
    [data.clone(), data.join("store")].into_iter().try_for_each(|directory| {
        check_writable(&directory)
            .map_err(|error| format!("{}: cannot be written: {error}", directory.display()))
    })
}

fn check_writable(directory: &Path) -> io::Result<()> {
    let existing = directory.ancestors().find(|path| path.symlink_metadata().is_ok());
    // The trailing dot makes the check fail for anything but a directory.
    Ok(access(existing.unwrap_or(Path::new("")).join("."), Access::WRITE_OK)?)
}
