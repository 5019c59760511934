//! Checks that the fields of a Raft replica are consistent with each other.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::deployment::Deployment;
use crate::deployment::raft::{ElectionTimes, RaftActor, RaftSettings};
use crate::error::Problem;

impl Deployment {
    pub(crate) fn check_replica(&self, raft: &RaftActor) -> Result<(), Problem> {
        check_members(raft)?;
        for (id, url) in &raft.members {
            self.check_url(&format!("actors.raft.members.{id}"), url)?;
        }
        self.check_own_url(raft)?;
        check_settings("actors.raft.settings", raft.settings)
    }

    /// Checks that this replica's URL in the member list matches its peer listener.
    fn check_own_url(&self, raft: &RaftActor) -> Result<(), Problem> {
        let Some(listener) = self.listen.peer else {
            return Err(Problem::at(
                "listen.peer",
                "is missing, and the other members reach the raft replica there; add IP:PORT",
            ));
        };
        let id = raft.id;
        let Some(own) = raft.members.get(&id) else {
            let message = format!("does not list {id}, this replica's own id; add its peer URL");
            return Err(Problem::at("actors.raft.members", message));
        };
        // Compare ports only for a direct address. A host name, or a listener on every interface,
        // may be behind a router that changes the port.
        let is_direct = own.ip().is_some() && !listener.ip().is_unspecified();
        if is_direct && own.port() != listener.port() {
            return Err(Problem::at(
                format!("actors.raft.members.{id}"),
                format!("{own} is this replica, and listen.peer is {listener}; use one port"),
            ));
        }
        Ok(())
    }
}

/// The maximum number of members. It is far above any practical cluster size.
const MAX_MEMBERS: usize = 100;

fn check_members(raft: &RaftActor) -> Result<(), Problem> {
    let path = "actors.raft.members";
    let count = raft.members.len();
    if count > MAX_MEMBERS {
        return Err(Problem::at(path, format!("lists {count} members; use at most {MAX_MEMBERS}")));
    }
    let mut taken = BTreeMap::new();
    for (id, url) in &raft.members {
        let path = format!("{path}.{id}");
        if url.ip().is_some_and(|ip| ip.is_unspecified()) {
            let message = format!(
                "other members cannot connect to {url}; use an address that they can reach"
            );
            return Err(Problem::at(path, message));
        }
        if let Some(other) = taken.insert(url, id) {
            return Err(Problem::at(
                path,
                format!("{url} is both member {other} and member {id}; give each its own"),
            ));
        }
    }
    if raft.join && raft.members.keys().all(|id| *id == raft.id) {
        let message = "lists no other member to join; add a member that is running";
        return Err(Problem::at(path, message));
    }
    Ok(())
}

const HEARTBEAT_MS: RangeInclusive<u64> = 1..=60_000;
const MAX_ELECTION_MS: u64 = 600_000;

/// Checks that the timeouts at `path` allow both a stable leader and successful elections.
pub(crate) fn check_settings(path: &str, settings: RaftSettings) -> Result<(), Problem> {
    let RaftSettings { heartbeat_ms, election_ms: ElectionTimes { min, max }, .. } = settings;
    let (field, message) = if !HEARTBEAT_MS.contains(&heartbeat_ms) {
        let (least, most) = (HEARTBEAT_MS.start(), HEARTBEAT_MS.end());
        ("heartbeat_ms", format!("{heartbeat_ms} is out of bounds; use {least} to {most}"))
    } else if min < 2 * heartbeat_ms {
        let least = 2 * heartbeat_ms;
        let why = "one late heartbeat would start an election";
        (
            "election_ms.min",
            format!("{min} is less than two heartbeats: {why}; use {least} or more"),
        )
    } else if max <= min {
        let why = "replicas would start elections at the same time";
        ("election_ms.max", format!("{max} is not more than min, {min}: {why}; use twice min"))
    } else if max > MAX_ELECTION_MS {
        ("election_ms.max", format!("{max} is out of bounds; use at most {MAX_ELECTION_MS}"))
    } else {
        return Ok(());
    };
    Err(Problem::at(format!("{path}.{field}"), message))
}
