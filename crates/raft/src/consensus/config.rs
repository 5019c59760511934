//! A replica's settings in openraft's terms.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::settings::Settings;

/// Fails if the settings contradict each other.
pub fn config(settings: &Settings) -> Result<Config, String> {
    let config = Config {
        cluster_name: String::new(),
        heartbeat_interval: settings.heartbeat.as_millis() as u64,
        election_timeout_min: settings.election.min.as_millis() as u64,
        election_timeout_max: settings.election.max.as_millis() as u64,
        enable_pre_vote: Some(true),
        // A restarted leader must not resume leading before the others have checked its store.
        enable_leader_restore: Some(false),
        // Entries are replicated while this replica is still writing them to disk.
        broadcast_submitted_on_append: Some(true),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(settings.snapshot_entries.max(1)),
        // `compaction` decides which entries to purge, because it also counts bytes.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A follower gets entries, not a snapshot, while its next entry is still in the log.
        replication_lag_threshold: u64::MAX,
        // The log store also limits each message in bytes.
        max_payload_entries: 4096,
        install_snapshot_timeout: Duration::from_secs(3600).as_millis() as u64,
        // A repaired member's log is shorter than what it acknowledged before the repair. Allow
        // that on every leader, since a leader cannot know which members have self-repair enabled.
        allow_log_reversion: Some(!settings.asserts_log_growth),
        ..Config::default()
    };
    let config = config.validate().map_err(|error| error.to_string())?;
    // `ElectionTimer` replaces openraft's timers. The heartbeat interval and minimum election
    // timeout then only limit openraft's waits for responses, so they get the largest valid values.
    Ok(Config {
        enable_tick: false,
        enable_elect: false,
        heartbeat_interval: config.election_timeout_max - 2,
        election_timeout_min: config.election_timeout_max - 1,
        ..config
    })
}
