//! A node's liveness, readiness and version, in this server's own format. The handlers in
//! `probes.rs` call `health` and `live` unless a probe needs etcd's response.

use actix_web::{HttpRequest, HttpResponse};
use health::status::Redundancy;
use kv::RequestError;
use raft::TREE_LEVEL;
use serde_json::{Value, json};
use storage::Disk;

use super::redundancy;
use crate::frontend::health::quorum_timeout;
use crate::http::{ClientState, State};

/// `GET /health`: whether clients can read and write through this node. `GET /readyz`: whether they
/// can read, and this node's store counts towards quorums. `?verbose` lists one check per line.
pub async fn health(request: HttpRequest, state: State) -> HttpResponse {
    let health = state.probe_health(quorum_timeout(state.context())).await;
    let store = if health.serves_reads { state.check_store().await } else { Ok(()) };
    let mut reads = health.check_reads();
    let checked = if request.path() == "/readyz" {
        reads = reads.and(store.clone().map_err(|why| RequestError::Failed(why).to_string()));
        reads.clone()
    } else {
        health.check_writes()
    };
    if form_urlencoded::parse(request.query_string().as_bytes()).any(|(name, _)| name == "verbose")
    {
        return checks(reads, checked, &state).await;
    }
    match checked {
        Ok(()) => {
            let mut shown = json!({ "health": "true", "node": state.node });
            if let Err(problem) = store {
                shown["store"] = problem.into();
            }
            HttpResponse::Ok().json(with_troubles(shown, &state))
        }
        Err(reason) => {
            let shown = json!({ "health": "false", "node": state.node, "reason": reason });
            HttpResponse::ServiceUnavailable().json(with_troubles(shown, &state))
        }
    }
}

/// Lists one check per line, in etcd 3.5's format. `checked` decides the status: it is the check of
/// writes for `/health`, and equals `reads` for `/readyz`.
async fn checks(
    reads: Result<(), String>,
    checked: Result<(), String>,
    state: &ClientState,
) -> HttpResponse {
    let mut lines = match (reads, &checked) {
        (Ok(()), Ok(())) => vec!["[+]quorum ok".to_owned()],
        (Ok(()), Err(why)) => vec!["[+]quorum ok".to_owned(), format!("[-]writes failed: {why}")],
        (Err(why), _) => vec![format!("[-]quorum failed: {why}")],
    };
    lines.push(match state.disk.as_ref().is_some_and(Disk::is_full) {
        true => "[-]disk full: changes are refused".into(),
        false => "[+]disk ok".into(),
    });
    if state.context().accountant.is_memory_full() {
        lines.push("[-]memory full: new data is rejected".into());
    }
    if state.chaos.is_active() {
        lines.push("[-]chaos in force: messages are dropped or delayed on purpose".into());
    }
    if let Some(Redundancy { kind, members, fault_tolerance: Some(fault_tolerance) }) =
        redundancy::measure(state).await
    {
        lines.extend(members.iter().map(|(id, member)| match &member.problem {
            None => format!("[+]{kind} {id} ok"),
            Some(silence) if member.is_silent => format!("[-]{kind} {id} {silence}"),
            Some(problem) => format!("[-]{kind} {id} failed: {problem}"),
        }));
        let sign = if fault_tolerance > 0 { '+' } else { '-' };
        lines.push(format!("[{sign}]fault tolerance {fault_tolerance}"));
    }
    let (mut response, end) = match checked {
        Ok(()) => (HttpResponse::Ok(), "ready"),
        Err(_) => (HttpResponse::ServiceUnavailable(), "not ready"),
    };
    lines.push(format!("{end}\n"));
    response.content_type("text/plain; charset=utf-8").body(lines.join("\n"))
}

/// Adds fields that report a full disk or full memory, which make the node reject writes, and
/// active fault injection.
fn with_troubles(mut shown: Value, state: &ClientState) -> Value {
    let ClientState { disk, chaos, .. } = state;
    if disk.as_ref().is_some_and(Disk::is_full) {
        shown["disk"] = "full".into();
    }
    if state.context().accountant.is_memory_full() {
        shown["memory"] = "full".into();
    }
    if chaos.is_active() {
        let matrix = chaos.matrix().ok().flatten();
        let version = matrix.map(|(matrix, _)| matrix.version);
        shown["chaos"] = json!({ "killed": chaos.is_cut(), "matrixVersion": version });
    }
    shown
}

/// `GET /livez`: succeeds whenever the process can respond.
pub async fn live() -> HttpResponse {
    HttpResponse::Ok().content_type("text/plain; charset=utf-8").body("ok\n")
}

/// `GET /version`: the etcd versions that clients see, and this node's release and identity.
pub fn version(state: State, listener: &str) -> HttpResponse {
    let (server, cluster) = etcd_versions(&state);
    let mut shown = json!({
        "etcdserver": server,
        "etcdcluster": cluster,
        "gryadka": env!("CARGO_PKG_VERSION"),
        "wire": peer::WIRE_VERSION,
        "cluster": state.cluster,
        "clusterId": state.cluster_id.get(),
        "node": state.node,
        "protocol": state.protocol,
        "listener": listener,
        "pid": std::process::id(),
    });
    if state.service.v3().is_some() {
        shown["storage"] = etcd_proto::STORAGE_VERSION.into();
    }
    if let Some(address) = state.service.redis_address {
        shown["redis"] = address.to_string().into();
    }
    HttpResponse::Ok().json(shown)
}

/// The server and cluster versions, by which etcd's clients choose an API. They announce v3 only on
/// Raft, if the cluster is still forming or its feature level (format version) has reached
/// `TREE_LEVEL`.
pub(super) fn etcd_versions(state: &ClientState) -> (String, String) {
    // The last etcd release with only the v2 API.
    let v2_only = || ("2.3.8".into(), "2.3.0".into());
    let Some(v3) = state.service.v3() else { return v2_only() };
    let version = v3.reported_version();
    let replica = v3.replica();
    // Read the pending feature level (`level_due`) before the applied one. It becomes `None` once
    // it is applied, so the opposite order could miss the new level in both places.
    if replica.level_due().unwrap_or_else(|| replica.state().feature_level()) >= TREE_LEVEL {
        (version.to_string(), version.cluster().to_string())
    } else if replica.state().members().membership.nodes().next().is_none() {
        // The cluster is still forming. As in etcd, say so, or a client would settle for v2.
        (version.to_string(), "not_decided".into())
    } else {
        v2_only()
    }
}
