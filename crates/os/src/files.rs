//! Atomic replacement of files that operators manage: users, certificates, deployments.
//! `Replacement` stages the new contents, and `replace` does it all in one call.
//!
//! A plain write-and-rename replaces a symbolic link instead of its target, and gives the file
//! to whoever ran the tool. Either way, the node keeps using the previous contents.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// Linux's limit on a chain of symbolic links.
const MAX_LINKS: usize = 40;
const WORLD_READABLE: u32 = 0o004;

/// The next contents of a file. Dropping it leaves the file unchanged.
#[derive(Debug)]
pub struct Replacement {
    staged: NamedTempFile,
    target: PathBuf,
}

impl Replacement {
    /// Starts replacing the regular file that `path` leads to. A new file gets `mode`, less the
    /// umask. An existing one keeps its owner and group, and also its mode unless that would make
    /// private contents world-readable.
    pub fn begin(path: &Path, mode: u32) -> io::Result<Replacement> {
        let previous = match fs::metadata(path) {
            Ok(previous) if previous.is_file() => Some(previous),
            Ok(_) => return Err(io::Error::new(ErrorKind::InvalidInput, "not a regular file")),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let target = follow_links(path)?;
        let staged = tempfile::Builder::new()
            .permissions(Permissions::from_mode(if previous.is_some() { 0o600 } else { mode }))
            .tempfile_in(directory_of(&target))?;
        if let Some(previous) = previous {
            copy_access(&previous, staged.as_file(), mode)?;
        }
        Ok(Replacement { staged, target })
    }

    /// Where the new contents can be read before they are committed.
    pub fn staged_path(&self) -> &Path {
        self.staged.path()
    }

    /// The file that is replaced, after following symbolic links.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Puts the new contents in place, durably.
    pub fn commit(self) -> io::Result<()> {
        self.staged.as_file().sync_all()?;
        self.staged.persist(&self.target)?;
        File::open(directory_of(&self.target))?.sync_all()
    }
}

impl Write for Replacement {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.staged.as_file().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.staged.flush()
    }
}

/// Replaces a file in one step; see [`Replacement::begin`].
pub fn replace(path: &Path, contents: &[u8], mode: u32) -> io::Result<()> {
    let mut replacement = Replacement::begin(path, mode)?;
    replacement.write_all(contents)?;
    replacement.commit()
}

/// Waits for the exclusive right to read and then replace `path`, which lasts until the result is
/// dropped. A replaced file is a new inode, so this locks its directory, creating that if needed.
pub fn lock(path: &Path) -> io::Result<File> {
    let target = follow_links(path)?;
    fs::create_dir_all(directory_of(&target))?;
    let directory = File::open(directory_of(&target))?;
    directory.lock()?;
    Ok(directory)
}

fn copy_access(previous: &Metadata, file: &File, default_mode: u32) -> io::Result<()> {
    let (created, user, group) = (file.metadata()?, previous.uid(), previous.gid());
    if (created.uid(), created.gid()) != (user, group) {
        fchown(file, Some(user), Some(group)).map_err(|error| {
            let why = format!("cannot keep its owner {user}:{group}: {error}; run as that user");
            io::Error::new(error.kind(), why)
        })?;
    }
    let would_expose = previous.mode() & !default_mode & WORLD_READABLE != 0;
    let mode = if would_expose { default_mode } else { previous.mode() & 0o777 };
    file.set_permissions(Permissions::from_mode(mode))
}

/// Resolves symbolic links. Unlike `canonicalize`, it accepts a target that does not exist yet.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(path);
        }
        path = directory_of(&path).join(fs::read_link(&path)?);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{chown, symlink};

    use super::*;

    #[test]
    fn links_owner_and_mode_survive() {
        let directory = tempfile::tempdir().unwrap();
        let [real, link] = ["real", "link"].map(|name| directory.path().join(name));
        symlink("real", &link).unwrap();
        replace(&link, b"first", 0o600).unwrap();
        if real.metadata().unwrap().uid() == 0 {
            chown(&real, Some(65534), Some(65533)).unwrap();
        }
        let before = real.metadata().unwrap();
        for (existing, default, expected) in
            [(0o600, 0o644, 0o600), (0o640, 0o600, 0o640), (0o644, 0o600, 0o600)]
        {
            fs::set_permissions(&real, Permissions::from_mode(existing)).unwrap();
            replace(&link, b"second", default).unwrap();
            let after = real.metadata().unwrap();
            assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
            assert_eq!(after.mode() & 0o777, expected);
        }
        assert!(link.is_symlink());
        assert_eq!(fs::read(real).unwrap(), b"second");
    }

    #[test]
    fn an_abandoned_replacement_leaves_no_trace() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "old").unwrap();
        Replacement::begin(&path, 0o644).unwrap().write_all(b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        assert!(Replacement::begin(directory.path(), 0o644).is_err());
    }
}
