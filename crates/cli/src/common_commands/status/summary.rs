//! Builds the cluster-wide lines below the `status` table: quorum, failed members, space, v3 data.
//!
//! The input is one `Report` per queried *node*. Each node also reports its *view* (`Redundancy`):
//! which *members*, Raft replicas or CASPaxos acceptors, serve. Views can differ, so `cluster_view`
//! picks one. Start at `lines`.

use config::Deployment;
use health::slow_parts;
use health::status::Redundancy;
use serde_json::json;

use super::report::Report;
use crate::keyspace::v3::when::Time;

/// The text that follows a member's name when a node reports that member as unresponsive.
pub const SILENCE: &str = " has not answered it for ";

const CORRUPT: &str = "alarm CORRUPT: members hold different data, so v3 writes are rejected; \
    replace those in `etcdctl alarm list`, and disarm it";
const NOSPACE: &str = "alarm NOSPACE: v3 puts are rejected; compact, defragment, and run \
    `etcdctl alarm disarm`; a compaction ends undo for the history that it discards";

/// Marks the nodes whose acceptor is not in the configuration, as after `shrink` or `recover`.
pub fn note_copies(nodes: &[&Deployment], statuses: &mut [Report]) {
    let Some(view) = cluster_view(statuses).filter(|view| view.kind == "acceptor") else {
        return;
    };
    let members = view.members.clone();
    for (node, status) in nodes.iter().zip(statuses) {
        let own = node.actors.acceptor.as_ref().map(|acceptor| acceptor.id.to_string());
        status.unused_acceptor = own.filter(|id| !members.contains_key(id));
    }
}

/// The lines below the table.
pub fn lines(statuses: &[Report]) -> Vec<String> {
    let unused = statuses.iter().filter_map(|status| {
        let Report { node, unused_acceptor: Some(id), .. } = status else { return None };
        Some(format!("{node}: holds no copy: acceptor {id} is not in the configuration"))
    });
    let largest = statuses.iter().flat_map(|it| &it.largest_prefix);
    let largest = largest.map(|prefix| format!("largest v3 prefix: {prefix}; see `gryadkactl du`"));
    let slow = slow_parts(statuses.iter().map(|it| (it.node.as_str(), &it.status.timings)));
    // The quorum and v3 lines come last, because scripts read the last lines.
    let first = space(statuses).into_iter().chain(largest).chain(history(statuses));
    let first = first.chain(alarms(statuses)).chain(slow).chain(unused);
    first.chain(redundancy(statuses).unwrap_or_default()).chain(v3(statuses)).collect()
}

/// Whether the node is unresponsive: it has not even reported its protocol.
fn is_dead(status: &Report) -> bool {
    status.ready == Some(false) && status.protocol.is_none()
}

/// Whether [`lines`] still seems to count an unresponsive node as serving, as just after a crash.
pub fn counts_dead_node(statuses: &[Report]) -> bool {
    let Some(Redundancy { members, .. }) = cluster_view(statuses) else { return false };
    let live = statuses.iter().filter(|status| !is_dead(status)).count();
    let missed = problems(statuses).len();
    // Nodes cannot always be matched to members, so compare counts: the view has fewer failed
    // members than there are dead nodes, and more serving members than live nodes. Either alone
    // proves nothing: a dead node might not be a member, and a member might not have been queried.
    missed < statuses.len() - live && live < members.len() - missed
}

/// Merges the lines about a crash. If exactly one node is unresponsive and one member does not
/// serve, they are nearly always the same. So the node's line names the member, and the member's
/// own lines are removed.
pub fn join_lines_of_dead_node(statuses: &[Report], lines: &mut Vec<String>) {
    let dead = Vec::from_iter(statuses.iter().filter(|status| is_dead(status)));
    let ([dead], [(member, name, problem)]) = (&dead[..], &problems(statuses)[..]) else { return };
    let node = dead.node.as_str();
    let own = format!("{node}: {}", dead.reason.as_deref().unwrap_or_default());
    let of_member = about(member, *name, &format!(": {problem}"));
    if !lines.contains(&own) || !lines.contains(&of_member) {
        return;
    }
    let silence = about(member, *name, SILENCE);
    let silence = silence.split_inclusive(SILENCE).next().unwrap_or_default();
    let repeats = |line: &str| line.split_once(": ").is_some_and(|it| it.1.starts_with(silence));
    lines.retain(|line| *line != of_member && !repeats(line));
    if *name != Some(node) {
        lines.iter_mut().filter(|line| **line == own).for_each(|it| it.extend(["; ", &of_member]));
    }
}

