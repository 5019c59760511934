//! The data directory, and the *guard*: a directory at etcd's database path, so etcd cannot start.
//!
//! | path below `member/` | contents |
//! |---|---|
//! | `gryadka/` | this server's data |
//! | `gryadka.converting/` | the same, until a conversion is complete |
//! | `gryadka.rehearsal/` | the files of `--rehearse`, while it runs |
//! | `snap/db/` | the guard: a directory, which etcd and its tools cannot open as their database |
//! | `snap/before-gryadka-N/`, `wal/before-gryadka-N/` | etcd's files |
//! | `gryadka-before-restore-N/` | this server's data, after `snapshot restore` |
//! | `gryadka-undone-N/` | the same, after `undo-conversion` |
//!
//! etcd's files stay inside their directories, because each of these may be a mount point.
//!
//! `gryadka-etcd` can start on etcd's data directory. It *converts* etcd's data into its own
//! format, and then installs the guard, because etcd would otherwise serve the outdated data.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use raft::bootstrap::etcd::directory::OWN_DIRECTORY;
use storage::sync_directory;

const SET_ASIDE: &str = "before-gryadka";
/// The directory in `snap/` that collects etcd's files. It is renamed to `before-gryadka-N` once
/// the files of `wal/` have moved too.
const SETTING_ASIDE: &str = "before-gryadka.unfinished";
const README: &str = "README";
const EXPLANATION: &str = "\
gryadka-etcd keeps this member's data in member/gryadka. This directory takes the place of etcd's
database, so that etcd and its tools fail instead of finding old data or none. Do not delete it.

To take a backup:    etcdctl snapshot save FILE
To go back to etcd:  gryadka-etcd snapshot restore FILE, with this member's usual flags
";

/// Where a member keeps its files.
#[derive(Clone, Debug)]
pub struct Layout {
    pub data_dir: PathBuf,
    /// Where etcd keeps its WAL, if not in the data directory.
    pub wal_dir: Option<PathBuf>,
}

impl Layout {
    /// The `member/` directory, which operators delete to reset a member.
    pub fn member(&self) -> PathBuf {
        self.data_dir.join("member")
    }

    /// The directory with this server's data, `member/gryadka`.
    pub fn own(&self) -> PathBuf {
        self.data_dir.join(OWN_DIRECTORY)
    }

    /// The directory in which a conversion builds the data. It is renamed to `own` when complete.
    pub fn staged(&self) -> PathBuf {
        self.member().join("gryadka.converting")
    }

    /// The scratch directory of `--rehearse`. It is on the disk that the conversion will use.
    pub fn rehearsal(&self) -> PathBuf {
        self.member().join("gryadka.rehearsal")
    }

    pub fn snap(&self) -> PathBuf {
        self.member().join("snap")
    }

