//! What the statuses of all nodes say about the cluster as a whole.

use serde_json::Value;

use config::Deployment;

const CORRUPT: (&str, &str) = (
    "CORRUPT",
    "members hold different data, so v3 writes are rejected; replace those in `etcdctl alarm list`, and disarm it",
);
const NOSPACE: (&str, &str) =
    ("NOSPACE", "v3 puts are rejected; compact, defragment, and run `etcdctl alarm disarm`");

/// Marks the nodes whose acceptor is not in the configuration, as after `shrink` or `recover`.
pub fn note_copies(nodes: &[&Deployment], statuses: &mut [Value]) {
    let Some(view) = cluster_view(statuses).filter(|view| view["kind"] == "acceptor") else {
        return;
    };
    let members = view["members"].clone();
    for (node, status) in nodes.iter().zip(statuses) {
        let own = node.actors.acceptor.as_ref().map(|acceptor| acceptor.id.to_string());
        if let Some(id) = own.filter(|id| members.get(id).is_none()) {
            status["unusedAcceptor"] = id.into();
        }
    }
}

/// The lines below the table.
pub fn lines(statuses: &[Value]) -> Vec<String> {
    let unused = statuses.iter().filter_map(|status| {
        let (node, id) = (status["node"].as_str()?, status["unusedAcceptor"].as_str()?);
        Some(format!("{node}: holds no copy: acceptor {id} is not in the configuration"))
    });
    // Scripts read the last lines.
    let first = space(statuses).into_iter().chain(alarms(statuses)).chain(unused);
    first.chain(redundancy(statuses).unwrap_or_default()).chain(v3(statuses)).collect()
}

/// A line about a member such as `replica 2`. Its name replaces one of etcd's IDs, which are
/// hashes. Otherwise it comes last, because scripts read the start of the line.
pub fn about(member: &str, name: Option<&str>, rest: &str) -> String {
    match (member.split_once(' '), name) {
        (Some((kind, id)), Some(name)) if id.parse::<u32>().is_err() => {
            format!("{kind} {name}{rest}")
        }
        (_, Some(name)) => format!("{member}{rest} ({name})"),
        (_, None) => format!("{member}{rest}"),
    }
}

/// An active alarm, or a full disk. A script that waits for the nodes may be about to free space,
/// so for it only CORRUPT counts.
pub fn why_writes_fail(statuses: &[Value], has_waited: bool) -> Option<String> {
    let full = statuses.iter().filter(|status| status["isDiskFull"] == true);
    let full = full.filter_map(|it| Some(format!("the disk of {} is full", it["node"].as_str()?)));
    match has_waited {
        true => alarm(statuses, CORRUPT),
        false => alarms(statuses).chain(full).next(),
    }
}

fn alarms(statuses: &[Value]) -> impl Iterator<Item = String> {
    [CORRUPT, NOSPACE].into_iter().filter_map(|it| alarm(statuses, it))
}

fn alarm(statuses: &[Value], (name, effect): (&str, &str)) -> Option<String> {
    let is_active = statuses.iter().any(|status| status["alarms"][name] == true);
    is_active.then(|| format!("alarm {name}: {effect}"))
}

/// The node with the least free disk space, and the one closest to its quota.
fn space(statuses: &[Value]) -> Option<String> {
    let size = |bytes: u64| indicatif::DecimalBytes(bytes);
    let disks = statuses
        .iter()
        .filter_map(|it| Some((it["diskFreeBytes"].as_u64()?, it["node"].as_str()?)));
    let disk = disks.min().map(|(free, node)| format!("{} free on the disk of {node}", size(free)));
    let quotas = statuses.iter().map(|it| &it["v3"]).filter(|it| it["hasQuota"] == true);
    let quotas = quotas.filter_map(|it| it["sizeBytes"].as_u64().zip(it["quotaBytes"].as_u64()));
    let quota = quotas.min_by_key(|(used, quota)| quota.saturating_sub(*used));
    let quota =
        quota.map(|(used, quota)| format!("{} of the quota of {} used", size(used), size(quota)));
    let parts = Vec::from_iter(disk.into_iter().chain(quota));
    (!parts.is_empty()).then(|| format!("space: {}", parts.join(", ")))
}

