//! Asks one node for its status, version and health, and builds its `Report`.

use std::time::Duration;

use client::{Operator, OperatorError};
use config::Deployment;
use health::status::{NodeStatus, read};
use health::{Cause, Health};
use serde_json::{Value, json};

use super::endpoint;
use super::links;
use super::repair;
use super::report::Report;
use crate::cluster::etcd_id;
use crate::error::login::explain;

/// Collects the report of a node in a cluster file.
pub(super) async fn status_of(node: &Deployment, timeout: Duration) -> Report {
    let client = node.client_url().map(|url| url.to_string());
    let admin = node.admin_url().map(|url| url.to_string());
    let shown = json!({
        "node": node.node,
        "client": client,
        "admin": admin,
        "peer": node.peer_url(),
        "data": node.data_dir,
    });
    let Some(url) = client else {
        return Report { node: node.node.clone(), shown, ..Report::default() };
    };
    let body = async || match &admin {
        Some(admin) => Some(Operator::new(admin).get("/debug", timeout).await),
        None => {
            endpoint::describe(&Operator::new(&url), timeout).await.ok().map(|it| Ok(json!(it)))
        }
    };
    complete(shown, &Operator::new(&url), timeout, body).await
}

/// Collects the report of a client address. Unless the user named the node, its own name is shown.
pub(super) async fn status_at(given_name: &str, url: &str, timeout: Duration) -> Report {
    let name = Some(given_name).filter(|name| !url.ends_with(&format!("//{name}")));
    let client = Operator::new(url);
    let body =
        async || Some(endpoint::describe(&client, timeout).await.map(|status| json!(status)));
    let mut shown = complete(json!({ "node": name, "client": url }), &client, timeout, body).await;
    if shown.node.is_empty() {
        shown.node = given_name.into();
    }
    shown
}

/// Builds a node's report from its client listener's responses and from `body`, which reads the
/// node's status in the format of `/debug`.
async fn complete(
    mut shown: Value,
    client: &Operator,
    timeout: Duration,
    body: impl AsyncFn() -> Option<Result<Value, OperatorError>>,
) -> Report {
    let describe = async || futures::join!(client.get("/version", timeout), body());
    let (health, earlier) = futures::join!(client.get("/health", timeout), describe());
    // The probe waits for the node to catch up, so a ready node is described again after it.
    let (version, body) = if health.is_ok() { describe().await } else { earlier };
    let (body, refused) = match body {
        Some(Ok(body)) => (body, None),
        Some(Err(error @ OperatorError::Refused { .. })) => {
            (Value::Null, Some(explain(error).to_string()))
        }
        Some(Err(OperatorError::Silent { .. })) | None => (Value::Null, None),
    };
    let status: NodeStatus = read(&body);
    let has_responded = !matches!(health, Err(OperatorError::Silent { .. }));
    let alarms = match body.is_null() && has_responded {
        true => alarm_of_probe(client, timeout).await,
        false => body["v3"]["alarms"].clone(),
    };
    // A node that rejects writes due to an alarm or lack of space is ready if it serves reads.
    let is_read_only = status.health.as_ref().map_or(body.is_null() && !alarms.is_null(), |it| {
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
    (shown["protocol"], shown["pid"]) = (version["protocol"].clone(), version["pid"].clone());
    shown["clusterId"] = match version.get("clusterId") {
        None if !version.is_null() => etcd_id(client, timeout).await.into(),
        id => id.cloned().into(),
    };
    shown["release"] = version["gryadka"].clone();
    let store_problem = health.as_ref().ok().and_then(|it| read::<Option<String>>(&it["store"]));
    let has_store_problem = store_problem.is_some();
    let reason = store_problem.or(health.as_ref().err().map(ToString::to_string));
    match health {
        Ok(_) if has_store_problem => shown["storeCounts"] = false.into(),
        Ok(health) => shown["chaos"] = health["chaos"].clone(),
        Err(_) => {}
    }
    for field in ["role", "leaderName", "term", "uptimeSeconds", "redundancy", "v3", "memberNames"]
    {
        shown[field] = body[field].clone();
    }
    shown["appliedIndex"] = body["log"]["appliedIndex"].clone();
    shown["diskBytes"] = body["disk"]["writtenBytes"].clone();
    shown["diskFreeBytes"] = body["disk"]["freeBytes"].clone();
    shown["alarms"] = alarms;
    for field in ["memoryUse", "room", "health"] {
        shown[field] = body[field].clone();
    }
    shown["isRepairing"] = body["repair"]["isUnderWay"].clone();
    shown["isDiskFull"] = body["disk"]["isFull"].clone();
    let mut troubles = Vec::from_iter(refused);
    troubles.extend(troubles_of(&status, reason.is_none()));
    shown["isDamaged"] = status.repair.scrub.damage.is_some().into();
    shown["troubles"] = json!(troubles);
    Report {
        node: shown["node"].as_str().or(version["node"].as_str()).unwrap_or_default().into(),
        ready: Some(reason.is_none()),
        reason,
        has_store_problem,
        has_chaos: !shown["chaos"].is_null(),
        protocol: read(&version["protocol"]),
        cluster_id: read(&shown["clusterId"]),
        release: read(&version["gryadka"]),
        unused_acceptor: None,
        largest_prefix: None,
        alarms: read(&shown["alarms"]),
        troubles,
        status,
        shown,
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
        "if it stays behind after a delete, see docs/run/disasters.md#a-member-no-longer-fits"
            .into()
    }));
    troubles.extend(repair::trouble(&status.repair));
    troubles.extend(status.address_problems.iter().cloned().chain(links::troubles(status)));
    troubles
}

/// Reads the alarm from etcd's health probe, which names it even to an unauthorized caller.
async fn alarm_of_probe(client: &Operator, timeout: Duration) -> Value {
    match client.get("/health?serializable=true", timeout).await {
        Err(OperatorError::Refused { message, .. }) => {
            message.strip_prefix("ALARM ").map_or(Value::Null, |name| json!({ name: true }))
        }
        _ => Value::Null,
    }
}
