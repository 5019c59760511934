//! Which members are serving, and how many more may fail, as seen from this node.
//!
//! Raft voters already probe each other. An idle CASPaxos cluster sends nothing, so its
//! acceptors are probed when somebody asks.

use std::collections::BTreeMap;

use futures::future::join_all;
use requests::context::context;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::timeout;

use crate::caspaxos::AcceptorStatus;
use crate::http::{ClientState, Configurations};
use crate::identity::ClusterId;
use crate::kv::SILENT;
use crate::operations::AcceptorAdmin;

const UNCONFIRMED: &str = "its data is not confirmed to be current";
const UNREACHABLE: &str = "unreachable";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Redundancy {
    /// `acceptor` or `replica`.
    pub kind: &'static str,
    pub members: BTreeMap<String, Member>,
    /// Negative if that many members are missing for a quorum.
    pub fault_tolerance: i64,
}

#[derive(Serialize)]
pub(super) struct Member {
    serving: bool,
    pub problem: Option<String>,
}

impl Member {
    fn new(problem: Option<String>) -> Member {
        Member { serving: problem.is_none(), problem }
    }
}

impl Redundancy {
    /// Takes at most [`SILENT`] and three round trips. `None` on a replica that is not a voter, which
    /// probes nobody.
    pub async fn measure(state: &ClientState) -> Option<Redundancy> {
        match &state.configuration {
            Configurations::Acceptors { acceptors, .. } => {
                Self::of_acceptors(acceptors, state.cluster_id.get()).await
            }
            Configurations::Fixed(_) => Self::of_replicas(&state.service.state()?),
        }
    }

    async fn of_acceptors(admin: &AcceptorAdmin, cluster: Option<ClusterId>) -> Option<Redundancy> {
        let configuration = admin.configuration();
        let limit = SILENT + 3 * context().distances.farthest();
        let probes = configuration.acceptors().map(async |id| {
            (id.to_string(), timeout(limit, admin.status(id.clone(), None)).await.ok().flatten())
        });
        let statuses = join_all(probes).await;
        let proposer = admin.describe().await?;
        let members = statuses.into_iter().map(|(id, status)| {
            let problem = acceptor_problem(status, &proposer["acceptors"][&id], cluster);
            let is_repaired = configuration.patient().is_some_and(|it| it.id.to_string() == id);
            (id, Member::new(problem.or(is_repaired.then(|| "it is being repaired".into()))))
        });
        let quorums = [&configuration.prepare, &configuration.accept]
            .map(|quorum| (&quorum.acceptors[..], quorum.size));
        Self::new("acceptor", members.collect(), quorums)
    }

    fn of_replicas(replica: &Value) -> Option<Redundancy> {
        let sets = Vec::<Vec<u64>>::deserialize(&replica["voterSets"]).ok()?;
        sets.iter().flatten().find(|id| replica["id"] == **id)?;
        let members = sets
            .iter()
            .flatten()
            .map(|id| (id.to_string(), Member::new(replica_problem(replica, *id))));
        Self::new(
            "replica",
            members.collect(),
            sets.iter().map(|set| (&set[..], set.len() / 2 + 1)),
        )
    }

    /// Each quorum is a list of members and how many of them it needs. All must be met.
    fn new<'a, Id: ToString + 'a>(
        kind: &'static str,
        members: BTreeMap<String, Member>,
        quorums: impl IntoIterator<Item = (&'a [Id], usize)>,
    ) -> Option<Redundancy> {
        let spare = quorums.into_iter().map(|(ids, needed)| {
            let serving = ids.iter().filter(|id| members[&id.to_string()].serving);
            serving.count() as i64 - needed as i64
        });
        Some(Redundancy { kind, fault_tolerance: spare.min()?, members })
    }
}

fn acceptor_problem(
    status: Option<AcceptorStatus>,
    link: &Value,
    ours: Option<ClusterId>,
) -> Option<String> {
    if let Some(problem) = link["problem"].as_str() {
        return Some(problem.into());
    }
    let Some(status) = status else { return silence(link).or(Some(UNREACHABLE.into())) };
    match (status.cluster, ours) {
        (None, None) => Some("not bootstrapped".into()),
        (None, Some(_)) => Some("it has lost its data".into()),
        (Some(held), Some(ours)) if held != ours => Some(format!("it belongs to cluster {held}")),
        (Some(_), _) => (!status.is_confirmed).then(|| UNCONFIRMED.into()),
    }
}

fn replica_problem(replica: &Value, id: u64) -> Option<String> {
    let is_among = |list: &str| replica[list].as_array().is_some_and(|it| it.contains(&id.into()));
    if is_among("fullMembers") {
        return Some("its disk is full".into());
    }
    if is_among("unfitMembers") {
        return Some("it is being repaired, or cannot reach a quorum".into());
    }
    if replica["id"] == id {
        return (replica["isConfirmed"] != true).then(|| UNCONFIRMED.into());
    }
    let contact = &replica["contacts"][id.to_string()];
    let has_responded = contact["roundTripMs"].as_f64() > Some(0.0);
    silence(contact).or_else(|| (!has_responded).then(|| UNREACHABLE.into()))
}

fn silence(contact: &Value) -> Option<String> {
    let seconds = contact["silentMs"].as_f64()? / 1000.0;
    (seconds >= SILENT.as_secs_f64()).then(|| format!("silent for {seconds:.1} s"))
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
            let found = Redundancy::of_replicas(&replica).map(|found| found.fault_tolerance);
            assert_eq!(found, expected, "{}", replica["voterSets"]);
        }
    }
}
