//! Records and checks which acceptor or replica owns a store.

use std::path::Path;

use derive_more::Display;
use identity::FeatureLevel;
use serde::{Deserialize, Serialize};

use super::format::{FORMAT, format_of, level_of};
use super::writes::{Space, Writes};
use super::{Disk, Durability};
use crate::encoding::{decode, encode};
use crate::open_error::OpenError;

/// The replica whose Raft log and state a directory holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaIdentity {
    /// The name of the replica's cluster.
    pub cluster: String,
    /// The replica's ID within that cluster.
    pub id: u64,
}

/// The identity of an acceptor or a replica, as it is stored and shown.
#[derive(Clone, PartialEq, Eq, Debug, Display, Serialize, Deserialize)]
#[display("{role} {id} of cluster {cluster:?}")]
pub struct Owner {
    cluster: String,
    /// The member's role, such as `acceptor`.
    role: String,
    id: String,
}

impl Owner {
    /// The acceptor `id` of a cluster.
    pub fn acceptor(cluster: String, id: String) -> Self {
        Owner { cluster, role: "acceptor".into(), id }
    }
}

impl From<ReplicaIdentity> for Owner {
    fn from(identity: ReplicaIdentity) -> Self {
        let ReplicaIdentity { cluster, id } = identity;
        Owner { cluster, role: "replica".into(), id: id.to_string() }
    }
}

/// Checks that the disk's data for this role belongs to `wanted`, or records `wanted` as the owner
/// if there is none yet. `directory` is only used in messages.
pub fn claim(disk: &Disk, directory: &Path, wanted: Owner) -> Result<(), OpenError> {
    let failed = |why: String| disk.open_error(directory, why);
    let directory = || directory.display().to_string();
    let view = disk.view();
    let fact = |name: &str| {
        let stored = view.get(Space::Owner, name.as_bytes());
        stored.map_err(|error| failed(error.to_string()))
    };
    let format = fact(FORMAT)?;
    if let Some(format) = format.as_ref().filter(|format| level_of(format).is_none()) {
        let found = String::from_utf8_lossy(format).into_owned();
        return Err(OpenError::Format { directory: directory(), found });
    }
    if let Some(held) = fact(&wanted.role)? {
        let held: Owner = decode(&held)
            .map_err(|why| failed(format!("its owner record is unreadable: {why}")))?;
        if held == wanted {
            return Ok(());
        }
        let (held, role, wanted) = (held.to_string(), wanted.role.clone(), wanted.to_string());
        return Err(OpenError::Foreign { directory: directory(), held, wanted, role });
    }
    let mut writes = Writes::default();
    if format.is_none() {
        writes.put(Space::Owner, FORMAT, format_of(FeatureLevel::BASE));
    }
    writes.put(Space::Owner, &wanted.role, encode(&wanted));
    disk.commit(writes, Durability::Now).map_err(|error| failed(error.to_string()))
}
