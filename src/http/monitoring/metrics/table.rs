//! Every metric that is derived from the node's status: its name, labels, value and description.
//!
//! `GET /metrics` calls these functions on each scrape. A value of `None` omits the sample, and
//! `Samples::milliseconds` exports its value in seconds. The descriptions use these terms:
//!
//! - The *store* is the node's storage engine, and a *scrub* rereads it to find corruption.
//! - A *share* is the part of the memory budget for one kind of message.
//! - The compaction mode *fit* keeps as much v3 history as there is room for.
//! - A *shard* is one of the event loops among which a CASPaxos proposer partitions the keys.

use caspaxos::Configuration;
use health::Cause;
use health::capacity::ResourceAccount;
use health::status::{NodeStatus, ProposerStatus, V3Status};

use super::samples::Samples;

#[rustfmt::skip]
pub fn add_node(out: &mut Samples, status: &NodeStatus) {
    out.gauge("gryadka_build_info", &[("node", &status.node), ("protocol", &status.protocol), ("version", &status.release)], true, "Node name, version and replication protocol.");
    out.counter("gryadka_processor_seconds_total", &[], status.processor_seconds, "CPU time used by the process, with microsecond precision.");
    out.gauge("gryadka_address_problems", &[], status.address_problems.len(), "Names that do not resolve, and addresses at which the wrong server responds.");
    out.gauge("gryadka_restoring", &[], status.restoring, "1 if clients are rejected because a restore is unfinished.");
    out.gauge("gryadka_killed", &[], status.killed, "1 if fault injection is simulating a crash of this node.");
    out.gauge("gryadka_chaos_in_force", &[], status.chaos_in_force, "1 if fault injection is active.");
    for (number, problem) in status.address_problems.iter().enumerate() {
        out.gauge("gryadka_address_problem", &[("number", &number.to_string()), ("problem", problem)], true, "1 for each name that does not resolve, and each address at which the wrong server responds.");
    }
    for (peer, lead_ms) in &status.clock_lead_ms {
        out.milliseconds("gryadka_peer_clock_difference_seconds", &[("peer", peer)], *lead_ms, "How far a peer's clock is ahead of this node's; negative if it is behind.");
    }
}

#[rustfmt::skip]
pub fn add_health(out: &mut Samples, status: &NodeStatus) {
    if let Some(redundancy) = &status.redundancy {
        out.gauge("gryadka_fault_tolerance", &[], redundancy.fault_tolerance, "Further member failures that the cluster tolerates, as seen from this node; negative without a quorum.");
    }
    for (name, member) in status.redundancy.iter().flat_map(|it| &it.members) {
        out.gauge("gryadka_member_serving", &[("member", name)], member.serving, "1 if an acceptor or voter is reachable, has its data and is not known to be full.");
        out.gauge("gryadka_member_full", &[("member", name)], member.is_full.then_some(true), "1 for an acceptor or voter whose disk or memory is known to be full.");
    }
    if let Some(health) = &status.health {
        out.gauge("gryadka_serves_reads", &[], health.serves_reads, "1 if linearizable reads through this node succeed.");
        out.gauge("gryadka_serves_writes", &[], health.serves_writes, "1 if writes through this node succeed.");
    }
    for (health, cause) in status.health.iter().flat_map(|health| Cause::FAULTS.map(|cause| (health, cause))) {
        out.gauge("gryadka_health_fault", &[("cause", cause.name())], health.has(cause), "1 for each reason why they fail.");
    }
    for (health, cause) in status.health.iter().flat_map(|health| Cause::WARNINGS.map(|cause| (health, cause))) {
        out.gauge("gryadka_health_warning", &[("cause", cause.name())], health.has(cause), "1 for each thing that will need an operator.");
    }
}

