//! The status of a node that is known only by its client address.

use serde_json::{Map, Value, json};

use super::TIMEOUT;
use crate::metrics;
use client::{Operator, OperatorError};

/// The parts of the admin listener's `/debug` that the client listener shows in other ways.
pub async fn describe(node: &Operator) -> Result<Value, OperatorError> {
    let (metrics, stats, members) = futures::join!(
        metrics::read(node, TIMEOUT),
        node.get("/v2/stats/self", TIMEOUT),
        node.get("/v2/members", TIMEOUT)
    );
    let (mut told, stats, members) =
        (from_metrics(&metrics?), stats.unwrap_or_default(), members.unwrap_or_default());
    // Only Raft has these.
    if let Some(role) = stats["state"].as_str().and_then(|state| state.strip_prefix("State")) {
        let mut members = members["members"].as_array().into_iter().flatten();
        let leader = members.find(|member| member["id"] == stats["leaderInfo"]["leader"]);
        told["leaderName"] = leader.map_or(Value::Null, |leader| leader["name"].clone());
        told["role"] = role.to_lowercase().into();
    }
    if told["isLearner"] == true {
        told["role"] = "learner".into();
    }
    Ok(told)
}

fn from_metrics(text: &str) -> Value {
    let samples = text.lines().filter_map(|line| {
        let (name, value) = line.rsplit_once(' ')?;
        Some((name, value.parse::<f64>().ok()? as i64))
    });
    let get = |name: &str| samples.clone().find(|sample| sample.0 == name).map(|sample| sample.1);
    let members = samples.clone().filter_map(|(name, serves)| {
        let id = name.strip_prefix("gryadka_member_serving{member=\"")?.strip_suffix("\"}")?;
        Some((id.to_owned(), json!({ "problem": (serves == 0).then_some("does not serve") })))
    });
    let names = samples.clone().filter_map(|(name, _)| {
        let labels = name.strip_prefix("gryadka_member_info{member=\"")?.strip_suffix("\"}")?;
        labels.split_once("\",name=\"").map(|(id, name)| (id.to_owned(), name.into()))
    });
    let names: Map<String, Value> = names.collect();
    let leader = samples.clone().find_map(|(name, _)| {
        names.get(name.strip_prefix("gryadka_leader_info{member=\"")?.strip_suffix("\"}")?)
    });
    let address_problems = samples.clone().filter_map(|(name, _)| {
        let labels = name.strip_prefix("gryadka_address_problem{")?.strip_suffix('}')?;
        // A label's escapes are a subset of JSON's.
        serde_json::from_str::<String>(labels.split_once("problem=")?.1).ok()
    });
    let blocking = |kind: &str| {
        let (metric, label) = (format!("gryadka_{kind}_blocks_writes{{"), format!("{kind}=\""));
        let ids = samples.clone().filter(|sample| sample.1 == 1).filter_map(|(name, _)| {
            Some(name.strip_prefix(&metric)?.split_once(&label)?.1.split_once('"')?.0)
        });
        Map::from_iter(ids.map(|id| (id.to_owned(), json!({ "blocksWrites": true }))))
    };
    let suggested_election = text.lines().find_map(|line| {
        line.strip_prefix("gryadka_suggested_election_timeout_seconds ")?.parse::<f64>().ok()
    });
    let is_active = |alarm| get(&format!("gryadka_alarm_active{{alarm=\"{alarm}\"}}")) == Some(1);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64;
    let v3 = get("gryadka_v3_keys").map(|keys| {
        json!({
            "revision": get("etcd_debugging_mvcc_current_revision"),
            "compactedRevision": get("etcd_debugging_mvcc_compact_revision"),
            "keys": keys,
            "sizeBytes": get("etcd_mvcc_db_total_size_in_use_in_bytes"),
            "quotaBytes": get("etcd_server_quota_backend_bytes"),
            "hasQuota": get("gryadka_has_quota") == Some(1),
            "alarms": { "NOSPACE": is_active("NOSPACE"), "CORRUPT": is_active("CORRUPT") },
            "leases": get("gryadka_v3_leases"),
            "watchers": get("gryadka_v3_watchers"),
        })
    });
    let term = get("gryadka_raft_term");
    json!({
        "term": term,
        "leaderName": leader,
        "memberNames": names,
        "replication": blocking("replica"),
        "acceptors": blocking("acceptor"),
        "suggestedElectionMs": suggested_election.map(|seconds| seconds * 1000.0),
        "addressProblems": address_problems.collect::<Vec<_>>(),
        "role": term.map(|_| if get("etcd_server_is_leader") == Some(1) { "leader" } else { "follower" }),
        "isLearner": get("etcd_server_is_learner") == Some(1),
        "uptimeSeconds": get("process_start_time_seconds").map(|start| (now - start).max(0)),
        "log": { "appliedIndex": term.and(get("etcd_server_proposals_applied_total")) },
        "disk": {
            "writtenBytes": get("gryadka_log_written_bytes"),
            "freeBytes": get("gryadka_disk_free_bytes"),
            "isFull": get("gryadka_disk_full") == Some(1),
        },
        "redundancy": {
            "kind": if term.is_some() { "replica" } else { "acceptor" },
            "members": members.collect::<Map<String, Value>>(),
            "faultTolerance": get("gryadka_fault_tolerance"),
        },
        "repair": {
            "isUnderWay": get("gryadka_repair_under_way") == Some(1),
            "fetchedBytes": get("gryadka_snapshot_received_bytes"),
            "totalBytes": get("gryadka_snapshot_total_bytes"),
            "fetchedKeys": get("gryadka_repair_fetched_keys"),
            "totalKeys": get("gryadka_repair_total_keys"),
            "scrub": {
                "damage": (get("gryadka_scrub_found_damage") == Some(1)).then_some("a scrub has found damage"),
            },
        },
        "v3": v3,
    })
}
