//! Describes the problems that a node reports about its connections to other nodes.

use std::collections::BTreeSet;

use health::status::NodeStatus;
use kv::SILENT;

use super::summary::{SILENCE, about};

/// Returns a line for each peer that is unresponsive or blocks writes, and for an election timeout
/// that is too short.
pub fn troubles(status: &NodeStatus) -> Vec<String> {
    let name = |who: &str| status.member_name(who.trim_start_matches("replica "));
    let silent = status.silent_seconds.iter().filter(|it| *it.1 >= SILENT.as_secs_f64());
    let silent = silent.map(|(who, time)| about(who, name(who), &format!("{SILENCE}{time:.1} s")));
    let shards = status.proposer.shards.iter().chain([&status.proposer]);
    let acceptors = shards.flat_map(|it| &it.acceptors).filter(|(_, it)| it.blocks_writes);
    let replicas = status.replica.replication.iter().flatten().filter(|(_, it)| it.blocks_writes);
    let mut blocking = BTreeSet::from_iter(acceptors.map(|(id, _)| format!("acceptor {id}")));
    blocking.extend(replicas.map(|(id, _)| format!("replica {id}")));
    let blocking = blocking
        .iter()
        .map(|who| about(who, name(who), " has not acknowledged its writes for over 10 s"));
    let election = Some(status.replica.suggested_election_ms).filter(|ms| *ms > 0.0).map(|ms| {
        format!(
            "its election timeout is too short for the distance to the other voters; on every \
             member, set --election-timeout={ms:.0}, or \"election_ms\": {{\"min\": {:.0}, \
             \"max\": {ms:.0}}} in the cluster file",
            ms / 2.0
        )
    });
    silent.chain(blocking).chain(election).collect()
}
