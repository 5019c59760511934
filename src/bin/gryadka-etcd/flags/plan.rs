//! Translates etcd's settings into a node's settings, without reading files or clocks.

use std::num::NonZeroU64;
use std::time::Duration;

use config::{
    Actors, ApiConfig, AutoCompaction, Deployment, ElectionTimes, Listen, Listeners, MemberConfig,
    NodeConfig, PeerConfig, PeerSchemes, RaftActor, RaftSettings, Serves, Threads, parse_flag,
};
use log::Level;
use mvcc::RequestLimits;
use os::address::HttpUrl;
use raft::bootstrap::etcd::directory;
use raft::bootstrap::etcd::directory::Identity;

use crate::data_directory::layout::Layout;
use crate::flags::addresses::urls;
use crate::flags::certificates::{Certificates, Side};
use crate::flags::feature_gates::compact_hash_check;
use crate::flags::initial_cluster::Bootstrap;
use crate::flags::raw_settings::{Note, RawSettings, invalid};
use crate::flags::table::{NO_DISCOVERY, Treatment};
use crate::flags::{addresses, certificates, initial_cluster, values};
use crate::logging::Logging;

/// The name of every cluster. Random IDs distinguish clusters.
pub const CLUSTER: &str = "etcd";
/// The environment variable by which the operator agrees to convert without etcd's v2 keys.
pub const SKIP_V2: &str = "GRYADKA_SKIP_V2_KEYS";
/// If this variable is on, `--await-restore` does not count as an operator's request for a restore.
/// The Helm chart sets it, because it passes that flag automatically.
const RESTORE_NEEDS_ALL: &str = "GRYADKA_RESTORE_NEEDS_ALL";
const MAX_NAME_BYTES: usize = 255;
/// The highest `--election-timeout`, which is the same as in etcd.
const MAX_ELECTION_MS: u64 = 50_000;

/// The validated and translated settings.
#[derive(Debug)]
pub struct Plan {
    pub member: Member,
    /// How to bootstrap or join. An error here is fatal only for a member without data.
    pub bootstrap: Result<Bootstrap, String>,
    pub forces_new_cluster: bool,
    /// Whether a conversion may leave out etcd's v2 keys.
    pub skips_v2_keys: bool,
    /// Whether a cluster that awaits a restore is bootstrapped only by all its initial members.
    pub restore_needs_all: bool,
    /// An ignored source that names a data directory, if the member uses the default one.
    pub ignored_data_dir: Option<String>,
    /// The node's settings, without the replica and the certificates, which need files.
    pub node: NodeConfig,
    pub client_tls: Option<Certificates>,
    pub peer_tls: Option<Certificates>,
    pub logging: Logging,
    pub audit_log: Option<std::path::PathBuf>,
    pub notes: Vec<Note>,
}

/// This member's settings. Together with its [`Identity`], they make a node's `Deployment`.
#[derive(Debug)]
pub struct Member {
    pub name: String,
    pub layout: Layout,
    pub peer_url: HttpUrl,
    pub raft: RaftSettings,
    pub threads: Option<Threads>,
    pub self_repair: bool,
    pub await_restore: bool,
    listen: Listen,
    slow: Duration,
}