/// The members that do not serve, such as `replica 2`, each with its name and the reason.
pub fn problems(statuses: &[Report]) -> Vec<(String, Option<&str>, &str)> {
    let Some(view) = cluster_view(statuses) else { return Vec::new() };
    let problems = view.members.iter().filter_map(|(id, member)| {
        let name = statuses.iter().find_map(|it| it.status.member_name(id));
        Some((format!("{} {id}", view.kind), name, member.problem.as_deref()?))
    });
    problems.collect()
}

/// Formats a line about a member such as `replica 2`. The name replaces an etcd-style ID, which is
/// a hash. Otherwise the name comes last, because scripts read the start of the line.
pub fn about(member: &str, name: Option<&str>, rest: &str) -> String {
    match (member.split_once(' '), name) {
        (Some((kind, id)), Some(name)) if id.parse::<u32>().is_err() => {
            format!("{kind} {name}{rest}")
        }
        (_, Some(name)) => format!("{member}{rest} ({name})"),
        (_, None) => format!("{member}{rest}"),
    }
}

/// Describes an active alarm or a lack of space. With `has_waited` (`--wait`), only CORRUPT is
/// reported, because a script that waits for the nodes may be about to free space.
pub fn why_writes_fail(statuses: &[Report], has_waited: bool) -> Option<String> {
    let full = statuses.iter().find(|it| it.status.is_disk_full());
    let full = full.map(|it| format!("the disk of {} is full", it.node));
    let no_memory = statuses.iter().find(|it| it.status.is_memory_full());
    let full = full.or(no_memory.map(|it| format!("the memory of {} is full", it.node)));
    let fault = statuses.iter().find_map(|it| {
        Some(format!("{}: {}", it.node, it.status.health.as_ref()?.lack_of_space()?.message))
    });
    // When used as a health check of one node, the command must pass while that node serves. So its
    // full disk or memory counts only if its own health report has a lack of space as a fault, or
    // if there is no such report.
    let serves = matches!(statuses, [only] if only.status.health.is_some() && fault.is_none());
    match has_waited {
        true => corruption(statuses),
        false => alarms(statuses).chain(full.filter(|_| !serves)).chain(fault).next(),
    }
}

fn alarms(statuses: &[Report]) -> impl Iterator<Item = String> {
    let no_space = statuses.iter().any(|it| it.alarms.nospace).then(|| NOSPACE.into());
    corruption(statuses).into_iter().chain(no_space)
}

fn corruption(statuses: &[Report]) -> Option<String> {
    statuses.iter().any(|it| it.alarms.corrupt).then(|| CORRUPT.into())
}

/// The node with the least free disk space, and the one closest to its quota.
fn space(statuses: &[Report]) -> Option<String> {
    let size = |bytes: u64| indicatif::DecimalBytes(bytes);
    let disks =
        statuses.iter().filter_map(|it| Some((it.status.disk.as_ref()?.free_bytes?, &it.node)));
    let disk = disks.min().map(|(free, node)| format!("{} free on the disk of {node}", size(free)));
    let quotas = statuses.iter().flat_map(|it| &it.status.v3).filter(|it| it.has_quota);
    let quotas = quotas.filter_map(|it| it.size_bytes.zip(it.quota_bytes));
    let quota = quotas.min_by_key(|(used, quota)| quota.saturating_sub(*used));
    let quota =
        quota.map(|(used, quota)| format!("{} of the quota of {} used", size(used), size(quota)));
    let parts = Vec::from_iter(disk.into_iter().chain(quota));
    (!parts.is_empty()).then(|| format!("space: {}", parts.join(", ")))
}

