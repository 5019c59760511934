//! Which nodes a command addresses, and with which credentials. Options override `GRYADKA_`
//! variables, which override etcdctl's; `variables` checks that those agree.
//!
//! The variables are read here and not by clap, which would not distinguish them from options.
//!
//! Commands embed `Nodes` in their arguments, and call `Nodes::settings`. Their `Effect` is the
//! harm that they could do to the wrong cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::Timeouts;
use client::{Security, TOKEN_VARIABLE, secure};
use config::{Cluster, EXIT_BAD_CONFIG};
use gryadka::process::{fail, input_path, parse_duration};
use os::terminal::warn;
use structopt::StructOpt;

use super::address::Address;
use super::credentials::{self, Certificates, Credentials, Switch, path_variable, variable};
use super::settings::{BareScheme, Chosen, Settings};
use super::variables::{ETCDCTL_ENDPOINTS, Effect, OUR_CLUSTER, OUR_ENDPOINTS, require_agreement};

const ETCDCTL_DISCOVERY: &str = "ETCDCTL_DISCOVERY_SRV";
/// The address that is used if nothing names the nodes. etcdctl has the same default.
const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const HOW_TO_NAME: &str = "give --cluster CLUSTER.json or --endpoints HOST:PORT, or set \
                           GRYADKA_CLUSTER or GRYADKA_ENDPOINTS";

#[derive(Default, StructOpt)]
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
    /// How long to wait for a node before going on with the others
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_duration))]
    dial_timeout: Option<Duration>,
    /// Never look for other members than those named, as behind a load balancer
    #[structopt(long)]
    no_discovery: bool,
    // These options of etcdctl are hidden from `--help`, and documented in the manual.
    #[structopt(long, hidden = true, parse(try_from_str = parse_duration))]
    command_timeout: Option<Duration>,
    #[structopt(long, hidden = true, require_equals = true)]
    debug: Option<Option<Switch>>,
    #[structopt(long, hidden = true, parse(try_from_str = humantime::parse_duration))]
    keepalive_time: Option<Duration>,
    #[structopt(long, hidden = true, parse(try_from_str = humantime::parse_duration))]
    keepalive_timeout: Option<Duration>,
    #[structopt(skip)]
    ignores_etcdctl: bool,
    /// The option that has replaced `--endpoints`.
    #[structopt(skip)]
    option: Option<&'static str>,
    /// How long the command waits for nodes to start.
    #[structopt(skip)]
    wait: Duration,
}

impl Nodes {
    /// The nodes that a command's argument names.
    pub fn at(endpoints: Vec<Address>, credentials: Credentials) -> Nodes {
        Nodes { endpoints, credentials, option: Some("an argument"), ..Nodes::default() }
    }

    /// Replaces the nodes with the single node of `--etcd` or `--into`, if that is given.
    pub fn or_only(self, option: &'static str, node: Option<Address>) -> Nodes {
        match node {
            Some(node) => {
                Nodes { cluster: None, endpoints: vec![node], option: Some(option), ..self }
            }
            None => self,
        }
    }

    /// Ignores etcdctl's credentials, for a command in which they belong to another cluster.
    pub fn ignoring_etcdctl(self) -> Nodes {
        Nodes { ignores_etcdctl: true, ..self }
    }

    /// Sets how long to wait for the nodes to start, if their cluster IDs are needed to check that
    /// the variables name the same cluster.
    pub fn waiting(self, wait: Duration) -> Nodes {
        Nodes { wait, ..self }
    }

    /// Whether the nodes are chosen as etcdctl would: no option or `GRYADKA_` variable names them.
    pub fn follows_etcdctl(&self) -> bool {
        self.endpoints.is_empty()
            && self.cluster.is_none()
            && [OUR_CLUSTER, OUR_ENDPOINTS].iter().all(|name| path_variable(name).is_none())
    }

