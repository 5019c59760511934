//! The data directory of a stopped member.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use mvcc::Command;
use xxhash_rust::xxh3::Xxh3;

use crate::database::Database;
use crate::entry::Effect;
use crate::members::Members;
use crate::source::{Source, corrupt, in_file, truncated};
use crate::v2_store::V2Store;
use crate::wal::{Kept, Log};

/// Members take a few hundred bytes each; anything larger holds v2 keys.
const MAX_SNAP_BYTES: u64 = 1 << 30;
const BUFFER_BYTES: usize = 256 << 10;

/// What a member's log adds to its database.
#[derive(Default)]
pub struct RaftState {
    /// The member's ID.
    pub id: u64,
    /// The ID of etcd's cluster.
    pub cluster: u64,
    /// The members as of `commit_index`.
    pub members: Members,
    /// The last entry that the member knows to be committed.
    pub commit_index: u64,
    /// The last entry that it holds.
    pub last_index: u64,
    /// The committed commands after the database's recorded index. It may still reflect them,
    /// because etcd 3.4 does not record those that leave the revision unchanged.
    pub unrecorded: Vec<Command>,
    /// Whether the database lacks a committed change of another kind.
    pub lacks_changes: bool,
    /// By term, the index of the last change after `commit_index`. Such a change may have been
    /// acknowledged, because etcd does not sync its commit index.
    pub undecided: BTreeMap<u64, u64>,
    /// How many v2 keys and users it may hold.
    pub v2_keys: usize,
}

/// etcd cannot start on the directory while this exists.
pub struct DataDirectory {
    database: File,
    database_path: PathBuf,
    snap: PathBuf,
    wal: PathBuf,
}

impl DataDirectory {
    /// `None` if etcd has left nothing there. It fails with [`ErrorKind::ResourceBusy`] while etcd
    /// runs, and with [`ErrorKind::NotFound`] if only the database is missing.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> io::Result<Option<DataDirectory>> {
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
        let locked = database.try_lock_shared().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(ErrorKind::ResourceBusy, "it is in use"),
            TryLockError::Error(error) => error,
        });
        locked.map_err(in_file(&database_path))?;
        Ok(Some(DataDirectory { database, database_path, snap, wal }))
    }

    /// Reads from the database, and names it in errors.
    pub fn read<T>(&self, read: impl FnOnce(&Database) -> io::Result<T>) -> io::Result<T> {
        let result = Database::open(&self.database).and_then(|database| read(&database));
        result.map_err(in_file(&self.database_path))
    }

    /// A hash of the whole database, which changes whenever etcd opens it. bbolt's transaction
    /// number would not do, because it is the same after each restore.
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

    /// Reads the log from the last snapshot on.
    pub fn raft_state(&self) -> io::Result<RaftState> {
        let (applied_index, recorded, is_valid, is_auth_enabled) = self.read(|it| {
            Ok((it.applied_index()?, it.members()?, it.has_valid_members(), it.auth()?.enabled))
        })?;
        // etcd 3.6 does not run with v2 keys.
        let mut v2 = match is_valid {
            true => {
                V2Store { index: applied_index, members: recorded.clone(), ..V2Store::default() }
            }
            false => self.v2_store()?,
        };
        let log = self.log(v2.index, applied_index)?;
        let metadata = log.metadata.unwrap_or_default();
        let commit_index = log.commit_index.max(applied_index);
        // After a leader's snapshot, a missing `.snap` file hides the members.
        if commit_index > log.last_index || (1..=applied_index).contains(&log.skipped_to) {
            let why = format!("it does not reach from entry {} to entry {commit_index}", v2.index);
            return Err(in_file(&self.wal)(corrupt(why)));
        }
        let mut state = RaftState {
            id: metadata.member,
            cluster: metadata.cluster,
            members: std::mem::take(&mut v2.members),
            commit_index,
            last_index: log.last_index,
            lacks_changes: v2.index.max(log.skipped_to) > applied_index,
            ..RaftState::default()
        };
        let mut enables_auth = is_auth_enabled;
        for Kept { index, term, effect } in log.kept {
            match effect {
                Effect::V2(request) => v2.apply(request, index <= commit_index),
                _ if index > commit_index => drop(state.undecided.insert(term, index)),
                Effect::Membership(change) => {
                    state.members.apply(&change, &recorded).map_err(in_file(&self.wal))?;
                }
                Effect::Keyspace(command) => state.unrecorded.push(*command),
                Effect::EnableAuth(is_enabled) => enables_auth = is_enabled,
                Effect::Other => state.lacks_changes = true,
            }
        }
        state.lacks_changes |= enables_auth != is_auth_enabled;
        Ok(RaftState { v2_keys: v2.keys.len(), ..state })
    }

    fn v2_store(&self) -> io::Result<V2Store> {
        let Some((_, _, path)) = numbered(&self.snap, "snap")?.pop() else {
            return Ok(V2Store::default());
        };
        let read = |file: File| match file.size_bytes()? {
            0 => Err(truncated()),
            size @ ..=MAX_SNAP_BYTES => V2Store::parse(Source::read(&file, 0, size as usize)?),
            _ => Err(io::Error::other("it is too large; delete etcd's v2 keys")),
        };
        File::open(&path).and_then(read).map_err(in_file(&path))
    }

    fn log(&self, base_index: u64, applied_index: u64) -> io::Result<Log> {
        let files = numbered(&self.wal, "wal")?;
        let Some(first) = files.iter().rposition(|(_, index, _)| *index <= base_index) else {
            let why =
                format!("no file has entry {base_index}; if etcd ran with --wal-dir, pass it");
            return Err(in_file(&self.wal)(io::Error::new(ErrorKind::NotFound, why)));
        };
        // The checksums show whether a file in between is missing.
        let mut log = Log::new(base_index, applied_index);
        for (_, _, path) in &files[first..] {
            let file = File::open(path).map(|file| BufReader::with_capacity(BUFFER_BYTES, file));
            file.and_then(|file| log.read(file)).map_err(in_file(path))?;
        }
        Ok(log)
    }
}

/// The files named `NUMBER-INDEX.EXTENSION`, in order.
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
