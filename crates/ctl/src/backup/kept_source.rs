//! Keeps the keys that a revert restores in a file until it has finished, because any client's
//! writes may make the cluster compact their revision. The file has the format of a backup.

use std::collections::HashSet;
use std::fs::{self, DirBuilder};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use etcd_proto::KeyValue;

use super::output::Unfinished;
use crate::ControlError;
use crate::v3_data::selection::Selection;
use crate::v3_data::spool::{detached, size_bytes};
use ::backup::{Entry, Format, Writer};

const PART_BYTES: usize = 128 << 10;

/// The file for one selection of one revision, which need not exist.
pub struct KeptSource {
    path: PathBuf,
    cluster_id: u64,
    revision: i64,
}

impl KeptSource {
    pub fn new(cluster_id: u64, revision: i64, selection: &Selection) -> KeptSource {
        let (mut prefixes, mut patterns) = (selection.prefixes.clone(), selection.patterns.clone());
        prefixes.sort();
        patterns.sort();
        let keys = BuildHasherDefault::<DefaultHasher>::default().hash_one((prefixes, patterns));
        let name = format!("revert-{cluster_id:x}-{revision}-{keys:016x}");
        KeptSource { path: directory().join(name), cluster_id, revision }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether an earlier revert has left it.
    pub fn exists(&self) -> bool {
        self.path.is_file() && self.path.parent().is_some_and(is_private)
    }

    /// Saves the keys durably.
    pub fn save(
        &self,
        keys: impl Iterator<Item = io::Result<KeyValue>>,
    ) -> Result<(), ControlError> {
        self.write(keys).map_err(|why| {
            ControlError::NotNow(format!(
                "the keys could not be saved for an interruption: {why}. XDG_STATE_HOME chooses \
                 another directory"
            ))
        })
    }

    fn write(
        &self,
        keys: impl Iterator<Item = io::Result<KeyValue>>,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let directory = self.path.parent().expect("it has a directory");
        let _ = DirBuilder::new().recursive(true).mode(0o700).create(directory);
        if !is_private(directory) {
            return Err(format!("{} is not a directory of this user's", directory.display()).into());
        }
        let mut file = Unfinished::new(&self.path)?;
        let cluster_id = format!("{:x}", self.cluster_id);
        let (mut writer, heading) =
            Writer::begin_at("revert", cluster_id, "raft", None, Format::Extended);
        file.write(&heading)?;
        let (mut part, mut part_bytes) = (vec![Entry::Revision(self.revision)], 0);
        let mut leases = HashSet::from([0]);
        for pair in keys {
            let pair = detached(pair?);
            // The format wants a key's lease, but a revert never writes such a key.
            if leases.insert(pair.lease) {
                part.push(Entry::Lease { id: pair.lease, ttl_seconds: 1 });
            }
            part_bytes += size_bytes(&pair);
            part.push(Entry::KeyValue(pair));
            if part_bytes >= PART_BYTES {
                file.write(&writer.entries(part.drain(..)))?;
                part_bytes = 0;
            }
        }
        file.write(&writer.entries(part))?;
        file.write(&writer.end(None))?;
        file.finish()?;
        Ok(())
    }

    pub fn remove(&self) {
        // A leftover only takes space.
        let _ = fs::remove_file(&self.path);
    }
}

/// A directory that outlasts a reboot, if the user has a home to write to.
fn directory() -> PathBuf {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    if let Some(state) = variable("XDG_STATE_HOME") {
        return state.join("gryadka");
    }
    let is_writable = |it: &PathBuf| rustix::fs::access(it, rustix::fs::Access::WRITE_OK).is_ok();
    match variable("HOME").filter(|it| is_own(it) && is_writable(it)) {
        Some(home) => home.join(".local/state/gryadka"),
        None => std::env::temp_dir().join(format!("gryadka-{}", user())),
    }
}

/// Another user must not be able to plant keys for a revert.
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
