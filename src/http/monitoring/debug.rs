//! What people see who look for a fault: `GET /debug` and `GET /raft` of the admin
//! listener.

use std::time::Duration;

use actix_web::{HttpResponse, web};
use etcd_proto::AlarmType;
use requests::context::context;
use requests::{MemberView, V3};
use serde_json::{Map, Value, json};

use super::redundancy::Redundancy;
use crate::http::admin::configuration;
use crate::http::{ApiError, ClientState, Configurations, field_aliases};
use crate::kv::{Consistency, Listed};
use crate::operations::health_checks;
use crate::store::Usage;

/// What is not shown among all: it reads all keys.
const LOG: &str = "log";

/// Measured only on request, because it may wait for other nodes.
const REDUNDANCY: &str = "redundancy";

/// How many pairs `log` shows, and how many bytes of values, at most.
const MAX_PAIRS: usize = 1000;
const MAX_PAIRS_BYTES: usize = 2 << 20;

const NO_REPLICA: &str = "no replica runs on this node";

/// `GET /debug`: everything, but for the stored pairs.
pub async fn all(state: web::Data<ClientState>) -> HttpResponse {
    HttpResponse::Ok().json(with_redundancy(&state).await)
}

pub(super) async fn with_redundancy(state: &ClientState) -> Map<String, Value> {
    let redundancy = Redundancy::measure(state).await;
    let mut all = variables(state).await;
    all.insert(REDUNDANCY.into(), json!(redundancy));
    all
}

/// `GET /debug/{variable}`: one thing.
pub async fn one(
    variable: web::Path<String>,
    state: web::Data<ClientState>,
) -> Result<HttpResponse, ApiError> {
    if *variable == REDUNDANCY {
        return Ok(HttpResponse::Ok().json(Redundancy::measure(&state).await));
    }
    let mut variables = variables(&state).await;
    if *variable == LOG {
        return Ok(HttpResponse::Ok().json(log(&state, variables.remove(LOG)).await));
    }
    match variables.remove(variable.as_str()) {
        Some(value) => Ok(HttpResponse::Ok().json(value)),
        None => {
            variables.extend([LOG, REDUNDANCY].map(|name| (name.into(), Value::Null)));
            let names: Vec<&str> = variables.keys().map(String::as_str).collect();
            let (variable, names) = (variable.into_inner(), names.join(", "));
            Err(ApiError::NotFound(format!("there is no {variable:?} here; there are {names}")))
        }
    }
}

