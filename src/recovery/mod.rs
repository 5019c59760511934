//! Disaster recovery: bootstraps a new cluster from one node's data, after a majority of the
//! previous cluster is permanently lost.
//!
//! `gryadkactl recover` and the servers' recovery flags call `recover` while the node is stopped.
//! The *deployment* is the node's settings, and its *roles* are a CASPaxos acceptor, a Raft replica
//! or both. Clients use indices and revisions as fencing tokens, and the lost nodes may have issued
//! higher ones than this node knows. So the new cluster continues above a *floor*, which comes from
//! the clock and from the *bump*, the number that the operator wants skipped.

pub mod rebuild;

use std::error::Error;
use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use acceptor_store::{
    AcceptorIdentity, CompleteUntil, EmbeddedStore, StoredConfiguration, write_configuration,
};
use caspaxos::{AcceptorAddress, Configuration};
use config::{AcceptorActor, Deployment};
use identity::start::REPAIR_RECORD;
use identity::{ClusterId, Nonce, Raise};
use kv::floor::{Bump, Counter, MAX_BUMP, floor, revision_floor, width_warning};
use storage::{
    Disk, OpenError, Owner, ReplicaIdentity, Space, StoppedStore, claim, decode, sync_directory,
};

/// The warning that an operator must see before a recovery.
pub const WHAT_MAY_BE_LOST: &str = "\
this creates a new cluster from this node's data. Writes stored only on other nodes are lost,
acknowledged or not, and an unacknowledged write may take effect. Nodes of the previous cluster
are rejected permanently: remove their data and add them as new members. If a majority of
them can come back, start them instead";

/// For a stopped Raft learner that recorded how current it was, describes which writes may be lost.
pub fn describe_loss(deployment: &Deployment) -> Option<String> {
    deployment.actors.raft.as_ref()?;
    let CompleteUntil(time) = CompleteUntil::find(&lock_own_store(deployment).ok()??).ok()??;
    Some(format!(
        "this learner has every write that was acknowledged before {}, which was {} s ago; later \
         writes may be lost",
        humantime::format_rfc3339_seconds(time),
        time.elapsed().unwrap_or_default().as_secs()
    ))
}

/// Makes a stopped node the only member of a new cluster. Returns the new cluster ID, and the
/// previous members that are left out. The cluster's indices continue above any that were issued
/// before, as far as `bump` allows. `warn` gets any warning before the first change.
pub fn recover(
    deployment: &Deployment,
    bump: Bump,
    warn: impl Fn(&str),
) -> Result<(ClusterId, Vec<String>), Box<dyn Error>> {
    let directory = deployment.data_dir.join("store");
    verify(deployment, &directory)?;
    let cluster = ClusterId::new(rand::random::<u64>().max(1)).expect("it is not 0");
    let (disk, mut left_behind) = (Disk::open(&directory)?, Vec::new());
    let (name, now) = (&deployment.cluster, SystemTime::now());
    // On a node with both roles, neither changes until both have passed their checks.
    let (mut acceptor, mut warning) = (None, None);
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
        let floor = floor(Counter::Key, store.highest_index()?, bump, now)?;
        Raise::IndexFloor(floor).check(Configuration::MAX_INDEX_FLOOR)?;
        warning = width_warning(store.highest_index()?, floor);
        let others = known.iter().flat_map(|known| known.acceptors()).filter(|other| *other != id);
        left_behind.extend(others.map(|other| format!("acceptor {other}")));
        acceptor = Some((id, store, floor));
    }
    if let Some(actor) = &deployment.actors.raft {
        let id = actor.id;
        claim(&disk, &directory, ReplicaIdentity { cluster: name.clone(), id }.into())?;
        let mut store = raft::Store::open(disk, Nonce(rand::random()))?;
        let floor = floor(Counter::Cluster, store.highest_index()?, bump, now)?;
        Raise::IndexFloor(floor).check(raft::MAX_INDEX_FLOOR)?;
        let highest = store.state().v3_status().revision;
        let revision = revision_floor(highest, bump, now)?;
        let of_v3 = width_warning(highest as u64, revision as u64);
        let of_v2 = width_warning(store.highest_index()?, floor);
        // All three warnings have the same text, so show it only once.
        warning.take().or(of_v2).or(of_v3).into_iter().for_each(&warn);
        // The new cluster first applies the whole Raft log, which may take it beyond `highest`. Its
        // v3 revision then becomes the higher of its own and `revision`, plus `skip`. With `None`,
        // the revision and the history stay as they are.
        let (revision, skip) = match bump {
            _ if bump.count() == 0 => (None, 0),
            // An exact bump must count from the end of the log, so it goes into `skip`.
            Bump::Exactly(count) => (Some(highest), count as i64),
            // The floor already allows for the bump, and 1 is the smallest valid `skip`.
            Bump::AtLeast(_) => (Some(revision), 1),
        };
        let url = Some(actor.peer_url().to_string());
        let others = store.recover(id, url, cluster, floor, revision, skip)?;
        let others =
            others.ok_or_else(|| format!("replica {id} is not a member of its cluster"))?;
        left_behind.extend(others.iter().map(|other| format!("member {other}")));
    }
    if let Some((id, store, floor)) = acceptor {
        warning.into_iter().for_each(&warn);
        let address = deployment.peer_url().map_or_default(|url| url.to_string());
        let address = AcceptorAddress(address.as_str().into());
        // The node's proposer starts from this file. Remove the old one first, so that a crash
        // cannot leave it next to an acceptor of the new cluster.
        let path = deployment.data_dir.join("configuration.json");
        remove(&deployment.data_dir, &path)?;
        let configuration = store.recover(cluster, id, address, floor)?;
        write_configuration(&path, &StoredConfiguration { cluster, configuration })?;
    }
    // The repair record describes the previous cluster, and may say that the store differs from it.
    remove(&deployment.data_dir, &deployment.data_dir.join(REPAIR_RECORD))?;
    Ok((cluster, left_behind))
}

