//! Diagnostics on the admin listener. `GET /debug` returns the `NodeStatus` that `status` collects,
//! `GET /debug/{variable}` one field of it, and `GET /raft` the replica's state. Client listeners
//! serve only the public part of the status.

use std::time::Duration;

use actix_web::{HttpResponse, web};
use etcd_proto::AlarmType;
use health::status::{
    Alarms, Capacity, DiskStatus, LimitUsage, MemberIndices, NodeStatus, Progress, Redundancy,
    Repair, V3Details, V3Status, read,
};
use kv::{Consistency, KeyListing, RequestError};
use raft::StateHash;
use serde_json::{Map, Value, json};
use service::V3;
use storage::Usage;

use super::redundancy;
use crate::http::admin::configuration;
use crate::http::{ApiError, ApiResult, ClientState, Configurations, State};
use crate::operations::scrub;

/// The variable that shows keys and values. `GET /debug` omits them, since they need a full scan.
const LOG: &str = "log";

/// `GET /debug/{variable}` skips these two unless it names them, as they may wait for other nodes.
const HEALTH: &str = "health";
const REDUNDANCY: &str = "redundancy";

const MAX_PAIRS: usize = 1000;
const MAX_PAIRS_BYTES: usize = 2 << 20;

const NO_REPLICA: &str = "no replica runs on this node";

/// `GET /debug`: the node's status as JSON. Each top-level field is called a *variable*.
pub async fn all(state: State) -> HttpResponse {
    HttpResponse::Ok().json(json!(with_redundancy(&state).await))
}

/// `GET /v2/admin/status`: the part of the node's status that `/metrics` shows too.
pub async fn public(state: State) -> HttpResponse {
    HttpResponse::Ok().json(json!(with_redundancy(&state).await.public()))
}

/// The node's status, including its *redundancy*: which members serve, and how many more may fail.
pub(super) async fn with_redundancy(state: &ClientState) -> NodeStatus {
    status(state, redundancy::measure(state).await).await
}

/// `GET /debug/{variable}`: one top-level field of the node's status.
pub async fn one(variable: web::Path<String>, state: State) -> ApiResult {
    if *variable == HEALTH {
        return Ok(HttpResponse::Ok().json(with_redundancy(&state).await.health));
    }
    if *variable == REDUNDANCY {
        return Ok(HttpResponse::Ok().json(redundancy::measure(&state).await));
    }
    let mut variables: Map<String, Value> = read(&json!(status(&state, None).await));
    if *variable == LOG {
        return Ok(HttpResponse::Ok().json(log(&state, variables.remove(LOG)).await));
    }
    match variables.remove(variable.as_str()) {
        Some(value) => Ok(HttpResponse::Ok().json(value)),
        None => {
            variables.insert(LOG.into(), Value::Null);
            let names: Vec<&str> = variables.keys().map(String::as_str).collect();
            let (variable, names) = (variable.into_inner(), names.join(", "));
            Err(ApiError::NotFound(format!("there is no {variable:?} here; there are {names}")))
        }
    }
}

/// Serves `/debug/log`: the first stored key-value pairs, like the upstream project's `log`
/// variable. On Raft, they are the pairs that this replica has applied, and are added to
/// `progress`, the Raft log's indexes.
async fn log(state: &ClientState, progress: Option<Value>) -> Map<String, Value> {
    let mut shown: Map<String, Value> = read(&progress.unwrap_or_default());
    match state.service.list(String::new(), Consistency::Stale, pairs).await {
        Ok((pairs, left)) => {
            shown.insert("pairs".into(), pairs.into());
            shown.insert("pairsLeftOut".into(), left.into());
        }
        Err(why) => {
            shown.insert("pairs".into(), Value::Null);
            shown.insert("whyNoPairs".into(), why.to_string().into());
        }
    }
    shown
}

/// Returns the first pairs in key order, and the number that were omitted.
fn pairs(listed: KeyListing) -> (Map<String, Value>, usize) {
    let (all, mut bytes) = (listed.records.len(), 0);
    let shown = listed.records.into_iter().take(MAX_PAIRS).map_while(|(key, record)| {
        let value = record.value.unwrap_or_default();
        bytes += value.len();
        let text = || (key.as_str().to_owned(), String::from_utf8_lossy(&value).into());
        (bytes <= MAX_PAIRS_BYTES).then(text)
    });
    let shown: Map<String, Value> = shown.collect();
    let left = all - shown.len();
    (shown, left)
}

