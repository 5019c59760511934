//! `gryadkactl status`: collects a `Report` from each node and prints them. Start at `show`.

pub(crate) mod clients;
pub(crate) mod debug;
pub(crate) mod endpoint;
mod links;
pub(crate) mod repair;
mod report;
pub(crate) mod summary;
mod survey;
mod table;
pub(crate) mod top;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Endpoint, Operator, OperatorError};
use config::{Cluster, Deployment};
use futures::future::join_all;
use health::status::{NodeStatus, read};
use health::{Cause, Health};
use serde_json::{Value, json};

pub(crate) use self::report::Report;
use crate::cluster::etcd_id;
use crate::error::ControlError;
use crate::error::login::explain;
use crate::output::format::Format;
use crate::output::{is_output_closed, redraw, say};

const POLL: Duration = Duration::from_millis(200);
/// How many more times `--wait` polls when all nodes are ready but some still report problems.
const SETTLING_POLLS: u32 = 10;
/// How long the members may take to notice that one of them has crashed.
const DETECTION_TIME: Duration = Duration::from_millis(2500);

/// How to show the status.
#[derive(Clone, Copy)]
pub struct StatusOptions {
    /// How long to wait until all nodes are ready.
    pub within: Duration,
    /// The interval at which to repeat.
    pub watch: Option<Duration>,
    /// The output format.
    pub format: Format,
    /// Whether lines about the whole cluster follow the table.
    pub has_summary: bool,
    /// Whether to find the other members and the largest prefix, unlike a health check.
    pub discovers: bool,
    /// How long a node may take to respond.
    pub timeout: Duration,
}

/// Prints the status of each node in a cluster file. Fails if a node is not ready or rejects
/// writes, or if the nodes belong to different clusters.
pub async fn show_status_of(cluster: &Cluster, options: StatusOptions) -> Result<(), ControlError> {
    let nodes: Vec<&Deployment> = cluster.in_order().collect();
    let survey = async || {
        let mut statuses = join_all(nodes.iter().map(|node| status(node, options.timeout))).await;
        note_acceptors(&nodes, &mut statuses, options.timeout).await;
        summary::note_copies(&nodes, &mut statuses);
        statuses
    };
    show(survey, options).await
}

/// Prints the status of the nodes at these client addresses and of the other members, as
/// [`show_status_of`] does.
pub async fn show_status_at(
    endpoints: &[Endpoint],
    options: StatusOptions,
) -> Result<(), ControlError> {
    let StatusOptions { timeout, discovers, .. } = options;
    let survey = async || {
        let given = endpoints.iter().map(|it| status_at(it.name(), it.url(), timeout));
        match discovers {
            true => survey::with_other_members(endpoints, given, timeout).await,
            false => join_all(given).await,
        }
    };
    show(survey, options).await
}

/// Polls until the nodes are ready and no repair or other problem is pending, or `within` has
/// passed. It also waits briefly while the summary still counts a crashed node as serving. It then
/// prints the reports, and either repeats (`watch`) or returns the first reason to fail.
async fn show(
    survey: impl AsyncFn() -> Vec<Report>,
    StatusOptions { within, watch, format, has_summary, discovers, .. }: StatusOptions,
) -> Result<(), ControlError> {
    let (began, mut settling_polls) = (Instant::now(), 0);
    loop {
        let mut statuses = survey().await;
        let away = statuses.iter().filter(|it| it.ready == Some(false));
        let waits_for = Vec::from_iter(away.map(|it| it.node.clone()));
        let is_settling = settling_polls < SETTLING_POLLS && summary::has_problems(&statuses);
        settling_polls += u32::from(waits_for.is_empty() && is_settling);
        // With one node and no `--wait`, this is a health check, which ignores repairs and
        // corruption. A failed check may get a node stopped that still serves and the quorum needs.
        let is_health_check = statuses.len() == 1 && within.is_zero();
        let mut checked = statuses.iter().filter(|_| !is_health_check);
        let is_repairing = checked.clone().any(|it| it.status.repair.is_in_progress);
        let damaged = checked.find(|it| it.status.repair.scrub.damage.is_some());
        let damaged = damaged.map(|it| it.node.clone());
        let is_healing = is_settling || is_repairing || damaged.is_some();
        let prints_summary_once = has_summary && watch.is_none() && matches!(format, Format::Table);
        let is_summary_stale = prints_summary_once && summary::counts_dead_node(&statuses);
        if (!waits_for.is_empty() || is_healing) && began.elapsed() < within
            || is_summary_stale && began.elapsed() < DETECTION_TIME
        {
            tokio::time::sleep(POLL).await;
            continue;
        }
        if discovers && has_summary {
            survey::note_largest_prefix(&mut statuses).await;
        }
        let mismatch = cluster_mismatch(&statuses);
        let mut lines = table::render(&statuses, format, has_summary);
        if let Some(pause) = watch {
            lines.extend(mismatch.filter(|_| matches!(format, Format::Table)));
            redraw(&lines);
            if is_output_closed() {
                return Ok(());
            }
            tokio::time::sleep(pause).await;
            continue;
        }
        say(&lines.join("\n"));
        if let Some(mismatch) = mismatch {
            return Err(ControlError::NotNow(mismatch));
        }
        let failure = match waits_for[..] {
            [] if is_repairing => Some("a repair is under way".into()),
            [] => summary::why_writes_fail(&statuses, !within.is_zero())
                .or(damaged.map(|node| format!("the store of {node} is damaged"))),
            _ => Some(format!("not ready: {}", waits_for.join(", "))),
        };
        return failure.map_or(Ok(()), |why| Err(ControlError::NotNow(why)));
    }
}

