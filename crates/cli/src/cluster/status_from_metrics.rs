//! Rebuilds a node's `NodeStatus` from its Prometheus metrics. `read_status` falls back to this for
//! servers without the status route: etcd, and members of gryadka 0.10.0. Even once that release is
//! unsupported, the lines that read etcd's metrics must stay.
//!
//! The *public* status is the part that the client listener serves. The metric names use *room* for
//! the space under a limit, and *wall* for a hard limit.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Operator, OperatorError};
use health::capacity::{Limit, Resource};
use health::status::{
    Alarms, Capacity, LimitUsage, Member, MemoryUse, NodeStatus, Redundancy, Scrub, V3Status,
};
use health::{Cause, Finding};

use super::metrics::{Metrics, Sample};

/// Reconstructs the public status from other routes of the client listener.
pub(super) async fn describe(
    node: &Operator,
    timeout: Duration,
) -> Result<NodeStatus, OperatorError> {
    let (metrics, stats, members) = futures::join!(
        Metrics::read(node, timeout),
        node.get("/v2/stats/self", timeout),
        node.get("/v2/members", timeout)
    );
    let stats = stats.unwrap_or_default();
    let members = members.unwrap_or_default();
    let role = stats["state"].as_str().and_then(|state| state.strip_prefix("State"));
    let mut status = from_metrics(&metrics?, role);
    // Only a Raft member has a role and a leader.
    if role.is_some() {
        let mut members = members["members"].as_array().into_iter().flatten();
        let leader = members.find(|member| member["id"] == stats["leaderInfo"]["leader"]);
        status.leader_name = leader.map(|leader| leader["name"].as_str().map(str::to_owned));
    }
    Ok(status)
}

/// Fills each field of the status from the Prometheus metric that mirrors it. `role` is the Raft
/// role from `/v2/stats/self`. A node that reports a term is a Raft member, not an acceptor.
fn from_metrics(metrics: &Metrics, role: Option<&str>) -> NodeStatus {
    let get = |name: &str| Some(metrics.get(name)? as i64);
    let is_set_for =
        |name: &str, label: &str, text: &str| metrics.get_where(name, label, text) == Some(1.0);
    let members = metrics.all("gryadka_member_serving").map(|serving| {
        let id = serving.label("member");
        let is_full = is_set_for("gryadka_member_full", "member", id);
        (id.to_owned(), Member::public(serving.value != 0.0, is_full))
    });
    let names = metrics.all("gryadka_member_info");
    let names: BTreeMap<String, String> =
        names.map(|it| (it.label("member").into(), it.label("name").into())).collect();
    let leader = metrics.all("gryadka_leader_info").find_map(|it| names.get(it.label("member")));
    let address_problems =
        metrics.all("gryadka_address_problem").map(|it| it.label("problem").to_owned());
    let blocking = |kind: &str| {
        let name = format!("gryadka_{kind}_blocks_writes");
        let set = metrics.all(&name).filter(|it| it.value == 1.0);
        Vec::from_iter(set.map(|it| it.label(kind).to_owned()))
    };
    let suggested_election = metrics.get("gryadka_suggested_election_timeout_seconds");
    let count = |name: &str| u64::try_from(get(name)?).ok();
    let is_set = |name: &str| get(name) == Some(1);
    let is_active = |alarm| is_set_for("gryadka_alarm_active", "alarm", alarm);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let term = count("gryadka_raft_term");
    let mut status = NodeStatus {
        leader_name: Some(leader.cloned()),
        member_names: Some(names),
        address_problems: address_problems.collect(),
        uptime_seconds: count("process_start_time_seconds").map(|start| now.saturating_sub(start)),
        redundancy: Some(Redundancy {
            kind: if term.is_some() { "replica" } else { "acceptor" }.into(),
            members: members.collect(),
            fault_tolerance: get("gryadka_fault_tolerance"),
        }),
        v3: count("gryadka_v3_keys").map(|keys| V3Status {
            revision: get("etcd_debugging_mvcc_current_revision"),
            compacted_revision: get("etcd_debugging_mvcc_compact_revision"),
            history_start_ms: metrics
                .get("gryadka_v3_history_start_timestamp_seconds")
                .map(|seconds| (seconds * 1000.0).round() as i64),
            fits_history: is_set("gryadka_v3_fits_history"),
            keys,
            size_bytes: count("etcd_mvcc_db_total_size_in_use_in_bytes"),
            quota_bytes: count("etcd_server_quota_backend_bytes"),
            has_quota: is_set("gryadka_has_quota"),
            alarms: Alarms { nospace: is_active("NOSPACE"), corrupt: is_active("CORRUPT") },
            leases: count("gryadka_v3_leases"),
            watchers: count("gryadka_v3_watchers"),
            ..V3Status::default()
        }),
        memory_use: memory_use(metrics, count),
        timings: metrics.timings(),
        capacity: Capacity {
            memory_bytes: count("gryadka_memory_room_bytes"),
            disk_bytes: count("gryadka_disk_room_bytes"),
            quota_bytes: count("etcd_server_quota_backend_bytes")
                .filter(|quota| *quota > 0 && get("gryadka_has_quota") != Some(0))
                .zip(count("etcd_mvcc_db_total_size_in_use_in_bytes"))
                .map(|(quota, used)| quota.saturating_sub(used)),
        },
        account: Resource::ALL.iter().filter_map(|it| limit_usage(metrics, it.name())).collect(),
        ..NodeStatus::default()
    };
    if get("gryadka_serves_writes").is_some() {
        let kinds = [("fault", &Cause::FAULTS[..]), ("warning", &Cause::WARNINGS)];
        let causes = kinds.into_iter().flat_map(|(kind, all)| all.iter().map(move |it| (kind, it)));
        let causes = causes.filter(|(kind, cause)| {
            is_set_for(&format!("gryadka_health_{kind}"), "cause", cause.name())
        });
        status.health = Some(causes.map(|(_, cause)| Finding::from(*cause)).collect());
    }
    for sample in metrics.all("gryadka_memory_rejected_total") {
        let share = sample.only_label().unwrap_or_default();
        status.memory.shares.entry(share).or_default().rejected = sample.value as u64;
    }
    let NodeStatus { replica, proposer, disk, repair, .. } = &mut status;
    let measured =
        term.map(|_| if is_set("etcd_server_is_leader") { "leader" } else { "follower" });
    let learner = is_set("etcd_server_is_learner").then_some("learner");
    replica.role = learner.or(role).or(measured).map(str::to_lowercase);
    replica.term = term;
    replica.log.applied_index = term.and(count("etcd_server_proposals_applied_total"));
    replica.suggested_election_ms = suggested_election.unwrap_or(0.0) * 1000.0;
    for id in blocking("replica") {
        replica.replication.get_or_insert_default().entry(id).or_default().blocks_writes = true;
    }
    for id in blocking("acceptor") {
        proposer.acceptors.entry(id).or_default().blocks_writes = true;
    }
    let disk = disk.insert(Default::default());
    disk.written_bytes = count("gryadka_log_written_bytes");
    disk.free_bytes = count("gryadka_disk_free_bytes");
    disk.is_full = is_set("gryadka_disk_full");
    repair.is_in_progress = is_set("gryadka_repair_under_way");
    repair.waits_for = metrics.all("gryadka_repair_wait").find_map(Sample::only_label);
    repair.fetched_bytes = count("gryadka_snapshot_received_bytes").unwrap_or(0);
    repair.total_bytes = count("gryadka_snapshot_total_bytes").unwrap_or(0);
    repair.fetched_keys = count("gryadka_repair_fetched_keys").unwrap_or(0);
    repair.total_keys = count("gryadka_repair_total_keys").unwrap_or(0);
    repair.scrub = Scrub::public(is_set("gryadka_scrub_found_damage"));
    status
}