/// Durably removes a file of the data directory, if it exists.
fn remove(data_dir: &Path, file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => sync_directory(data_dir),
    }
}

/// Checks, without writing, that the store is intact and holds each role of the deployment.
fn verify(deployment: &Deployment, directory: &Path) -> Result<(), Box<dyn Error>> {
    let (wanted, shown) = (roles(deployment), directory.display());
    if wanted.is_empty() {
        return Err("the node has neither an acceptor nor a replica".into());
    }
    let held = match directory.try_exists()? {
        true => owners(&StoppedStore::open(directory)?),
        false => Ok(Vec::new()),
    };
    // Replace the error's usual advice, because replacing the member needs a quorum.
    if let Err(OpenError::Failed { why, .. } | OpenError::Io { why, .. }) = &held {
        return Err(format!("{why}; recover from another node or restore a backup").into());
    }
    let held = held?;
    match (held.first(), wanted.iter().find(|role| !held.contains(role))) {
        (None, _) => Err(format!("{shown}: nothing is stored there").into()),
        (Some(held), Some(wanted)) => Err(format!("{shown} holds {held}, not {wanted}").into()),
        (Some(_), None) => Ok(()),
    }
}

/// Opens and locks a node's store, if any. Accepts a corrupt store, but not another node's.
pub fn lock_own_store(deployment: &Deployment) -> Result<Option<StoppedStore>, Box<dyn Error>> {
    let directory = deployment.data_dir.join("store");
    if !directory.try_exists()? {
        return Ok(None);
    }
    let store = StoppedStore::open(&directory)?;
    let held = match owners(&store) {
        Err(OpenError::Failed { .. } | OpenError::Io { .. }) => Vec::new(),
        held => held?,
    };
    match held.iter().find(|owner| !roles(deployment).contains(owner)) {
        Some(other) => {
            Err(format!("{} holds {other}, which is another node", directory.display()).into())
        }
        None => Ok(Some(store)),
    }
}

fn roles(Deployment { cluster, actors, .. }: &Deployment) -> Vec<Owner> {
    let acceptor =
        actors.acceptor.iter().map(|it| Owner::acceptor(cluster.clone(), it.id.to_string()));
    let replica =
        actors.raft.iter().map(|it| ReplicaIdentity { cluster: cluster.clone(), id: it.id });
    acceptor.chain(replica.map(Owner::from)).collect()
}

/// Returns the roles whose data a store holds. Verifies every checksum.
fn owners(store: &StoppedStore) -> Result<Vec<Owner>, OpenError> {
    let mut owners = Vec::new();
    store.dump(|space, key, value| {
        if matches!((space, key), (Space::Owner, b"acceptor" | b"replica")) {
            owners.extend(decode::<Owner>(value));
        }
    })?;
    Ok(owners)
}

/// Parses the value of `--bump-index` or `--exact-bump`.
pub fn parse_index_bump(text: &str) -> Result<u64, String> {
    let bump = text.parse().ok().filter(|bump| *bump <= MAX_BUMP);
    bump.ok_or_else(|| format!("expected a whole number from 0 to {MAX_BUMP}"))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use kv::DEFAULT_INDEX_BUMP;
    use kv::floor::{EPOCH, LOW_FLOORS};

    use super::*;

    const YEAR: u64 = 31_557_600;

    fn at(counter: Counter, highest: u64, bump: u64, seconds: u64) -> u64 {
        let now = UNIX_EPOCH + EPOCH + Duration::from_secs(seconds);
        floor(counter, highest, Bump::AtLeast(bump), now).unwrap()
    }

    #[test]
    fn floors_stay_within_the_limits() {
        assert!(at(Counter::Cluster, 7, DEFAULT_INDEX_BUMP, 140 * YEAR) < raft::MAX_INDEX_FLOOR);
        assert!(at(Counter::Key, 7, DEFAULT_INDEX_BUMP, 17 * YEAR) < LOW_FLOORS);
        // A backup of a restored Raft cluster takes that cluster's unit to CASPaxos.
        let of_raft = at(Counter::Cluster, 7, DEFAULT_INDEX_BUMP, YEAR);
        let moved = at(Counter::Key, of_raft, DEFAULT_INDEX_BUMP, YEAR + 1);
        assert_eq!(moved, of_raft + 1_000_000);
        assert!(moved < caspaxos::Configuration::MAX_INDEX_FLOOR);
    }
}
