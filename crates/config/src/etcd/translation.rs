//! Translates etcd's settings into a node's settings, without reading files or clocks.
//!
//! `gryadka-etcd`, the server that takes etcd's flags, calls this at its start. `given` holds the
//! operator's values by flag name, and falls back on the defaults in `table.rs`. `notes` collects
//! messages that are logged once the logger has started.

use std::num::NonZeroU64;
use std::time::Duration;

use log::Level;
use mvcc::RequestLimits;

use super::addresses::urls;
use super::feature_gates::{COMPACT_HASH_CHECK, feature_gates};
use super::raw_settings::{Note, RawSettings, invalid};
use super::table::{NO_DISCOVERY, Treatment};
use super::values;
use crate::{
    ApiConfig, AutoCompaction, Deployment, ElectionTimes, Listeners, MemberConfig, NodeConfig,
    PeerConfig, RaftSettings,
};

/// The highest `--election-timeout`, which is the same as in etcd.
const MAX_ELECTION_MS: u64 = 50_000;

/// The settings of a node that behaves like a member of etcd. It has no certificates yet.
pub fn node_config(
    given: &RawSettings,
    deployment: Deployment,
    listeners: Listeners,
    peers: PeerConfig,
    notes: &mut Vec<Note>,
) -> Result<NodeConfig, String> {
    let api = api(given, notes)?;
    let usual =
        NodeConfig::new(deployment).with_variables(|name| given.variables.get(name).cloned())?;
    let reported_version = api.reported_version.or(usual.api.reported_version);
    // etcd's request timeout is 5 s for a slow disk, plus two election timeouts.
    let election = Duration::from_millis(given.number("election-timeout"));
    let timeout = Duration::from_secs(5) + 2 * election;
    Ok(NodeConfig {
        api: ApiConfig { reported_version, ..api },
        peers,
        member: MemberConfig { ignores_address: true, accepts_copies: true, ..usual.member },
        listeners,
        request_timeout: usual.request_timeout.or(Some(timeout)),
        ..usual
    })
}

/// Adds a note for each setting without effect, and fails at the first unsupported setting.
pub fn check_unhonoured(given: &RawSettings, notes: &mut Vec<Note>) -> Result<(), String> {
    for (setting, value) in given.iter().filter(|(_, value)| !value.is_empty()) {
        let why = match setting.treatment {
            Treatment::Honoured { .. } => continue,
            Treatment::Rejected { off, .. } if value == off => continue,
            Treatment::Rejected { why, .. } => return Err(invalid(setting.name, why)),
            Treatment::Needless(why) => why,
            Treatment::Discovery => NO_DISCOVERY,
        };
        // Ignoring log rotation deserves a warning, because an unrotated file can fill the disk.
        let is_risky = (setting.name, value) == ("enable-log-rotation", "true");
        let level = if is_risky { Level::Warn } else { Level::Info };
        notes.push((level, format!("--{} has no effect: {why}", setting.name)));
    }
    Ok(())
}

/// Translates the timing of elections, the snapshots and the compaction of history.
pub fn raft_settings(given: &RawSettings, notes: &mut Vec<Note>) -> Result<RaftSettings, String> {
    let (heartbeat_ms, election) =
        (given.number("heartbeat-interval"), given.number("election-timeout"));
    if heartbeat_ms == 0 {
        return Err(invalid("heartbeat-interval", "must be greater than 0"));
    }
    if !(heartbeat_ms.saturating_mul(5)..=MAX_ELECTION_MS).contains(&election) {
        let why =
            format!("must be at least five heartbeat intervals, and at most {MAX_ELECTION_MS}");
        return Err(invalid("election-timeout", why));
    }
    let too_high = |_| invalid("leader-priority", format!("expected at most {}", u32::MAX));
    let usual = RaftSettings::default();
    Ok(RaftSettings {
        heartbeat_ms,
        // A follower that has lost its leader starts an election shortly after `max`, as in etcd.
        election_ms: ElectionTimes { min: election / 2, max: election },
        snapshot_entries: NonZeroU64::new(given.number("snapshot-count"))
            .unwrap_or(usual.snapshot_entries),
        keep_entries: given.number("snapshot-catchup-entries"),
        auto_compaction: Some(auto_compaction(given, notes)?),
        priority: Some(given.number("leader-priority").try_into().map_err(too_high)?),
        ..usual
    })
}

/// Translates the compaction of v3 history. The mode `fit`, which etcd lacks, keeps as much history
/// as there is room for.
fn auto_compaction(given: &RawSettings, notes: &mut Vec<Note>) -> Result<AutoCompaction, String> {
    let modes = [("periodic", "periodic"), ("revision", "revision"), ("fit", "fit")];
    let has_mode = !given.text("auto-compaction-mode").is_empty();
    let mode = has_mode.then(|| given.choice("auto-compaction-mode", &modes)).transpose()?;
    let retention = given.text("auto-compaction-retention");
    // Rewrite a Go duration, which may be a fraction such as 0.5h, for `AutoCompaction::parse`.
    let plain = match values::duration(retention) {
        None => retention.to_owned(),
        Some(Duration::ZERO) => "0".into(),
        Some(_) if mode == Some("fit") => retention.to_owned(),
        Some(time) if mode != Some("revision") => format!("{}ms", time.as_millis().max(1000)),
        Some(time) => {
            let line = format!(
                "--auto-compaction-retention: as in etcd, {retention} keeps {} revisions, one for \
                 each nanosecond; give a number, or use --auto-compaction-mode=periodic",
                time.as_nanos()
            );
            notes.push((Level::Warn, line));
            time.as_nanos().to_string()
        }
    };
    AutoCompaction::parse(mode, Some(&*plain).filter(|it| !it.is_empty()))
        .map_err(|why| invalid("auto-compaction-retention", why))
}

