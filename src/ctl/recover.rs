//! A new cluster from what one node has stored, when a majority of the former one is lost
//! for good.

use std::error::Error;
use std::{fs, io};

use crate::caspaxos::{AcceptorAddress, Configuration};
use crate::config::{AcceptorActor, Deployment};
use crate::identity::{ClusterId, Nonce, Raise};
use crate::kv::DEFAULT_INDEX_BUMP;
use crate::raft;
use crate::store::{
    AcceptorIdentity, Disk, EmbeddedStore, ReplicaIdentity, StoredConfiguration, claim,
    sync_directory, write_configuration,
};

/// What an operator must know before.
pub const WHAT_MAY_BE_LOST: &str = "\
this creates a new cluster from this node's data. Writes stored only on other nodes are lost,
acknowledged or not, and an unacknowledged write may take effect. Nodes of the previous cluster
are rejected permanently: remove their data and add them as new members. If a majority of
them can come back, start them instead";

/// Makes the node of a deployment, which does not run, the only one of a new cluster. Gives
/// its id, and who is left behind.
pub fn found_anew(deployment: &Deployment) -> Result<(ClusterId, Vec<String>), Box<dyn Error>> {
    recover(deployment, DEFAULT_INDEX_BUMP)
}

/// As [`found_anew`]. Indices continue `bump` above the highest that the node knows.
pub fn recover(
    deployment: &Deployment,
    bump: u64,
) -> Result<(ClusterId, Vec<String>), Box<dyn Error>> {
    let floor_above = |highest: u64, limit| {
        let floor = highest.saturating_add(bump);
        Raise::IndexFloor(floor).check(limit).map(|()| floor)
    };
    let directory = deployment.data_dir.join("store");
    if !directory.try_exists()? {
        return Err(format!("{}: nothing is stored there", directory.display()).into());
    }
    let cluster = ClusterId::new(rand::random::<u64>().max(1)).expect("it is not 0");
    let (disk, mut left_behind) = (Disk::open(&directory)?, Vec::new());
    let name = &deployment.cluster;
    if let Some(AcceptorActor { id, .. }) = &deployment.actors.acceptor {
        let identity = AcceptorIdentity { cluster: name.clone(), acceptor: id.clone() };
        let mut store = EmbeddedStore::new(disk.clone(), &directory, identity, rand::random())?;
        if store.membership().cluster.is_none() {
            return Err(format!("acceptor {id} belongs to no cluster").into());
        }
        let known = store.membership().fence.configuration.clone();
        if known.as_ref().is_some_and(|known| known.acceptors().all(|member| member != id)) {
            return Err(format!("acceptor {id} was taken out of the cluster before").into());
        }
        let floor = floor_above(store.highest_index()?, Configuration::MAX_INDEX_FLOOR)?;
        let address = deployment.peer_url().map(|url| url.to_string()).unwrap_or_default();
        let address = AcceptorAddress(address.as_str().into());
        // The proposer of the node begins with this. The former one goes first: beside an
        // acceptor of the new cluster it would be of another one.
        let path = deployment.data_dir.join("configuration.json");
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => sync_directory(&deployment.data_dir)?,
        }
        let configuration = store.recover(cluster, id, address, floor)?;
        write_configuration(&path, &StoredConfiguration { cluster, configuration })?;
        let others = known.iter().flat_map(|known| known.acceptors()).filter(|other| *other != id);
        left_behind.extend(others.map(|other| format!("acceptor {other}")));
    }
    if let Some(actor) = &deployment.actors.raft {
        let id = actor.id;
        claim(&disk, &directory, ReplicaIdentity { cluster: name.clone(), id }.into())?;
        let mut store = raft::Store::open(disk, Nonce(rand::random()), None)?;
        let floor = floor_above(store.highest_index()?, raft::MAX_INDEX_FLOOR)?;
        let others = store.recover(id, cluster, floor)?;
        let others =
            others.ok_or_else(|| format!("replica {id} is not a member of its cluster"))?;
        left_behind.extend(others.iter().map(|other| format!("member {other}")));
    }
    match deployment.actors.acceptor.is_some() || deployment.actors.raft.is_some() {
        true => Ok((cluster, left_behind)),
        false => Err("the node has neither an acceptor nor a replica".into()),
    }
}

/// Parses the value of `--bump-index`.
pub fn parse_index_bump(text: &str) -> Result<u64, String> {
    // Indices cannot be lowered again, so a typo must not use up their range.
    const MAX_BUMP: u64 = 100 * DEFAULT_INDEX_BUMP;
    let bump = text.parse().ok().filter(|bump| *bump <= MAX_BUMP);
    bump.ok_or_else(|| format!("expected a whole number from 0 to {MAX_BUMP}"))
}
