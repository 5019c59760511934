//! Reads an etcd member's data directory as etcd does when it starts, so that the member can be
//! converted to this server.
//!
//! The directory has a bbolt database with the v3 state, a write-ahead log (WAL) with the Raft log,
//! and `.snap` files with snapshots of the v2 store. The database and the snapshots may lag behind
//! the WAL, so `history` finds the entries that they lack.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use mvcc::Record;
use xxhash_rust::xxh3::Xxh3;

use crate::etcd::bolt::last_transaction;
use crate::etcd::database::Database;
use crate::etcd::history::{History, RaftState};
use crate::etcd::source::{Source, corrupt, in_file, truncated};
use crate::etcd::v2_store::V2Store;
use crate::etcd::wal::Log;

/// The size limit of a `.snap` file. Members take a few hundred bytes each, so only v2 keys can
/// make one large.
const MAX_SNAP_BYTES: u64 = 1 << 30;
const BUFFER_BYTES: usize = 256 << 10;
/// How many times a read is attempted while a running etcd keeps changing its database.
const MAX_ATTEMPTS: usize = 1000;

/// An open etcd data directory. Its file lock stops etcd from starting until it is dropped.
pub struct DataDirectory {
    database: File,
    database_path: PathBuf,
    snap: PathBuf,
    wal: PathBuf,
    is_live: bool,
}

impl DataDirectory {
    /// Returns `None` if there are no etcd files. Fails with [`ErrorKind::ResourceBusy`] while etcd
    /// runs, and with [`ErrorKind::NotFound`] if only the database is missing.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> io::Result<Option<DataDirectory>> {
        match Self::open_live(data_dir, wal_dir)? {
            Some(it) if it.is_live => {
                let busy = io::Error::new(ErrorKind::ResourceBusy, "it is in use");
                Err(in_file(&it.database_path)(busy))
            }
            directory => Ok(directory),
        }
    }

    /// Opens a data directory even while etcd runs. Returns `None` if there are no etcd files.
    pub fn open_live(data_dir: &Path, wal_dir: Option<&Path>) -> io::Result<Option<Self>> {
        let snap = data_dir.join("member/snap");
        let wal = wal_dir.map_or_else(|| data_dir.join("member/wal"), Path::to_owned);
        let database_path = snap.join("db");
        let database = match File::open(&database_path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if numbered(&wal, "wal")?.is_empty() && numbered(&snap, "snap")?.is_empty() {
                    return Ok(None);
                }
                Err(error)
            }
            result => result,
        };
        let database = database.map_err(in_file(&database_path))?;
        let is_live = match database.try_lock_shared() {
            Ok(()) => false,
            Err(TryLockError::WouldBlock) => true,
            Err(TryLockError::Error(error)) => return Err(in_file(&database_path)(error)),
        };
        Ok(Some(DataDirectory { database, database_path, snap, wal, is_live }))
    }

    /// Whether etcd was running when the directory was opened.
    pub fn is_live(&self) -> bool {
        self.is_live
    }

    /// Runs `read` on the database, and adds the database's path to any error.
    pub fn read<T>(&self, read: impl FnOnce(&Database) -> io::Result<T>) -> io::Result<T> {
        let result = Database::open(&self.database).and_then(|database| read(&database));
        result.map_err(in_file(&self.database_path))
    }

    /// Hashes the database file, whose contents change whenever etcd opens it. bbolt's transaction
    /// number could not replace the hash, because it is the same after each restore.
    pub fn digest(&self) -> io::Result<u64> {
        self.read(|_| {
            let (mut hash, size) = (Xxh3::new(), self.database.size_bytes()?);
            for offset in (0..size).step_by(BUFFER_BYTES) {
                let length = (size - offset).min(BUFFER_BYTES as u64) as usize;
                hash.update(&Source::read(&self.database, offset, length)?);
            }
            Ok(hash.digest())
        })
    }

    /// Reads from the database, and retries if a running etcd commits meanwhile: its next
    /// transaction may overwrite the pages that were read.
    pub fn inspect<T>(&self, read: impl Fn(&Database) -> io::Result<T>) -> io::Result<T> {
        for _ in 0..MAX_ATTEMPTS {
            let before = last_transaction(&self.database).ok();
            let result = self.read(&read);
            if !self.is_live || before.is_some() && before == last_transaction(&self.database).ok()
            {
                return result;
            }
        }
        Err(in_file(&self.database_path)(io::Error::other("etcd changes it too fast to be read")))
    }

    /// Visits the history in order. While etcd runs, a compaction may remove records meanwhile.
    pub fn records(&self, mut visit: impl FnMut(Record) -> io::Result<()>) -> io::Result<()> {
        let mut after = None;
        loop {
            let (part, has_more) = self.inspect(|it| it.records_after(after, BUFFER_BYTES))?;
            after = part.last().map(|record| (record.revision, record.sub));
            part.into_iter().try_for_each(&mut visit)?;
            if !has_more {
                return Ok(());
            }
        }
    }

    /// Reads the Raft log from the last snapshot on, and returns what the member has committed.
    pub fn raft_state(&self) -> io::Result<RaftState> {
        let (snapshots, applied_index) = (self.snapshots()?, self.read(|it| it.applied_index())?);
        let history = self.history_from(&snapshots)?;
        let mut state = history.into_raft_state(self.read(|it| it.auth())?.enabled);
        state.lacks_changes |= snapshots.last() > Some(&applied_index);
        Ok(state)
    }

    /// Reads the Raft log. If etcd stopped while installing a snapshot from its leader, this also
    /// switches `self` to that snapshot's database for all further reads.
    pub fn history(&mut self) -> io::Result<History> {
        let snapshots = self.snapshots()?;
        let newest = snapshots.last().copied().unwrap_or(0);
        if newest > self.inspect(|it| it.applied_index())? {
            let path = self.snap.join(format!("{newest:016x}.snap.db"));
            let why = format!("it lacks the entries up to {newest}, which are not in the WAL");
            self.database =
                File::open(&path).map_err(|_| in_file(&self.database_path)(corrupt(why)))?;
            self.database_path = path;
        }
        self.history_from(&snapshots)
    }

    fn history_from(&self, snapshots: &BTreeSet<u64>) -> io::Result<History> {
        let (applied_index, recorded, is_valid) =
            self.inspect(|it| Ok((it.applied_index()?, it.members()?, it.has_valid_members())))?;
        // From 3.6 on, the v2 store is not needed: the database has the members, and etcd does not
        // run with v2 keys.
        let v2 = match is_valid {
            true => {
                V2Store { index: applied_index, members: recorded.clone(), ..V2Store::default() }
            }
            false => self.v2_store(snapshots)?,
        };
        let files = self.wal_files()?;
        let first = files.iter().rposition(|(_, index, _)| *index <= v2.index);
        let mut log = read_log(&files[first.unwrap_or(0)..], Log::new(v2.index, applied_index))?;
        let commit_index = log.commit_index.max(applied_index);
        if first.is_none() || commit_index > log.last_index {
            let why = format!("it does not reach from entry {} to entry {commit_index}", v2.index);
            return Err(in_file(&self.wal)(corrupt(why)));
        }
        log.snapshots.clone_from(snapshots);
        History::new(log, v2, applied_index, &recorded).map_err(in_file(&self.wal))
    }

    /// The indices of the committed snapshots, without any later ones that a crash has left behind.
    fn snapshots(&self) -> io::Result<BTreeSet<u64>> {
        // With these bounds every entry is skipped, and only the snapshot records are kept.
        let mut log = read_log(&self.wal_files()?, Log::new(u64::MAX, u64::MAX))?;
        log.snapshots.retain(|index| *index <= log.commit_index);
        Ok(log.snapshots)
    }

    /// Loads the newest readable v2 snapshot. The caller checks that the WAL reaches back to it.
    fn v2_store(&self, snapshots: &BTreeSet<u64>) -> io::Result<V2Store> {
        let read = |file: File| match file.size_bytes()? {
            0 => Err(truncated()),
            size @ ..=MAX_SNAP_BYTES => V2Store::parse(Source::read(&file, 0, size as usize)?),
            _ => Err(io::Error::other("it is too large; delete etcd's v2 keys")),
        };
        let files = numbered(&self.snap, "snap")?;
        for (_, _, path) in files.iter().rev().filter(|(_, index, _)| snapshots.contains(index)) {
            match File::open(path).and_then(read) {
                Err(error) if error.kind() == ErrorKind::InvalidData => {}
                store => return store.map_err(in_file(path)),
            }
        }
        Ok(V2Store::default())
    }

    fn wal_files(&self) -> io::Result<Vec<(u64, u64, PathBuf)>> {
        let why = "it has no WAL file; if etcd ran with --wal-dir, pass it";
        let files = Some(numbered(&self.wal, "wal")?).filter(|files| !files.is_empty());
        files.ok_or_else(|| in_file(&self.wal)(io::Error::new(ErrorKind::NotFound, why)))
    }
}

