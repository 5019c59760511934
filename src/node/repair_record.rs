//! What a repair needs to know when the store cannot tell, and how a store is set aside.
//!
//! The files move into a directory within `store/`, which may be a mount point or a link.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::identity::{ClusterId, ReplicaId};
use crate::store::sync_directory;

/// The name of the record in the data directory. It exists once the member has joined.
pub const REPAIR_RECORD: &str = "repair.json";
/// With a cluster's ID, it holds a store of that cluster until the repair is done.
const DAMAGED: &str = "damaged-";
/// Holds a store whose cluster is not known. It is never deleted.
const UNIDENTIFIED: &str = "unidentified-";
/// A disk is given up if it has been found damaged in use this often within the period.
const MAX_FAILURES: usize = 10;
/// The same for stores that were set aside without a repair that ended.
const MAX_ATTEMPTS: usize = 5;
const PERIOD: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    #[default]
    Intact,
    /// A checksum did not match.
    Corrupt,
    /// Its state differs from that of the others.
    Diverged,
    /// The files are moving into this directory.
    SettingAside(String),
    /// A new store is being filled.
    Replacing,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub cluster: Option<ClusterId>,
    /// The peer URLs of replicas, or the names of acceptors.
    pub members: BTreeMap<ReplicaId, String>,
    pub stage: Stage,
    /// What tells that cluster's store from others: see [`store_id`].
    pub store_id: Option<u64>,
    /// When a running member found damage, in seconds since 1970.
    failures: Vec<u64>,
    /// When stores were set aside since the last repair ended.
    pub attempts: Vec<u64>,
}

impl Record {
    /// The record may be as damaged as the store. It then says nothing.
    pub fn read(data_dir: &Path) -> Record {
        let bytes = fs::read(data_dir.join(REPAIR_RECORD)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    pub fn write(&self, data_dir: &Path) -> io::Result<()> {
        disk::replace_json(&data_dir.join(REPAIR_RECORD), self)
    }

    pub fn note_failure(&mut self, stage: Stage) {
        self.failures.retain(is_recent);
        self.failures.push(now());
        self.stage = stage;
    }

    pub fn recent_failures(&self) -> usize {
        self.failures.iter().filter(|at| is_recent(at)).count()
    }

    pub fn keeps_failing(&self) -> bool {
        self.recent_failures() >= MAX_FAILURES
            && matches!(self.stage, Stage::Corrupt | Stage::Diverged)
            || self.attempts.iter().filter(|at| is_recent(at)).count() > MAX_ATTEMPTS
    }

    /// Moves the files of the store away, or goes on with that after a crash.
    /// `cluster` is that which the store has told itself.
    pub fn set_aside(
        &mut self,
        data_dir: &Path,
        cluster: Option<ClusterId>,
    ) -> io::Result<PathBuf> {
        let store = data_dir.join("store");
        let is_recorded = self.store_id.is_some() && self.store_id == store_id(data_dir);
        let owner = cluster.or(self.cluster.filter(|_| is_recorded));
        self.cluster = cluster.or(self.cluster);
        let prefix = owner.map_or(UNIDENTIFIED.into(), |it| format!("{DAMAGED}{it}-"));
        let mut free = (1..).map(|number: u64| format!("{prefix}{number}"));
        let name = match &self.stage {
            Stage::SettingAside(name) => name.clone(),
            _ => free.find(|name| !store.join(name).exists()).expect("the numbers do not end"),
        };
        let target = store.join(&name);
        self.stage = Stage::SettingAside(name);
        self.write(data_dir)?;
        disk::create_directory(&target)?;
        for entry in fs::read_dir(&store)?.collect::<io::Result<Vec<_>>>()? {
            if !entry.file_type()?.is_dir() {
                fs::rename(entry.path(), target.join(entry.file_name()))?;
            }
        }
        sync_directory(&target).and_then(|()| sync_directory(&store))?;
        self.stage = Stage::Replacing;
        self.attempts.retain(is_recent);
        self.attempts.push(now());
        self.write(data_dir).map(|()| target)
    }

    /// Deletes what was set aside of a cluster.
    pub fn remove_set_aside(data_dir: &Path, cluster: ClusterId) -> io::Result<()> {
        let prefix = format!("{DAMAGED}{cluster}-");
        for entry in fs::read_dir(data_dir.join("store"))? {
            let entry = entry?;
            let number = entry
                .file_name()
                .to_str()
                .and_then(|it| it.strip_prefix(&prefix)?.parse::<u64>().ok());
            match number.map(|_| fs::remove_dir_all(entry.path())) {
                Some(Err(error)) if error.kind() != ErrorKind::NotADirectory => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// The ID of the store's log, from its manifest. The rest of the store may be unreadable.
pub fn store_id(data_dir: &Path) -> Option<u64> {
    let manifest = fs::read(data_dir.join("store/manifest")).ok()?;
    Some(u64::from_le_bytes(*manifest.get(8..)?.first_chunk()?))
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

fn is_recent(at: &u64) -> bool {
    now().abs_diff(*at) < PERIOD.as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_store_of_this_cluster_is_ever_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let (data, store) = (directory.path(), directory.path().join("store"));
        fs::create_dir(&store).unwrap();
        let set_aside = |cluster| {
            fs::write(store.join("manifest"), "m").unwrap();
            Record::default().set_aside(data, cluster).unwrap().join("manifest")
        };
        let (unknown, first, second) =
            (set_aside(None), set_aside(ClusterId::new(1)), set_aside(ClusterId::new(1)));
        assert!(first.exists() && second != first && !store.join("manifest").exists());
        assert_eq!(Record::read(data).stage, Stage::Replacing);
        let foreign = set_aside(ClusterId::new(2));
        Record::remove_set_aside(data, ClusterId::new(1).unwrap()).unwrap();
        assert!(foreign.exists());
        fs::write(store.join("manifest"), [1; 16]).unwrap();
        let mut record =
            Record { cluster: ClusterId::new(1), store_id: Some(7), ..Record::default() };
        assert!(record.set_aside(data, None).unwrap().ends_with("unidentified-2"));
        assert_eq!([unknown, first, second].map(|it| it.exists()), [true, false, false]);
    }

    #[test]
    fn repairs_that_never_end_condemn_a_disk() {
        let (directory, mut record) = (tempfile::tempdir().unwrap(), Record::default());
        fs::create_dir(directory.path().join("store")).unwrap();
        for _ in 0..=MAX_ATTEMPTS {
            assert!(!Record::read(directory.path()).keeps_failing());
            record.set_aside(directory.path(), None).unwrap();
        }
        assert!(Record::read(directory.path()).keeps_failing());
    }

    #[test]
    fn only_recent_failures_condemn_a_disk() {
        let mut record = Record { failures: vec![1; 9], ..Record::default() };
        for _ in 0..MAX_FAILURES {
            assert!(!record.keeps_failing());
            record.note_failure(Stage::Corrupt);
        }
        assert!(record.keeps_failing());
    }
}