    /// Exits unless an option or a variable names the nodes, so that a forgotten option cannot
    /// destroy the data of whatever runs at the default endpoint.
    fn require_named(&self) {
        let why = match path_variable(ETCDCTL_ENDPOINTS) {
            _ if !self.follows_etcdctl() => return,
            Some(_) if !self.ignores_etcdctl => return,
            Some(_) => "ETCDCTL_ENDPOINTS may name the source",
            None => "this command changes too much to use the default endpoint",
        };
        fail(EXIT_BAD_CONFIG, format!("no nodes; {HOW_TO_NAME} ({why})"))
    }

    pub fn command_timeout(&self) -> Option<Duration> {
        self.command_timeout
    }

    /// Resolves the settings, and installs the credentials process-wide. Exits if any is invalid.
    pub fn settings(&self, effect: Effect) -> Settings {
        let default = Timeouts::default();
        let request = self.command_timeout.unwrap_or(default.request);
        self.settings_with(effect, Timeouts { request, ..default })
    }

    /// Resolves the settings with the command's own timeouts, and installs the credentials.
    pub fn settings_with(&self, effect: Effect, timeouts: Timeouts) -> Settings {
        if effect == Effect::Destroys {
            self.require_named();
        }
        let (nodes, source) = self.choose();
        let urls = nodes.urls();
        let loaded = self.security(&urls);
        let (security, bare_scheme) = loaded.unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
        if self.keepalive_time.or(self.keepalive_timeout).is_some() {
            warn("note: --keepalive-time and --keepalive-timeout have no effect");
        }
        secure(security.clone());
        let wait = self.dial_timeout.unwrap_or(Timeouts::default().dial).max(self.wait);
        require_agreement(source, || nodes.addresses(), effect, wait);
        Settings {
            nodes,
            source,
            has_password: security.token.is_some() && security.token != variable(TOKEN_VARIABLE),
            security,
            bare_scheme,
            timeouts: Timeouts { dial: self.dial_timeout.unwrap_or(timeouts.dial), ..timeouts },
            discovers: !self.no_discovery,
            is_verbose: Switch::of_option(self.debug) == Some(true),
        }
    }

    /// The nodes, and the option or variable that names them.
    fn choose(&self) -> (Chosen, &'static str) {
        if !self.endpoints.is_empty() {
            if self.cluster.is_some() {
                warn("warning: --endpoints overrides --cluster");
            }
            return (
                Chosen::Addresses(self.endpoints.clone()),
                self.option.unwrap_or("--endpoints"),
            );
        }
        if let Some(file) = &self.cluster {
            return (of_file(file), "--cluster");
        }
        if let Some(file) = path_variable(OUR_CLUSTER) {
            return (of_file(&file), OUR_CLUSTER);
        }
        let name = if self.follows_etcdctl() { ETCDCTL_ENDPOINTS } else { OUR_ENDPOINTS };
        match Address::list_in(name) {
            Err(why) => fail(EXIT_BAD_CONFIG, format!("{name}: {why}")),
            Ok(addresses) if !addresses.is_empty() => (Chosen::Addresses(addresses), name),
            // Do not use the default endpoint, because etcdctl would discover a different cluster.
            Ok(_) if variable(ETCDCTL_DISCOVERY).is_some() => fail(
                EXIT_BAD_CONFIG,
                format!("no nodes; {HOW_TO_NAME} ({ETCDCTL_DISCOVERY} is not supported)"),
            ),
            Ok(_) => {
                let default = DEFAULT_ENDPOINT.parse().expect("it is valid");
                (Chosen::Addresses(vec![default]), "the default")
            }
        }
    }