impl Plan {
    pub fn new(given: &RawSettings) -> Result<Plan, String> {
        given.check_protections()?;
        let mut notes = given.notes.clone();
        notes.extend(given.hazards.iter().map(|line| (Level::Warn, line.clone())));
        check_unhonoured(given, &mut notes)?;
        certificates::check_cipher_suites(given, &mut notes)?;
        let listeners = addresses::listeners(given)?;
        let advertised = "initial-advertise-peer-urls";
        let peer_urls = urls(given, advertised)?.into_iter();
        let peer_urls = peer_urls.map(|url| addresses::peer_url(advertised, &url.to_string()));
        let peer_urls = peer_urls.collect::<Result<Vec<_>, _>>()?;
        let member = Member::new(given, &listeners, peer_urls[0].clone(), &mut notes)?;
        if peer_urls.len() > 1 {
            let line =
                "members use only one peer URL, which responded when the cluster was founded";
            notes.push((Level::Warn, line.into()));
        }
        if member.layout.wal_dir.is_some() {
            let line = "--wal-dir holds only etcd's files; this server writes to --data-dir";
            notes.push((Level::Warn, line.into()));
        }
        let mut plan_tls = |side, names: &[&str]| {
            let all = names.iter().map(|name| urls(given, name)).collect::<Result<Vec<_>, _>>()?;
            let mut all = all.concat();
            all.sort();
            all.dedup();
            if side == Side::Client {
                // Add only https metrics URLs. Plain ones are common, and need no TLS warning.
                let metrics = urls(given, "listen-metrics-urls")?;
                if metrics.iter().any(|it| it.is_tls)
                    && !given.has("cert-file")
                    && !given.is_on("auto-tls")
                {
                    let why = "client TLS key/cert (--cert-file, --key-file) must be provided for \
                               metrics secure url";
                    return Err(invalid("listen-metrics-urls", why));
                }
                all.extend(metrics.into_iter().filter(|it| it.is_tls));
            }
            certificates::plan(given, (side, &all), &member.layout.data_dir, &mut notes)
        };
        let mut client_tls =
            plan_tls(Side::Client, &["listen-client-urls", "listen-client-http-urls"])?;
        let peer_tls = plan_tls(Side::Peer, &["listen-peer-urls", advertised])?;
        if let Some((hosts, _)) = client_tls.as_mut().and_then(|tls| tls.generated.as_mut()) {
            hosts.extend(urls(given, "advertise-client-urls")?.into_iter().map(|it| it.host));
        }
        let bootstrap = initial_cluster::plan(given, &member.name, &peer_urls);
        let mut node = member.node_config(given, listeners, &mut notes)?;
        node.member.initial_urls =
            Some(bootstrap.as_ref().map(Bootstrap::one_url_each).unwrap_or_default());
        let is_on = |name| given.variables.get(name).and_then(|it| parse_flag(it)) == Some(true);
        Ok(Plan {
            bootstrap,
            skips_v2_keys: is_on(SKIP_V2),
            restore_needs_all: is_on(RESTORE_NEEDS_ALL),
            forces_new_cluster: given.is_on("force-new-cluster"),
            ignored_data_dir: given.ignored_data_dir.clone().filter(|_| !given.has("data-dir")),
            member,
            node,
            client_tls,
            peer_tls,
            logging: Logging::plan(given)?,
            audit_log: given.path("audit-log"),
            notes,
        })
    }

    pub fn directory_flags(&self) -> directory::Flags {
        let joins = self.bootstrap.as_ref().map(|it| matches!(it, Bootstrap::Existing { .. }));
        directory::Flags {
            self_repair: self.member.self_repair,
            forces_new_cluster: self.forces_new_cluster,
            joins: joins.map_err(String::clone),
        }
    }

    /// Whether this member's own peer URLs use https.
    pub fn peers_need_tls(&self) -> bool {
        self.node.peers.schemes == PeerSchemes::TlsFirst
    }
}

