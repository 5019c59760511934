//! Adds to each CASPaxos node's report whether its acceptor serves.

use std::collections::BTreeMap;
use std::time::Duration;

use client::Operator;
use config::Deployment;
use futures::future::join_all;
use health::status::read;
use serde_json::Value;

use super::report::Report;

/// An element of `GET /acceptors`.
#[derive(Default, serde::Deserialize)]
struct Acceptor {
    id: String,
    status: Option<AcceptorState>,
}

/// Whether an acceptor belongs to the cluster, and whether its store is known not to be stale.
#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcceptorState {
    is_member: Option<bool>,
    is_confirmed: Option<bool>,
}

/// Marks a node as not ready if its acceptor does not serve, even if its proposer does. All
/// proposers are queried, because one of them may be partitioned from an acceptor.
pub(super) async fn note_acceptors(
    nodes: &[&Deployment],
    statuses: &mut [Report],
    timeout: Duration,
) {
    let asked = nodes.iter().zip(&*statuses);
    let asked = asked.filter(|(_, body)| body.is_caspaxos() && body.ready == Some(true));
    let body = join_all(asked.filter_map(|(node, _)| node.admin_url()).map(async |admin| {
        Operator::new(&admin.to_string()).get("/acceptors", timeout).await.unwrap_or_default()
    }));
    let body = body.await;
    let mut standings: BTreeMap<String, Option<AcceptorState>> = BTreeMap::new();
    for Acceptor { id, status } in body.iter().filter_map(Value::as_array).flatten().map(read) {
        let known = standings.entry(id).or_default();
        *known = known.take().or(status);
    }
    for (id, standing) in standings {
        let has_it = |node: &&Deployment| {
            node.actors.acceptor.as_ref().is_some_and(|own| own.id.to_string() == id)
        };
        let Some(index) = nodes.iter().position(has_it) else { continue };
        let trouble = match standing {
            None => "does not answer",
            Some(AcceptorState { is_member: Some(false), .. }) => {
                "is rejected: it has lost its data or belongs to another cluster"
            }
            Some(AcceptorState { is_confirmed: Some(false), .. }) => {
                "does not serve yet: the others have not confirmed it"
            }
            _ => "",
        };
        let shown = &mut statuses[index];
        // The proposers' reason is more precise, so it replaces a node's own store problem.
        if !trouble.is_empty() && (shown.ready != Some(false) || shown.has_store_problem) {
            shown.reason = format!("acceptor {id} {trouble}").into();
        }
        shown.ready = (trouble.is_empty() && shown.ready != Some(false)).into();
    }
}