async fn status(state: &ClientState, redundancy: Option<Redundancy>) -> NodeStatus {
    // Measure the data again, so that a tool sees freed space right after a deletion.
    state.service.v3().as_ref().map(V3::count_data);
    let mut all = NodeStatus {
        node: state.node.clone(),
        cluster: state.cluster.clone(),
        protocol: state.protocol.to_string(),
        release: env!("CARGO_PKG_VERSION").into(),
        uptime_seconds: Some(state.metrics.age().as_secs()),
        processor_seconds: processor_time().as_secs_f64(),
        killed: state.chaos.is_cut(),
        chaos_in_force: state.chaos.is_active(),
        restoring: state.is_restoring(),
        in_flight: state.service.in_flight(),
        address_problems: net::dns::problems(),
        clock_lead_ms: state.context().clocks.leads(state.api().long_member_ids),
        memory: state.context().memory().describe(),
        disk: describe_disk(state),
        timings: state.timings(),
        memory_use: state.context().accountant.describe(),
        capacity: describe_capacity(state),
        account: LimitUsage::of(&state.context().accountant.account()),
        redundancy,
        repair: scrub::describe(state.context(), state.service.v3().as_ref()),
        v3: state.service.v3().map(|v3| describe_v3(&v3, state)),
        ..NodeStatus::default()
    };
    all.health = Some(state.observe_health(all.redundancy.as_ref()).await);
    // The matrix holds the injected drop rate and delay for each pair of nodes.
    if let Ok(Some((matrix, _))) = state.chaos.matrix() {
        all.drop_matrix = Some(json!(matrix.drop));
        all.delay_matrix = Some(json!(matrix.delay));
        all.matrix_version = Some(matrix.version);
    }
    // A CASPaxos node has `Acceptors`, and a Raft node has a `Fixed` configuration.
    match &state.configuration {
        Configurations::Acceptors { acceptors, collector } => {
            if let Some(repair) = acceptors.describe_repair() {
                all.repair = Repair { scrub: all.repair.scrub, ..repair };
            }
            // Omit the problems of hosts whose acceptors have left the cluster.
            let former = acceptors.former_hosts();
            all.address_problems.retain(|it| !it.split(' ').any(|word| former.contains(word)));
            all.configuration = configuration::describe(acceptors);
            all.collector = Some(collector.status());
            all.proposer = acceptors.describe().await.unwrap_or_default();
        }
        Configurations::Fixed(configuration) => {
            all.configuration = configuration.clone();
            add_replica(&mut all, state);
        }
    }
    let acceptors = all.proposer.acceptors.iter().map(|(id, it)| ("acceptor", id, it.silent_ms));
    let replicas = all.replica.contacts.iter().map(|(id, it)| ("replica", id, it.silent_ms));
    for (kind, id, silent_ms) in acceptors.chain(replicas) {
        all.silent_seconds.insert(format!("{kind} {id}"), silent_ms / 1000.0);
    }
    all
}

fn describe_capacity(state: &ClientState) -> Capacity {
    let in_quota = |v3: V3| Some(v3.quota_bytes()?.saturating_sub(v3.status().size_bytes));
    Capacity {
        memory_bytes: state.context().accountant.account().memory_room_bytes(),
        disk_bytes: state.disk.as_ref().and_then(|disk| disk.room_bytes()),
        quota_bytes: state.service.v3().and_then(in_quota),
    }
}

fn describe_disk(state: &ClientState) -> Option<DiskStatus> {
    let disk = state.disk.as_ref()?;
    let Usage { segments, written_bytes, live_bytes } = disk.usage();
    Some(DiskStatus {
        segments,
        written_bytes: Some(written_bytes),
        live_bytes,
        is_full: disk.is_full(),
        free_bytes: state.free_bytes(),
    })
}

