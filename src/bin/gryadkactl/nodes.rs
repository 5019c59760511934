//! Which nodes a command addresses, and with which credentials. An option beats our variables,
//! and those beat etcdctl's.
//!
//! The variables are read here and not by clap, which cannot tell them from options afterwards.

use std::env;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use gryadka::client::{BadEndpoint, Endpoint, Security, TOKEN_VARIABLE, secure};
use gryadka::config::{Cluster, EXIT_BAD_CONFIG};
use gryadka::ctl::warn;
use gryadka::process::{fail, input_path};
use structopt::StructOpt;

use super::credentials::{Credentials, Fallback, path_variable, variable};

const OUR_ENDPOINTS: &str = "GRYADKA_ENDPOINTS";
const ETCDCTL_ENDPOINTS: &str = "ETCDCTL_ENDPOINTS";
const ETCDCTL_DISCOVERY: &str = "ETCDCTL_DISCOVERY_SRV";
/// As in etcdctl.
const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const HOW_TO_NAME: &str = "give --cluster CLUSTER.json or --endpoints HOST:PORT, or set \
                           GRYADKA_CLUSTER or GRYADKA_ENDPOINTS";

#[derive(StructOpt)]
pub struct Nodes {
    #[structopt(
        long,
        help = "The cluster file [env: GRYADKA_CLUSTER=]",
        value_name = "CLUSTER.json",
        parse(from_os_str = input_path)
    )]
    cluster: Option<PathBuf>,
    #[structopt(
        long,
        help = "Comma-separated client addresses (HOST:PORT), instead of a cluster file \
                [env: GRYADKA_ENDPOINTS=]",
        require_delimiter = true,
        value_name = "NODES"
    )]
    endpoints: Vec<Address>,
    #[structopt(flatten)]
    credentials: Credentials,
    #[structopt(skip)]
    ignores_etcdctl: bool,
}

/// An endpoint whose scheme may depend on the credentials.
#[derive(Clone)]
pub struct Address {
    endpoint: Endpoint,
    has_scheme: bool,
}

impl FromStr for Address {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Address, BadEndpoint> {
        Ok(Address { endpoint: text.parse()?, has_scheme: text.contains("://") })
    }
}

impl Address {
    fn resolve(&self, has_tls: bool) -> Endpoint {
        if self.has_scheme || !has_tls {
            return self.endpoint.clone();
        }
        let url = format!("https://{}", authority(self.endpoint.url()));
        Endpoint::new(self.endpoint.name(), &url).expect("only the scheme has changed")
    }
}

/// The variable that a command uses if both are set. Commands that once knew only the cluster
/// file prefer it, so that they still reach the same cluster.
#[derive(Clone, Copy, PartialEq)]
pub enum Prefer {
    Endpoints,
    ClusterFile,
}

/// The nodes, in the form in which they were given.
pub enum Chosen {
    Endpoints(Vec<Endpoint>),
    Cluster(Box<Cluster>),
}

impl Nodes {
    /// Lets the one node of `--etcd` or `--into` replace the others.
    pub fn or_only(self, node: Option<Address>) -> Nodes {
        match node {
            Some(node) => Nodes { cluster: None, endpoints: vec![node], ..self },
            None => self,
        }
    }

    /// For a command in which etcdctl's variables describe another cluster.
    pub fn ignoring_etcdctl(self) -> Nodes {
        Nodes { ignores_etcdctl: true, ..self }
    }

    /// Whether no option and none of our variables names the nodes.
    pub fn follows_etcdctl(&self) -> bool {
        self.endpoints.is_empty()
            && self.cluster.is_none()
            && ["GRYADKA_CLUSTER", OUR_ENDPOINTS].iter().all(|name| path_variable(name).is_none())
    }

    /// Exits unless the nodes are named. Whatever runs at the default endpoint must not lose data
    /// because an option was forgotten.
    pub fn require_named(&self) {
        let why = match path_variable(ETCDCTL_ENDPOINTS) {
            _ if !self.follows_etcdctl() => return,
            Some(_) if !self.ignores_etcdctl => return,
            Some(_) => "ETCDCTL_ENDPOINTS may name the source",
            None => "this command changes too much to use the default endpoint",
        };
        fail(EXIT_BAD_CONFIG, format!("no nodes; {HOW_TO_NAME} ({why})"))
    }

    /// Also gives the process the credentials for these nodes. Exits if anything is invalid.
    pub fn choose(&self, prefer: Prefer) -> Chosen {
        if !self.endpoints.is_empty() {
            if self.cluster.is_some() {
                warn("warning: --endpoints overrides --cluster");
            }
            return self.at(&self.endpoints);
        }
        if let Some(file) = &self.cluster {
            return self.of_file(file);
        }
        let file = path_variable("GRYADKA_CLUSTER");
        let name = if self.follows_etcdctl() { ETCDCTL_ENDPOINTS } else { OUR_ENDPOINTS };
        let addresses = addresses_in(name);
        if let (Some(file), Ok(addresses)) = (&file, &addresses) {
            warn_of_conflict(file, addresses, prefer);
        }
        match (file, addresses) {
            (Some(file), _) if prefer == Prefer::ClusterFile => self.of_file(&file),
            (_, Err(why)) => fail(EXIT_BAD_CONFIG, format!("{name}: {why}")),
            (_, Ok(addresses)) if !addresses.is_empty() => self.at(&addresses),
            (Some(file), _) => self.of_file(&file),
            // etcdctl would reach another cluster than the one at the default endpoint.
            (None, _) if variable(ETCDCTL_DISCOVERY).is_some() => fail(
                EXIT_BAD_CONFIG,
                format!("no nodes; {HOW_TO_NAME} ({ETCDCTL_DISCOVERY} is not supported)"),
            ),
            (None, _) => self.at(&[DEFAULT_ENDPOINT.parse().expect("it is valid")]),
        }
    }