/// Whether [`lines`] names a member that does not serve.
pub fn has_problems(statuses: &[Value]) -> bool {
    let members = cluster_view(statuses).and_then(|view| view["members"].as_object());
    members.is_some_and(|members| members.values().any(|member| member["problem"].is_string()))
}

/// The v3 keyspace on the most current replica, and the watchers of all.
fn v3(statuses: &[Value]) -> Option<String> {
    let replicas = statuses.iter().filter(|status| status["v3"].is_object());
    let watchers: u64 =
        replicas.clone().filter_map(|status| status["v3"]["watchers"].as_u64()).sum();
    let newest = &replicas.max_by_key(|status| status["appliedIndex"].as_u64())?["v3"];
    let [revision, compacted, keys, leases] =
        ["revision", "compactedRevision", "keys", "leases"].map(|field| &newest[field]);
    Some(format!(
        "v3: revision {revision}, compacted {compacted}, keys {keys}, leases {leases}, watchers {watchers}"
    ))
}

fn redundancy(statuses: &[Value]) -> Option<Vec<String>> {
    let view = cluster_view(statuses)?;
    let (kind, members) = (view["kind"].as_str()?, view["members"].as_object()?);
    let problems = members.iter().filter_map(|(id, member)| {
        let name = statuses.iter().find_map(|status| status["memberNames"][id].as_str());
        Some(about(&format!("{kind} {id}"), name, &format!(": {}", member["problem"].as_str()?)))
    });
    let mut lines: Vec<String> = problems.collect();
    let verdict = match view["faultTolerance"].as_i64()? {
        ..0 => "no quorum".to_owned(),
        0 => "the next failure stops the cluster".to_owned(),
        1 => "tolerates 1 more failure".to_owned(),
        more => format!("tolerates {more} more failures"),
    };
    let (serving, all) = (members.len() - lines.len(), members.len());
    lines.push(format!("{serving} of {all} {kind}s serving: {verdict}"));
    Some(lines)
}

/// The most cautious view among the nodes that have a quorum. A partitioned node knows little
/// about the rest, so its view is the last resort.
fn cluster_view(statuses: &[Value]) -> Option<&Value> {
    let views = statuses.iter().map(|status| &status["redundancy"]);
    let rated = views.filter_map(|view| Some((view["faultTolerance"].as_i64()?, view)));
    rated.min_by_key(|(spare, _)| (*spare < 0, spare.unsigned_abs())).map(|(_, view)| view)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nodes_without_a_copy_are_named() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../configs/gryadka-cluster.json");
        let cluster = config::Cluster::load(file.as_ref()).unwrap();
        let view =
            json!({ "kind": "acceptor", "members": { "a1": {}, "a2": {} }, "faultTolerance": 0 });
        let mut statuses =
            ["p1", "p2", "p3"].map(|node| json!({ "node": node, "redundancy": view }));
        note_copies(&Vec::from_iter(cluster.in_order()), &mut statuses);
        assert_eq!(
            lines(&statuses),
            [
                "p3: holds no copy: acceptor a3 is not in the configuration",
                "2 of 2 acceptors serving: the next failure stops the cluster",
            ]
        );
    }

    #[test]
    fn a_name_replaces_only_a_hashed_id() {
        assert_eq!(about("replica 2", Some("p2"), ": down"), "replica 2: down (p2)");
        assert_eq!(about("replica 1597125349989746729", Some("m2"), ": down"), "replica m2: down");
        assert_eq!(about("acceptor a2", None, ": down"), "acceptor a2: down");
    }

    #[test]
    fn a_partitioned_node_does_not_speak_for_the_cluster() {
        for (views, expected) in [([-1, 0, 0], 0), ([2, 1, 2], 1), ([-2, -1, -1], -1)] {
            let statuses = views.map(|spare| json!({ "redundancy": { "faultTolerance": spare } }));
            assert_eq!(cluster_view(&statuses).unwrap()["faultTolerance"], expected);
        }
    }
}
