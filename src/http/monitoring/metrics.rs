//! `GET /metrics`: a node's metrics in the Prometheus text format.
//!
//! A metric that means the same as one of etcd's has etcd's name, so that monitoring built for etcd
//! works on a Raft node. All others begin with `gryadka_`. No label contains a key.
//!
//! To add a metric whose value `GET /debug` has (see [`NodeStatus`]), add a line to [`FIGURES`].
//! Request latencies and counts are in [`Metrics`](crate::http::Metrics), and the metrics of calls
//! to other nodes are in `crates/peer/src/link/mod.rs`.

use ::health::Cause;
use ::health::status::{NodeStatus, ProposerStatus, ReplicaStatus, read};
use actix_web::HttpResponse;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{CounterVec, GaugeVec, Opts, TextEncoder};
use serde_json::{Value, json};
use service::node::context::context;

use super::{debug, health};
use crate::http::State;

/// `GET /metrics`: the recorded metrics, plus those that are derived from the node's status.
pub async fn all(state: State) -> HttpResponse {
    let (server, cluster) = health::etcd_versions(&state);
    let description = complete(debug::with_redundancy(&state).await, (&server, &cluster));
    let mut families = state.metrics.gather();
    families.extend(FIGURES.iter().filter_map(|figure| figure.read(&description)));
    if state.etcd().is_etcd {
        add_etcds_names(&mut families);
        families.extend(state.metrics.operations().etcd_metrics());
    }
    families.sort_by(|one, other| one.name().cmp(other.name()));
    match TextEncoder::new().encode_to_string(&families) {
        Ok(text) => HttpResponse::Ok().content_type(prometheus::TEXT_FORMAT).body(text),
        Err(error) => HttpResponse::InternalServerError().body(error.to_string()),
    }
}

/// Pairs of a metric's name here and etcd's name for it. Some of etcd's names break Prometheus's
/// naming rules, so only `gryadka-etcd` exports them.
const ETCD_NAMES: [(&str, &str); 15] = [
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

/// Returns the JSON of `GET /debug`, extended with derived values.
fn complete(status: NodeStatus, (server, cluster): (&str, &str)) -> Value {
    let mut all = json!(status);
    if status.proposer != ProposerStatus::default() && status.proposer.shards.is_empty() {
        all["shards"] = json!([status.proposer]);
    }
    if let Some(health) = &status.health {
        for (kind, causes) in [("fault", &Cause::FAULTS[..]), ("warning", &Cause::WARNINGS)] {
            let shown = causes.iter().map(|cause| (cause.name(), health.has(*cause)));
            all["health"][kind] = Value::from_iter(shown);
        }
    }
    let protocol = status.protocol.as_str().unwrap_or_default();
    all["build"] = json!({ status.node: { status.release: { protocol: 1 } } });
    all["addressProblemCount"] = status.address_problems.len().into();
    all["repair"]["isWaiting"] = status.repair.waits_for.is_some().into();
    all["account"] = context().accountant.figures();
    if let Some(start_ms) = status.v3.and_then(|v3| v3.history_start_ms) {
        all["v3"]["historyAgeMs"] = (context().environment.unix_ms() - start_ms).max(0).into();
    }
    // Read from the JSON, because a third-party `LocalView` does not fill `status.replica`.
    if let ReplicaStatus { id: Some(id), leader, .. } = read(&all) {
        all["hasLeader"] = leader.is_some().into();
        all["isLeader"] = (leader == Some(id)).into();
        all["leaderId"] = leader.map(|id| id.to_string()).into();
        let cluster = cluster.strip_suffix(".0").unwrap_or(cluster);
        all["etcd"] = json!({ "id": { format!("{id:x}"): 1 }, "server": { server: 1 }, "cluster": { cluster: 1 } });
    }
    all
}

/// A metric that is read from the node's JSON description.
struct Metric {
    name: &'static str,
    help: &'static str,
    kind: Kind,
    /// The value's path, as in a JSON pointer. `*` matches every child.
    at: &'static str,
    /// The label names, one for each `*`.
    labels: &'static [&'static str],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    /// A gauge whose value is in milliseconds, and is exported in seconds.
    Time,
}

