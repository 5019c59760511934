//! `RealDirectory`, an open directory of the file system, such as a node's data directory. It
//! implements the storage engine's `Directory` trait, which tests replace with a simulation.
//!
//! Every operation goes through the directory's handle (`openat` and its relatives). So a rename of
//! the directory, or a disk that is mounted over it, cannot redirect a write to other files.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, IFlags, Mode, OFlags, mkdirat, openat, renameat, statat, unlinkat,
};
use rustix::io::Errno;

use crate::engine::file_system::{Directory, File, FileId, Uncached, file_id};

const PRIVATE_FILE: Mode = Mode::RUSR.union(Mode::WUSR);

/// An open directory. Clones share the handle, and so any lock on it.
#[derive(Clone, Debug)]
pub struct RealDirectory {
    path: PathBuf,
    handle: Arc<fs::File>,
}

impl RealDirectory {
    /// Wraps an open directory. The caller's lock on `handle` keeps other processes out.
    pub fn new(path: &Path, handle: fs::File) -> Self {
        RealDirectory { path: path.into(), handle: handle.into() }
    }

    /// Opens the directory at a path. The empty path means the current directory.
    pub fn at(path: &Path) -> io::Result<Self> {
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self::new(path, openat(CWD, or_current(path), flags, Mode::empty())?.into()))
    }

    /// The path at which it was opened, for messages.
    pub fn location(&self) -> &Path {
        &self.path
    }

    /// The directory's handle, which can be locked.
    pub fn handle(&self) -> &fs::File {
        &self.handle
    }

    /// Opens the same directory again, with a handle that shares no lock with this one.
    pub fn reopen(&self) -> io::Result<Self> {
        Ok(Self::new(&self.path, self.open_with(".", OFlags::DIRECTORY)?))
    }

    /// Opens a directory in this one, which may be a symbolic link or a mount point.
    fn subdirectory(&self, name: &str) -> io::Result<Self> {
        Ok(Self::new(&self.path(name), self.open_with(name, OFlags::DIRECTORY)?))
    }

    /// Opens a directory in this one. A missing one is created durably, with mode 0700.
    pub fn create_subdirectory(&self, name: &str) -> io::Result<Self> {
        match mkdirat(self.handle(), name, Mode::RWXU) {
            Err(Errno::EXIST) => return self.subdirectory(name),
            created => created?,
        }
        // Do not follow symlinks, or root could change the owner of a link's target.
        let created = self.open_with(name, OFlags::DIRECTORY | OFlags::NOFOLLOW)?;
        self.pass_on_owner(&created)?;
        self.sync()?;
        Ok(Self::new(&self.path(name), created))
    }

    /// Creates a file with mode 0600, or empties an existing one.
    pub fn create_file(&self, name: &str) -> io::Result<fs::File> {
        // Do not follow symlinks, or root could change the owner of a link's target.
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC | OFlags::NOFOLLOW;
        let file = self.open_with(name, flags)?;
        self.pass_on_owner(&file)?;
        Ok(file)
    }

    /// Creates a file that has no name, and whose space is freed when it is closed.
    pub fn create_unnamed(&self) -> io::Result<fs::File> {
        // Not every file system supports O_TMPFILE.
        self.open_with(".", OFlags::RDWR | OFlags::TMPFILE).or_else(|_| {
            let name = format!(".tmp{:016x}", RandomState::new().hash_one(0));
            let file = self.open_with(&name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?;
            self.remove(&name).map(|()| file)
        })
    }

    /// Opens a file for reading.
    fn open_file(&self, name: &str) -> io::Result<fs::File> {
        self.open_with(name, OFlags::RDONLY)
    }

    /// Reads a whole file.
    pub fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.open_file(name)?.read_to_end(&mut content)?;
        Ok(content)
    }

    /// Whether an entry is a directory. A symbolic link is not.
    pub fn is_subdirectory(&self, name: &str) -> bool {
        let found = statat(self.handle(), name, AtFlags::SYMLINK_NOFOLLOW);
        found.is_ok_and(|it| FileType::from_raw_mode(it.st_mode) == FileType::Directory)
    }

    /// Moves an entry into another directory of the same file system.
    pub fn move_into(&self, name: &str, target: &RealDirectory) -> io::Result<()> {
        Ok(renameat(self.handle(), name, target.handle(), name)?)
    }

    /// Removes an entry and everything in it. It does not follow symbolic links.
    pub fn remove_tree(&self, name: &str) -> io::Result<()> {
        if !self.is_subdirectory(name) {
            return self.remove(name);
        }
        let handle = self.open_with(name, OFlags::DIRECTORY | OFlags::NOFOLLOW)?;
        let inner = Self::new(&self.path(name), handle);
        inner.names()?.iter().try_for_each(|name| inner.remove_tree(name))?;
        Ok(unlinkat(self.handle(), name, AtFlags::REMOVEDIR)?)
    }

    /// Gives a file or directory that root created here to this directory's owner, so that a
    /// service can still open its data after an administrator ran a tool on it.
    pub fn pass_on_owner(&self, created: &fs::File) -> io::Result<()> {
        if rustix::process::geteuid().is_root() {
            let own = self.handle.metadata()?;
            if own.uid() != 0 {
                // Ignore failure: some containers and network file systems forbid it even to root.
                let _ = fchown(created, Some(own.uid()), Some(own.gid()));
            }
        }
        Ok(())
    }

    fn open_with(&self, name: &str, flags: OFlags) -> io::Result<fs::File> {
        let open = || openat(self.handle(), name, flags | OFlags::CLOEXEC, PRIVATE_FILE);
        Ok(rustix::io::retry_on_intr(open)?.into())
    }
}

