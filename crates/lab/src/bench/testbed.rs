//! The cluster that a benchmark measures: real processes on loopback, whose files are removed when
//! it is dropped. Its *subject* is the kind of server, such as gryadka, etcd or Redis.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use client::v3::Client;
use client::{Connection, Security, Tls, TlsFiles};
use etcd_proto::StatusRequest;
use futures::future::try_join_all;
use load::cluster::{Cluster, Node, Process};
use tokio::net::TcpStream;

use super::error::{Result, file_error};
use super::launch::Launch;
use super::limits::Limits;
use super::server::Subject;

/// How long a node may take to serve, to stop, or to make progress. Instrumented programs are slow,
/// and the machine may be busy.
pub const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a node is asked again.
pub const POLL: Duration = Duration::from_millis(20);

/// The nodes that a load goes to.
#[derive(Clone, Copy, Debug)]
pub enum Nodes {
    /// The leader, or the first node if there is none.
    Leader,
    Followers,
    All,
}

/// A running cluster. Dropping it kills its processes and removes its files.
pub struct Testbed {
    pub launch: Launch,
    pub cluster: Cluster,
    /// The client URL of each node.
    pub urls: Vec<String>,
    security: Security,
    /// The no-op HTTP server of the subject `Limits`, which runs in this process.
    _limits: Option<Limits>,
}

impl Testbed {
    /// Starts a cluster with empty stores, and waits until all nodes serve.
    pub async fn start(launch: Launch) -> Result<Testbed> {
        let (subject, directory) = (launch.server.subject, &launch.directory);
        if directory.exists() {
            fs::remove_dir_all(directory).map_err(file_error(directory))?;
        }
        fs::create_dir_all(directory).map_err(file_error(directory))?;
        let (mut cluster, mut security) = (launch.cluster()?, Security::default());
        if subject.has_tls() {
            let path = |name| directory.join("certs").join(name);
            let own = Some((path("p1.pem"), path("p1.key")));
            security.tls = Some(Tls::load(TlsFiles { authorities: path("ca.pem"), own })?);
        }
        let limits = (subject == Subject::Limits).then(Limits::start).transpose()?;
        let urls = limits.as_ref().map_or_else(|| cluster.urls(), |it| vec![it.url.clone()]);
        if subject.has_tls() || matches!(subject, Subject::Redis | Subject::Raftkvd) {
            // The cluster's own probes need plain HTTP and `/health`, so `probe` replaces them.
            cluster.nodes.iter_mut().for_each(|node| node.url = None);
        }
        let mut testbed = Testbed { launch, cluster, urls, security, _limits: limits };
        testbed.start_nodes().await?;
        Ok(testbed)
    }

