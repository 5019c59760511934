//! Every setting of etcd 3.4 to 3.7, and how `gryadka-etcd` treats it. That server takes etcd's
//! flags, so it must recognize even the settings that it does not need. Parsing and `--help` both
//! use `SETTINGS`.

use Kind::{Bool, Count, Signed, Text, Time};

use crate::etcd::values::Kind;

/// One flag. Its variable and its key in a configuration file follow from its name.
pub struct Setting {
    pub name: &'static str,
    pub kind: Kind,
    pub treatment: Treatment,
    /// Whether the setting is an extension that etcd lacks.
    pub is_added: bool,
}

/// What the server does with a setting. Only an `Honoured` setting takes effect.
#[derive(Clone, Copy)]
pub enum Treatment {
    Honoured {
        default: &'static str,
        help: &'static str,
    },
    /// The setting is accepted but has no effect. Holds the reason, which is logged.
    Needless(&'static str),
    /// The setting makes the start fail, unless its value equals the field `off`.
    Rejected {
        off: &'static str,
        why: &'static str,
    },
    /// A discovery setting. It is an error only for a member without data or `--initial-cluster`.
    Discovery,
}

impl Setting {
    /// Looks a setting up. The prefix `experimental-`, which etcd drops over time, is ignored.
    pub fn find(name: &str) -> Option<&'static Setting> {
        let name = match name.strip_prefix("experimental-").unwrap_or(name) {
            "log-output" => "log-outputs",
            "snapshot-catch-up-entries" => "snapshot-catchup-entries",
            name => name,
        };
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Whether the setting keeps somebody out, so that the member must not start if it is ignored.
    pub fn is_protection(&self) -> bool {
        PROTECTIONS.contains(&self.name.trim_start_matches("peer-").trim_start_matches("client-"))
            && matches!(self.treatment, Treatment::Honoured { .. })
    }