    /// Chooses the credentials. If an option or a `GRYADKA_` variable names the nodes, the
    /// `ETCDCTL_` variables may describe another cluster, so their use is restricted:
    /// - Their certificates apply only if the nodes need TLS, and not if `GRYADKA_CACERT` is set
    ///   without a TLS option.
    /// - Their login applies only if `may_be_etcdctls`, or if all URLs are https and
    ///   `ETCDCTL_CACERT` verifies them.
    ///
    /// The `BareScheme` says whether an address without a scheme uses http or https, or is probed.
    fn security(&self, urls: &[String]) -> Result<(Security, BareScheme), credentials::Error> {
        // `follows`: the nodes are the ones that etcdctl would use. `is_etcdctls`: they may be in
        // its cluster. `borrowed`: etcdctl's certificates, which fill the gaps in ours.
        let (credentials, follows) = (&self.credentials, self.follows_etcdctl());
        let is_etcdctls = !self.ignores_etcdctl && (follows || may_be_etcdctls(urls));
        let has_our_ca = path_variable("GRYADKA_CACERT").is_some();
        let may_borrow = follows || credentials.has_tls_option() || !has_our_ca;
        let borrowed = Certificates::of_etcdctl().filter(|_| may_borrow && !self.ignores_etcdctl);
        let mut fallback = borrowed.clone().unwrap_or_else(Certificates::without_files);
        // etcdctl's variable may turn verification off only for nodes that may be in its cluster,
        // and never if `--cacert` or `GRYADKA_CACERT` names a CA.
        fallback.skips_verification &= is_etcdctls && credentials.own_authority().is_none();
        let has_their_ca = fallback.authority.is_some();
        let certificates = credentials.certificates(fallback)?;

        let https = urls.iter().filter(|url| url.starts_with("https:")).count();
        // `has_tls_option` and our CA demand TLS. etcdctl's CA does so only for the nodes that
        // etcdctl would use. With only other borrowed settings, or with verification off, the nodes
        // are probed.
        let wants_tls = credentials.has_tls_option() || has_our_ca || follows && has_their_ca;
        let tls = if wants_tls || https > 0 { certificates.load()? } else { None };
        let bare_scheme = if wants_tls {
            BareScheme::Https
        } else if borrowed.is_some() || certificates.skips_verification {
            // Ignore a load error: etcdctl's files may be for another cluster, and need not exist.
            certificates.load().ok().flatten().map_or(BareScheme::Http, BareScheme::Either)
        } else {
            BareScheme::Http
        };

        // `is_verified`: every URL is https and is checked against etcdctl's CA, not ours. That CA
        // then vouches for the nodes, so they may get etcdctl's password even without
        // `is_etcdctls`.
        let is_all_https =
            https > 0 && https == urls.len() && credentials.own_authority().is_none();
        let is_verified = is_all_https && has_their_ca && !certificates.skips_verification;
        // If `ETCDCTL_USER` has no password, `may_ask` chooses between a prompt and no login.
        let may_ask = follows || is_all_https || credentials.has_tls_option();
        let token = credentials.token(is_etcdctls || is_verified, may_ask)?;
        // etcdctl's JWT is the last resort. It goes only to the nodes that etcdctl would use, and
        // only if no client certificate could name the user instead.
        let is_anonymous = is_etcdctls && follows && certificates.own.is_none();
        let token = token.or_else(|| variable("ETCDCTL_AUTH_JWT_TOKEN").filter(|_| is_anonymous));
        let may_use_tls = tls.is_some() || matches!(bare_scheme, BareScheme::Either(_));
        if certificates.skips_verification && may_use_tls {
            warn("warning: the certificates of the nodes are not verified");
        }
        Ok((Security { tls, token }, bare_scheme))
    }
}

fn of_file(file: &Path) -> Chosen {
    Chosen::Cluster(Cluster::load(file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error)).into())
}

/// Whether `urls` may belong to etcdctl's cluster. False if its variables name only other nodes.
pub fn may_be_etcdctls(urls: &[String]) -> bool {
    match Address::list_in(ETCDCTL_ENDPOINTS) {
        Ok(theirs) if theirs.is_empty() => variable(ETCDCTL_DISCOVERY).is_none(),
        Ok(theirs) => urls.iter().any(|url| theirs.iter().any(|it| it.is_at(url))),
        Err(_) => false,
    }
}