/// What is stored, as the original's `log` is, and with a log how far it has come. On
/// Raft it is what this replica has applied.
async fn log(state: &ClientState, progress: Option<Value>) -> Map<String, Value> {
    let mut shown = match progress {
        Some(Value::Object(progress)) => progress,
        _ => Map::new(),
    };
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

/// The first pairs in the order of their keys, and how many there are besides.
fn pairs(listed: Listed) -> (Map<String, Value>, usize) {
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

/// What the protocol, the matrix and the node tell, each by its name.
pub(crate) async fn variables(state: &ClientState) -> Map<String, Value> {
    let mut all = Map::new();
    all.insert("node".into(), state.node.clone().into());
    all.insert("cluster".into(), state.cluster.clone().into());
    all.insert("protocol".into(), json!(state.protocol));
    all.insert("release".into(), env!("CARGO_PKG_VERSION").into());
    all.insert("uptimeSeconds".into(), state.metrics.age().as_secs().into());
    all.insert("processorSeconds".into(), processor_time().as_secs_f64().into());
    all.insert("killed".into(), state.chaos.is_cut().into());
    all.insert("chaosInForce".into(), state.chaos.is_in_force().into());
    all.insert("restoring".into(), state.is_restoring().into());
    all.insert("underWay".into(), state.service.describe());
    all.insert("addressProblems".into(), resolver::problems().into());
    all.insert("clockLeadMs".into(), json!(context().clocks.leads(state.etcd().is_etcd)));
    all.insert("memory".into(), context().memory().describe());
    if let Some(disk) = &state.disk {
        let Usage { segments, written_bytes, live_bytes } = disk.usage();
        let is_full = disk.is_full();
        all.insert("disk".into(), json!({
            "segments": segments, "writtenBytes": written_bytes, "liveBytes": live_bytes, "isFull": is_full,
            "freeBytes": state.metrics.free_bytes(),
        }));
    }
    let mut repair = health_checks::describe(state.service.v3().as_ref());
    if let Configurations::Acceptors { acceptors, .. } = &state.configuration
        && let (Value::Object(all), Value::Object(more)) =
            (&mut repair, acceptors.describe_repair())
    {
        all.extend(more);
    }
    all.insert("repair".into(), repair);
    if let Some(v3) = state.service.v3() {
        all.insert("v3".into(), describe_v3(&v3, state));
    }
    if let Ok(Some((matrix, _))) = state.chaos.matrix() {
        all.insert("conn_mat".into(), json!(matrix.drop));
        all.insert("delay_mat".into(), json!(matrix.delay));
        all.insert("matrixVersion".into(), matrix.version.into());
    }
    let told = match &state.configuration {
        Configurations::Acceptors { acceptors, collector } => {
            all.insert("configuration".into(), configuration::describe(acceptors));
            all.insert("collector".into(), field_aliases::collector(collector));
            acceptors.describe().await.map(field_aliases::proposer)
        }
        Configurations::Fixed(configuration) => {
            all.insert("configuration".into(), configuration.clone());
            let members = state.service.members().unwrap_or_default();
            let names = members.iter().filter(|it| !it.name.is_empty());
            let names = names.map(|it| (it.id.to_string(), it.name.clone().into()));
            all.insert("memberNames".into(), Map::from_iter(names).into());
            let leader = members.into_iter().find(|member| member.is_leader);
            state.service.state().map(|told| with_progress(told, leader))
        }
    };
    if let Some(Value::Object(told)) = told {
        all.extend(told);
    }
    let silence = silence(&all);
    all.insert("silentSeconds".into(), silence.into());
    all
}

fn describe_v3(v3: &V3, state: &ClientState) -> Value {
    let status = v3.status();
    let (allocated_bytes, size_bytes) = v3.sizes();
    let quota_bytes = v3.size_limit(state.metrics.free_bytes());
    let is_active = |kind| v3.alarms().iter().any(|it| it.alarm() == kind);
    json!({
        "sizeBytes": size_bytes,
        "allocatedBytes": allocated_bytes,
        "quotaBytes": quota_bytes,
        "hasQuota": v3.quota_bytes().is_some(),
        "alarms": { "NOSPACE": is_active(AlarmType::Nospace), "CORRUPT": is_active(AlarmType::Corrupt) },
        "isLearner": v3.replica().state().members().is_learner(v3.header(0).member_id),
        "revision": status.revision,
        "authRevision": v3.auth().revision(),
        "compactedRevision": status.compacted.max(0),
        "keys": status.keys,
        "versions": status.versions,
        "leases": status.leases,
        "expiredLeases": status.expired_leases,
        "puts": status.puts,
        "deletes": status.deletes,
        "txns": status.txns,
        "watchers": state.metrics.gauge("gryadka_v3_watchers").unwrap_or_default() as u64,
    })
}

/// How long the process has used a processor. The crate for figures tells whole seconds.
fn processor_time() -> Duration {
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::try_from(used).unwrap_or_default()
}

/// For how long each acceptor or replica has owed this node an answer.
fn silence(told: &Map<String, Value>) -> Map<String, Value> {
    let kinds = [("acceptor", "acceptors"), ("replica", "contacts")];
    let each = kinds.into_iter().flat_map(|(kind, field)| {
        let contacts = told.get(field).and_then(Value::as_object).into_iter().flatten();
        contacts.map(move |(id, contact)| {
            let seconds = contact["silentMs"].as_f64().unwrap_or_default() / 1000.0;
            (format!("{kind} {id}"), seconds.into())
        })
    });
    each.collect()
}

/// What the leader knows of each member, also under the names of the paper. Another
/// replica knows nothing of it, and says who leads.
fn with_progress(mut state: Value, leader: Option<MemberView>) -> Value {
    let name = leader.map(|leader| leader.name);
    let is_leading = state["leader"] == state["id"];
    for index in ["matchIndex", "nextIndex"] {
        state[index] = match (is_leading, &name) {
            (true, _) => {
                let each = state["replication"].as_object().into_iter().flatten();
                let each = each.map(|(id, progress)| (id.clone(), progress[index].clone()));
                each.collect::<Map<String, Value>>().into()
            }
            (false, Some(name)) => format!("{name} leads: ask its admin listener").into(),
            (false, None) => "no leader is known here; ask again, or another node".into(),
        };
    }
    state["leaderName"] = name.into();
    state
}

/// `GET /raft`: the state of the replica.
pub async fn replica(state: web::Data<ClientState>) -> Result<HttpResponse, ApiError> {
    let shown = state.service.state().ok_or(ApiError::NotFound(NO_REPLICA.into()))?;
    Ok(HttpResponse::Ok().json(shown))
}

/// `GET /raft/hash`: a hash over its keys.
pub async fn replica_hash(state: web::Data<ClientState>) -> Result<HttpResponse, ApiError> {
    let hash = state.service.hash().await.ok_or(ApiError::NotFound(NO_REPLICA.into()))?;
    Ok(HttpResponse::Ok().json(hash?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{Key, Record};

    #[test]
    fn pairs_are_bounded_in_number_and_in_bytes() {
        let listed = |count: usize, bytes: usize| {
            let key = |number: usize| Key::try_from(format!("k{number:05}").as_str()).unwrap();
            let value = Some(vec![b'v'; bytes].into());
            let record = Record { value, created_index: 1, modified_index: 1 };
            let records = (0..count).map(|number| (key(number), record.clone())).collect();
            let (shown, left) = pairs(Listed { records, index: 1, position: None });
            (shown.len(), left)
        };
        assert_eq!(listed(0, 1), (0, 0));
        assert_eq!(listed(1200, 1), (1000, 200));
        assert_eq!(listed(7, 1 << 20), (2, 5));
    }
}
