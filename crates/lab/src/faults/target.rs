//! The systems under test in fault experiments. Each runs with its default settings, with one node
//! per simulated host (a network namespace).

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::str::FromStr;
use std::sync::Arc;

use load::cluster::{Cluster, Process, Protocol, cluster_file, etcd};
use serde_json::json;

use super::LabError;
use super::hosts::Host;
use super::product::{Product, programs};
use crate::driver::Api;

/// A system under test.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// gryadka with CASPaxos and embedded stores.
    Caspaxos,
    /// gryadka with CASPaxos and a Redis server on each host.
    CaspaxosRedis,
    /// gryadka with Raft.
    Raft,
    /// etcd, over its v2 API.
    Etcd2,
    /// etcd, over its v3 API.
    Etcd3,
    /// A product that a JSON file describes.
    Product(Arc<Product>),
}

const BASE_PORT: u16 = 2400;
const REDIS_PORT: u16 = 6379;
/// The port of the Redis listener on CASPaxos nodes.
const REDIS_CLIENT_PORT: u16 = 6380;

impl Target {
    /// All built-in targets.
    pub fn all() -> Vec<Target> {
        use Target::{Caspaxos, CaspaxosRedis, Etcd2, Etcd3, Raft};
        let products = Product::shipped().map(|it| Target::Product(Arc::new(it)));
        let mut all = vec![Caspaxos, CaspaxosRedis, Raft, Etcd2, Etcd3];
        all.extend(products);
        all.push(Target::Product(Arc::new(Product::gryadka_etcd())));
        all
    }

    /// The protocol that the target's clients use.
    pub fn api(&self) -> Api {
        match self {
            Target::Etcd3 => Api::EtcdV3,
            Target::Product(product) => product.api,
            Target::Caspaxos | Target::CaspaxosRedis | Target::Raft | Target::Etcd2 => Api::EtcdV2,
        }
    }

    /// Returns the target's version. Fails if it is not installed.
    pub(crate) fn version(&self) -> Result<String, LabError> {
        let ask = |program: &Path, needs: &str| {
            let missing = |why: String| LabError::Missing { target: self.to_string(), why };
            let asked = Command::new(program).arg("--version").output();
            let asked = asked.map_err(|error| missing(format!("{error}; {needs}")))?;
            let said = String::from_utf8_lossy(&asked.stdout);
            Ok(said.lines().next().unwrap_or_default().trim().to_owned())
        };
        let ours = || ask(&programs()?.join("gryadka"), "cargo build --release --bins");
        match self {
            Target::Product(product) => match product.api.require_client() {
                Ok(()) => product.version(),
                Err(why) => Err(LabError::Missing { target: self.to_string(), why: why.into() }),
            },
            Target::Etcd2 | Target::Etcd3 => ask(Path::new("etcd"), "apt-get install etcd-server"),
            Target::Caspaxos | Target::Raft => ours(),
            Target::CaspaxosRedis => {
                let ours = ours()?;
                let redis = ask(Path::new("redis-server"), "apt-get install redis-server")?;
                let version = redis.split(' ').find(|it| it.starts_with("v=")).unwrap_or_default();
                Ok(format!("{ours}, Redis {}", version.trim_start_matches("v=")))
            }
        }
    }

    /// Sets up one node on each host, without starting them. Each keeps its data in a subdirectory
    /// of `directory` with the node's name.
    pub(crate) fn prepare(&self, hosts: &[Host], directory: &Path) -> Result<Cluster, LabError> {
        let addresses: Vec<&str> = hosts.iter().map(|host| &*host.address).collect();
        let protocol = match self {
            Target::Product(product) => return Ok(product.prepare(hosts, directory)?),
            Target::Etcd2 | Target::Etcd3 => {
                let nodes = etcd(&addresses, BASE_PORT, directory, |i| hosts[i].command("etcd"));
                return Ok(nodes?);
            }
            Target::Caspaxos | Target::CaspaxosRedis => Protocol::Caspaxos,
            Target::Raft => Protocol::Raft,
        };
        let is_on_redis = *self == Target::CaspaxosRedis;
        // The cluster file names the nodes `p1`, `p2` and so on, and their acceptors `a1`, `a2`.
        let mut file = cluster_file("lab", protocol, &addresses, BASE_PORT);
        for (number, address) in (1..).zip(&addresses) {
            let name = format!("p{number}");
            file["nodes"][&name]["data_dir"] = directory.join(&name).display().to_string().into();
            if protocol == Protocol::Caspaxos {
                let listener = format!("{address}:{REDIS_CLIENT_PORT}");
                file["nodes"][&name]["listen"]["redis"] = listener.into();
            }
            if is_on_redis {
                let storage = json!({ "host": address, "port": REDIS_PORT });
                file["acceptors"][format!("a{number}")] = json!({ "storage": storage });
            }
        }
        let program = programs()?.join("gryadka");
        let in_directory = |mut command: Command| {
            command.current_dir(directory);
            command
        };
        let mut cluster =
            Cluster::new(&file, directory, |i| in_directory(hosts[i].command(&program)))?;
        if is_on_redis {
            for ((node, host), number) in cluster.nodes.iter_mut().zip(hosts).zip(1..) {
                let mut redis = in_directory(host.command("redis-server"));
                // `Cluster::new` has generated this file from the acceptor's `storage`.
                redis.arg(format!("deployment/a{number}/redis.conf"));
                node.store = Some(Process::new(redis, &directory.join(format!("a{number}.log")))?);
            }
        }
        Ok(cluster)
    }
}

impl FromStr for Target {
    type Err = String;

    /// Parses a built-in name, or the path of a [`Product`]'s file.
    fn from_str(text: &str) -> Result<Self, String> {
        if text.ends_with(".json") {
            let product = Product::read(Path::new(text)).map_err(|error| error.to_string())?;
            return Ok(Target::Product(Arc::new(product)));
        }
        let all = Target::all();
        let names = all.iter().map(Target::to_string).collect::<Vec<_>>().join(", ");
        let found = all.into_iter().find(|target| target.to_string() == text);
        found.ok_or_else(|| {
            format!("there is no target \"{text}\"; choose of {names}, or give a .json file")
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Target::Caspaxos => "caspaxos",
            Target::CaspaxosRedis => "caspaxos-redis",
            Target::Raft => "raft",
            Target::Etcd2 => "etcd2",
            Target::Etcd3 => "etcd3",
            Target::Product(product) => &product.name,
        })
    }
}