#[rustfmt::skip]
pub fn add_requests(out: &mut Samples, status: &NodeStatus) {
    out.gauge("gryadka_commands_under_way", &[], status.in_flight.commands, "Commands in flight.");
    out.gauge("gryadka_commands_limit", &[], status.in_flight.max_commands, "Maximum number of commands in flight; more wait.");
    out.gauge("gryadka_admission_waiting", &[], status.in_flight.waiting, "Commands and listings waiting to be admitted.");
    out.counter("gryadka_admission_rejected_total", &[], status.in_flight.rejected, "Commands and listings that could not be admitted in time.");
    out.gauge("gryadka_listings_under_way", &[], status.in_flight.listings, "Directory listings in flight.");
    out.gauge("gryadka_value_bytes_under_way", &[], status.in_flight.value_bytes, "Value bytes in flight.");
    out.gauge("gryadka_value_bytes_limit", &[], status.in_flight.max_value_bytes, "Current limit on value bytes in flight; more wait.");
    out.gauge("gryadka_watchers", &[], status.in_flight.watchers, "Open watches.");
    out.counter("gryadka_watch_events_total", &[], status.in_flight.watch_events, "Events queued for watchers.");
    out.counter("gryadka_watchers_dropped_total", &[], status.in_flight.dropped_watchers, "Watches ended because the client fell too far behind.");
    out.gauge("gryadka_ttl_keys", &[], status.in_flight.ttl_keys, "Keys and directories whose TTL this node tracks.");
    out.counter("gryadka_expired_keys_total", &[], status.in_flight.expired_keys, "Expiries applied (Raft) or performed (CASPaxos) by this node.");
}

#[rustfmt::skip]
pub fn add_capacity(out: &mut Samples, status: &NodeStatus) {
    out.gauge("gryadka_memory_budget_bytes", &[], status.memory.total_bytes, "Total memory budget for requests, responses and events in transit.");
    out.gauge("gryadka_memory_room_bytes", &[], status.capacity.memory_bytes, "Memory left until the first writes are rejected.");
    out.gauge("gryadka_disk_room_bytes", &[], status.capacity.disk_bytes, "Disk space left until writes are rejected.");
    for (resource, usage) in &status.account {
        out.gauge("gryadka_room_live_bytes", &[("limit", resource)], usage.live_bytes, "What live data takes of the quota, the memory or the disk.");
        out.gauge("gryadka_room_history_bytes", &[("limit", resource)], usage.history_bytes, "What history takes of it.");
        out.gauge("gryadka_room_target_bytes", &[("limit", resource)], usage.limit.map(|it| it.target_bytes), "In the compaction mode fit, the sum of both that compactions aim for.");
        out.gauge("gryadka_room_wall_bytes", &[("limit", resource)], usage.limit.map(|it| it.hard_bytes), "In the compaction mode fit, the sum of both that is never to be reached.");
    }
    for (name, share) in &status.memory.shares {
        out.gauge("gryadka_memory_limit_bytes", &[("share", name)], share.limit_bytes, "Size of a share of the memory budget.");
        out.gauge("gryadka_memory_used_bytes", &[("share", name)], share.used_bytes, "Reserved part of a share.");
        out.gauge("gryadka_memory_peak_bytes", &[("share", name)], share.peak_bytes, "Highest use of a share since the node started.");
        out.gauge("gryadka_memory_waiting", &[("share", name)], share.waiting, "Requests waiting for a share.");
        out.counter("gryadka_memory_rejected_total", &[("share", name)], share.rejected, "Requests rejected because a share was used up.");
    }
    if let Some(memory) = &status.memory_use {
        out.gauge("gryadka_process_memory_bytes", &[], memory.used_bytes, "Anonymous memory of the process.");
        out.gauge("gryadka_process_memory_limit_bytes", &[], memory.limit_bytes, "The container's or machine's memory, less what other processes hold.");
        out.gauge("gryadka_memory_low", &[], memory.is_low, "1 if the process is approaching its memory limit.");
        out.gauge("gryadka_memory_limits_clients", &[], memory.limits_clients, "1 if memory is so low that the clients that add the most are rejected.");
        out.gauge("gryadka_memory_full", &[], memory.is_full, "1 if the node takes no new data because its memory is full.");
    }
    if let Some(kind) = status.memory_use.as_ref().and_then(|it| it.growing.as_ref()) {
        out.gauge("gryadka_memory_growing_info", &[("kind", kind)], true, "While memory is low, 1 for what takes the most of it.");
    }
    if let Some(client) = status.memory_use.as_ref().and_then(|it| it.top_client.as_ref()) {
        out.gauge("gryadka_memory_top_client_info", &[("client", client)], true, "While memory is low, 1 for the address of the client that adds the most.");
    }
}