    /// The client addresses, at least one.
    pub fn endpoints(&self, prefer: Prefer) -> Vec<Endpoint> {
        let cluster = match self.choose(prefer) {
            Chosen::Endpoints(endpoints) => return endpoints,
            Chosen::Cluster(cluster) => cluster,
        };
        let endpoints = cluster.endpoints().into_iter();
        let endpoints: Result<Vec<_>, _> =
            endpoints.map(|(name, url)| Endpoint::new(&name, &url)).collect();
        match endpoints {
            Ok(endpoints) if !endpoints.is_empty() => endpoints,
            Ok(_) => fail(EXIT_BAD_CONFIG, "the cluster file has no node that serves clients"),
            Err(error) => fail(EXIT_BAD_CONFIG, error),
        }
    }

    fn at(&self, addresses: &[Address]) -> Chosen {
        let urls = Vec::from_iter(addresses.iter().map(|it| it.endpoint.url()));
        let has_tls = self.secure(&urls).tls.is_some();
        Chosen::Endpoints(addresses.iter().map(|it| it.resolve(has_tls)).collect())
    }

    fn of_file(&self, file: &Path) -> Chosen {
        let cluster = Cluster::load(file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
        self.secure(&Vec::from_iter(cluster.endpoints().iter().map(|(_, url)| url.as_str())));
        Chosen::Cluster(Box::new(cluster))
    }

    fn secure(&self, urls: &[&str]) -> Security {
        let fallback = self.fallback(urls);
        let loaded = self.credentials.load(fallback);
        let security = loaded.unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
        // etcdctl would send it, so its users would not understand the rejection.
        let has_password = security.token.is_some() && security.token != variable(TOKEN_VARIABLE);
        if has_password
            && security.tls.is_none()
            && let Some(url) = urls.iter().find(|url| !Security::may_send_token_to(url))
        {
            warn(format!(
                "warning: the password is not sent to {url}, which has no TLS; to send it anyway, \
                 set GRYADKA_PLAINTEXT_TOKEN=1"
            ));
        }
        secure(security.clone());
        security
    }

    fn fallback(&self, urls: &[&str]) -> Fallback {
        if self.ignores_etcdctl {
            return Fallback::None;
        }
        if self.follows_etcdctl() {
            return Fallback::All;
        }
        let lacks_authority = self.credentials.own_authority().is_none();
        let is_https = !urls.is_empty() && urls.iter().all(|url| url.starts_with("https:"));
        let needs_certificates = self.credentials.has_tls_option() || lacks_authority && is_https;
        match (needs_certificates, may_be_etcdctls(urls)) {
            (true, true) => Fallback::All,
            // Only a server that etcdctl's CA vouches for gets the password.
            (true, false) if lacks_authority && is_https => Fallback::All,
            (true, false) => Fallback::Certificates,
            (false, true) => Fallback::Login,
            (false, false) => Fallback::None,
        }
    }
}

/// False if etcdctl's variables name only other nodes.
fn may_be_etcdctls(urls: &[&str]) -> bool {
    match addresses_in(ETCDCTL_ENDPOINTS) {
        Ok(theirs) if theirs.is_empty() => variable(ETCDCTL_DISCOVERY).is_none(),
        Ok(theirs) => urls.iter().any(|url| includes(&theirs, url)),
        Err(_) => false,
    }
}

fn addresses_in(variable: &str) -> Result<Vec<Address>, BadEndpoint> {
    let list = env::var_os(variable).unwrap_or_default();
    list.to_string_lossy().split_terminator(',').map(|text| text.trim().parse()).collect()
}

fn authority(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, authority)| authority)
}

fn includes(addresses: &[Address], url: &str) -> bool {
    addresses.iter().any(|it| authority(it.endpoint.url()) == authority(url))
}

fn warn_of_conflict(file: &Path, addresses: &[Address], prefer: Prefer) {
    let Some(first) = addresses.first() else { return };
    let Ok(cluster) = Cluster::load(file) else { return };
    if !cluster.endpoints().iter().any(|(_, url)| includes(addresses, url)) {
        let used = match prefer {
            Prefer::Endpoints => first.endpoint.url().to_owned(),
            Prefer::ClusterFile => file.display().to_string(),
        };
        warn(format!(
            "warning: GRYADKA_CLUSTER and GRYADKA_ENDPOINTS name different nodes; using {used}"
        ));
    }
}
