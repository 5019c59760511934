//! Asks one node for its status, version and health, and builds its `Report` for `gryadkactl
//! status`. The node may be gryadka or etcd, and any of the requests may fail, so the report has
//! whatever could be learned.
//!
//! *The probe* is `/health`, which passes if clients can read and write through the node. `/readyz`
//! does not require writes. An error is `Silent` if no usable response came, and `Refused` if the
//! node rejected the request.

use std::time::Duration;

use client::{Operator, OperatorError};
use config::Deployment;
use health::status::{Alarms, NodeStatus, read};
use health::{Cause, Health};
use serde_json::{Value, json};

use super::links;
use super::repair;
use super::report::{Deployed, Report};
use crate::cluster::{etcd_id, read_status};
use crate::error::login::explain;

/// Collects the report of a node in a cluster file.
pub(super) async fn status_of(node: &Deployment, timeout: Duration) -> Report {
    let client = node.client_url().map(|url| url.to_string());
    let admin = node.admin_url().map(|url| url.to_string());
    let (peer, data) = (node.peer_url().map(String::from), node.data_dir.clone());
    let deployed = Some(Deployed { admin: admin.clone(), peer, data });
    let known =
        Report { node: node.node.clone(), client: client.clone(), deployed, ..Report::default() };
    let Some(client) = client.as_deref().map(Operator::new) else { return known };
    let status = async || match &admin {
        Some(admin) => Some(Operator::new(admin).get("/debug", timeout).await.map(|it| read(&it))),
        None => read_status(&client, timeout).await.ok().map(Ok),
    };
    complete(known, &client, timeout, status).await
}

/// Collects the report of a client address. If `given_name` is only that address, the node's own
/// name is shown instead.
pub(super) async fn status_at(given_name: &str, url: &str, timeout: Duration) -> Report {
    let name = if url.ends_with(&format!("//{given_name}")) { "" } else { given_name };
    let known = Report { node: name.into(), client: Some(url.into()), ..Report::default() };
    let client = Operator::new(url);
    let status = async || Some(read_status(&client, timeout).await);
    let mut report = complete(known, &client, timeout, status).await;
    if report.node.is_empty() {
        report.node = given_name.into();
    }
    report
}

/// Completes what is `known` of a node with its client listener's responses and with its `status`.
async fn complete(
    known: Report,
    client: &Operator,
    timeout: Duration,
    status: impl AsyncFn() -> Option<Result<NodeStatus, OperatorError>>,
) -> Report {
    let describe = async || futures::join!(client.get("/version", timeout), status());
    let (health, earlier) = futures::join!(client.get("/health", timeout), describe());
    // The probe waits for the node to catch up, so a ready node is described again after it.
    let (version, status) = if health.is_ok() { describe().await } else { earlier };
    let (status, refused) = match status {
        Some(Ok(status)) => (Some(status), None),
        Some(Err(error @ OperatorError::Refused { .. })) => {
            (None, Some(explain(error).to_string()))
        }
        Some(Err(OperatorError::Silent { .. })) | None => (None, None),
    };
    let (has_status, status) = (status.is_some(), status.unwrap_or_default());
    let has_responded = !matches!(health, Err(OperatorError::Silent { .. }));
    let alarms = match !has_status && has_responded {
        true => alarm_of_probe(client, timeout).await,
        false => status.v3.as_ref().map(|v3| v3.alarms.clone()),
    };
    // A node that rejects writes due to an alarm or lack of space is ready if it serves reads.
    let is_read_only = status.health.as_ref().map_or(!has_status && alarms.is_some(), |it| {
        it.serves_reads && (it.lack_of_space().is_some() || it.has(Cause::CorruptAlarm))
    });
    let health = match health {
        Err(error @ OperatorError::Refused { .. }) if is_read_only => {
            let ready = client.download("/readyz", timeout, |_| Ok(())).await;
            ready.map(|_| Value::Null).map_err(|_| error)
        }
        health => health,
    };
    // Without its cluster ID a node cannot be called ready.
    let health = health.and_then(|health| version.clone().map(|_| health));
    let health = match &version {
        Err(OperatorError::Refused { url, status: 404, .. }) => {
            Err(OperatorError::Silent { url: url.clone(), why: "not a client listener".into() })
        }
        Ok(_) | Err(_) => health,
    };
    let version = version.unwrap_or_default();
    let cluster_id = match version.get("clusterId") {
        None if !version.is_null() => etcd_id(client, timeout).await,
        _ => read(&version["clusterId"]),
    };
    // The probe can pass and still report that the node's own store does not count towards quorums.
    let store_problem = health.as_ref().ok().and_then(|it| read::<Option<String>>(&it["store"]));
    let has_store_problem = store_problem.is_some();
    let reason = store_problem.or(health.as_ref().err().map(ToString::to_string));
    let mut troubles = Vec::from_iter(refused);
    troubles.extend(troubles_of(&status, reason.is_none()));
    Report {
        node: if known.node.is_empty() { read(&version["node"]) } else { known.node },
        pid: version["pid"].as_u64(),
        ready: Some(reason.is_none()),
        reason,
        has_store_problem,
        chaos: health.ok().filter(|_| !has_store_problem).map_or_default(|it| it["chaos"].clone()),
        protocol: read(&version["protocol"]),
        cluster_id,
        release: read(&version["gryadka"]),
        alarms: alarms.unwrap_or_default(),
        troubles,
        has_status,
        status,
        ..known
    }
}

/// Describes the problems in a node's status, a line for each.
fn troubles_of(status: &NodeStatus, is_ready: bool) -> Vec<String> {
    let mut troubles = Vec::new();
    // Show only these causes here. The others get more detailed lines elsewhere.
    let is_shown = |cause| match cause {
        Cause::DiskLow => !status.is_disk_full(),
        Cause::Quota | Cause::OthersFull => true,
        _ => Cause::WARNINGS.contains(&cause),
    };
    let findings = status.health.iter().flat_map(Health::findings);
    troubles.extend(findings.filter(|it| is_shown(it.cause)).map(|it| it.message.clone()));
    troubles.extend(status.is_disk_full().then(|| "its disk is full".to_owned()));
    let keeps_history = status.v3.as_ref().is_some_and(|v3| !v3.fits_history);
    troubles.extend(status.memory_use.as_ref().and_then(|memory| memory.warning(keeps_history)));
    let rejected: u64 = status.memory.shares.values().map(|share| share.rejected).sum();
    if rejected > 0 {
        troubles.push(format!("since its start, it has lacked the memory for {rejected} requests"));
    }
    let is_stuck = status.is_memory_full() && status.v3.is_some() && !is_ready;
    troubles.extend(is_stuck.then(|| {
        "if it stays behind after a delete, see docs/etcd/disasters.md#a-member-no-longer-fits"
            .into()
    }));
    troubles.extend(repair::trouble(&status.repair));
    troubles.extend(status.address_problems.iter().cloned().chain(links::troubles(status)));
    troubles
}

/// Reads the alarm from etcd's health probe, which names it even to an unauthorized caller.
async fn alarm_of_probe(client: &Operator, timeout: Duration) -> Option<Alarms> {
    match client.get("/health?serializable=true", timeout).await {
        Err(OperatorError::Refused { message, .. }) => {
            message.strip_prefix("ALARM ").map(|name| read(&json!({ name: true })))
        }
        _ => None,
    }
}
