//! What a node reports about its links to the others.

use std::collections::BTreeSet;

use serde_json::Value;

use super::summary::{SILENCE, about};
use kv::SILENT;

/// A line for each problem in `told`, which has the form of `/debug`.
pub fn troubles(told: &Value) -> Vec<String> {
    let name = |who: &str| told["memberNames"][who.trim_start_matches("replica ")].as_str();
    let silent = members(&told["silentSeconds"]).filter_map(|(who, seconds)| {
        let seconds = seconds.as_f64().filter(|seconds| *seconds >= SILENT.as_secs_f64())?;
        Some(about(who, name(who), &format!("{SILENCE}{seconds:.1} s")))
    });
    let shards = told["shards"].as_array().into_iter().flatten().chain([told]);
    let acceptors = shards.flat_map(|shard| blockers("acceptor", &shard["acceptors"]));
    let blocking = BTreeSet::from_iter(blockers("replica", &told["replication"]).chain(acceptors));
    let blocking = blocking
        .iter()
        .map(|who| about(who, name(who), " has not acknowledged its writes for over 10 s"));
    let election = told["suggestedElectionMs"].as_f64().filter(|ms| *ms > 0.0).map(|ms| {
        format!(
            "its election timeout is too short for the distance to the other voters; on every \
             member, set --election-timeout={ms:.0}, or \"election_ms\": {{\"min\": {:.0}, \
             \"max\": {ms:.0}}} in the cluster file",
            ms / 2.0
        )
    });
    silent.chain(blocking).chain(election).collect()
}

fn members(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

fn blockers(kind: &str, map: &Value) -> impl Iterator<Item = String> {
    let blocking = members(map).filter(|(_, member)| member["blocksWrites"] == true);
    blocking.map(move |(id, _)| format!("{kind} {id}"))
}