impl Metric {
    /// Returns the metric with its samples, or `None` if the node has no value for it.
    fn read(&self, description: &Value) -> Option<MetricFamily> {
        let mut values = Vec::new();
        let path: Vec<&str> = self.at.split('/').collect();
        find(description, &path, &mut Vec::new(), &mut values);
        let options = Opts::new(self.name, self.help);
        let sound = "the names are sound, and each star has its label";
        let mut families = match self.kind {
            Kind::Counter => {
                let all: CounterVec = CounterVec::new(options, self.labels).expect(sound);
                for (labels, value) in &values {
                    all.with_label_values(labels).inc_by(*value);
                }
                all.collect()
            }
            Kind::Gauge | Kind::Time => {
                let all: GaugeVec = GaugeVec::new(options, self.labels).expect(sound);
                let unit = if self.kind == Kind::Time { 0.001 } else { 1.0 };
                for (labels, value) in &values {
                    all.with_label_values(labels).set(value * unit);
                }
                all.collect()
            }
        };
        families.pop().filter(|_| !values.is_empty())
    }
}

/// Appends to `values` each number at `path`, with the names that the `*`s matched as its labels. A
/// final `*` may also match a string, which becomes the label of the value 1.
fn find(
    description: &Value,
    path: &[&str],
    stars: &mut Vec<String>,
    values: &mut Vec<(Vec<String>, f64)>,
) {
    let Some((first, rest)) = path.split_first() else {
        let value =
            description.as_f64().or(description.as_bool().map(|is_so| f64::from(u8::from(is_so))));
        values.extend(value.map(|value| (stars.clone(), value)));
        return;
    };
    let mut enter = |name: String, inner: &Value| {
        stars.push(name);
        find(inner, rest, stars, values);
        stars.pop();
    };
    match (*first, description) {
        ("*", Value::Object(fields)) => {
            fields.iter().for_each(|(name, inner)| enter(name.clone(), inner));
        }
        ("*", Value::Array(each)) => {
            each.iter().enumerate().for_each(|(number, inner)| enter(number.to_string(), inner));
        }
        ("*", Value::String(text)) => enter(text.clone(), &1.into()),
        (name, _) => {
            if let Some(inner) = description.get(name) {
                find(inner, rest, stars, values);
            }
        }
    }
}

const fn figure(
    kind: Kind,
    name: &'static str,
    at: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
) -> Metric {
    Metric { name, help, kind, at, labels }
}

const SHARE: &[&str] = &["share"];
const LIMIT: &[&str] = &["limit"];
const SHARD: &[&str] = &["shard"];
const ACCEPTOR: &[&str] = &["shard", "acceptor"];