fn limit_usage(metrics: &Metrics, resource: &str) -> Option<(String, LimitUsage)> {
    let get = |part| {
        Some(metrics.get_where(&format!("gryadka_room_{part}_bytes"), "limit", resource)? as u64)
    };
    let limit = get("target").zip(get("wall"));
    let limit = limit.map(|(target_bytes, hard_bytes)| Limit { target_bytes, hard_bytes });
    let (live_bytes, history_bytes) = (get("live")?, get("history")?);
    Some((resource.into(), LimitUsage { live_bytes, history_bytes, limit }))
}

fn memory_use(metrics: &Metrics, count: impl Fn(&str) -> Option<u64>) -> Option<MemoryUse> {
    let label = |name| metrics.all(name).find_map(Sample::only_label);
    Some(MemoryUse {
        used_bytes: count("gryadka_process_memory_bytes")?,
        limit_bytes: count("gryadka_process_memory_limit_bytes")?,
        is_low: count("gryadka_memory_low")? == 1,
        limits_clients: count("gryadka_memory_limits_clients")? == 1,
        is_full: count("gryadka_memory_full")? == 1,
        growing: label("gryadka_memory_growing_info"),
        top_client: label("gryadka_memory_top_client_info"),
        ..MemoryUse::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_counts_unless_the_member_says_that_it_has_none() {
        let left = |text: &str| from_metrics(&Metrics::parse(text), None).capacity.quota_bytes;
        let etcd =
            "etcd_server_quota_backend_bytes 2e+03\netcd_mvcc_db_total_size_in_use_in_bytes 1001";
        assert_eq!(left(etcd), Some(999));
        assert_eq!(left(&format!("{etcd}\ngryadka_has_quota 1")), Some(999));
        assert_eq!(left(&format!("{etcd}\ngryadka_has_quota 0")), None);
    }

    #[test]
    fn each_limit_is_read() {
        let gauges = [("target", 85), ("wall", 100), ("live", 6), ("history", 2)];
        let line = |(part, bytes)| format!("gryadka_room_{part}_bytes{{limit=\"disk\"}} {bytes}\n");
        let status = from_metrics(&Metrics::parse(&gauges.map(line).concat()), None);
        let limit = Some(Limit { target_bytes: 85, hard_bytes: 100 });
        let usage = LimitUsage { live_bytes: 6, history_bytes: 2, limit };
        assert_eq!(status.account, [("disk".into(), usage)].into());
    }
}