impl Member {
    fn new(
        given: &RawSettings,
        listeners: &Listeners,
        peer_url: HttpUrl,
        notes: &mut Vec<Note>,
    ) -> Result<Member, String> {
        let name = given.text("name").to_owned();
        if name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
            let why = format!("expected at most {MAX_NAME_BYTES} bytes without control characters");
            return Err(invalid("name", why));
        }
        let first = |kinds: &[Serves]| {
            listeners.endpoints.iter().find(|it| kinds.contains(&it.serves)).map(|it| it.address)
        };
        let (client, peer) = (first(&[Serves::Clients, Serves::Grpc]), first(&[Serves::Peers]));
        let slow = given.duration("warning-unary-request-duration");
        let data_dir = given.path("data-dir").unwrap_or_else(|| format!("{name}.etcd").into());
        Ok(Member {
            layout: Layout { data_dir, wal_dir: given.path("wal-dir") },
            name,
            peer_url,
            raft: raft_settings(given, notes)?,
            threads: given.parsed("threads")?,
            self_repair: given.is_on("self-repair"),
            await_restore: given.is_on("await-restore"),
            listen: Listen { client, peer, ..Listen::default() },
            slow: slow.unwrap_or(Duration::from_millis(300)),
        })
    }

    fn node_config(
        &self,
        given: &RawSettings,
        listeners: Listeners,
        notes: &mut Vec<Note>,
    ) -> Result<NodeConfig, String> {
        let api = api(given, notes)?;
        let usual = NodeConfig::new(self.without_replica())
            .with_variables(|name| given.variables.get(name).cloned())?;
        let reported_version = api.reported_version.or(usual.api.reported_version);
        let has_tls = self.peer_url.is_tls()
            || listeners.endpoints.iter().any(|it| it.serves == Serves::Peers && it.is_tls);
        let schemes = if has_tls { PeerSchemes::TlsFirst } else { PeerSchemes::PlainFirst };
        // etcd's request timeout is 5 s for a slow disk, plus two election timeouts.
        let timeout = Duration::from_secs(5) + 2 * self.election_timeout();
        Ok(NodeConfig {
            api: ApiConfig { reported_version, ..api },
            peers: PeerConfig { min_timeout: self.election_timeout(), schemes },
            member: MemberConfig { ignores_address: true, accepts_copies: true, ..usual.member },
            listeners,
            request_timeout: usual.request_timeout.or(Some(timeout)),
            ..usual
        })
    }

    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.raft.election_ms.max)
    }

    /// Builds the `Deployment`. It skips a file's validation, as etcd permits more names and URLs.
    pub fn deployment(&self, Identity { id, members, join }: Identity) -> Deployment {
        let raft = RaftActor { id, members, join, snapshot_dir: None, settings: self.raft };
        let actors = Actors { raft: Some(raft), ..Actors::default() };
        Deployment { actors, ..self.without_replica() }
    }

    fn without_replica(&self) -> Deployment {
        Deployment {
            data_dir: self.layout.own(),
            listen: self.listen.clone(),
            insecure: true,
            slow_ms: NonZeroU64::new(self.slow.as_millis().max(1) as u64),

            threads: self.threads,
            self_repair: self.self_repair,
            await_restore: self.await_restore,
            ..Deployment::new(CLUSTER, &self.name)
        }
    }
}

/// Adds a note for each setting without effect, and fails at the first unsupported setting.
fn check_unhonoured(given: &RawSettings, notes: &mut Vec<Note>) -> Result<(), String> {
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

fn raft_settings(given: &RawSettings, notes: &mut Vec<Note>) -> Result<RaftSettings, String> {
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
        // A follower that has lost its leader campaigns shortly after `max`, as in etcd.
        election_ms: ElectionTimes { min: election / 2, max: election },
        snapshot_entries: NonZeroU64::new(given.number("snapshot-count"))
            .unwrap_or(usual.snapshot_entries),
        keep_entries: given.number("snapshot-catchup-entries"),
        auto_compaction: auto_compaction(given, notes)?,
        priority: Some(given.number("leader-priority").try_into().map_err(too_high)?),
        ..usual
    })
}

fn auto_compaction(given: &RawSettings, notes: &mut Vec<Note>) -> Result<AutoCompaction, String> {
    let modes = [("periodic", "periodic"), ("revision", "revision"), ("fit", "fit")];
    let mode = given.choice("auto-compaction-mode", &modes)?;
    let retention = given.text("auto-compaction-retention");
    // Rewrite a Go duration, which may be a fraction such as 0.5h, for `AutoCompaction::parse`.
    let plain = match values::duration(retention) {
        None => retention.to_owned(),
        Some(Duration::ZERO) => "0".into(),
        Some(_) if mode == "fit" => retention.to_owned(),
        Some(time) if mode == "periodic" => format!("{}ms", time.as_millis().max(1000)),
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
    AutoCompaction::parse(Some(mode), &plain)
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
    let is_gate_on = compact_hash_check(given, notes)?;
    let is_enabled = given.is_on("compact-hash-check-enabled") || is_gate_on;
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
