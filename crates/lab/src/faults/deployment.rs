//! A deployed *target* of a fault experiment: its simulated hosts, its processes and its files. A
//! target is a system under test: gryadka, etcd, or a *product* that a JSON file describes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use kv::{Command as Ask, Key};
use load::cluster::{Cluster, ClusterError, Process};

use super::LabError;
use super::hosts::{Direction, Host, run};
use super::target::Target;
use crate::driver::Client;

/// How long a node may take until it serves again.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running system under test, with one node on each simulated host. Faults are applied to it.
pub struct DeployedTarget {
    /// The system under test.
    pub target: Target,
    /// A host for each node.
    pub hosts: Vec<Host>,
    /// The nodes' processes and URLs, in the same order as `hosts`.
    pub cluster: Cluster,
    /// The directory with the nodes' data, configuration and logs.
    pub directory: PathBuf,
    /// The `strace` processes that slow down syncs, by node index.
    pub tracers: BTreeMap<usize, Process>,
    /// Whether each node has its own 300 MiB tmpfs, which the fault `FullDisk` can fill.
    pub has_small_disks: bool,
}

impl DeployedTarget {
    /// Starts a target with empty stores, and waits until it serves.
    pub async fn open(
        target: &Target,
        hosts: &[Host],
        directory: &Path,
        has_small_disks: bool,
    ) -> Result<DeployedTarget, LabError> {
        DeployedTarget::remove(directory)?;
        // The path must be absolute, because nodes have their own working directories.
        let absolute = fs::create_dir_all(directory).and_then(|()| directory.canonicalize());
        let directory = absolute.map_err(ClusterError::of_file(directory))?;
        let cluster = target.prepare(hosts, &directory)?;
        let hosts = hosts.to_vec();
        let target = target.clone();
        let tracers = BTreeMap::new();
        let mut site =
            DeployedTarget { target, hosts, cluster, directory, tracers, has_small_disks };
        for node in (0..site.hosts.len()).filter(|_| has_small_disks) {
            let disk = site.data(node);
            fs::create_dir_all(&disk).map_err(ClusterError::of_file(&disk))?;
            let disk = disk.to_string_lossy();
            run("mount", &["-t", "tmpfs", "-o", "size=300m", "none", &disk])?;
        }
        site.cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
        site.wait_until_all_serve().await?;
        Ok(site)
    }

    /// Waits until every node serves a read, or passes the product's `ready` script.
    pub(crate) async fn wait_until_all_serve(&mut self) -> Result<(), LabError> {
        let key = Key::try_from("ready").expect("a key");
        let began = Instant::now();
        for (node, url) in self.cluster.urls().into_iter().enumerate() {
            let mut client = Client::new(self.target.api(), &url, Duration::from_secs(1));
            loop {
                let probe = match &self.target {
                    Target::Product(product) => product.probe(&self.hosts[node]),
                    _ => None,
                };
                let served = match probe {
                    Some(served) => served.map_err(LabError::Host),
                    None => client.perform(&key, &Ask::Get).await.map(drop).map_err(|error| {
                        LabError::NotServing { node: self.cluster.nodes[node].name.clone(), error }
                    }),
                };
                let Err(error) = served else { break };
                self.cluster.nodes[node].check()?;
                if began.elapsed() > START_TIMEOUT {
                    return Err(error);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Ok(())
    }

    /// The data directory of the node with this index.
    pub fn data(&self, node: usize) -> PathBuf {
        self.directory.join(&self.cluster.nodes[node].name)
    }

    /// The file that fills a node's disk.
    pub(crate) fn filler(&self, node: usize) -> PathBuf {
        self.data(node).join("filler")
    }

    /// Removes a target's directory, if it exists.
    pub(crate) fn remove(directory: &Path) -> Result<(), LabError> {
        match fs::remove_dir_all(directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(ClusterError::of_file(directory)(error).into())
            }
            _ => Ok(()),
        }
    }

    /// Sends a signal to all processes of a node.
    pub(crate) fn signal(&mut self, node: usize, signal: &str) {
        self.cluster.nodes[node].processes().for_each(|process| process.signal(signal));
    }

    /// Partitions a node from the others, but not from its clients.
    pub(crate) fn cut_off(&self, node: usize, direction: Direction) -> Result<(), LabError> {
        let others = (0..self.hosts.len()).filter(|other| *other != node);
        let others = others.map(|other| &self.hosts[other]);
        Ok(self.hosts[node].cut_off(others, direction)?)
    }
}

impl Drop for DeployedTarget {
    fn drop(&mut self) {
        for node in (0..self.hosts.len()).filter(|_| self.has_small_disks) {
            // Unmount lazily, because the nodes still run: they are killed only after this.
            if let Err(error) = run("umount", &["--lazy", &self.data(node).to_string_lossy()]) {
                log::error!("{error}");
            }
        }
    }
}