fn cluster_mismatch(statuses: &[Report]) -> Option<String> {
    let mut clusters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for status in statuses {
        if let Some(id) = &status.cluster_id {
            clusters.entry(id).or_default().push(&status.node);
        }
    }
    let each = clusters.iter().map(|(id, nodes)| format!("{id} ({})", nodes.join(", ")));
    (clusters.len() > 1).then(|| {
        format!(
            "cluster ID mismatch: the nodes belong to clusters {}; stop the nodes of the \
             obsolete cluster",
            each.collect::<Vec<_>>().join(" and ")
        )
    })
}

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
async fn note_acceptors(nodes: &[&Deployment], statuses: &mut [Report], timeout: Duration) {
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

async fn status(node: &Deployment, timeout: Duration) -> Report {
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
async fn status_at(given_name: &str, url: &str, timeout: Duration) -> Report {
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
    let own_health = status.health.clone();
    let has_responded = !matches!(health, Err(OperatorError::Silent { .. }));
    let alarms = match body.is_null() && has_responded {
        true => alarm_of_probe(client, timeout).await,
        false => body["v3"]["alarms"].clone(),
    };
    // A node that rejects writes due to an alarm or lack of space is ready if it serves reads.
    let is_read_only = own_health.as_ref().map_or(body.is_null() && !alarms.is_null(), |it| {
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
    // Show only these causes here. The others get more detailed lines elsewhere.
    let is_shown = |cause| match cause {
        Cause::DiskLow => !status.is_disk_full(),
        Cause::Quota | Cause::OthersFull => true,
        _ => Cause::WARNINGS.contains(&cause),
    };
    let findings = own_health.iter().flat_map(Health::findings);
    troubles.extend(findings.filter(|it| is_shown(it.cause)).map(|it| it.message.clone()));
    troubles.extend(status.is_disk_full().then(|| "its disk is full".to_owned()));
    let keeps_history = status.v3.as_ref().is_some_and(|v3| !v3.fits_history);
    troubles.extend(status.memory_use.as_ref().and_then(|memory| memory.warning(keeps_history)));
    let rejected: u64 = status.memory.shares.values().map(|share| share.rejected).sum();
    if rejected > 0 {
        troubles.push(format!("since its start, it has lacked the memory for {rejected} requests"));
    }
    let is_stuck = status.is_memory_full() && status.v3.is_some() && reason.is_some();
    troubles.extend(is_stuck.then(|| {
        "if it stays behind after a delete, see docs/run/disasters.md#a-member-no-longer-fits"
            .into()
    }));
    troubles.extend(repair::trouble(&status.repair));
    troubles.extend(status.address_problems.iter().cloned().chain(links::troubles(&status)));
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

/// Reads the alarm from etcd's health probe, which names it even to an unauthorized caller.
async fn alarm_of_probe(client: &Operator, timeout: Duration) -> Value {
    match client.get("/health?serializable=true", timeout).await {
        Err(OperatorError::Refused { message, .. }) => {
            message.strip_prefix("ALARM ").map_or(Value::Null, |name| json!({ name: true }))
        }
        _ => Value::Null,
    }
}