fn api(given: &RawSettings, notes: &mut Vec<Note>) -> Result<ApiConfig, String> {
    // A limit of zero stands for the default, which is returned as `None`.
    let limit = |name, default| {
        let limit = usize::try_from(given.number(name)).unwrap_or(usize::MAX);
        (limit != 0 && limit != default).then_some(limit)
    };
    let mut api = ApiConfig {
        etcd_dashboard: true,
        etcd_metrics: true,
        etcd_probes: true,
        etcd_snapshots: true,
        long_member_ids: true,
        unix_peer_urls: true,
        awaits_joining: true,
        first_index: 1,
        root_password_file: given.path("root-password-file"),
        reported_version: given.parsed("reported-version")?,
        serves_v2: given.is_on("enable-v2"),
        ..ApiConfig::default()
    };
    if let Some((_, stage)) = given.iter().find(|(it, _)| it.name == "v2-deprecation")
        && api.serves_v2
        && !["", "not-yet"].contains(&stage)
    {
        let flags = format!("--enable-v2 and --v2-deprecation={}", stage.escape_debug());
        notes.push((Level::Warn, format!("{flags} are mutually exclusive in etcd; serving v2")));
    }
    api.client_urls =
        urls(given, "advertise-client-urls")?.iter().map(ToString::to_string).collect();
    api.quota_bytes = Some(given.number("quota-backend-bytes")).filter(|bytes| *bytes > 0);
    api.max_request_bytes = limit("max-request-bytes", RequestLimits::DEFAULT.bytes);
    api.max_txn_ops = limit("max-txn-ops", RequestLimits::DEFAULT.ops);
    let RequestLimits { bytes, ops } = RequestLimits::HIGHEST;
    if api.max_request_bytes > Some(bytes) {
        let line = format!("--max-request-bytes: using {bytes}; larger requests are rejected");
        notes.push((Level::Warn, line));
    }
    if api.max_txn_ops > Some(ops) {
        notes.push((Level::Warn, format!("--max-txn-ops: using {ops}")));
    }
    api.max_streams =
        u32::try_from(given.number("max-concurrent-streams")).ok().filter(|it| *it > 0);
    api.keepalive_interval = given.duration("grpc-keepalive-interval").unwrap_or_default();
    api.keepalive_timeout = given.duration("grpc-keepalive-timeout").unwrap_or_default();
    api.watch_progress_interval = given.duration("watch-progress-notify-interval");
    api.scrub_interval = given.duration("corrupt-check-time").filter(|it| !it.is_zero());
    let interval = given.duration("compact-hash-check-time").or(Some(Duration::from_secs(60)));
    api.feature_gates = feature_gates(given, notes)?;
    let is_enabled = api.feature_gates.iter().any(|it| it.name == COMPACT_HASH_CHECK && it.is_on);
    api.compaction_check_interval = interval.filter(|_| is_enabled);
    api.extensive_metrics = given.text("metrics") == "extensive";
    if let Err(why) = given.choice("metrics", &[("basic", ()), ("extensive", ())]) {
        notes.push((Level::Warn, format!("{why}; using basic, as etcd does")));
    }
    api.client_cert_auth = given.is_on("client-cert-auth");
    api.auth_token_ttl = token_ttl(given, notes)?.unwrap_or(api.auth_token_ttl);
    api.bcrypt_cost = match given.number("bcrypt-cost") {
        cost @ 4..=16 => cost as u32,
        17..=31 => return Err(invalid("bcrypt-cost", "expected 4 to 16")),
        // As in etcd, a cost outside bcrypt's range falls back to the default.
        _ => {
            notes.push((Level::Warn, format!("--bcrypt-cost: using {}", api.bcrypt_cost)));
            api.bcrypt_cost
        }
    };
    Ok(api)
}

/// Returns the lifetime of auth tokens, or `None` for the default.
fn token_ttl(given: &RawSettings, notes: &mut Vec<Note>) -> Result<Option<Duration>, String> {
    let seconds = given.number("auth-token-ttl").min(u32::MAX.into());
    let options = given.list("auth-token");
    let option = |name| options.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
    match options.first().map(String::as_str) {
        None | Some("simple") => Ok((seconds > 0).then(|| Duration::from_secs(seconds))),
        Some("jwt") if option("priv-key").is_none() => {
            Err(invalid("auth-token", "tokens from another issuer are not supported"))
        }
        Some("jwt") => {
            let line = "--auth-token: the JWT keys are not used; the cluster signs tokens with its \
                        own key, and every member accepts them";
            notes.push((Level::Warn, line.into()));
            let ttl = option("ttl").map(|ttl| values::duration(ttl).filter(|it| !it.is_zero()));
            let malformed = || invalid("auth-token", "ttl must be a duration such as 10m");
            ttl.map(|ttl| ttl.ok_or_else(malformed)).transpose()
        }
        Some(_) => Err(invalid("auth-token", "expected simple or jwt")),
    }
}