#[rustfmt::skip]
pub fn add_account(out: &mut Samples, account: &ResourceAccount) {
    out.gauge("gryadka_memory_counted_bytes", &[], account.memory.counted_bytes(), "Memory of the process by its own account: data, history, caches and traffic.");
    out.gauge("gryadka_memory_traffic_bytes", &[], account.memory.traffic.bytes(), "The part of it that connections and messages in transit hold.");
}

#[rustfmt::skip]
pub fn add_store(out: &mut Samples, status: &NodeStatus) {
    out.gauge("gryadka_repair_under_way", &[], status.repair.is_in_progress, "1 while this replica, or any acceptor, is being repaired or waits for that.");
    out.gauge("gryadka_repair_waiting", &[], status.repair.waits_for.is_some(), "1 while a repair cannot go on.");
    out.gauge("gryadka_repair_fetched_keys", &[], status.repair.fetched_keys, "Keys on the acceptor that is being repaired.");
    out.gauge("gryadka_repair_total_keys", &[], status.repair.total_keys, "Keys on the fullest acceptor, during a repair.");
    out.gauge("gryadka_snapshot_received_bytes", &[], status.repair.fetched_bytes, "What has arrived of the snapshot that is being received.");
    out.gauge("gryadka_snapshot_total_bytes", &[], status.repair.total_bytes, "Length of the snapshot that is being received.");
    out.counter("gryadka_scrubs_total", &[], status.repair.scrub.finished, "Finished scrubs of the store.");
    out.gauge("gryadka_scrub_found_damage", &[], status.repair.scrub.has_found_damage, "1 if the latest scrub found damage.");
    if let Some(disk) = &status.disk {
        out.gauge("gryadka_log_segments", &[], disk.segments, "Segment files in the store.");
        out.gauge("gryadka_log_written_bytes", &[], disk.written_bytes, "Size of the store, including data that compaction will remove.");
        out.gauge("gryadka_log_live_bytes", &[], disk.live_bytes, "Size of the live data in the store.");
        out.gauge("gryadka_disk_full", &[], disk.is_full, "1 if writes are rejected because the disk is full.");
        out.gauge("gryadka_disk_free_bytes", &[], disk.free_bytes, "Free space of the store's file system.");
    }
    out.milliseconds("gryadka_disk_sync_seconds", &[], status.timings.sync_ms, "Mean of the latest syncs, or the age of one that hangs; absent while the disk is idle.");
    for (name, ms) in &status.timings.round_trips_ms {
        out.milliseconds("gryadka_link_round_trip_seconds", &[("name", name)], *ms, "Shortest of the last three round trips to another voter; absent while that is silent.");
    }
    if let Some(reason) = &status.repair.waits_for {
        out.gauge("gryadka_repair_wait", &[("reason", reason)], true, "1 for the reason why a repair cannot go on.");
    }
}

#[rustfmt::skip]
pub fn add_caspaxos(out: &mut Samples, status: &NodeStatus, configuration: &Configuration) {
    out.gauge("gryadka_configuration_version", &[], configuration.epoch.0, "Version of the acceptor configuration active on this node.");
    out.gauge("gryadka_configuration_settled", &[], configuration.is_settled(), "1 if no membership change is in progress.");
    if let Some(collector) = &status.collector {
        out.counter("gryadka_collected_keys_total", &[], collector.collected, "Tombstones garbage-collected from all acceptors.");
        out.gauge("gryadka_deleted_keys", &[], collector.backlog, "Tombstones awaiting garbage collection.");
        out.gauge("gryadka_deleted_keys_oldest_seconds", &[], collector.oldest_seconds, "How long the oldest remaining tombstone may have waited; near 0 while another node collects.");
    }
}