/// A line that says how far back a revert can reach, if any history is being discarded.
fn history(statuses: &[Report]) -> Option<String> {
    let replicas = statuses.iter().flat_map(|it| &it.status.v3);
    let v3 = replicas.max_by_key(|v3| (v3.compacted_revision, v3.fits_history))?;
    let oldest = v3.compacted_revision.filter(|revision| *revision > 0 || v3.fits_history)?;
    let mut line = format!("history: undo reaches back to revision {}", oldest.max(1));
    line.extend(v3.history_start_ms.map(|ms| format!(", or to {}", Time(ms).rounded_up())));
    line.extend(v3.fits_history.then_some("; as much as fits is kept"));
    Some(line)
}

/// Whether [`lines`] names a member that does not serve.
pub fn has_problems(statuses: &[Report]) -> bool {
    !problems(statuses).is_empty()
}

/// A line on the v3 keyspace of the most current replica, and the watchers of all replicas.
fn v3(statuses: &[Report]) -> Option<String> {
    let replicas = statuses.iter().filter_map(|it| Some((it, it.status.v3.as_ref()?)));
    let watchers: u64 = replicas.clone().filter_map(|(_, v3)| v3.watchers).sum();
    let (report, v3) =
        replicas.max_by_key(|(it, _)| (it.status.replica.log.applied_index, it.has_quorum()))?;
    let label = if report.has_quorum() { "v3" } else { "v3, as last known without a quorum" };
    let [revision, compacted, keys, leases] =
        [json!(v3.revision), json!(v3.compacted_revision), json!(v3.keys), json!(v3.leases)];
    Some(format!(
        "{label}: revision {revision}, compacted {compacted}, keys {keys}, leases {leases}, watchers {watchers}"
    ))
}

fn redundancy(statuses: &[Report]) -> Option<Vec<String>> {
    let view = cluster_view(statuses)?;
    let Redundancy { kind, members, .. } = view;
    let line =
        |(member, name, problem): (String, _, _)| about(&member, name, &format!(": {problem}"));
    let mut lines = Vec::from_iter(problems(statuses).into_iter().map(line));
    let spare = view.fault_tolerance?;
    // Subtract members that respond but report no quorum themselves, as when their disks stall.
    let counted = members.iter().filter(|(_, member)| spare >= 0 && member.problem.is_none());
    let idle = counted.filter(|(id, _)| reports_no_quorum(statuses, id)).count();
    // A negative tolerance means that too few members take writes. Full members still serve reads,
    // so if only they are missing, the cluster has a quorum (`lacks_quorum` is false).
    let verdict = match spare - idle as i64 {
        ..0 if view.lacks_quorum() || idle > 0 => "no quorum".to_owned(),
        ..0 => "too many are full, so new data is rejected".to_owned(),
        0 => "the next failure stops the cluster".to_owned(),
        1 => "tolerates 1 more failure".to_owned(),
        more => format!("tolerates {more} more failures"),
    };
    let (serving, all) = (members.len() - lines.len() - idle, members.len());
    lines.push(format!("{serving} of {all} {kind}s serving: {verdict}"));
    Some(lines)
}

fn reports_no_quorum(statuses: &[Report], id: &str) -> bool {
    let own = statuses.iter().find(|it| it.status.member_name(id) == Some(&it.node));
    own.is_some_and(|it| !it.has_quorum())
}

/// Returns the members' health as seen by the most pessimistic node that has a quorum. A
/// partitioned node knows little about the rest, so its report is the last resort.
fn cluster_view(statuses: &[Report]) -> Option<&Redundancy> {
    let views = statuses.iter().flat_map(|it| &it.status.redundancy);
    let rated = views.filter_map(|view| Some((view.fault_tolerance?, view)));
    // Among views with a quorum, the lowest fault tolerance wins; among the others, the highest.
    let rank = |&(spare, view): &(i64, &Redundancy)| match view.lacks_quorum() {
        false => (false, spare),
        true => (true, spare.saturating_neg()),
    };
    rated.min_by_key(rank).map(|(_, view)| view)
}

