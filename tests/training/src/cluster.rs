//! Three server processes on free loopback ports.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use client::{Connection, Security, Tls, TlsFiles};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::Result;

pub const NODES: usize = 3;
/// Instrumented programs are slow, and the machine may be busy.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// How often a node is asked while the training waits for it.
pub const POLL: Duration = Duration::from_millis(50);

/// Which program the nodes run, and how. The servers with TLS also have two connection threads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    EtcdWithTls,
    Raftkvd,
    Raft,
    Caspaxos,
    CaspaxosWithTls,
}

impl Server {
    fn has_tls(self) -> bool {
        matches!(self, Server::EtcdWithTls | Server::CaspaxosWithTls)
    }
}

struct Node {
    name: String,
    client_port: u16,
    peer_port: u16,
    redis_port: u16,
    process: Option<Child>,
}

/// A running cluster. Dropping it kills the processes, which then write no profile.
pub struct Cluster {
    server: Server,
    programs: PathBuf,
    directory: PathBuf,
    nodes: Vec<Node>,
    pub security: Security,
}

impl Cluster {
    /// Starts a cluster in a new directory under `parent`, and waits until all nodes serve.
    pub async fn start(server: Server, programs: &Path, parent: &Path) -> Result<Cluster> {
        println!("  {server:?}");
        let directory = parent.join(format!("{server:?}"));
        fs::create_dir_all(directory.join("certs"))?;
        let ports = free_ports(3 * NODES)?;
        let nodes = ports.chunks(3).zip(1..).map(|(ports, number)| Node {
            name: format!("n{number}"),
            client_port: ports[0],
            peer_port: ports[1],
            redis_port: ports[2],
            process: None,
        });
        let (programs, nodes) = (programs.to_owned(), nodes.collect());
        let mut cluster =
            Cluster { server, programs, directory, nodes, security: Security::default() };
        cluster.write_files()?;
        cluster.start_all().await?;
        Ok(cluster)
    }

    pub fn url(&self, node: usize) -> String {
        self.url_of(self.nodes[node].client_port)
    }

    pub fn redis_url(&self, node: usize) -> String {
        format!("redis://127.0.0.1:{}", self.nodes[node].redis_port)
    }

    /// A client of the v2 API.
    pub fn connection(&self, node: usize) -> Connection {
        Connection::new(&self.url(node), TIMEOUT).with_security(&self.security)
    }

    pub fn start_node(&mut self, node: usize) -> Result {
        let log = self.directory.join(format!("{}.log", self.nodes[node].name));
        let log = File::options().create(true).append(true).open(log)?;
        let mut command = self.command(&self.command_line(node));
        command.env("GRYADKA_THREADS", if self.server.has_tls() { "2" } else { "1" });
        self.nodes[node].process = Some(command.stdout(log.try_clone()?).stderr(log).spawn()?);
        Ok(())
    }

    /// Stops a node with SIGTERM, so that it writes its profile.
    pub fn stop_node(&mut self, node: usize) -> Result {
        let Node { name, process: Some(process), .. } = &mut self.nodes[node] else {
            return Ok(());
        };
        kill_process(Pid::from_child(process), Signal::TERM)?;
        let began = Instant::now();
        while process.try_wait()?.is_none() && began.elapsed() < TIMEOUT {
            std::thread::sleep(POLL);
        }
        let status = process.try_wait()?.ok_or_else(|| format!("{name} does not stop"))?;
        if !status.success() {
            return Err(format!("{name} ended with {status}").into());
        }
        self.nodes[node].process = None;
        Ok(())
    }

    pub fn stop(&mut self) -> Result {
        (0..NODES).try_for_each(|node| self.stop_node(node))
    }

    pub async fn restart(&mut self) -> Result {
        println!("    restart");
        self.stop()?;
        self.start_all().await
    }