    pub fn wal(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.member().join("wal"))
    }

    /// The path of etcd's database file, or of the guard directory that replaces it to stop etcd.
    pub fn database(&self) -> PathBuf {
        self.snap().join("db")
    }

    /// Locks the data directory against other `gryadka-etcd` processes.
    pub fn lock(&self) -> Result<File, String> {
        let file = File::open(&self.data_dir).map_err(failed(&self.data_dir))?;
        let directory = self.data_dir.display();
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => {
                Err(format!("{directory} is in use; stop its member first"))
            }
            Err(TryLockError::Error(error)) => Err(format!(
                "{directory}: locking it failed: {error}; use a file system that supports locks"
            )),
        }
    }

    pub fn is_guarded(&self) -> bool {
        self.database().is_dir()
    }

    /// Whether etcd's files have ever been set aside here.
    pub fn has_set_aside(&self) -> bool {
        last_numbered(&self.snap().join(SET_ASIDE)).is_some()
    }

    /// Whether [`Layout::guard`] was interrupted after it had moved etcd's database.
    pub fn is_half_guarded(&self) -> bool {
        self.snap().join(SETTING_ASIDE).exists() && !self.database().is_file()
    }

    /// Whether etcd or a restore has left anything that has not been set aside. The files that an
    /// interrupted `guard` has left do not count: they are not new data, and the next `guard` moves
    /// them.
    pub fn has_etcd_files(&self) -> Result<bool, String> {
        if self.is_half_guarded() {
            return Ok(false);
        }
        let has = |directory: PathBuf, is_etcds: fn(&str) -> bool| {
            files(&directory).map(|names| names.iter().any(|name| is_etcds(name)))
        };
        Ok(has(self.snap(), |name| name == "db" || name.ends_with(".snap"))?
            || has(self.wal(), |name| name.ends_with(".wal"))?
            // A manual `cp FILE member/snap/db` puts the file inside the guard directory.
            || has(self.database(), |name| name != README)?)
    }

    /// Moves etcd's files aside, and puts a directory at its database path so etcd cannot start.
    ///
    /// The database moves first, so that the guard can take its path before the other files move.
    /// `unfinished` exists from the first move to the last, so a call after a crash resumes there.
    pub fn guard(&self) -> Result<(), String> {
        let (snap, wal, database) = (self.snap(), self.wal(), self.database());
        let unfinished = snap.join(SETTING_ASIDE);
        let must_move = self.has_etcd_files()? || unfinished.exists();
        if must_move {
            create_private(&unfinished)?;
            if database.is_file() {
                rename(&database, &unfinished.join("db"))?;
            }
        }
        if !database.join(README).exists() {
            create_private(&database)?;
            fs::write(database.join(README), EXPLANATION).map_err(failed(&database))?;
        }
        if must_move {
            let finished = free_name(&snap.join(SET_ASIDE));
            let of_wal = wal.join(finished.file_name().expect("it has a name"));
            for name in files(&snap)? {
                rename(&snap.join(&name), &unfinished.join(&name))?;
            }
            for name in
                files(&wal)?.into_iter().filter(|it| it.contains(".wal") || it.ends_with(".tmp"))
            {
                create_private(&of_wal)?;
                rename(&wal.join(&name), &of_wal.join(&name))?;
            }
            rename(&unfinished, &finished)?;
            log::info!("etcd's files are now in {} and {}", finished.display(), of_wal.display());
        }
        Ok(())
    }

    /// Reverses [`Layout::guard`], even if that was interrupted. The database is moved back last.
    pub fn unguard(&self) -> Result<(), String> {
        let (snap, wal, database) = (self.snap(), self.wal(), self.database());
        if database.is_file() {
            return Ok(());
        }
        let (stem, unfinished) = (snap.join(SET_ASIDE), snap.join(SETTING_ASIDE));
        // `of_snap` and `of_wal` hold the files that the latest `guard` set aside. If it was
        // interrupted, the WAL's directory already has the number that `unfinished` would have got.
        let (of_snap, finished) = match last_numbered(&stem) {
            Some((_, last)) if !unfinished.exists() => (last.clone(), last),
            Some(_) | None => (unfinished, free_name(&stem)),
        };
        let of_wal = wal.join(finished.file_name().expect("it has a name"));
        if !of_snap.join("db").is_file() {
            return Err(format!("{} has no database of etcd to bring back", snap.display()));
        }
        if ![files(&of_wal)?, files(&wal)?].concat().iter().any(|name| name.ends_with(".wal")) {
            return Err(format!(
                "{} has no WAL of etcd; give the member's --wal-dir",
                wal.display()
            ));
        }
        let mut moves = Vec::new();
        for (from, to) in [(&of_wal, &wal), (&of_snap, &snap)] {
            let names = files(from)?.into_iter().filter(|name| name != "db");
            moves.extend(names.map(|name| (from.join(&name), to.join(&name))));
        }
        // Check before the first move that no file would be lost: neither one that was put inside
        // the guard, which is deleted below, nor one that a move would overwrite.
        let strays = entries(&database)?.into_iter().filter(|it| it.file_name() != README);
        let targets = moves.iter().map(|(_, to)| to.clone()).filter(|to| to.exists());
        if let Some(path) = strays.map(|it| it.path()).chain(targets).next() {
            return Err(format!("{} is newer than the conversion; move it away", path.display()));
        }
        moves.iter().try_for_each(|(from, to)| rename(from, to))?;
        remove(&database)?;
        rename(&of_snap.join("db"), &database)?;
        // Remove the emptied directories. A failure does no harm.
        let _ = [of_snap, of_wal].map(fs::remove_dir);
        Ok(())
    }
}

/// Lists a directory. The list is empty if the path is missing or is not a directory.
fn entries(directory: &Path) -> Result<Vec<fs::DirEntry>, String> {
    let entries = match fs::read_dir(directory) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
    };
    entries.map_err(failed(directory))
}

/// Lists the names of the files in a directory, without subdirectories. Empty if it is missing.
pub fn files(directory: &Path) -> Result<Vec<String>, String> {
    let entries = entries(directory)?.into_iter().filter(|it| !it.path().is_dir());
    Ok(entries.filter_map(|it| it.file_name().into_string().ok()).collect())
}

/// Returns the highest-numbered existing path among `STEM-1`, `STEM-2` and so on.
pub fn last_numbered(stem: &Path) -> Option<(u64, PathBuf)> {
    let prefix = format!("{}-", stem.file_name()?.to_str()?);
    let numbered = |entry: fs::DirEntry| {
        Some((entry.file_name().to_str()?.strip_prefix(&prefix)?.parse().ok()?, entry.path()))
    };
    fs::read_dir(stem.parent()?).ok()?.flatten().filter_map(numbered).max()
}

/// Returns the path `STEM-N` that follows the highest existing one.
pub fn free_name(stem: &Path) -> PathBuf {
    let mut name = stem.as_os_str().to_owned();
    name.push(format!("-{}", last_numbered(stem).map_or(0, |it| it.0).saturating_add(1)));
    name.into()
}

/// Creates directories durably and, as etcd does, for their owner only.
pub fn create_private(directory: &Path) -> Result<(), String> {
    let created = std::path::absolute(directory).and_then(|directory| {
        let missing: Vec<_> = directory.ancestors().take_while(|path| !path.exists()).collect();
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        missing.iter().flat_map(|path| path.parent()).try_for_each(sync_directory)
    });
    created.map_err(|error| format!("{}: cannot be created: {error}", directory.display()))
}

/// The space that the directory's file system has left for an ordinary user.
pub fn free_bytes(directory: &Path) -> Option<u64> {
    rustix::fs::statvfs(directory).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Renames durably.
pub fn rename(from: &Path, to: &Path) -> Result<(), String> {
    let sync = |()| [to, from].into_iter().flat_map(Path::parent).try_for_each(sync_directory);
    fs::rename(from, to).and_then(sync).map_err(failed(from))
}

/// Removes a directory durably, if it exists.
pub fn remove(directory: &Path) -> Result<(), String> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => {
            let sync = |()| directory.parent().map_or(Ok(()), sync_directory);
            removed.and_then(sync).map_err(failed(directory))
        }
    }
}

pub fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