#[rustfmt::skip]
pub fn add_shard(out: &mut Samples, number: &str, shard: &ProposerStatus) {
    out.counter("gryadka_phases_total", &[("shard", number)], shard.counts.phases, "Read, prepare and accept phases started.");
    out.counter("gryadka_reads_total", &[("shard", number)], shard.counts.reads, "Reads on which a quorum agreed, so that no write was needed.");
    out.counter("gryadka_accepts_total", &[("shard", number)], shard.counts.accepts, "Values accepted by a quorum.");
    out.counter("gryadka_one_round_accepts_total", &[("shard", number)], shard.counts.one_round_accepts, "Values accepted in one round trip, using a cached promise.");
    out.counter("gryadka_conflicts_total", &[("shard", number)], shard.counts.conflicts, "Rejections by acceptors that had promised a higher ballot.");
    out.counter("gryadka_rounds_given_up_total", &[("shard", number)], shard.counts.given_up, "Abandoned rounds.");
    out.gauge("gryadka_cached_promises", &[("shard", number)], shard.cached_promises.keys, "Keys with a cached promise, which can be written in one round trip.");
    out.gauge("gryadka_cached_promises_bytes", &[("shard", number)], shard.cached_promises.bytes, "Memory used by the values of cached promises.");
    out.gauge("gryadka_keys_under_way", &[("shard", number)], shard.queues.keys, "Keys with commands in flight at the proposer.");
    out.gauge("gryadka_keys_backing_off", &[("shard", number)], shard.queues.backing_off, "Keys backing off after a conflict.");
    out.milliseconds("gryadka_quorum_round_trip_seconds", &[("shard", number)], shard.round_trip_ms, "Smoothed round-trip time to a quorum of acceptors.");
    for (id, link) in &shard.acceptors {
        out.milliseconds("gryadka_acceptor_round_trip_seconds", &[("shard", number), ("acceptor", id)], link.round_trip_ms, "Latest round-trip time to an acceptor.");
        out.milliseconds("gryadka_acceptor_silent_seconds", &[("shard", number), ("acceptor", id)], link.silent_ms, "Time spent waiting for a response from an acceptor.");
        out.gauge("gryadka_acceptor_blocks_writes", &[("shard", number), ("acceptor", id)], link.blocks_writes, "1 if writes have failed for 10 s and this acceptor has stored none of them.");
        out.gauge("gryadka_acceptor_queued_calls", &[("shard", number), ("acceptor", id)], link.queued, "Calls queued for the next batch to an acceptor.");
    }
}

#[rustfmt::skip]
pub fn add_raft(out: &mut Samples, status: &NodeStatus, (server, cluster): (&str, &str)) {
    let replica = &status.replica;
    out.gauge("etcd_server_has_leader", &[], replica.leader.is_some(), "1 if this replica leads or has recently heard from a leader.");
    out.gauge("etcd_server_is_leader", &[], replica.leader == replica.id, "1 if this replica is the leader.");
    out.counter("etcd_server_leader_changes_seen_total", &[], replica.leader_changes, "Leader changes seen by this replica.");
    out.counter("etcd_server_proposals_committed_total", &[], replica.log.commit_index, "Index of the last committed Raft log entry.");
    out.counter("etcd_server_proposals_applied_total", &[], replica.log.applied_index, "Index of the last Raft log entry applied by this replica.");
    out.gauge("etcd_server_proposals_pending", &[], replica.log.uncommitted, "Local Raft log entries not yet known to be committed.");
    out.gauge("gryadka_raft_term", &[], replica.term, "Current Raft term.");
    out.milliseconds("gryadka_learner_lag_seconds", &[], replica.learner_lag_ms, "On a learner, the age of the latest moment before which it has every acknowledged write; 0 on a voter.");
    out.milliseconds("gryadka_suggested_election_timeout_seconds", &[], replica.suggested_election_ms, "An election timeout that suits the distance to the voters; 0 unless the configured one is too short.");
    out.gauge("etcd_server_id", &[("server_id", &format!("{:x}", replica.id.unwrap_or_default()))], true, "1 for this member's ID, in hexadecimal.");
    out.gauge("etcd_server_version", &[("server_version", server)], true, "1 for the release of etcd whose API this member serves.");
    out.gauge("etcd_cluster_version", &[("cluster_version", cluster.strip_suffix(".0").unwrap_or(cluster))], true, "1 for the release of etcd whose API the cluster serves.");
    for (id, progress) in replica.replication.iter().flatten() {
        out.gauge("gryadka_raft_match_index", &[("replica", id)], progress.match_index, "Highest log index known to be on a replica; reported by the leader only.");
        out.milliseconds("gryadka_replica_lag_seconds", &[("replica", id)], progress.lag_ms, "How long a replica has lacked an entry of the leader; reported by the leader only.");
        out.gauge("gryadka_replica_blocks_writes", &[("replica", id)], progress.blocks_writes, "1 if writes have waited for 10 s and this voter has not stored them; reported by the leader only.");
    }
    for (id, contact) in &replica.contacts {
        out.milliseconds("gryadka_replica_round_trip_seconds", &[("replica", id)], contact.round_trip_ms, "Latest round-trip time to another replica.");
        out.milliseconds("gryadka_replica_silent_seconds", &[("replica", id)], contact.silent_ms, "Time spent waiting for a response from another replica.");
    }
    if let Some(leader) = replica.leader {
        out.gauge("gryadka_leader_info", &[("member", &leader.to_string())], true, "1 for the member that leads.");
    }
    for (id, name) in status.member_names.iter().flatten() {
        out.gauge("gryadka_member_info", &[("member", id), ("name", name)], true, "1 for the name of each member.");
    }
}

