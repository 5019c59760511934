//! Which nodes a command addresses. An option always beats the environment.
//!
//! The variables are read here and not by clap, which cannot tell them from options afterwards.

use std::env;
use std::path::{Path, PathBuf};

use gryadka::client::Endpoint;
use gryadka::config::{Cluster, EXIT_BAD_CONFIG};
use gryadka::ctl::warn;
use gryadka::process::{endpoints_from_environment, fail, input_path};
use structopt::StructOpt;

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
    endpoints: Vec<Endpoint>,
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
    /// Exits if no nodes are given.
    pub fn choose(&self, prefer: Prefer) -> Chosen {
        if !self.endpoints.is_empty() {
            if self.cluster.is_some() {
                warn("warning: --endpoints overrides --cluster");
            }
            return Chosen::Endpoints(self.endpoints.clone());
        }
        if let Some(file) = &self.cluster {
            return load(file);
        }
        let file = env::var_os("GRYADKA_CLUSTER").filter(|it| !it.is_empty()).map(PathBuf::from);
        let endpoints = endpoints_from_environment();
        if let (Some(file), Ok(endpoints)) = (&file, &endpoints) {
            warn_of_conflict(file, endpoints, prefer);
        }
        match (file, endpoints) {
            (Some(file), _) if prefer == Prefer::ClusterFile => load(&file),
            (_, Err(why)) => fail(EXIT_BAD_CONFIG, why),
            (_, Ok(endpoints)) if !endpoints.is_empty() => Chosen::Endpoints(endpoints),
            (Some(file), _) => load(&file),
            (None, _) => fail(
                EXIT_BAD_CONFIG,
                "no nodes; give --cluster CLUSTER.json or --endpoints HOST:PORT, or set \
                 GRYADKA_CLUSTER or GRYADKA_ENDPOINTS",
            ),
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

    /// The target of a restore or an import, which may also be given as one node.
    pub fn or_only(&self, node: Option<Endpoint>) -> Vec<Endpoint> {
        node.map_or_else(|| self.endpoints(Prefer::ClusterFile), |node| vec![node])
    }
}

fn load(file: &Path) -> Chosen {
    let cluster = Cluster::load(file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    Chosen::Cluster(Box::new(cluster))
}

fn warn_of_conflict(file: &Path, endpoints: &[Endpoint], prefer: Prefer) {
    let Some(first) = endpoints.first() else { return };
    let Ok(cluster) = Cluster::load(file) else { return };
    let is_given = |url: &str| endpoints.iter().any(|endpoint| endpoint.url() == url);
    if !cluster.endpoints().iter().any(|(_, url)| is_given(url)) {
        let used = match prefer {
            Prefer::Endpoints => first.url().to_owned(),
            Prefer::ClusterFile => file.display().to_string(),
        };
        warn(format!(
            "warning: GRYADKA_CLUSTER and GRYADKA_ENDPOINTS name different nodes; using {used}"
        ));
    }
}
