//! `GET /metrics`: a node's metrics in the Prometheus text format.
//!
//! A metric that means the same as one of etcd's has etcd's name, so that monitoring built for etcd
//! works on a Raft node. All others begin with `gryadka_`. No label contains a key.
//!
//! To add a metric whose value is in the node's status, add a line to `table.rs`.
//! Request latencies and counts are in [`Metrics`](crate::http::Metrics), and the metrics of calls
//! to other nodes are in `crates/peer/src/metrics.rs`.

mod samples;
mod table;

use std::time::UNIX_EPOCH;

use actix_web::HttpResponse;
use prometheus::TextEncoder;
use prometheus::proto::MetricFamily;
use service::clients::{self, Registry};

use self::samples::Samples;
use super::{debug, health};
use crate::http::{ClientState, State};

/// `GET /metrics`: the recorded metrics, plus those that are derived from the node's status.
pub async fn all(state: State) -> HttpResponse {
    let derived = from_status(&state).await;
    let mut families = state.metrics.gather();
    families.extend(derived.0.into_values());
    if state.api().etcd_metrics {
        add_etcds_names(&mut families);
        families.extend(state.metrics.operations().etcd_metrics());
    }
    families.sort_by(|one, other| one.name().cmp(other.name()));
    match TextEncoder::new().encode_to_string(&families) {
        Ok(text) => HttpResponse::Ok().content_type(prometheus::TEXT_FORMAT).body(text),
        Err(error) => HttpResponse::InternalServerError().body(error.to_string()),
    }
}

async fn from_status(state: &ClientState) -> Samples {
    let (status, context) = (debug::with_redundancy(state).await, state.service.context());
    let mut out = Samples::default();
    table::add_node(&mut out, &status);
    table::add_health(&mut out, &status);
    table::add_requests(&mut out, &status);
    table::add_capacity(&mut out, &status);
    table::add_account(&mut out, &context.accountant.account());
    table::add_store(&mut out, &status);
    add_client_certificates(&mut out, &context.clients);
    if let Some(acceptors) = state.acceptors() {
        table::add_caspaxos(&mut out, &status, &acceptors.configuration());
        // A proposer's shards partition the keys. `status.proposer` itself describes the first.
        let others = status.proposer.shards.iter().skip(1);
        for (number, shard) in [&status.proposer].into_iter().chain(others).enumerate() {
            table::add_shard(&mut out, &number.to_string(), shard);
        }
    }
    if let Some(v3) = &status.v3 {
        let (server, cluster) = health::etcd_versions(state);
        table::add_raft(&mut out, &status, (&server, &cluster));
        let leased_keys = state.service.v3().map(|v3| v3.status().leased_keys);
        table::add_v3(&mut out, v3, leased_keys, context.environment.unix_ms());
    }
    for gate in &state.api().feature_gates {
        let labels = [("name", gate.name), ("stage", gate.stage)];
        out.gauge("etcd_server_feature_enabled", &labels, gate.is_on, "1 if a feature gate is on.");
    }
    out
}

fn add_client_certificates(out: &mut Samples, registry: &Registry) {
    let mut add = |name, help, time: fn(&clients::Certificate) -> _| {
        for (issuer, time) in clients::earliest_by_issuer(registry, time) {
            let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            out.gauge(name, &[("issuer", &issuer)], seconds, help);
        }
    };
    let help = "Earliest expiry among the connected clients' certificates from an issuer.";
    add("gryadka_client_certificate_end_timestamp_seconds", help, |it| it.expires);
    let help = "When the first of the connected clients' certificates should have been renewed.";
    add("gryadka_client_certificate_renewal_timestamp_seconds", help, |it| it.renewal_deadline);
}

/// Pairs of a metric's name here and etcd's name for it. Some of etcd's names break Prometheus's
/// naming rules, so only `gryadka-etcd`, the drop-in replacement for etcd, exports them.
const ETCD_NAMES: [(&str, &str); 17] = [
    ("gryadka_v3_keys", "etcd_debugging_mvcc_keys_total"),
    ("gryadka_v3_watchers", "etcd_debugging_mvcc_watcher_total"),
    ("gryadka_v3_watch_streams", "etcd_debugging_mvcc_watch_stream_total"),
    ("gryadka_v3_lagging_watchers", "etcd_debugging_mvcc_slow_watcher_total"),
    ("gryadka_v3_lease_ttl_seconds", "etcd_debugging_lease_ttl_total"),
    ("etcd_mvcc_range_total", "etcd_debugging_mvcc_range_total"),
    ("etcd_mvcc_put_total", "etcd_debugging_mvcc_put_total"),
    ("etcd_mvcc_delete_total", "etcd_debugging_mvcc_delete_total"),
    ("etcd_mvcc_txn_total", "etcd_debugging_mvcc_txn_total"),
    ("etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"),
    ("gryadka_health_successes_total", "etcd_server_health_success"),
    ("gryadka_health_failures_total", "etcd_server_health_failures"),
    ("gryadka_expired_keys_total", "etcd_debugging_store_expires_total"),
    ("gryadka_learner_promotions_total", "etcd_server_learner_promote_successes"),
    ("gryadka_learner_promotion_failures_total", "etcd_server_learner_promote_failures"),
    ("process_open_fds", "os_fd_used"),
    ("process_max_fds", "os_fd_limit"),
];

fn add_etcds_names(families: &mut Vec<MetricFamily>) {
    for (own, etcds) in ETCD_NAMES {
        if let Some(mut copy) = families.iter().find(|it| it.name() == own).cloned() {
            copy.set_name(etcds.into());
            families.push(copy);
        }
    }
}
