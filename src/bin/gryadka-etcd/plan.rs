//! Everything that `gryadka-etcd` derives from etcd's settings, without reading files or clocks.
//!
//! The server and its subcommands begin by building a `Plan` from the `RawSettings`, which are
//! etcd's flags, variables and configuration file. A `Deployment` describes a node, in the form
//! that the `gryadka` binary reads from a JSON file. A *conversion* imports etcd's data directory.

use std::num::NonZeroU64;
use std::time::Duration;

use config::etcd::addresses::{self, urls};
use config::etcd::certificates::{self, Certificates, Side};
use config::etcd::raw_settings::{Note, RawSettings, invalid};
use config::etcd::translation::{check_unhonoured, node_config, raft_settings};
use config::{
    Actors, Deployment, Listen, Listeners, NodeConfig, PeerConfig, PeerSchemes, RaftActor,
    RaftSettings, Serves, Threads, parse_flag,
};
use gryadka::recovery::parse_index_bump;
use kv::floor::Bump;
use log::Level;
use os::address::HttpUrl;
use raft::bootstrap::etcd::directory;
use raft::bootstrap::etcd::directory::Identity;

use crate::data_directory::layout::Layout;
use crate::initial_cluster::{self, Bootstrap};
use crate::logging::Logging;

/// The name of every cluster. Random IDs distinguish clusters.
pub const CLUSTER: &str = "etcd";
/// The environment variable by which the operator agrees to convert without etcd's v2 keys.
pub const SKIP_V2: &str = "GRYADKA_SKIP_V2_KEYS";
/// If this variable is on, `--await-restore` does not count as an operator's request for a restore.
/// The Helm chart sets it, because it passes that flag automatically.
const RESTORE_NEEDS_ALL: &str = "GRYADKA_RESTORE_NEEDS_ALL";
const MAX_NAME_BYTES: usize = 255;
/// The validated and translated settings.
#[derive(Debug)]
pub struct Plan {
    pub member: Member,
    /// How to bootstrap or join. An error here is fatal only for a member without data.
    pub bootstrap: Result<Bootstrap, String>,
    pub forces_new_cluster: bool,
    /// How many revisions a forced recovery skips.
    pub bump: Bump,
    /// Whether a conversion may leave out etcd's v2 keys.
    pub skips_v2_keys: bool,
    /// Whether a cluster that awaits a restore is bootstrapped only by all its initial members.
    pub restore_needs_all: bool,
    /// A setting that names a data directory but has no effect, if the member therefore uses the
    /// default directory. The start fails unless that directory exists.
    pub ignored_data_dir: Option<String>,
    /// The node's settings, without the replica and the certificates, which need files.
    pub node: NodeConfig,
    pub client_tls: Option<Certificates>,
    pub peer_tls: Option<Certificates>,
    pub logging: Logging,
    pub audit_log: Option<std::path::PathBuf>,
    /// Messages about the settings, which are logged once the logger has started.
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
    /// Whether a corrupt, missing or stale store is replaced with the other members' data.
    pub self_repair: bool,
    pub await_restore: bool,
    listen: Listen,
    /// A request that takes this long is logged.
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
        // With auto-TLS, the self-signed certificate must also cover the advertised hosts.
        if let Some((hosts, _)) = client_tls.as_mut().and_then(|tls| tls.generated.as_mut()) {
            hosts.extend(urls(given, "advertise-client-urls")?.into_iter().map(|it| it.host));
        }
        let bootstrap = initial_cluster::plan(given, &member.name, &peer_urls);
        let has_tls = member.peer_url.is_tls()
            || listeners.endpoints.iter().any(|it| it.serves == Serves::Peers && it.is_tls);
        let schemes = if has_tls { PeerSchemes::TlsFirst } else { PeerSchemes::PlainFirst };
        let peers = PeerConfig { min_timeout: member.election_timeout(), schemes };
        let mut node = node_config(given, member.without_replica(), listeners, peers, &mut notes)?;
        node.member.lists_others = Some(bootstrap.as_ref().is_ok_and(Bootstrap::lists_others));
        let is_on = |name| given.variables.get(name).and_then(|it| parse_flag(it)) == Some(true);
        let bump = match given.text("exact-bump") {
            "" => Bump::DEFAULT,
            text => {
                Bump::Exactly(parse_index_bump(text).map_err(|why| invalid("exact-bump", why))?)
            }
        };
        Ok(Plan {
            bump,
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

    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.raft.election_ms.max)
    }

    /// Builds the `Deployment`. It is not validated as a deployment file would be, because etcd
    /// permits more names and URLs.
    pub fn deployment(&self, Identity { id, members, join }: Identity) -> Deployment {
        let raft = RaftActor { id, members, join, snapshot_dir: None, settings: self.raft };
        let actors = Actors { raft: Some(raft), ..Actors::default() };
        Deployment { actors, ..self.without_replica() }
    }

    fn without_replica(&self) -> Deployment {
        Deployment {
            data_dir: self.layout.own(),
            listen: self.listen.clone(),
            // As in etcd, listeners that other machines can reach need no authentication.
            insecure: true,
            slow_ms: NonZeroU64::new(self.slow.as_millis().max(1) as u64),

            threads: self.threads,
            self_repair: self.self_repair,
            await_restore: self.await_restore,
            ..Deployment::new(CLUSTER, &self.name)
        }
    }
}
