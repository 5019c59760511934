//! The structs of a node's status in release ee46409e. They must not gain fields.

structs! {
    node_status::AcceptorLink { queued batches_under_way round_trip_ms problem silent_ms
        blocks_writes };
    node_status::Alarms { nospace corrupt };
    node_status::Contact { silent_ms round_trip_ms };
    node_status::DiskStatus { segments written_bytes live_bytes free_bytes is_full };
    node_status::LogStatus { last_index commit_index uncommitted applied_index purged_index
        snapshot_index };
    node_status::Member { serving problem is_full is_silent };
    node_status::MemoryUse { used_bytes limit_bytes is_low limits_clients is_full growing top_client
        top_user };
    node_status::NodeStatus { node cluster protocol release uptime_seconds processor_seconds killed
        chaos_in_force restoring under_way address_problems clock_lead_ms memory configuration
        repair redundancy silent_seconds disk memory_use room v3 member_names leader_name replica
        proposer other };
    node_status::Progress { match_index next_index lag_ms blocks_writes };
    node_status::ProposerStatus { cluster_id unidentified ballot age cached_promises kept queues
        counts round_trip_ms acceptors shards };
    node_status::Redundancy { kind members fault_tolerance };
    node_status::Repair { is_under_way store acceptor waits_for fetched_keys total_keys
        fetched_bytes total_bytes scrub compared_index agrees };
    node_status::ReplicaStatus { id role term voted_for leader log changes voters voter_sets
        is_confirmed full_members unfit_members learners retired replication contacts
        suggested_election_ms learner_lag_ms leader_changes generation known_generations };
    node_status::Room { memory_bytes disk_bytes quota_bytes };
    node_status::Scrub { is_running bytes finished has_found_damage damage };
    node_status::UnderWay { commands most_commands listings most_listings waiting rejected
        value_bytes most_value_bytes watchers watch_events dropped_watchers ttl_keys expired_keys };
    node_status::V3Status { revision compacted_revision history_start_ms fits_history keys leases
        watchers size_bytes quota_bytes has_quota alarms other };
}
