//! Systems under test that are described by a JSON file, so that testing them needs no code.
//!
//! The *laboratory* (the `faults` module) runs a product on three simulated hosts, which are
//! network namespaces, and injects faults. In its *playground*, the user injects them.

use std::path::{Path, PathBuf};
use std::process::Command;

use load::cluster::{Cluster, ClusterError, Node, Process};
use serde::Deserialize;

use super::LabError;
use super::hosts::{Host, HostError, run};
use crate::driver::Api;

/// A product that runs one node on each host. The laboratory starts, kills and partitions its
/// processes just as it does gryadka's.
#[derive(PartialEq, Eq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Product {
    /// The name that identifies the product in results and file names.
    pub name: String,
    /// The protocol that its clients use.
    #[serde(default = "default_api")]
    pub api: Api,
    /// The port on which each node serves clients.
    pub port: u16,
    /// Installation advice, shown if the product is missing.
    #[serde(default)]
    needs: String,
    /// A shell command that prints its version.
    version: String,
    /// The lines of a shell script that ends by `exec`ing a node. It first runs in an empty
    /// directory, and on a restart in the same directory with the node's data. `$ADDRESS` is the
    /// host's address, from 198.18.0.1 to 198.18.0.3, and `$NUMBER` is 1, 2 or 3.
    start: Vec<String>,
    /// An optional script for a second process on each host, such as a storage server. It starts
    /// before the node, and shares the node's faults.
    #[serde(default)]
    store: Vec<String>,
    /// A shell script that succeeds when the node on `$ADDRESS` serves. It replaces a read
    /// through `api`, so that the playground can run products with other APIs.
    #[serde(default)]
    ready: Vec<String>,
}

fn default_api() -> Api {
    Api::EtcdV2
}

/// Returns this program's directory: `$PROGRAMS` in the `version`, `start` and `store` scripts.
pub(super) fn programs() -> Result<PathBuf, ClusterError> {
    let own = std::env::current_exe().map_err(ClusterError::of_file("this program's path"))?;
    Ok(own.with_file_name(""))
}

impl Product {
    /// The built-in products: Debian's ZooKeeper with the settings from its documentation, and an
    /// etcd with the heartbeat interval and election timeout of gryadka's Raft.
    pub fn shipped() -> [Product; 2] {
        let files = [
            include_str!("../../assets/zookeeper.json"),
            include_str!("../../assets/etcd2-fast.json"),
        ];
        files.map(|file| serde_json::from_str(file).expect("a test reads it"))
    }

    /// The product `gryadka-etcd`, our replacement for etcd, with the flags of the target `etcd3`.
    pub(super) fn gryadka_etcd() -> Product {
        serde_json::from_str(include_str!("../../assets/gryadka-etcd.json"))
            .expect("a test reads it")
    }

    /// Reads a product's JSON file.
    pub fn read(path: &Path) -> Result<Product, LabError> {
        let failed = |why: String| LabError::File { path: path.to_path_buf(), why };
        let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        let text = os::text::decode(&bytes).map_err(|error| failed(error.to_string()))?;
        let product: Product =
            serde_json::from_str(&text).map_err(|error| failed(error.to_string()))?;
        let is_name = |it: char| it.is_ascii_alphanumeric() || it == '-' || it == '.';
        match !product.name.is_empty() && product.name.chars().all(is_name) {
            true => Ok(product),
            false => Err(failed("its name must be of letters, digits, - and . alone".into())),
        }
    }

    /// Its version, or an error that says how to install it.
    pub fn version(&self) -> Result<String, LabError> {
        let missing = |why: String| LabError::Missing {
            target: self.name.clone(),
            why: if self.needs.is_empty() { why } else { format!("{why}; {}", self.needs) },
        };
        let asked =
            Command::new("sh").args(["-c", &self.version]).env("PROGRAMS", programs()?).output();
        let asked = asked.map_err(|error| missing(error.to_string()))?;
        let said = String::from_utf8_lossy(&asked.stdout).trim().to_owned();
        match asked.status.success() && !said.is_empty() {
            true => Ok(said),
            false => Err(missing(String::from_utf8_lossy(&asked.stderr).trim().to_owned())),
        }
    }

    /// Runs the `ready` script, if there is one.
    pub(super) fn probe(&self, host: &Host) -> Option<Result<(), HostError>> {
        let (address, script) = (format!("ADDRESS={}", host.address), self.ready.join("\n"));
        (!self.ready.is_empty()).then(|| run("env", &[&address, "sh", "-ec", &script]))
    }

    /// Sets up one node on each host, without starting them.
    pub fn prepare(&self, hosts: &[Host], directory: &Path) -> Result<Cluster, ClusterError> {
        let node = |(number, host): (usize, &Host)| {
            let name = format!("n{number}");
            let own = directory.join(&name);
            std::fs::create_dir_all(&own).map_err(ClusterError::of_file(&own))?;
            let process = |script: &[String], log: String| {
                let mut command = host.command("sh");
                command.args(["-ec", &script.join("\n")]).current_dir(&own);
                command.env("ADDRESS", &host.address).env("NUMBER", number.to_string());
                command.env("PROGRAMS", programs()?);
                Process::new(command, &directory.join(log))
            };
            let store =
                (!self.store.is_empty()).then(|| process(&self.store, format!("{name}-store.log")));
            let (store, process) =
                (store.transpose()?, process(&self.start, format!("{name}.log"))?);
            let url = Some(format!("http://{}:{}", host.address, self.port));
            Ok(Node { name, url, admin_url: None, process, store })
        };
        Ok(Cluster { nodes: (1..).zip(hosts).map(node).collect::<Result<_, ClusterError>>()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shipped_files_are_right_and_others_are_told_what_is_wrong() {
        assert_eq!(Product::shipped().map(|it| it.name), ["zookeeper", "etcd2-fast"]);
        assert_eq!(Product::gryadka_etcd().api, Api::EtcdV3);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("consul.json");
        let shown = |text: &str| {
            std::fs::write(&path, text).unwrap();
            Product::read(&path).unwrap_err().to_string()
        };
        assert!(shown("{").contains("consul.json: EOF"));
        let named = |name: &str| {
            format!(
                r#"{{"name": "{name}", "api": "etcd-v2", "port": 1, "version": "", "start": []}}"#
            )
        };
        assert!(shown(&named("../a")).contains("its name"));
        std::fs::write(&path, named("consul")).unwrap();
        assert_eq!(Product::read(&path).unwrap().name, "consul");
    }
}