impl Directory for RealDirectory {
    fn names(&self) -> io::Result<Vec<String>> {
        let entries = Dir::new(self.open_with(".", OFlags::DIRECTORY)?)?;
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.filter(|name| !matches!(name.as_deref(), Ok("." | ".."))).collect()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let file = self.create_file(name)?;
        disable_copy_on_write(&file);
        Ok(Arc::new(file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(self.open_with(name, OFlags::RDWR)?))
    }

    fn open_uncached(&self, name: &str) -> io::Result<Arc<dyn File>> {
        let file = self.open_with(name, OFlags::DIRECT);
        match file.map(Uncached).and_then(|file| file.read_at(&mut [0], 0).map(|()| file)) {
            Ok(file) => Ok(Arc::new(file)),
            // Not every file system supports direct I/O.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => self.open(name),
            Err(error) => Err(error),
        }
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        Ok(unlinkat(self.handle(), name, AtFlags::empty())?)
    }

    fn rename(&self, name: &str, to: &str) -> io::Result<()> {
        Ok(renameat(self.handle(), name, self.handle(), to)?)
    }

    fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::fstatvfs(self.handle())?;
        Ok(if disk.f_blocks == 0 { u64::MAX } else { disk.f_bavail.saturating_mul(disk.f_frsize) })
    }

    fn capacity_bytes(&self) -> Option<u64> {
        let disk = rustix::fs::fstatvfs(self.handle()).ok().filter(|disk| disk.f_blocks > 0)?;
        Some(disk.f_blocks.saturating_mul(disk.f_frsize))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn is_at_its_path(&self) -> io::Result<bool> {
        let found = fs::metadata(or_current(&self.path)).map(|it| file_id(&it));
        // Ask the handle each time: on overlayfs, a directory's numbers can change while it is
        // open.
        is_same(found, file_id(&self.handle.metadata()?))
    }

    fn holds(&self, name: &str, file: &dyn File) -> io::Result<bool> {
        let found = self.open_with(name, OFlags::PATH).and_then(|it| it.metadata());
        file.id()?.map_or(Ok(false), |own| is_same(found.map(|it| file_id(&it)), own))
    }
}

/// Whether a lookup has found the expected file. A missing path means no. Other errors are
/// returned, because they may be transient.
fn is_same(found: io::Result<FileId>, expected: FileId) -> io::Result<bool> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match found {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(false),
        found => Ok(found? == expected),
    }
}

fn or_current(path: &Path) -> &Path {
    if path.as_os_str().is_empty() { Path::new(".") } else { path }
}

/// Makes btrfs overwrite a new, empty file in place (`chattr +C`). Otherwise each write to
/// preallocated space needs new space. Other file systems reject or ignore the flag.
fn disable_copy_on_write(file: &fs::File) {
    if let Ok(flags) = rustix::fs::ioctl_getflags(file) {
        let _ = rustix::fs::ioctl_setflags(file, flags | IFlags::NOCOW);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_or_different_file_is_another_one() {
        for (found, expected) in [
            (Ok((1, 2)), Some(true)),
            (Ok((1, 3)), Some(false)),
            (Ok((2, 2)), Some(false)),
            (Err(Errno::NOENT), Some(false)),
            (Err(Errno::NOTDIR), Some(false)),
            (Err(Errno::IO), None),
            (Err(Errno::STALE), None),
            (Err(Errno::ACCESS), None),
            (Err(Errno::MFILE), None),
        ] {
            assert_eq!(is_same(found.map_err(Into::into), (1, 2)).ok(), expected, "{found:?}");
        }
    }

    #[test]
    fn nothing_reaches_the_directory_that_takes_over_the_path() {
        let root = tempfile::tempdir().unwrap();
        let [path, moved] = ["data", "moved"].map(|name| root.path().join(name));
        fs::create_dir(&path).unwrap();
        let directory = RealDirectory::at(&path).unwrap();
        fs::rename(&path, &moved).unwrap();
        fs::create_dir(&path).unwrap();
        ["a", "b"].iter().for_each(|name| fs::write(path.join(name), "other").unwrap());
        assert!(!directory.is_at_its_path().unwrap());

        let file = directory.create("a").unwrap();
        directory.rename("a", "b").unwrap();
        assert!(directory.holds("b", &*file).unwrap() && !directory.holds("a", &*file).unwrap());
        directory.open("b").unwrap().write_at(b"own", 0).unwrap();
        directory.create_unnamed().unwrap();
        directory.move_into("b", &directory.create_subdirectory("a").unwrap()).unwrap();
        assert_eq!(fs::read(moved.join("a/b")).unwrap(), b"own");
        directory.remove_tree("a").unwrap();
        assert!(directory.reopen().unwrap().names().unwrap().is_empty());
        ["a", "b"].iter().for_each(|name| assert_eq!(fs::read(path.join(name)).unwrap(), b"other"));
    }
}