#[rustfmt::skip]
const FIGURES: &[Metric] = &[
    figure(Kind::Gauge, "gryadka_build_info", "build/*/*/*", &["node", "version", "protocol"], "Node name, version and replication protocol."),
    figure(Kind::Counter, "gryadka_processor_seconds_total", "processorSeconds", &[], "CPU time used by the process, with microsecond precision."),
    figure(Kind::Gauge, "gryadka_fault_tolerance", "redundancy/faultTolerance", &[], "Further member failures that the cluster tolerates, as seen from this node; negative without a quorum."),
    figure(Kind::Gauge, "gryadka_member_serving", "redundancy/members/*/serving", &["member"], "1 if an acceptor or voter is reachable, has its data and is not known to be full."),
    figure(Kind::Gauge, "gryadka_address_problems", "addressProblemCount", &[], "Names that do not resolve, and addresses at which the wrong server responds."),
    figure(Kind::Gauge, "gryadka_address_problem", "addressProblems/*/*", &["number", "problem"], "1 for each name that does not resolve, and each address at which the wrong server responds."),
    figure(Kind::Time, "gryadka_peer_clock_difference_seconds", "clockLeadMs/*", &["peer"], "How far a peer's clock is ahead of this node's; negative if it is behind."),
    figure(Kind::Gauge, "gryadka_serves_reads", "health/servesReads", &[], "1 if linearizable reads through this node succeed."),
    figure(Kind::Gauge, "gryadka_serves_writes", "health/servesWrites", &[], "1 if writes through this node succeed."),
    figure(Kind::Gauge, "gryadka_health_fault", "health/fault/*", &["cause"], "1 for each reason why they fail."),
    figure(Kind::Gauge, "gryadka_health_warning", "health/warning/*", &["cause"], "1 for each thing that will need an operator."),
    figure(Kind::Gauge, "gryadka_restoring", "restoring", &[], "1 if clients are rejected because a restore is unfinished."),
    figure(Kind::Gauge, "gryadka_killed", "killed", &[], "1 if fault injection is simulating a crash of this node."),
    figure(Kind::Gauge, "gryadka_chaos_in_force", "chaosInForce", &[], "1 if fault injection is active."),
    figure(Kind::Gauge, "gryadka_commands_under_way", "underWay/commands", &[], "Commands in flight."),
    figure(Kind::Gauge, "gryadka_commands_limit", "underWay/mostCommands", &[], "Maximum number of commands in flight; more wait."),
    figure(Kind::Gauge, "gryadka_admission_waiting", "underWay/waiting", &[], "Commands and listings waiting to be admitted."),
    figure(Kind::Counter, "gryadka_admission_rejected_total", "underWay/rejected", &[], "Commands and listings that could not be admitted in time."),
    figure(Kind::Gauge, "gryadka_listings_under_way", "underWay/listings", &[], "Directory listings in flight."),
    figure(Kind::Gauge, "gryadka_value_bytes_under_way", "underWay/valueBytes", &[], "Value bytes in flight."),
    figure(Kind::Gauge, "gryadka_value_bytes_limit", "underWay/mostValueBytes", &[], "Current limit on value bytes in flight; more wait."),
    figure(Kind::Gauge, "gryadka_memory_budget_bytes", "memory/totalBytes", &[], "Total memory budget for requests, responses and events in transit."),
    figure(Kind::Gauge, "gryadka_memory_limit_bytes", "memory/shares/*/limitBytes", SHARE, "Size of a share of the memory budget."),
    figure(Kind::Gauge, "gryadka_memory_used_bytes", "memory/shares/*/usedBytes", SHARE, "Reserved part of a share."),
    figure(Kind::Gauge, "gryadka_memory_peak_bytes", "memory/shares/*/peakBytes", SHARE, "Highest use of a share since the node started."),
    figure(Kind::Gauge, "gryadka_memory_waiting", "memory/shares/*/waiting", SHARE, "Requests waiting for a share."),
    figure(Kind::Counter, "gryadka_memory_rejected_total", "memory/shares/*/rejected", SHARE, "Requests rejected because a share was used up."),
    figure(Kind::Gauge, "gryadka_process_memory_bytes", "memoryUse/usedBytes", &[], "Anonymous memory of the process."),
    figure(Kind::Gauge, "gryadka_process_memory_limit_bytes", "memoryUse/limitBytes", &[], "The container's or machine's memory, less what other processes hold."),
    figure(Kind::Gauge, "gryadka_memory_low", "memoryUse/isLow", &[], "1 if the process is approaching its memory limit."),
    figure(Kind::Gauge, "gryadka_memory_limits_clients", "memoryUse/limitsClients", &[], "1 if memory is so low that the clients that add the most are rejected."),
    figure(Kind::Gauge, "gryadka_memory_full", "memoryUse/isFull", &[], "1 if the node takes no new data because its memory is full."),
    figure(Kind::Gauge, "gryadka_memory_growing_info", "memoryUse/growing/*", &["kind"], "While memory is low, 1 for what takes the most of it."),
    figure(Kind::Gauge, "gryadka_memory_top_client_info", "memoryUse/topClient/*", &["client"], "While memory is low, 1 for the address of the client that adds the most."),
    figure(Kind::Gauge, "gryadka_memory_room_bytes", "room/memoryBytes", &[], "Memory left until the first writes are rejected."),
    figure(Kind::Gauge, "gryadka_disk_room_bytes", "room/diskBytes", &[], "Disk space left until writes are rejected."),
    figure(Kind::Gauge, "gryadka_memory_counted_bytes", "account/countedBytes", &[], "Memory of the process by its own account: data, history, caches and traffic."),
    figure(Kind::Gauge, "gryadka_memory_traffic_bytes", "account/trafficBytes", &[], "The part of it that connections and messages in transit hold."),
    figure(Kind::Gauge, "gryadka_room_live_bytes", "account/limits/*/liveBytes", LIMIT, "What live data takes of the quota, the memory or the disk."),
    figure(Kind::Gauge, "gryadka_room_history_bytes", "account/limits/*/historyBytes", LIMIT, "What history takes of it."),
    figure(Kind::Gauge, "gryadka_room_target_bytes", "account/limits/*/targetBytes", LIMIT, "In the compaction mode fit, the sum of both that compactions aim for."),
    figure(Kind::Gauge, "gryadka_room_wall_bytes", "account/limits/*/wallBytes", LIMIT, "In the compaction mode fit, the sum of both that is never to be reached."),
    figure(Kind::Gauge, "gryadka_member_full", "redundancy/members/*/isFull", &["member"], "1 for an acceptor or voter whose disk or memory is known to be full."),
    figure(Kind::Gauge, "gryadka_log_segments", "disk/segments", &[], "Segment files in the store."),
    figure(Kind::Gauge, "gryadka_log_written_bytes", "disk/writtenBytes", &[], "Size of the store, including data that compaction will remove."),
    figure(Kind::Gauge, "gryadka_log_live_bytes", "disk/liveBytes", &[], "Size of the live data in the store."),
    figure(Kind::Gauge, "gryadka_disk_full", "disk/isFull", &[], "1 if writes are rejected because the disk is full."),
    figure(Kind::Gauge, "gryadka_disk_free_bytes", "disk/freeBytes", &[], "Free space of the store's file system."),
    figure(Kind::Gauge, "gryadka_repair_under_way", "repair/isUnderWay", &[], "1 while this replica, or any acceptor, is being repaired or waits for that."),
    figure(Kind::Gauge, "gryadka_repair_waiting", "repair/isWaiting", &[], "1 while a repair cannot go on."),
    figure(Kind::Gauge, "gryadka_repair_wait", "repair/waitsFor/*", &["reason"], "1 for the reason why a repair cannot go on."),
    figure(Kind::Gauge, "gryadka_repair_fetched_keys", "repair/fetchedKeys", &[], "Keys on the acceptor that is being repaired."),
    figure(Kind::Gauge, "gryadka_repair_total_keys", "repair/totalKeys", &[], "Keys on the fullest acceptor, during a repair."),
    figure(Kind::Gauge, "gryadka_snapshot_received_bytes", "repair/fetchedBytes", &[], "What has arrived of the snapshot that is being received."),
    figure(Kind::Gauge, "gryadka_snapshot_total_bytes", "repair/totalBytes", &[], "Length of the snapshot that is being received."),
    figure(Kind::Counter, "gryadka_scrubs_total", "repair/scrub/finished", &[], "Finished scrubs of the store."),
    figure(Kind::Gauge, "gryadka_scrub_found_damage", "repair/scrub/hasFoundDamage", &[], "1 if the latest scrub found damage."),
    figure(Kind::Gauge, "gryadka_watchers", "underWay/watchers", &[], "Open watches."),
    figure(Kind::Counter, "gryadka_watch_events_total", "underWay/watchEvents", &[], "Events queued for watchers."),
    figure(Kind::Counter, "gryadka_watchers_dropped_total", "underWay/droppedWatchers", &[], "Watches ended because the client fell too far behind."),
    figure(Kind::Gauge, "gryadka_ttl_keys", "underWay/ttlKeys", &[], "Keys and directories whose TTL this node tracks."),
    figure(Kind::Counter, "gryadka_expired_keys_total", "underWay/expiredKeys", &[], "Expiries applied (Raft) or performed (CASPaxos) by this node."),
    // CASPaxos.
    figure(Kind::Counter, "gryadka_phases_total", "shards/*/counts/phases", SHARD, "Read, prepare and accept phases started."),
    figure(Kind::Counter, "gryadka_reads_total", "shards/*/counts/reads", SHARD, "Reads on which a quorum agreed, so that no write was needed."),
    figure(Kind::Counter, "gryadka_accepts_total", "shards/*/counts/accepts", SHARD, "Values accepted by a quorum."),
    figure(Kind::Counter, "gryadka_one_round_accepts_total", "shards/*/counts/oneRoundAccepts", SHARD, "Values accepted in one round trip, using a cached promise."),
    figure(Kind::Counter, "gryadka_conflicts_total", "shards/*/counts/conflicts", SHARD, "Rejections by acceptors that had promised a higher ballot."),
    figure(Kind::Counter, "gryadka_rounds_given_up_total", "shards/*/counts/givenUp", SHARD, "Abandoned rounds."),
    figure(Kind::Gauge, "gryadka_cached_promises", "shards/*/cachedPromises/keys", SHARD, "Keys with a cached promise, which can be written in one round trip."),
    figure(Kind::Gauge, "gryadka_cached_promises_bytes", "shards/*/cachedPromises/bytes", SHARD, "Memory used by the values of cached promises."),
    figure(Kind::Gauge, "gryadka_keys_under_way", "shards/*/queues/keys", SHARD, "Keys with commands in flight at the proposer."),
    figure(Kind::Gauge, "gryadka_keys_backing_off", "shards/*/queues/backingOff", SHARD, "Keys backing off after a conflict."),
    figure(Kind::Time, "gryadka_quorum_round_trip_seconds", "shards/*/roundTripMs", SHARD, "Smoothed round-trip time to a quorum of acceptors."),
    figure(Kind::Time, "gryadka_acceptor_round_trip_seconds", "shards/*/acceptors/*/roundTripMs", ACCEPTOR, "Latest round-trip time to an acceptor."),
    figure(Kind::Time, "gryadka_acceptor_silent_seconds", "shards/*/acceptors/*/silentMs", ACCEPTOR, "Time spent waiting for a response from an acceptor."),
    figure(Kind::Gauge, "gryadka_acceptor_blocks_writes", "shards/*/acceptors/*/blocksWrites", ACCEPTOR, "1 if writes have failed for 10 s and this acceptor has stored none of them."),
    figure(Kind::Gauge, "gryadka_acceptor_queued_calls", "shards/*/acceptors/*/queued", ACCEPTOR, "Calls queued for the next batch to an acceptor."),
    figure(Kind::Gauge, "gryadka_configuration_version", "configuration/configVersion", &[], "Version of the acceptor configuration active on this node."),
    figure(Kind::Gauge, "gryadka_configuration_settled", "configuration/settled", &[], "1 if no membership change is in progress."),
    figure(Kind::Counter, "gryadka_collected_keys_total", "collector/collected", &[], "Tombstones garbage-collected from all acceptors."),
    figure(Kind::Gauge, "gryadka_deleted_keys", "collector/backlog", &[], "Tombstones awaiting garbage collection."),
    figure(Kind::Gauge, "gryadka_deleted_keys_oldest_seconds", "collector/oldestSeconds", &[], "How long the oldest remaining tombstone may have waited; near 0 while another node collects."),
    // Raft.
    figure(Kind::Gauge, "etcd_server_has_leader", "hasLeader", &[], "1 if this replica leads or has recently heard from a leader."),
    figure(Kind::Gauge, "etcd_server_is_leader", "isLeader", &[], "1 if this replica is the leader."),
    figure(Kind::Counter, "etcd_server_leader_changes_seen_total", "leaderChanges", &[], "Leader changes seen by this replica."),
    figure(Kind::Counter, "etcd_server_proposals_committed_total", "log/commitIndex", &[], "Index of the last committed Raft log entry."),
    figure(Kind::Counter, "etcd_server_proposals_applied_total", "log/appliedIndex", &[], "Index of the last Raft log entry applied by this replica."),
    figure(Kind::Gauge, "etcd_server_proposals_pending", "log/uncommitted", &[], "Local Raft log entries not yet known to be committed."),
    figure(Kind::Gauge, "gryadka_raft_term", "term", &[], "Current Raft term."),
    figure(Kind::Gauge, "gryadka_raft_match_index", "replication/*/matchIndex", &["replica"], "Highest log index known to be on a replica; reported by the leader only."),
    figure(Kind::Time, "gryadka_replica_lag_seconds", "replication/*/lagMs", &["replica"], "How long a replica has lacked an entry of the leader; reported by the leader only."),
    figure(Kind::Gauge, "gryadka_replica_blocks_writes", "replication/*/blocksWrites", &["replica"], "1 if writes have waited for 10 s and this voter has not stored them; reported by the leader only."),
    figure(Kind::Time, "gryadka_learner_lag_seconds", "learnerLagMs", &[], "On a learner, the age of the latest moment before which it has every acknowledged write; 0 on a voter."),
    figure(Kind::Time, "gryadka_suggested_election_timeout_seconds", "suggestedElectionMs", &[], "An election timeout that suits the distance to the voters; 0 unless the configured one is too short."),
    figure(Kind::Time, "gryadka_replica_round_trip_seconds", "contacts/*/roundTripMs", &["replica"], "Latest round-trip time to another replica."),
    figure(Kind::Time, "gryadka_replica_silent_seconds", "contacts/*/silentMs", &["replica"], "Time spent waiting for a response from another replica."),
    figure(Kind::Gauge, "gryadka_leader_info", "leaderId/*", &["member"], "1 for the member that leads."),
    figure(Kind::Gauge, "gryadka_member_info", "memberNames/*/*", &["member", "name"], "1 for the name of each member."),
    figure(Kind::Gauge, "etcd_server_id", "etcd/id/*", &["server_id"], "1 for this member's ID, in hexadecimal."),
    figure(Kind::Gauge, "etcd_server_version", "etcd/server/*", &["server_version"], "1 for the release of etcd whose API this member serves."),
    figure(Kind::Gauge, "etcd_cluster_version", "etcd/cluster/*", &["cluster_version"], "1 for the release of etcd whose API the cluster serves."),
    // etcd v3.
    figure(Kind::Gauge, "etcd_debugging_auth_revision", "v3/authRevision", &[], "Current revision of the users and roles."),
    figure(Kind::Gauge, "etcd_debugging_mvcc_current_revision", "v3/revision", &[], "Current v3 revision."),
    figure(Kind::Gauge, "etcd_debugging_mvcc_compact_revision", "v3/compactedRevision", &[], "Revision of the last v3 compaction; 0 if there was none."),
    figure(Kind::Gauge, "etcd_mvcc_db_total_size_in_bytes", "v3/allocatedBytes", &[], "Size of the data with its garbage, without the Raft log."),
    figure(Kind::Gauge, "etcd_mvcc_db_total_size_in_use_in_bytes", "v3/sizeBytes", &[], "Size of the data without its garbage."),
    figure(Kind::Gauge, "etcd_server_quota_backend_bytes", "v3/quotaBytes", &[], "The quota; without one, the size of the data plus the free disk space."),
    figure(Kind::Gauge, "gryadka_has_quota", "v3/hasQuota", &[], "1 if a quota is set."),
    figure(Kind::Gauge, "gryadka_alarm_active", "v3/alarms/*", &["alarm"], "1 if any member has raised this alarm."),
    figure(Kind::Gauge, "etcd_server_is_learner", "v3/isLearner", &[], "1 if this member is a learner."),
    figure(Kind::Gauge, "gryadka_v3_keys", "v3/keys", &[], "Live v3 keys."),
    figure(Kind::Gauge, "gryadka_v3_versions", "v3/versions", &[], "Stored versions of v3 keys, including history and tombstones."),
    figure(Kind::Time, "gryadka_v3_history_start_timestamp_seconds", "v3/historyStartMs", &[], "The earliest time that undo can reach."),
    figure(Kind::Time, "gryadka_v3_history_age_seconds", "v3/historyAgeMs", &[], "The age of the oldest revision, which is how far back undo can reach."),
    figure(Kind::Gauge, "gryadka_v3_fits_history", "v3/fitsHistory", &[], "1 if automatic compaction keeps as much history as fits."),
    figure(Kind::Gauge, "gryadka_v3_leases", "v3/leases", &[], "Active v3 leases."),
    figure(Kind::Counter, "etcd_debugging_server_lease_expired_total", "v3/expiredLeases", &[], "Expired v3 leases."),
    figure(Kind::Counter, "etcd_mvcc_put_total", "v3/puts", &[], "v3 puts applied by this replica."),
    figure(Kind::Counter, "etcd_mvcc_delete_total", "v3/deletes", &[], "v3 range deletions applied by this replica."),
    figure(Kind::Counter, "etcd_mvcc_txn_total", "v3/txns", &[], "v3 transactions applied by this replica."),
];