    /// Starts the nodes that are not running, and waits until all nodes serve.
    pub async fn start_nodes(&mut self) -> Result {
        self.cluster.start().await?;
        let began = Instant::now();
        for node in 0..self.cluster.nodes.len() {
            while let Err(error) = self.probe(node).await {
                self.cluster.nodes.iter_mut().try_for_each(Node::check)?;
                if began.elapsed() > PROGRESS_TIMEOUT {
                    return Err(format!("{} does not serve: {error}", self.urls[node]).into());
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    async fn probe(&self, node: usize) -> Result {
        match self.launch.server.subject {
            // `Cluster::start` has already probed this node.
            _ if self.cluster.nodes[node].url.is_some() => {}
            Subject::Redis => drop(TcpStream::connect(self.launch.redis_address(node)).await?),
            Subject::GryadkaEtcd => drop(self.v3_client(node).await?.get("probe").await?),
            _ => drop(self.v2_client(node).get("probe").await?),
        }
        Ok(())
    }

    /// Stops nodes with SIGTERM. Only then do binaries that are instrumented for profile-guided
    /// optimization write their profile.
    pub async fn stop_nodes(&mut self, nodes: impl IntoIterator<Item = usize>) -> Result {
        for node in nodes {
            let (Node { name, process, .. }, began) =
                (&mut self.cluster.nodes[node], Instant::now());
            process.signal("TERM");
            while process.is_running() && began.elapsed() < PROGRESS_TIMEOUT {
                tokio::time::sleep(POLL).await;
            }
            let status = process.ended().ok_or_else(|| format!("{name} does not stop"))?;
            if !status.success() {
                return Err(format!("{name} ended with {status}").into());
            }
        }
        Ok(())
    }

    /// Kills all processes and restarts them on the same data. Returns the time until all served.
    pub async fn crash_and_restart(&mut self) -> Result<Duration> {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
        let began = Instant::now();
        self.start_nodes().await?;
        Ok(began.elapsed())
    }

    /// Sends a signal to all processes.
    pub fn signal(&mut self, name: &str) {
        let processes = self.cluster.nodes.iter_mut().flat_map(Node::processes);
        processes.for_each(|process| process.signal(name));
    }

    /// The indices of these nodes.
    pub async fn select(&self, nodes: Nodes) -> Vec<usize> {
        let leader = self.leader().await.unwrap_or(0);
        let is_selected = |node: &usize| match nodes {
            Nodes::Leader => *node == leader,
            Nodes::Followers => *node != leader,
            Nodes::All => true,
        };
        (0..self.urls.len()).filter(is_selected).collect()
    }

    pub async fn urls_of(&self, nodes: Nodes) -> Vec<String> {
        self.select(nodes).await.into_iter().map(|node| self.urls[node].clone()).collect()
    }

    async fn leader(&self) -> Option<usize> {
        if !matches!(self.launch.server.subject, Subject::GryadkaEtcd | Subject::Raftkvd) {
            return self.cluster.leader();
        }
        for node in 0..self.urls.len() {
            if let Ok(client) = self.v3_client(node).await
                && let Ok(status) = client.call(StatusRequest {}).await
                && status.header?.member_id == status.leader
            {
                return Some(node);
            }
        }
        None
    }

    pub fn v2_client(&self, node: usize) -> Connection {
        Connection::new(&self.urls[node], PROGRESS_TIMEOUT).with_security(&self.security)
    }

    pub async fn v3_client(&self, node: usize) -> Result<Client> {
        Ok(Client::connect_with(&self.urls[node], &self.security).await?)
    }

    /// Returns `count` clients that share `connections` to these nodes.
    pub async fn v3_clients(
        &self,
        nodes: Nodes,
        connections: usize,
        count: usize,
    ) -> Result<Vec<Client>> {
        let nodes = self.select(nodes).await.into_iter().cycle().take(connections);
        let connections = try_join_all(nodes.map(|node| self.v3_client(node))).await?;
        Ok(connections.into_iter().cycle().take(count).collect())
    }

    /// How long a timed workload runs.
    pub fn duration(&self) -> Duration {
        self.launch.options.duration
    }

    /// The nodes' processes, without their Redis stores.
    pub fn processes(&self) -> impl Iterator<Item = &Process> {
        self.cluster.nodes.iter().map(|node| &node.process)
    }

    /// The highest memory use of any node, in MiB.
    pub fn memory_mib(&self) -> f64 {
        self.processes().map(Process::memory_bytes).max().unwrap_or(0) as f64 / f64::from(1 << 20)
    }

    /// User and system time, summed over the nodes.
    pub fn cpu_time(&self) -> Duration {
        self.processes().map(Process::processor_time).sum()
    }

    /// The cluster's disk use, in bytes.
    pub fn disk_bytes(&self) -> u64 {
        fn size(path: &Path) -> u64 {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            entries
                .map(|entry| match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => size(&entry.path()),
                    // A file that was deleted meanwhile counts as empty. A block has 512 bytes.
                    metadata => metadata.map_or(0, |file| file.blocks() * 512),
                })
                .sum()
        }
        size(&self.launch.directory)
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        self.cluster.nodes.clear();
        // A failure is ignored, because leftover files only waste disk space.
        let _ = fs::remove_dir_all(&self.launch.directory);
    }
}
