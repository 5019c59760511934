//! All settings of one node, as one immutable value.
//!
//! There are three server binaries. `gryadka` and `raftkvd` translate a file or flags into a
//! [`Deployment`], and add their environment variables with [`NodeConfig::with_variables`].
//! `gryadka-etcd`, the drop-in replacement for etcd, also fills in what only etcd's flags can say.

pub(crate) mod api;
pub(crate) mod listeners;
pub(crate) mod variables;

use std::time::Duration;

use identity::ClusterId;
use net::tls::Tls;

use self::api::ApiConfig;
use self::listeners::{HostNames, Listeners};
use crate::deployment::Deployment;

/// The default timeout of a request.
pub const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The highest timeout that a variable or a client may ask for.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(60);

/// All settings of one node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The node's name, its data directory and the actors that it runs.
    pub deployment: Deployment,
    /// How the node serves etcd's API.
    pub api: ApiConfig,
    /// How the node calls other nodes.
    pub peers: PeerConfig,
    /// How the node's replica came into its cluster, and how it is repaired.
    pub member: MemberConfig,
    /// Where the node listens, and under which names.
    pub listeners: Listeners,
    /// The certificates of the client, metrics and dashboard endpoints in `listeners`.
    pub client_tls: Option<Tls>,
    /// The certificates of the peer endpoints in `listeners`.
    pub peer_tls: Option<Tls>,
    /// Replaces the default [`DEFAULT_REQUEST_TIMEOUT`].
    pub request_timeout: Option<Duration>,
    /// A memory limit that the process cannot detect, such as the limit on all pods of a Kubernetes
    /// node.
    pub memory_limit_bytes: Option<u64>,
    /// Whether the dashboard's listener accepts v3 writes.
    pub dashboard_writes: bool,
}

/// How a node calls other nodes.
#[derive(Debug, Clone, Copy, Default)]
pub struct PeerConfig {
    /// The minimum timeout for connecting to another node, and for calling it.
    pub min_timeout: Duration,
    /// Whether a peer whose URL says `http` is called with TLS.
    pub schemes: PeerSchemes,
}

/// Whether a peer whose URL says `http` is called with TLS. An `https` URL always is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PeerSchemes {
    /// TLS is used if this node has certificates, because then all nodes of the cluster have them.
    #[default]
    Uniform,
    /// Plain HTTP is used until the peer turns out to speak TLS.
    PlainFirst,
    /// TLS is used until the peer turns out to speak plain HTTP.
    TlsFirst,
}

/// How a replica came into its cluster, and how it is repaired.
#[derive(Debug, Clone, Default)]
pub struct MemberConfig {
    /// Whether the replica starts even if the membership lists another peer URL for it.
    pub ignores_address: bool,
    /// Whether the replica starts, even without self-repair, if the data directories of all members
    /// were restored from copies.
    pub accepts_copies: bool,
    /// The JSON record of the cluster's bootstrap, for initial members that start later, or null.
    pub bootstrap_record: serde_json::Value,
    /// The cluster that this member has bootstrapped, if that cluster began without data.
    pub empty_cluster: Option<ClusterId>,
    /// Whether there are other initial members, if the operator lists them without IDs.
    pub lists_others: Option<bool>,
    /// Whether the start fails if the member began as a cluster of one and now lists others.
    /// Otherwise it starts, and rejects writes.
    pub exits_if_wrongly_alone: bool,
    /// Instructions for replacing this member, for error messages.
    pub replacement: Option<String>,
    /// A line for the log, for whenever the member loses its quorum.
    pub advice_without_quorum: Option<String>,
}

impl NodeConfig {
    /// A node that runs this deployment, with the defaults for everything else.
    pub fn new(deployment: Deployment) -> NodeConfig {
        let urls = [deployment.peer_url(), deployment.client_url(), deployment.admin_url()];
        let hosts = urls.iter().flatten().map(|url| url.host().to_owned());
        let own = hosts.chain([deployment.node.clone()]).collect();
        let hosts = HostNames { whitelist: Vec::new(), own };
        NodeConfig {
            deployment,
            api: ApiConfig::default(),
            peers: PeerConfig::default(),
            member: MemberConfig::default(),
            listeners: Listeners { hosts, ..Listeners::default() },
            client_tls: None,
            peer_tls: None,
            request_timeout: None,
            memory_limit_bytes: None,
            dashboard_writes: false,
        }
    }

    /// Whether `listeners` takes the place of the deployment's listeners, certificates and users.
    pub fn has_endpoints(&self) -> bool {
        !self.listeners.endpoints.is_empty()
    }
}

/// A node without a name or actors.
impl Default for NodeConfig {
    fn default() -> Self {
        NodeConfig::new(Deployment::new("", ""))
    }
}
