//! Saves v3 keys to local files before a restore or revert can drop them from the history. The
//! files have the format of a backup, and are in a directory that only this user can write to.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use backup::{Entry, Format, Writer};
use etcd_proto::KeyValue;

use crate::backup::output::COMPRESSION;
use crate::keyspace::v3::spool::{detached, explain, size_bytes};

const PART_BYTES: usize = 128 << 10;

/// The complete files whose names begin with `start`, keyed by the rest of the name.
pub fn list(start: &str) -> BTreeMap<String, PathBuf> {
    files(start).filter(|(_, path)| *path != partial(path)).collect()
}

/// Removes the files whose names begin with `start`, except those in `spared`. Errors are ignored:
/// a leftover is harmless.
pub fn remove(start: &str, spared: &[PathBuf]) {
    let paths = files(start).map(|(_, path)| path).filter(|path| !spared.contains(path));
    paths.for_each(|path| drop(fs::remove_file(path)));
}

fn files(start: &str) -> impl Iterator<Item = (String, PathBuf)> {
    let entries = directories().filter(|it| is_private(it)).flat_map(fs::read_dir).flatten();
    entries.flatten().filter_map(move |entry| {
        Some((entry.file_name().to_str()?.strip_prefix(start)?.to_owned(), entry.path()))
    })
}

/// A file of saved keys that is still being written. It has no name until `save` is called.
pub struct Draft {
    file: zstd::Encoder<'static, File>,
    writer: Writer,
    part: Vec<Entry>,
    part_bytes: usize,
    leases: HashSet<i64>,
}

impl Draft {
    /// Starts a file for the keys at `revision`. `reached` is the cluster's current revision, and
    /// is stored as the index in the file's header.
    pub fn new(cluster_id: String, revision: i64, reached: i64) -> io::Result<Draft> {
        let index = Some(reached.unsigned_abs());
        let (writer, first_line) =
            Writer::begin("revert", cluster_id, "raft", index, Format::Extended, false);
        let file = tempfile::tempfile().or_else(|error| {
            let directory = state_directory().filter(|it| create(it).is_ok());
            tempfile::tempfile_in(directory.ok_or(error)?)
        });
        let mut file = zstd::Encoder::new(file?, COMPRESSION)?;
        file.write_all(&first_line)?;
        let part = vec![Entry::Revision(revision)];
        Ok(Draft { file, writer, part, part_bytes: 0, leases: HashSet::from([0]) })
    }

    pub fn push(&mut self, pair: KeyValue) -> io::Result<()> {
        // The format requires a line for each lease before its keys. The TTL in that line is a
        // placeholder, because reverts and merges skip all keys that have a lease.
        if self.leases.insert(pair.lease) {
            self.part.push(Entry::Lease { id: pair.lease, ttl_seconds: 1 });
        }
        self.part_bytes += size_bytes(&pair);
        self.part.push(Entry::KeyValue(detached(pair)));
        if self.part_bytes >= PART_BYTES {
            self.file.write_all(&self.writer.entries(self.part.drain(..)))?;
            self.part_bytes = 0;
        }
        Ok(())
    }

    /// Saves the keys durably in the first directory that takes them.
    pub(crate) fn save(self, name: &str) -> Result<PathBuf, String> {
        let mut contents = self.finish().map_err(explain)?;
        let mut errors = Vec::new();
        for directory in directories() {
            let path = directory.join(name);
            let Err(error) = install(&mut contents, &path) else { return Ok(path) };
            let _ = fs::remove_file(partial(&path));
            errors.push(format!("{}: {error}", directory.display()));
        }
        Err(errors.join("; "))
    }

    fn finish(mut self) -> io::Result<File> {
        self.file.write_all(&self.writer.entries(self.part))?;
        self.file.write_all(&self.writer.end(None))?;
        self.file.finish()
    }
}

fn create(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    if !is_private(directory) {
        return Err(io::Error::other("it must be a directory that only this user can write to"));
    }
    Ok(())
}

fn install(contents: &mut File, path: &Path) -> io::Result<()> {
    let directory = path.parent().expect("it has a directory");
    create(directory)?;
    let partial = partial(path);
    let _ = fs::remove_file(&partial);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&partial)?;
    contents.rewind()?;
    io::copy(contents, &mut file)?;
    file.sync_all()?;
    fs::rename(&partial, path)?;
    File::open(directory)?.sync_all()
}

/// The path of the file while it is written. It is fixed, so that a rerun removes any leftover.
fn partial(path: &Path) -> PathBuf {
    path.with_extension("partial")
}

/// Where the files may be, in the order of preference.
fn directories() -> impl Iterator<Item = PathBuf> {
    state_directory().into_iter().chain([std::env::temp_dir().join(format!("gryadka-{}", user()))])
}

/// A directory that outlasts a reboot, if the user has a home.
fn state_directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let in_home = || Some(variable("HOME").filter(|it| is_own(it))?.join(".local/state"));
    Some(variable("XDG_STATE_HOME").or_else(in_home)?.join("gryadka"))
}

/// Whether only this user can write to the directory, so that nobody else can plant keys in it.
fn is_private(directory: &Path) -> bool {
    let found = fs::symlink_metadata(directory);
    found.is_ok_and(|it| it.is_dir() && it.uid() == user() && it.mode() & 0o022 == 0)
}

fn is_own(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.uid() == user())
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}
