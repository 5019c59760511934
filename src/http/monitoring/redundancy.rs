//! Which members are serving, and how many more may fail, as seen from this node.
//!
//! Raft voters already probe each other. An idle CASPaxos cluster sends nothing, so its
//! acceptors are probed on demand.
//!
//! `/health?verbose`, `/metrics` and `/debug` show the result. A store is *confirmed* once it is
//! known not to be a stale copy, and it counts towards quorums only then.

use std::collections::BTreeMap;

use caspaxos::AcceptorStatus;
use futures::future::join_all;
use health::status::{AcceptorLink, Member, Redundancy, ReplicaStatus};
use identity::ClusterId;
use kv::SILENT;
use tokio::time::timeout;

use crate::http::ClientState;
use crate::operations::AcceptorAdmin;

const UNCONFIRMED: &str = "its data is not confirmed to be current";
const AWAITS_REFILL: &str = "it counts again once it is back and has been refilled";
const UNREACHABLE: &str = "unreachable";

/// Measures how many more members may fail, within the [`SILENT`] timeout plus three round trips.
/// Returns `None` on a replica that is not a voter, because it probes no other member.
pub async fn measure(state: &ClientState) -> Option<Redundancy> {
    match state.acceptors() {
        Some(acceptors) => of_acceptors(acceptors, state.cluster_id.get()).await,
        None => of_replicas(&state.replica_status()?),
    }
}

async fn of_acceptors(admin: &AcceptorAdmin, cluster: Option<ClusterId>) -> Option<Redundancy> {
    let configuration = admin.configuration();
    let limit = SILENT + 3 * admin.context().distances.farthest();
    let probes = configuration.acceptors().map(async |id| {
        (id.to_string(), timeout(limit, admin.status(id.clone(), None)).await.ok().flatten())
    });
    let statuses = join_all(probes).await;
    let proposer = admin.describe().await?;
    let full = admin.obstacles().await?.full_acceptors;
    let members = statuses.into_iter().map(|(id, status)| {
        let link = proposer.acceptors.get(&id).cloned().unwrap_or_default();
        let problem = acceptor_problem(status, link, full.contains(&id), cluster);
        (id, problem.unwrap_or_else(serving))
    });
    let mut members = BTreeMap::from_iter(members);
    // The acceptor under repair is a member even while it is in neither list.
    if let Some(target) = configuration.repairing() {
        let member = members.entry(target.id.to_string()).or_default();
        if member.problem.is_none() {
            // A *retired* acceptor was removed because it was absent, so its store may be intact.
            *member =
                failed(if target.is_retired { AWAITS_REFILL } else { "it is being repaired" });
        }
    }
    let quorums = [&configuration.prepare, &configuration.accept]
        .map(|quorum| (quorum.acceptors.iter(), quorum.size));
    rate("acceptor", members, quorums)
}

fn of_replicas(replica: &ReplicaStatus) -> Option<Redundancy> {
    // There are two voter sets during a joint-consensus change, and each needs a majority.
    let sets = &replica.voter_sets;
    sets.iter().flatten().find(|id| replica.id == Some(**id))?;
    let member = |id: &u64| (id.to_string(), replica_problem(replica, *id).unwrap_or_else(serving));
    let quorums = sets.iter().map(|set| (set.iter(), set.len() / 2 + 1));
    rate("replica", sets.iter().flatten().map(member).collect(), quorums)
}

/// Computes the fault tolerance: the fewest spare members among `quorums`, each as (IDs, size).
fn rate(
    kind: &str,
    members: BTreeMap<String, Member>,
    quorums: impl IntoIterator<Item = (impl Iterator<Item: ToString>, usize)>,
) -> Option<Redundancy> {
    let spare = quorums.into_iter().map(|(ids, needed)| {
        let serving = ids.filter(|id| members[&id.to_string()].problem.is_none());
        serving.count() as i64 - needed as i64
    });
    Some(Redundancy { kind: kind.into(), fault_tolerance: Some(spare.min()?), members })
}

fn acceptor_problem(
    status: Option<AcceptorStatus>,
    link: AcceptorLink,
    is_full: bool,
    ours: Option<ClusterId>,
) -> Option<Member> {
    if let Some(problem) = link.problem {
        return Some(Member { is_full, ..failed(problem) });
    }
    let Some(status) = status else { return silence(link.silent_ms).or(Some(failed(UNREACHABLE))) };
    match (status.cluster, ours) {
        (None, None) => Some(failed("not bootstrapped")),
        (None, Some(_)) => Some(failed("it has lost its data")),
        (Some(held), Some(ours)) if held != ours => {
            Some(failed(format!("it belongs to cluster {held}")))
        }
        (Some(_), _) if is_full => Some(full()),
        (Some(_), _) => (!status.is_confirmed).then(|| failed(UNCONFIRMED)),
    }
}

fn replica_problem(replica: &ReplicaStatus, id: u64) -> Option<Member> {
    if replica.full_members.contains(&id) {
        return Some(full());
    }
    if replica.unfit_members.contains(&id) {
        return Some(failed(
            "it is being repaired, cannot reach a quorum, or has lost its directory",
        ));
    }
    if replica.id == Some(id) {
        return (!replica.is_confirmed).then(|| failed(UNCONFIRMED));
    }
    let contact = replica.contacts.get(&id.to_string()).cloned().unwrap_or_default();
    let has_responded = contact.round_trip_ms > 0.0;
    silence(contact.silent_ms).or_else(|| (!has_responded).then(|| failed(UNREACHABLE)))
}

fn silence(silent_ms: f64) -> Option<Member> {
    let seconds = silent_ms / 1000.0;
    let is_silent = seconds >= SILENT.as_secs_f64();
    is_silent.then(|| Member { is_silent, ..failed(format!("silent for {seconds:.1} s")) })
}

fn serving() -> Member {
    Member { serving: Some(true), ..Member::default() }
}

fn full() -> Member {
    Member { is_full: true, ..failed("its disk is full, or its memory is") }
}

fn failed(problem: impl Into<String>) -> Member {
    Member { serving: Some(false), problem: Some(problem.into()), ..Member::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_weakest_quorum_decides() {
        // 4 is silent, 5 has a full disk, and 6 has never responded.
        let up = json!({ "silentMs": 0, "roundTripMs": 1 });
        let mut replica = json!({
            "id": 1, "isConfirmed": true, "fullMembers": [5],
            "contacts": { "2": up, "3": up, "4": { "silentMs": 900, "roundTripMs": 1 }, "5": up },
        });
        for (sets, expected) in [
            (json!([[1]]), Some(0)),
            (json!([[1, 2]]), Some(0)),
            (json!([[1, 2, 3]]), Some(1)),
            (json!([[1, 2, 3, 4, 5]]), Some(0)),
            (json!([[1, 2, 3], [1, 4, 6]]), Some(-1)),
            (json!([[2, 3]]), None),
        ] {
            replica["voterSets"] = sets;
            let found = of_replicas(&health::status::read(&replica))
                .and_then(|found| found.fault_tolerance);
            assert_eq!(found, expected, "{}", replica["voterSets"]);
        }
    }
}
