//! The settings for how a node serves etcd's API.
//!
//! `gryadka-etcd`, the drop-in replacement for etcd, derives them from etcd's flags, and turns on
//! the options that imitate etcd. The other two servers, `gryadka` and `raftkvd`, use the defaults.

use std::path::PathBuf;
use std::time::Duration;

use crate::ReportedVersion;

/// One of etcd's feature gates, as it is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeatureGate {
    /// The name in `--feature-gates`.
    pub name: &'static str,
    /// `ALPHA` or `BETA`.
    pub stage: &'static str,
    /// Whether it is on, by default or on request.
    pub is_on: bool,
}

/// How a node serves etcd's API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiConfig {
    /// Whether the dashboard presents the node as a member of etcd.
    pub etcd_dashboard: bool,
    /// Whether `/metrics` also has etcd's metric names.
    pub etcd_metrics: bool,
    /// Whether the health probes respond as etcd's do, even without etcd's query parameters.
    pub etcd_probes: bool,
    /// Whether `Maintenance.Snapshot` streams an etcd database file instead of a gryadka backup.
    pub etcd_snapshots: bool,
    /// Whether new members get random 64-bit IDs, shown in hexadecimal, and not the lowest free ID.
    pub long_member_ids: bool,
    /// Whether a member may be added with a peer URL of etcd's scheme `unix` or `unixs`.
    pub unix_peer_urls: bool,
    /// Whether gRPC calls are rejected until the member has caught up with a leader once.
    pub awaits_joining: bool,
    /// The highest v2 index at which a cluster counts as never written to.
    pub first_index: u64,
    /// The size of the data above which writes are rejected.
    pub quota_bytes: Option<u64>,
    /// Replaces the default limit on the size of a request.
    pub max_request_bytes: Option<usize>,
    /// Replaces the default limit on the operations of a transaction.
    pub max_txn_ops: Option<usize>,
    /// Lowers the number of calls that a connection may have in flight. Clients queue the rest.
    pub max_streams: Option<u32>,
    /// How long a gRPC connection may be quiet before the client is pinged. Zero turns that off.
    pub keepalive_interval: Duration,
    /// How long the client may take to respond to a ping. Zero turns the pings off.
    pub keepalive_timeout: Duration,
    /// The advertised client URLs. If empty, the deployment's client URL is advertised.
    pub client_urls: Vec<String>,
    /// Replaces the default interval of progress notifications.
    pub watch_progress_interval: Option<Duration>,
    /// Replaces the daily interval of scrubs (background checks of the stored data). If it is set,
    /// the members also compare their states after each scrub.
    pub scrub_interval: Option<Duration>,
    /// How often the members compare their states, provided that the history has been compacted.
    pub compaction_check_interval: Option<Duration>,
    /// etcd's feature gates, which a metric reports.
    pub feature_gates: Vec<FeatureGate>,
    /// Whether to record the duration of each gRPC method.
    pub extensive_metrics: bool,
    /// How long a token of the Auth service is valid.
    pub auth_token_ttl: Duration,
    /// The bcrypt cost factor of new password hashes.
    pub bcrypt_cost: u32,
    /// Whether the common name of a client certificate identifies a user.
    pub client_cert_auth: bool,
    /// Whether the node serves the v2 API.
    pub serves_v2: bool,
    /// The file with root's initial password. If set, only root is served until auth is enabled.
    pub root_password_file: Option<PathBuf>,
    /// Replaces the etcd version that the node reports to clients.
    pub reported_version: Option<ReportedVersion>,
}

impl ApiConfig {
    /// A member's ID as this node's operators see it in their tools.
    pub fn show_member(&self, id: u64) -> String {
        if self.long_member_ids { format!("{id:x}") } else { id.to_string() }
    }
}

impl Default for ApiConfig {
    fn default() -> Self {
        ApiConfig {
            etcd_dashboard: false,
            etcd_metrics: false,
            etcd_probes: false,
            etcd_snapshots: false,
            long_member_ids: false,
            unix_peer_urls: false,
            awaits_joining: false,
            first_index: 0,
            quota_bytes: None,
            max_request_bytes: None,
            max_txn_ops: None,
            max_streams: None,
            keepalive_interval: Duration::from_hours(2),
            keepalive_timeout: Duration::from_secs(20),
            client_urls: Vec::new(),
            watch_progress_interval: None,
            scrub_interval: None,
            compaction_check_interval: None,
            feature_gates: Vec::new(),
            extensive_metrics: false,
            auth_token_ttl: Duration::from_secs(300),
            bcrypt_cost: 10,
            client_cert_auth: true,
            serves_v2: true,
            root_password_file: None,
            reported_version: None,
        }
    }
}