    /// Whether etcd ignores the setting too, and so accepts any value for it.
    pub fn is_obsolete(&self) -> bool {
        matches!(self.treatment, Treatment::Needless(OBSOLETE))
    }
}

type Str = &'static str;

const fn honoured(name: Str, kind: Kind, default: Str, help: Str) -> Setting {
    Setting { name, kind, treatment: Treatment::Honoured { default, help }, is_added: false }
}

const fn added(name: Str, kind: Kind, default: Str, help: Str) -> Setting {
    Setting { is_added: true, ..honoured(name, kind, default, help) }
}

const fn needless(name: Str, kind: Kind, why: Str) -> Setting {
    Setting { name, kind, treatment: Treatment::Needless(why), is_added: false }
}

const fn rejected(name: Str, kind: Kind, off: Str, why: Str) -> Setting {
    Setting { name, kind, treatment: Treatment::Rejected { off, why }, is_added: false }
}

const fn discovery(name: Str) -> Setting {
    Setting { name, kind: Text, treatment: Treatment::Discovery, is_added: false }
}

pub const NO_DISCOVERY: Str = "discovery is not supported; list the members in --initial-cluster";
const NO_BOLT: Str = "the store is not bbolt";
const NO_FILES: Str = "the store reclaims its own space";
const CHECKSUMS: Str =
    "the store always verifies checksums; `etcdctl endpoint hashkv` compares members";
const CHECKPOINTS: Str = "leases always keep their remaining time across elections";
const PACED: Str = "compaction always runs in small background steps";
const ELECTION: Str = "timeouts between members follow --election-timeout";
const NO_TRACING: Str = "no traces are exported";
const NO_PROXY: Str = "it applies only to the v2 proxy";
const DISCOVERING: Str = "it applies only to discovery";
const NO_DOWNGRADE: Str = "etcd's version negotiation does not apply";
const INTERNALS: Str = "it tunes etcd's internals";
const OBSOLETE: Str = "etcd ignores it too";

/// The security settings, without the prefixes `peer-` and `client-`.
const PROTECTIONS: [Str; 14] = [
    "auth-token",
    "auth-token-ttl",
    "auto-tls",
    "bcrypt-cost",
    "cert-allowed-cn",
    "cert-allowed-hostname",
    "cert-auth",
    "cert-file",
    "cipher-suites",
    "crl-file",
    "host-whitelist",
    "key-file",
    "tls-min-version",
    "trusted-ca-file",
];

/// The feature gates of etcd 3.6 and later that change nothing here, each with the reason.
pub const NEEDLESS_GATES: [(Str, Str); 10] = [
    ("AllBeta", INTERNALS),
    ("FastLeaseKeepAlive", INTERNALS),
    ("InitialCorruptCheck", CHECKSUMS),
    ("LeaseCheckpoint", CHECKPOINTS),
    ("LeaseCheckpointPersist", CHECKPOINTS),
    ("NonBlockingDefrag", NO_FILES),
    ("PriorityRequest", INTERNALS),
    ("SetMemberLocalAddr", "the system chooses the source address of calls to peers"),
    ("StopGRPCServiceOnDefrag", NO_FILES),
    ("TxnModeWriteWithSharedBuffer", NO_BOLT),
];

/// The extra settings that have only an environment variable, no flag. `node::variables` returns
/// them. The node validates each `Text` itself. An invalid `Bool` is ignored with a warning.
pub const WITHOUT_FLAG: [(Str, Kind); 5] = [
    ("DASHBOARD_WRITES", Text),
    ("MEMORY_LIMIT_BYTES", Text),
    ("REQUEST_TIMEOUT", Text),
    ("RESTORE_NEEDS_ALL", Bool),
    ("SKIP_V2_KEYS", Bool),
];

#[rustfmt::skip]
pub const SETTINGS: &[Setting] = &[
    // The member
    honoured("config-file", Text, "", "YAML file that replaces etcd's other flags and variables"),
    honoured("name", Text, "default", "Name of this member"),
    honoured("data-dir", Text, "", "Data directory (default: NAME.etcd)"),
    honoured("wal-dir", Text, "", "Where etcd keeps its WAL; this server does not"),
    honoured("heartbeat-interval", Count, "100", "Milliseconds between heartbeats"),
    honoured("election-timeout", Count, "1000", "Milliseconds without a leader before an election"),
    honoured("snapshot-count", Count, "100000", "Raft log entries between snapshots"),
    honoured("snapshot-catchup-entries", Count, "5000", "Entries kept for slow followers"),
    honoured("force-new-cluster", Bool, "false", "Make this the only member of a new cluster. It acts once, and not while the others are a quorum"),
    added("exact-bump", Text, "", "Revisions that --force-new-cluster skips; by default it skips to a number from the clock, which needs more than 32 bits"),
    added("leader-priority", Count, "1", "The healthy member with the highest priority leads; one with 0 only if no other can"),
    // Addresses
    honoured("listen-client-urls", Text, "http://localhost:2379", "Where to serve clients"),
    honoured("listen-client-http-urls", Text, "", "Serve HTTP/1 here, and only gRPC at --listen-client-urls"),
    honoured("listen-peer-urls", Text, "http://localhost:2380", "Where to serve other members"),
    honoured("listen-metrics-urls", Text, "", "Where to serve only /metrics and the probes"),
    added("self-repair", Bool, "true", "Replace a store that is corrupt, missing or stale with the others' data"),
    added("audit-log", Text, "", "Write a JSON line for each change and failed login to this file, or to standard output for -"),
    added("await-restore", Bool, "false", "In a new cluster, reject clients until `gryadkactl restore` has finished; remove it afterwards"),
    added("root-password-file", Text, "", "While authentication is off, reject clients, and turn it on for a user root with the password in this file"),
    honoured("corrupt-check-time", Time, "0", "Interval at which stored bytes are verified and the members compare their states; 0 verifies daily"),
    honoured("compact-hash-check-enabled", Bool, "false", "Have the members compare their states after compactions"),
    honoured("compact-hash-check-time", Time, "0", "Shortest interval of those comparisons; 0 means 1m"),
    honoured("feature-gates", Text, "", "List of GATE=true and GATE=false; CompactHashCheck is the same as --compact-hash-check-enabled, AllAlpha includes it, and the others have no effect"),
    added("threads", Text, "", "Threads that serve clients, 1 to 64; by default one less than the cores, at most 8"),
    added("listen-dashboard-urls", Text, "", "Where to serve the dashboard, under the TLS and login rules of clients"),
    honoured("advertise-client-urls", Text, "http://localhost:2379", "Client URLs in the member list"),
    honoured("host-whitelist", Text, "", "Values of Host that HTTP/1 clients may send without TLS: names, * for all, or local for localhost, IP addresses and the member's own names (default: local on loopback, and * elsewhere)"),
    // The first start
    honoured("initial-advertise-peer-urls", Text, "http://localhost:2380", "Where other members reach this one"),
    honoured("initial-cluster", Text, "", "NAME=URL of each member (default: this member alone)"),
    honoured("initial-cluster-state", Text, "new", "new, or existing after `etcdctl member add`"),
    honoured("initial-cluster-token", Text, "etcd-cluster", "Must be the same on all initial members"),
    // The API
    added("reported-version", Text, "", "Release of etcd that clients are told, 3.4 to 3.7; by default 3.7"),
    honoured("enable-v2", Bool, "false", "Also serve the v2 API"),
    honoured("enable-grpc-gateway", Bool, "true", "Serve the JSON gateway"),
    honoured("auto-compaction-mode", Text, "", "periodic, revision, or fit (keep what fits); by default fit, or periodic if a retention is set"),
    honoured("auto-compaction-retention", Text, "", "History to keep in the modes periodic and revision; 0 or none keeps all of it"),
    honoured("quota-backend-bytes", Signed, "0", "Limit for keys and history together; 0 means no quota"),
    honoured("max-request-bytes", Count, "1572864", "Largest request; more than 10 MiB counts as 10 MiB"),
    honoured("max-txn-ops", Count, "128", "Most operations in a transaction, up to 65536"),
    honoured("max-concurrent-streams", Count, "0", "Most calls in flight on a connection or in the gateway; 0, or 10,000 and more, means 11,000 on a connection"),
    honoured("grpc-keepalive-interval", Time, "2h", "Ping a gRPC client that has been quiet for this long; 0 turns pings off"),
    honoured("grpc-keepalive-timeout", Time, "20s", "Close its connection if it does not respond in this time; 0 turns pings off"),
    honoured("watch-progress-notify-interval", Time, "0", "Time between progress notifications; 0 means 5s"),
    honoured("auth-token", Text, "simple", "simple or jwt,OPTIONS; only the option ttl has an effect"),
    honoured("auth-token-ttl", Count, "300", "Seconds for which a token is valid"),
    honoured("bcrypt-cost", Count, "10", "Cost of password hashes, 4 to 16"),
    // TLS
    honoured("cert-file", Text, "", "Certificate of the client listeners"),
    honoured("key-file", Text, "", "Its private key"),
    honoured("trusted-ca-file", Text, "", "Require client certificates from these CAs"),
    honoured("client-cert-auth", Bool, "false", "Require client certificates; their CN names the user"),
    honoured("client-crl-file", Text, "", "Revoked client certificates"),
    honoured("client-cert-allowed-cn", Text, "", "Admit only clients with one of these CNs"),
    honoured("client-cert-allowed-hostname", Text, "", "Admit only clients certified for one of these hosts"),
    honoured("auto-tls", Bool, "false", "Generate the certificate of the client listeners"),
    honoured("peer-cert-file", Text, "", "Certificate of the peer listeners"),
    honoured("peer-key-file", Text, "", "Its private key"),
    honoured("peer-client-cert-file", Text, "", "Certificate for calling peers (default: --peer-cert-file)"),
    honoured("peer-client-key-file", Text, "", "Its private key"),
    honoured("peer-trusted-ca-file", Text, "", "Require peer certificates from these CAs"),
    honoured("peer-client-cert-auth", Bool, "false", "Require peer certificates"),
    honoured("peer-crl-file", Text, "", "Revoked peer certificates"),
    honoured("peer-cert-allowed-cn", Text, "", "Admit only peers with one of these CNs"),
    honoured("peer-cert-allowed-hostname", Text, "", "Admit only peers certified for one of these hosts"),
    honoured("peer-skip-client-san-verification", Bool, "false", "Let peers connect from hosts that their certificates lack"),
    honoured("peer-auto-tls", Bool, "false", "Generate the peer certificate, and verify no peer"),
    honoured("self-signed-cert-validity", Count, "1", "Years for which generated certificates are valid"),
    honoured("tls-min-version", Text, "TLS1.2", "TLS1.2 or TLS1.3"),
    honoured("tls-max-version", Text, "TLS1.3", "TLS1.2 or TLS1.3"),
    honoured("cipher-suites", Text, "", "Permitted cipher suites of TLS 1.2"),
    // Logs and metrics
    honoured("log-level", Text, "info", "debug, info, warn, error, panic or fatal"),
    honoured("debug", Bool, "false", "Same as --log-level=debug"),
    honoured("log-format", Text, "json", "json or console"),
    honoured("log-outputs", Text, "default", "List of stderr, stdout and files"),
    honoured("warning-unary-request-duration", Time, "0", "Log slower requests; 0 means 300ms"),
    honoured("metrics", Text, "basic", "basic, or extensive to time each gRPC method"),

    needless("backend-batch-interval", Time, NO_BOLT),
    needless("backend-batch-limit", Signed, NO_BOLT),
    needless("backend-bbolt-freelist-type", Text, NO_BOLT),
    needless("memory-mlock", Bool, NO_BOLT),
    needless("txn-mode-write-with-shared-buffer", Bool, NO_BOLT),
    needless("bootstrap-defrag-threshold-megabytes", Count, NO_FILES),
    needless("stop-grpc-service-on-defrag", Bool, NO_FILES),
    needless("max-snapshots", Count, NO_FILES),
    needless("max-wals", Count, NO_FILES),
    needless("unsafe-no-fsync", Bool, "writes are always synced"),
    needless("initial-corrupt-check", Bool, CHECKSUMS),
    needless("enable-lease-checkpoint", Bool, CHECKPOINTS),
    needless("enable-lease-checkpoint-persist", Bool, CHECKPOINTS),
    needless("compaction-batch-limit", Signed, PACED),
    needless("compaction-sleep-interval", Time, PACED),
    needless("pre-vote", Bool, "elections always use pre-vote"),
    needless("initial-election-tick-advance", Bool, ELECTION),
    needless("raft-read-timeout", Time, ELECTION),
    needless("raft-write-timeout", Time, ELECTION),
    needless("strict-reconfig-check", Bool, "changes that would lose the quorum are always refused"),
    needless("max-learners", Signed, "a cluster may have several learners"),
    needless("grpc-keepalive-min-time", Time, "clients may ping at any rate"),
    needless("socket-reuse-address", Bool, "SO_REUSEADDR is always set"),
    needless("socket-reuse-port", Bool, "a port is free again as soon as its member has exited"),
    needless("cors", Text, "requests from web pages are always rejected"),
    needless("client-cert-file", Text, "the gateway does not connect to its own server"),
    needless("client-key-file", Text, "the gateway does not connect to its own server"),
    needless("enable-pprof", Bool, "there is no Go runtime to profile"),
    needless("logger", Text, "there is one logger; see --log-format"),
    needless("log-package-levels", Text, "RUST_LOG sets the levels of modules"),
    needless("enable-log-rotation", Bool, "logs are not rotated; log to stderr, or use logrotate with copytruncate"),
    needless("log-rotation-config-json", Text, "logs are not rotated"),
    needless("warning-apply-duration", Time, "--warning-unary-request-duration finds slow requests"),
    needless("enable-distributed-tracing", Bool, NO_TRACING),
    needless("distributed-tracing-address", Text, NO_TRACING),
    needless("distributed-tracing-instance-id", Text, NO_TRACING),
    needless("distributed-tracing-sampling-rate", Signed, NO_TRACING),
    needless("distributed-tracing-service-name", Text, NO_TRACING),
    needless("downgrade-check-time", Time, NO_DOWNGRADE),
    needless("next-cluster-version-compatible", Bool, NO_DOWNGRADE),
    needless("v2-deprecation", Text, "only --enable-v2 decides whether v2 is served"),
    needless("proxy-dial-timeout", Count, NO_PROXY),
    needless("proxy-failure-wait", Count, NO_PROXY),
    needless("proxy-read-timeout", Count, NO_PROXY),
    needless("proxy-refresh-interval", Count, NO_PROXY),
    needless("proxy-write-timeout", Count, NO_PROXY),
    needless("discovery-cacert", Text, DISCOVERING),
    needless("discovery-cert", Text, DISCOVERING),
    needless("discovery-dial-timeout", Time, DISCOVERING),
    needless("discovery-fallback", Text, DISCOVERING),
    needless("discovery-insecure-skip-tls-verify", Bool, DISCOVERING),
    needless("discovery-insecure-transport", Bool, DISCOVERING),
    needless("discovery-keepalive-time", Time, DISCOVERING),
    needless("discovery-keepalive-timeout", Time, DISCOVERING),
    needless("discovery-key", Text, DISCOVERING),
    needless("discovery-password", Text, DISCOVERING),
    needless("discovery-proxy", Text, DISCOVERING),
    needless("discovery-request-timeout", Time, DISCOVERING),
    needless("discovery-srv-name", Text, DISCOVERING),
    needless("discovery-token", Text, DISCOVERING),
    needless("discovery-user", Text, DISCOVERING),
    needless("cluster-active-size", Text, OBSOLETE),
    needless("cluster-remove-delay", Text, OBSOLETE),
    needless("cluster-sync-interval", Text, OBSOLETE),
    needless("config", Text, OBSOLETE),
    needless("force", Bool, OBSOLETE),
    needless("max-result-buffer", Text, OBSOLETE),
    needless("max-retry-attempts", Text, OBSOLETE),
    needless("peer-election-timeout", Text, OBSOLETE),
    needless("peer-heartbeat-interval", Text, OBSOLETE),
    needless("retry-interval", Text, OBSOLETE),
    needless("snapshot", Bool, OBSOLETE),
    needless("test.coverprofile", Text, OBSOLETE),
    needless("test.outputdir", Text, OBSOLETE),
    needless("v", Bool, OBSOLETE),
    needless("vv", Bool, OBSOLETE),

    discovery("discovery"),
    discovery("discovery-endpoints"),
    discovery("discovery-srv"),
    rejected("proxy", Text, "off", "there is no v2 proxy; point clients at the members"),
    rejected("enable-v2v3", Text, "", "v2 and v3 keys are separate; use --enable-v2"),
];