    /// Waits until a node serves linearizable reads.
    pub async fn wait_for(&mut self, node: usize) -> Result {
        let began = Instant::now();
        while let Err(error) = self.read(node).await {
            let Node { name, process, .. } = &mut self.nodes[node];
            if let Some(status) = process.as_mut().ok_or("the node is stopped")?.try_wait()? {
                return Err(format!("{name} ended with {status}").into());
            }
            if began.elapsed() > TIMEOUT {
                return Err(format!("{name} does not serve: {error}").into());
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    pub fn back_up(&self) -> Result<PathBuf> {
        println!("    backup");
        self.run(&format!("gryadkactl backup backup {}", self.endpoints()))?;
        Ok(self.directory.join("backup"))
    }

    pub fn restore(&self, backup: &Path) -> Result {
        println!("    restore");
        fs::rename(backup, self.directory.join("backup"))?;
        self.run(&format!("gryadkactl restore backup {}", self.endpoints()))
    }

    /// The option that leads `gryadkactl` and `perseus` to all nodes.
    pub fn endpoints(&self) -> String {
        format!("--endpoints {}", Vec::from_iter((0..NODES).map(|it| self.url(it))).join(","))
    }

    /// Runs one of the tools with the cluster's credentials. Spaces separate the arguments.
    pub fn run(&self, line: &str) -> Result {
        let mut command = self.command(line);
        if self.security.tls.is_some() {
            command.env("GRYADKA_CACERT", "certs/ca.pem");
            command.env("GRYADKA_CERT", "certs/n1.pem").env("GRYADKA_KEY", "certs/n1.key");
        }
        let output = command.output()?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            return Err(format!("`{line}` ended with {}: {errors}", output.status).into());
        }
        Ok(())
    }

    async fn start_all(&mut self) -> Result {
        (0..NODES).try_for_each(|node| self.start_node(node))?;
        for node in 0..NODES {
            self.wait_for(node).await?;
        }
        Ok(())
    }

    async fn read(&self, node: usize) -> Result {
        if self.server == Server::EtcdWithTls {
            crate::grpc::connect(self, node).await?.get("probe").await?;
        } else {
            self.connection(node).get("probe").await?;
        }
        Ok(())
    }

    fn url_of(&self, port: u16) -> String {
        format!("{}://127.0.0.1:{port}", if self.server.has_tls() { "https" } else { "http" })
    }

    /// The caller's settings for etcd or gryadka could lead a program to a real cluster or its data.
    fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(self.programs.join(words.next().unwrap_or_default()));
        command.args(words).current_dir(&self.directory).stdin(Stdio::null()).env_clear();
        command.envs(std::env::vars_os().filter(|(name, _)| name == "LLVM_PROFILE_FILE"));
        command
    }

    fn command_line(&self, node: usize) -> String {
        let Node { name, client_port, peer_port, .. } = &self.nodes[node];
        let (client, peer) = (self.url(node), self.url_of(*peer_port));
        let peers = self.nodes.iter().map(|it| (&it.name, self.url_of(it.peer_port)));
        match self.server {
            Server::EtcdWithTls => {
                let members = Vec::from_iter(peers.map(|(name, url)| format!("{name}={url}")));
                let tls = ["--", "--peer-"].map(|side| {
                    format!(
                        "{side}cert-file certs/{name}.pem {side}key-file certs/{name}.key \
                         {side}trusted-ca-file certs/ca.pem {side}client-cert-auth"
                    )
                });
                // A short Raft log makes a member that was away catch up from a snapshot.
                format!(
                    "gryadka-etcd --name {name} --initial-cluster {} {} \
                     --listen-client-urls {client} --advertise-client-urls {client} \
                     --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
                     --snapshot-count 1000 --snapshot-catchup-entries 100",
                    members.join(","),
                    tls.join(" "),
                )
            }
            Server::Raftkvd => {
                let members = Vec::from_iter(peers.map(|(_, url)| url)).join(",");
                format!("raftkvd --id {} --cluster {members} --port {client_port}", node + 1)
            }
            Server::Raft | Server::Caspaxos | Server::CaspaxosWithTls => {
                format!("gryadka {name}.json")
            }
        }
    }

    /// Writes the deployment files and the certificates. Only `gryadka` reads the former.
    fn write_files(&mut self) -> Result {
        let mut file = json!({ "cluster": "training" });
        let acceptors = Vec::from_iter(self.nodes.iter().map(|node| format!("a{}", node.name)));
        for (node, acceptor) in self.nodes.iter().zip(&acceptors) {
            let (name, address) = (&node.name, |port| format!("127.0.0.1:{port}"));
            let listen =
                json!({ "client": address(node.client_port), "peer": address(node.peer_port) });
            file["nodes"][name] = json!({ "listen": listen, "data_dir": name });
            if !matches!(self.server, Server::Caspaxos | Server::CaspaxosWithTls) {
                file["replicas"][name] = json!({ "node": name });
                continue;
            }
            file["nodes"][name]["listen"]["redis"] = address(node.redis_port).into();
            file["acceptors"][acceptor] = json!({ "node": name, "storage": { "embedded": {} } });
            file["proposers"][name] = json!({
                "node": name, "acceptors": acceptors, "quorum": { "read": 2, "write": 2 }
            });
        }
        if self.server.has_tls() {
            file["tls"] = json!({ "directory": "certs" });
        }
        fs::write(self.directory.join("cluster.json"), file.to_string())?;
        if self.server.has_tls() {
            self.run("gryadkactl certs cluster.json")?;
            let path = |name| self.directory.join("certs").join(name);
            let own = Some((path("n1.pem"), path("n1.key")));
            self.security.tls = Some(Tls::load(TlsFiles { authorities: path("ca.pem"), own })?);
        }
        self.run("gryadkactl deploy cluster.json --out .")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for mut process in self.nodes.iter_mut().filter_map(|node| node.process.take()) {
            // It may have exited already.
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

/// They are below the ephemeral ports, so that no outgoing connection takes one during a restart.
fn free_ports(count: usize) -> Result<Vec<u16>> {
    let candidates = rand::random_range(20_000..30_000)..32_000;
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let ports = Vec::from_iter(candidates.filter(is_free).take(count));
    if ports.len() < count {
        return Err("too few ports of 127.0.0.1 are free".into());
    }
    Ok(ports)
}