fn describe_v3(v3: &V3, state: &ClientState) -> V3Status {
    let status = v3.status();
    let (allocated_bytes, size_bytes) = v3.reported_sizes();
    let is_active = |kind| v3.alarms().iter().any(|it| it.alarm() == kind);
    V3Status {
        revision: Some(status.revision),
        compacted_revision: Some(status.compacted.max(0)),
        history_start_ms: v3.history_start_ms(),
        fits_history: v3.fits_history(),
        keys: status.keys,
        leases: Some(status.leases),
        watchers: Some(state.metrics.gauge("gryadka_v3_watchers").unwrap_or_default() as u64),
        size_bytes: Some(size_bytes),
        quota_bytes: v3.size_limit(state.free_bytes()),
        has_quota: v3.quota_bytes().is_some(),
        alarms: Alarms {
            nospace: is_active(AlarmType::Nospace),
            corrupt: is_active(AlarmType::Corrupt),
        },
        details: Some(V3Details {
            allocated_bytes,
            is_learner: v3.replica().state().members().is_learner(v3.header(0).member_id),
            auth_revision: v3.auth().revision(),
            versions: status.versions,
            expired_leases: status.expired_leases,
            puts: status.puts,
            deletes: status.deletes,
            txns: status.txns,
        }),
    }
}

/// The CPU time that the process has used. The `prometheus` crate reports only whole seconds.
fn processor_time() -> Duration {
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(used).unwrap_or_default()
}

/// Adds the replica's status. A leader also reports `matchIndex` and `nextIndex`, named as in the
/// Raft paper. Other replicas do not know those, and name the leader instead.
fn add_replica(all: &mut NodeStatus, state: &ClientState) {
    let members = state.members().unwrap_or_default();
    let named = members.iter().filter(|it| !it.name.is_empty());
    all.member_names = Some(named.map(|it| (it.id.to_string(), it.name.clone())).collect());
    let Some(replica) = state.replica_status() else { return };
    let leader = members.into_iter().find(|it| it.is_leader).map(|it| it.name);
    let indices = |index: fn(&Progress) -> Option<u64>| match &leader {
        _ if replica.leader == replica.id => {
            let members = replica.replication.iter().flatten();
            MemberIndices::Known(members.map(|(id, it)| (id.clone(), index(it))).collect())
        }
        Some(name) => MemberIndices::Unknown(format!("{name} leads: ask its admin listener")),
        None => {
            MemberIndices::Unknown("no leader is known here; ask again, or another node".into())
        }
    };
    all.match_index = Some(indices(|it| it.match_index));
    all.next_index = Some(indices(|it| Some(it.next_index)));
    all.leader_name = Some(leader);
    all.replica = replica;
}

/// `GET /raft`: the state of the replica.
pub async fn replica(state: State) -> ApiResult {
    let shown = state.replica_status().ok_or(ApiError::NotFound(NO_REPLICA.into()))?;
    Ok(HttpResponse::Ok().json(json!(shown)))
}

/// `GET /raft/hash`: a hash of the replica's keys.
pub async fn replica_hash(state: State) -> ApiResult {
    let raft = state.service.raft().ok_or(ApiError::NotFound(NO_REPLICA.into()))?;
    let hash = raft.scan(|state| state.hash().map_err(|it| RequestError::Failed(it.to_string())));
    let StateHash { applied, keys, hash } = hash.await?;
    Ok(HttpResponse::Ok().json(json!({
        "appliedIndex": applied.index(),
        "changes": applied.changes,
        "keys": keys,
        "hash": format!("{hash:016x}"),
    })))
}

#[cfg(test)]
mod tests {
    use kv::{Key, Record};

    use super::*;

    #[test]
    fn pairs_are_bounded_in_number_and_in_bytes() {
        let listed = |count: usize, bytes: usize| {
            let key = |number: usize| Key::try_from(format!("k{number:05}").as_str()).unwrap();
            let value = Some(vec![b'v'; bytes].into());
            let record = Record { value, created_index: 1, modified_index: 1 };
            let records = (0..count).map(|number| (key(number), record.clone())).collect();
            let (shown, left) = pairs(KeyListing { records, index: 1, position: None });
            (shown.len(), left)
        };
        assert_eq!(listed(0, 1), (0, 0));
        assert_eq!(listed(1200, 1), (1000, 200));
        assert_eq!(listed(7, 1 << 20), (2, 5));
    }
}
