//! Detects the data directories of the first release (commit 900dea8) and of etcd, which a node
//! must neither misread nor ignore. It also has `Cluster::demo`, from that release's public API.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::address::HttpUrl;
use super::cluster::Cluster;
use super::deployment::Deployment;
use super::error::{ConfigError, Problem};

/// Data of release 900dea8 or of etcd that prevents a node from starting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OldData {
    /// The data directory has not been migrated.
    #[error(
        "{0} holds data of the first release (900dea8); stop all nodes and run `gryadka-migrate \
         --cluster-id ID {0}` (docs/history/migrate.md)"
    )]
    Unmigrated(PathBuf),
    /// The migration of the data directory is running or was interrupted.
    #[error(
        "the migration of {0} is incomplete; run `gryadka-migrate --cluster-id ID {0}` again \
         (docs/history/migrate.md)"
    )]
    Interrupted(PathBuf),
    /// The data is in the default directory of 900dea8, and the node would start empty.
    #[error(
        "{new} is empty, but {old}, this node's default data directory in the first release \
         (900dea8), holds data; run `mkdir -p {new} && mv {old}/* {new}`, then `gryadka-migrate \
         --cluster-id ID {new}` (docs/history/migrate.md)"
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
         (docs/run/from-etcd.md), or choose another data directory"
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

    /// Returns the first release's default, `data/NODE`, if this node uses `data/CLUSTER/NODE` now.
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

impl From<SocketAddr> for HttpUrl {
    fn from(address: SocketAddr) -> Self {
        HttpUrl::new(false, address.ip().to_string(), address.port())
    }
}

impl Cluster {
    /// The maximum number of nodes of [`Cluster::demo`].
    pub const MAX_DEMO_NODES: usize = 100;

    /// A CASPaxos cluster on loopback. Node `pN` stores its data in `data_root/pN` and listens
    /// on `base_port + N` (clients), `+ 100 + N` (peers) and `+ 200 + N` (admin).
    ///
    /// Fails when the number of nodes or a port is out of range, or the path is not UTF-8.
    pub fn demo(base_port: u16, nodes: usize, data_root: &Path) -> Result<Cluster, ConfigError> {
        let read = demo_file(base_port.into(), nodes, data_root)
            .and_then(|file| Cluster::read(file.as_bytes()));
        read.map_err(|problem| problem.in_file(Path::new("demo")))
    }
}

fn demo_file(base_port: usize, count: usize, data_root: &Path) -> Result<String, Problem> {
    let most = Cluster::MAX_DEMO_NODES;
    if !(1..=most).contains(&count) {
        let message = format!("{count} is not a number of nodes; use 1 to {most}");
        return Err(Problem::at("nodes", message));
    }
    let highest = usize::from(u16::MAX) - 200 - count;
    if base_port > highest {
        let message = format!("{base_port} leaves too few ports; use {highest} or less");
        return Err(Problem::at("base_port", message));
    }
    data_root.to_str().ok_or_else(|| Problem::at("data_root", "is not UTF-8"))?;
    let ids: Vec<String> = (1..=count).map(|number| format!("a{number}")).collect();
    let quorum = json!({ "read": count / 2 + 1, "write": count / 2 + 1 });
    let (mut nodes, mut acceptors, mut proposers) = (Vec::new(), json!({}), json!({}));
    for (number, id) in (1..).zip(&ids) {
        let name = format!("p{number}");
        let at = |offset: usize| format!("127.0.0.1:{}", base_port + offset + number);
        let listen = json!({ "client": at(0), "peer": at(100), "admin": at(200) });
        let node = json!({ "listen": listen, "data_dir": data_root.join(&name) });
        // Built as text to keep the nodes' order, because a JSON value would sort p10 before p2.
        nodes.push(format!("{name:?}: {node}"));
        acceptors[id] = json!({ "node": name, "storage": { "embedded": {} } });
        proposers[&name] = json!({ "node": name, "acceptors": ids, "quorum": quorum });
    }
    let nodes = nodes.join(",");
    Ok(format!(
        r#"{{"cluster":"demo","nodes":{{{nodes}}},"acceptors":{acceptors},"proposers":{proposers}}}"#
    ))
}