/// Replays the WAL files into `log`. A missing file breaks the chain of checksums, and is an error.
fn read_log(files: &[(u64, u64, PathBuf)], mut log: Log) -> io::Result<Log> {
    for (number, (_, _, path)) in (1..).zip(files) {
        let file = File::open(path).map(|file| BufReader::with_capacity(BUFFER_BYTES, file));
        file.and_then(|file| log.read(file, number == files.len())).map_err(in_file(path))?;
    }
    Ok(log)
}

/// The files named `NUMBER-INDEX.EXTENSION`, in order, each as its number, index and path. A WAL
/// file is named after its sequence number and first Raft index, and a `.snap` file after the term
/// and index of its last entry.
fn numbered(directory: &Path, extension: &str) -> io::Result<Vec<(u64, u64, PathBuf)>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(in_file(directory))?,
    };
    let parse = |path: PathBuf| {
        let name = path.file_name()?.to_str()?.strip_suffix(extension)?.strip_suffix('.')?;
        let (number, index) = name.split_once('-')?;
        let (number, index) = (u64::from_str_radix(number, 16), u64::from_str_radix(index, 16));
        Some((number.ok()?, index.ok()?, path))
    };
    let mut files = Vec::new();
    for entry in entries {
        files.extend(parse(entry.map_err(in_file(directory))?.path()));
    }
    files.sort();
    Ok(files)
}