#[rustfmt::skip]
pub fn add_v3(out: &mut Samples, v3: &V3Status, leased_keys: Option<u64>, unix_ms: i64) {
    out.gauge("etcd_debugging_mvcc_current_revision", &[], v3.revision, "Current v3 revision.");
    out.gauge("etcd_debugging_mvcc_compact_revision", &[], v3.compacted_revision, "Revision of the last v3 compaction; 0 if there was none.");
    out.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", &[], v3.size_bytes, "Size of the data without its garbage.");
    out.gauge("etcd_server_quota_backend_bytes", &[], v3.quota_bytes, "The quota; without one, the size of the data plus the free disk space.");
    out.gauge("gryadka_has_quota", &[], v3.has_quota, "1 if a quota is set.");
    out.gauge("gryadka_v3_keys", &[], v3.keys, "Live v3 keys.");
    out.milliseconds("gryadka_v3_history_start_timestamp_seconds", &[], v3.history_start_ms, "The earliest time that undo can reach.");
    out.milliseconds("gryadka_v3_history_age_seconds", &[], v3.history_start_ms.map(|start_ms| (unix_ms - start_ms).max(0)), "The age of the oldest revision, which is how far back undo can reach.");
    out.gauge("gryadka_v3_fits_history", &[], v3.fits_history.then_some(true), "1 if automatic compaction keeps as much history as fits.");
    out.gauge("gryadka_v3_leases", &[], v3.leases, "Active v3 leases.");
    out.gauge("gryadka_v3_leased_keys", &[], leased_keys, "Live v3 keys that have a lease.");
    for (alarm, is_active) in [("NOSPACE", v3.alarms.nospace), ("CORRUPT", v3.alarms.corrupt)] {
        out.gauge("gryadka_alarm_active", &[("alarm", alarm)], is_active, "1 if any member has raised this alarm.");
    }
    if let Some(details) = &v3.details {
        out.gauge("etcd_debugging_auth_revision", &[], details.auth_revision, "Current revision of the users and roles.");
        out.gauge("etcd_mvcc_db_total_size_in_bytes", &[], details.allocated_bytes, "Size of the data with its garbage, without the Raft log.");
        out.gauge("etcd_server_is_learner", &[], details.is_learner, "1 if this member is a learner.");
        out.gauge("gryadka_v3_versions", &[], details.versions, "Stored versions of v3 keys, including history and tombstones.");
        out.counter("etcd_debugging_server_lease_expired_total", &[], details.expired_leases, "Expired v3 leases.");
        out.counter("etcd_mvcc_put_total", &[], details.puts, "v3 puts applied by this replica.");
        out.counter("etcd_mvcc_delete_total", &[], details.deletes, "v3 range deletions applied by this replica.");
        out.counter("etcd_mvcc_txn_total", &[], details.txns, "v3 transactions applied by this replica.");
    }
}
