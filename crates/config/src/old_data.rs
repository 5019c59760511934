//! Detects the data directories of the first release (commit 900dea8) and of etcd, which a node
//! must neither misread nor ignore.
//!
//! A node checks this before it starts. The first release's data must be converted by
//! `gryadka-migrate`, which builds the new store in `store.migrating`, and keeps the old data under
//! names that end in `.900dea8`. `store` holds an acceptor's or a Raft replica's data, and
//! `configuration.json` holds a CASPaxos proposer's configuration.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::deployment::Deployment;

/// Data of release 900dea8 or of etcd that prevents a node from starting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OldData {
    /// The data directory has not been migrated.
    #[error(
        "{0} holds data of the first release (900dea8); stop all nodes and run `gryadka-migrate \
         --cluster-id ID {0}` (docs/origins/migrate.md)"
    )]
    Unmigrated(PathBuf),
    /// The migration of the data directory is running or was interrupted.
    #[error(
        "the migration of {0} is incomplete; run `gryadka-migrate --cluster-id ID {0}` again \
         (docs/origins/migrate.md)"
    )]
    Interrupted(PathBuf),
    /// The data is in the default directory of 900dea8, and the node would start empty.
    #[error(
        "{new} is empty, but {old}, this node's default data directory in the first release \
         (900dea8), holds data; run `mkdir -p {new} && mv {old}/* {new}`, then `gryadka-migrate \
         --cluster-id ID {new}` (docs/origins/migrate.md)"
    )]
    Misplaced {
        /// The directory that holds the data.
        old: PathBuf,
        /// The directory that the node uses.
        new: PathBuf,
    },
    /// The data directory belongs to etcd or `gryadka-etcd`, and the node would start empty.
    #[error(
        "{0} holds the data of etcd or gryadka-etcd in member/; start gryadka-etcd on it \
         (docs/etcd/from-etcd.md), or choose another data directory"
    )]
    Etcd(PathBuf),
}

impl Deployment {
    /// Looks for data of release 900dea8 or etcd that belongs to this node. Changes nothing.
    pub fn old_data(&self) -> Option<OldData> {
        let directory = &self.data_dir;
        let has_store = self.actors.acceptor.is_some() || self.actors.raft.is_some();
        let has_proposer = self.actors.proposer.is_some();
        if has_store && directory.join("store.migrating").exists() {
            return Some(OldData::Interrupted(directory.clone()));
        }
        if has_store && has_old_store(directory) || has_proposer && has_old_configuration(directory)
        {
            return Some(OldData::Unmigrated(directory.clone()));
        }
        // Ignore etcd's files if gryadka has data here too, which an earlier release may have left.
        if !directory.join("store").exists()
            && !directory.join("configuration.json").exists()
            && (has_store || has_proposer)
            && has_etcd_member(directory)
        {
            return Some(OldData::Etcd(directory.clone()));
        }
        let old = self.old_default_directory()?;
        // Another cluster's node may own data/NODE, so look only for this node's kind of data.
        let is_misplaced = if has_store {
            let holds_data = has_old_store(&old) || old.join("store.900dea8").exists();
            holds_data && !directory.join("store").exists()
        } else {
            let holds_data =
                has_old_configuration(&old) || old.join("configuration.json.900dea8").exists();
            let is_empty = !directory.join("configuration.json").exists();
            holds_data && is_empty && !old.join("store").exists()
        };
        is_misplaced.then(|| OldData::Misplaced { old, new: directory.clone() })
    }

    /// Returns the first release's default, `data/NODE`, if this node uses `data/CLUSTER/NODE`.
    /// That applies to the nodes that a cluster file creates for a proposer that has a `port`.
    fn old_default_directory(&self) -> Option<PathBuf> {
        let root = Path::new("data");
        let is_implied = self.actors.proposer.is_some()
            && self.listen.peer.is_none()
            && self.listen.admin.is_none()
            && self.data_dir == root.join(&self.cluster).join(&self.node);
        is_implied.then(|| root.join(&self.node))
    }
}

fn has_etcd_member(directory: &Path) -> bool {
    ["snap", "wal", "gryadka"].iter().any(|name| directory.join("member").join(name).exists())
}

fn has_old_store(directory: &Path) -> bool {
    directory.join("store/keyspaces").exists()
}

/// Whether `configuration.json` has the first release's format. An unreadable file counts as false,
/// because the proposer that loads it reports the error.
fn has_old_configuration(directory: &Path) -> bool {
    let text = fs::read(directory.join("configuration.json")).unwrap_or_default();
    serde_json::from_slice::<Value>(&text).is_ok_and(|file| file.get("places").is_some())
}
