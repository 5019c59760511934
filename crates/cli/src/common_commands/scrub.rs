//! `gryadkactl scrub`: every node verifies its stored data, and Raft members compare their states.
//!
//! It runs in two phases, and polls each node for their results. The nodes first verify their
//! stores. If all are intact, the Raft leader starts a comparison at one log index (`comparesAt`).
//! A result of `Ok(None)` is a CASPaxos node without a store of its own.

use std::time::{Duration, Instant};

use client::{Operator, OperatorError};
use futures::future::join_all;
use health::status::{Repair, read};

use crate::cluster::{ClusterHandle, Node, read_status};
use crate::common_commands::status::repair::trouble;
use crate::common_commands::status::{Report, summary};
use crate::error::ControlError;
use crate::output::say;

const PATH: &str = "/v2/admin/scrub";
const ACCEPTORS_SERVE: &str = "it has no store of its own to verify, and all acceptors serve";
/// How long a node may take for one request. The scrub itself may take longer.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);
/// How long the members may take to compare states, on top of twice the scrub's duration.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(30);

/// Makes every node verify its store, and prints the results. Fails unless all are intact.
pub async fn scrub(cluster: &ClusterHandle) -> Result<(), ControlError> {
    let (cluster, skipped) = &cluster.with_all_members().await;
    let nodes = cluster.nodes();
    // Send an empty body, because a node closes the connection after a body that it does not read.
    // Behind a load balancer, the next connection would lead to another node.
    let started = cluster.ask_all(async |node| node.post_text(PATH, "", CALL_TIMEOUT).await).await;
    let scrubs = nodes.iter().zip(started).map(async |(node, started)| match started {
        Ok(_) => wait(node, None, Duration::ZERO).await.map(Some),
        // A node without a store starts no scrub, but has the route.
        Err(OperatorError::Refused { status: 404, .. })
            if node.get(PATH, CALL_TIMEOUT).await.is_ok() =>
        {
            check_acceptors(node).await.map(|()| None)
        }
        Err(error) => Err(error.to_string()),
    });
    let began = Instant::now();
    let mut results = join_all(scrubs).await;
    // Compare only intact stores: reading corrupt values would stop a member.
    if results.iter().all(Result::is_ok) {
        let started =
            nodes.iter().map(|node| node.post_text("/v2/admin/compare", "", CALL_TIMEOUT));
        let started = join_all(started).await;
        let index = started.iter().filter_map(|it| it.as_ref().ok()?["comparesAt"].as_u64()).max();
        let timeout = 2 * began.elapsed() + COMPARE_TIMEOUT;
        let scrubbed = nodes.iter().zip(started).zip(results);
        let compared = scrubbed.map(async |((node, started), result)| {
            if result == Ok(None) {
                return result;
            }
            started.map_err(|error| error.to_string())?;
            wait(node, index, timeout).await.map(Some)
        });
        results = join_all(compared).await;
    }
    let mut failed = Vec::new();
    let skipped = skipped.0.iter().map(|(name, why)| (name.as_str(), Err(why.clone())));
    for (name, result) in nodes.iter().map(Node::name).zip(results).chain(skipped) {
        failed.extend(result.is_err().then_some(name));
        let (Ok(line) | Err(line)) = result.map(|line| line.unwrap_or(ACCEPTORS_SERVE.into()));
        say(&format!("{name}: {line}"));
    }
    match failed[..] {
        [] => Ok(()),
        _ => Err(ControlError::NotNow(format!("not verified: {}", failed.join(", ")))),
    }
}

/// Checks that a node's acceptors serve. That is the only check for a node without a store (Redis).
async fn check_acceptors(node: &Operator) -> Result<(), String> {
    let status = read_status(node, CALL_TIMEOUT).await.map_err(|error| error.to_string())?;
    match summary::problems(&[Report { status, ..Report::default() }]).first() {
        Some((member, _, problem)) => Err(format!("{member} {problem}")),
        None => Ok(()),
    }
}

/// Polls a node until its scrub, and any comparison at log `index`, has ended. Describes the
/// result.
async fn wait(node: &Operator, index: Option<u64>, timeout: Duration) -> Result<String, String> {
    let began = Instant::now();
    loop {
        let body = node.get(PATH, CALL_TIMEOUT).await.map_err(|error| error.to_string())?;
        let mut state: Repair = read(&body);
        if !state.scrub.is_running {
            let is_compared = state.compared_index >= index;
            if index.is_none() || !is_compared {
                // Ignore the result of an earlier comparison.
                state.agrees = None;
            }
            if let Some(trouble) = trouble(&state) {
                return Err(trouble);
            } else if state.scrub.finished == 0 {
                return Err("it has restarted; see its log".into());
            } else if is_compared {
                let megabytes = state.scrub.bytes.div_ceil(1_000_000);
                let compared = if index.is_some() { ", and a majority has its state" } else { "" };
                return Ok(format!("{megabytes} MB are intact{compared}"));
            } else if began.elapsed() > timeout {
                return Err("its bytes are intact, but the comparison has no result".into());
            }
        }
        tokio::time::sleep(POLL).await;
    }
}