#[cfg(test)]
mod tests {
    use health::status::read;
    use serde_json::Value;

    use super::*;

    #[test]
    fn nodes_without_a_copy_are_named() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../configs/gryadka-cluster.json");
        let cluster = config::Cluster::load(file.as_ref()).unwrap();
        let view =
            json!({ "kind": "acceptor", "members": { "a1": {}, "a2": {} }, "faultTolerance": 0 });
        let mut statuses =
            ["p1", "p2", "p3"].map(|node| read(&json!({ "node": node, "redundancy": view })));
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
    fn one_dead_node_gets_one_line() {
        let view = json!({
            "kind": "replica", "faultTolerance": 0,
            "members": { "1": {}, "3": { "problem": "silent" } },
        });
        for (node, expected) in
            [("r3", "r3: refused"), ("h:1", "h:1: refused; replica 3: silent (r3)")]
        {
            let statuses = [
                json!({ "protocol": "raft", "redundancy": view, "memberNames": { "3": "r3" } }),
                json!({ "node": node, "ready": false, "reason": "refused" }),
            ];
            let statuses: [Report; 2] = statuses.each_ref().map(read);
            let other = "r1: replica 30 has not answered it for 2.1 s";
            let own = format!("{node}: refused");
            let all = [
                "r1: replica 3 has not answered it for 2.1 s (r3)",
                other,
                &own,
                "replica 3: silent (r3)",
            ];
            let mut lines = all.map(str::to_owned).to_vec();
            join_lines_of_dead_node(&statuses[..1], &mut lines);
            assert_eq!(lines, all);
            join_lines_of_dead_node(&statuses, &mut lines);
            assert_eq!(lines, [other, expected]);
        }
    }

    #[test]
    fn a_view_that_counts_a_dead_node_is_stale() {
        let dead = json!({ "ready": false });
        let live = |third: Value| {
            let members = json!({ "1": {}, "2": {}, "3": third });
            let view = json!({ "kind": "replica", "faultTolerance": 0, "members": members });
            json!({ "protocol": "raft", "redundancy": view })
        };
        let (unaware, aware) = (live(json!({})), live(json!({ "problem": "silent" })));
        assert!(counts_dead_node(&[&unaware, &unaware, &dead].map(read)));
        assert!(!counts_dead_node(&[&aware, &aware, &dead].map(read)));
        // One member was not asked.
        assert!(!counts_dead_node(&[&aware, &dead].map(read)));
        // The dead node is not a member.
        assert!(!counts_dead_node(&[&unaware, &unaware, &unaware, &dead].map(read)));
        assert!(!counts_dead_node(&[read(&unaware)]));
    }

    #[test]
    fn full_members_still_form_a_quorum() {
        let full = json!({ "problem": "full", "isFull": true });
        let dead = json!({ "problem": "silent" });
        for (second, verdict) in [(&full, "new data is rejected"), (&dead, "no quorum")] {
            let members = json!({ "1": full, "2": second, "3": dead });
            let view = json!({ "kind": "replica", "faultTolerance": -2, "members": members });
            assert!(lines(&[read(&json!({ "redundancy": view }))])[3].ends_with(verdict));
        }
    }

    #[test]
    fn a_node_that_knows_of_a_full_majority_speaks_for_the_cluster() {
        let full = json!({ "problem": "full", "isFull": true });
        let unaware = json!({ "faultTolerance": 0, "members": { "1": {}, "2": full, "3": {} } });
        let aware = json!({ "faultTolerance": -1, "members": { "1": {}, "2": full, "3": full } });
        let statuses = [unaware, aware].map(|view| read(&json!({ "redundancy": view })));
        assert_eq!(cluster_view(&statuses).unwrap().fault_tolerance, Some(-1));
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
            assert_eq!(
                cluster_view(&statuses.each_ref().map(read)).unwrap().fault_tolerance,
                Some(expected)
            );
        }
    }
}
