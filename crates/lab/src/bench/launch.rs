//! The command lines and files of each benchmarked server, as a [`Cluster`] that is not started
//! yet.
//!
//! The *subject* is the system under test: a real etcd or Redis, one of our servers (`gryadka`,
//! `gryadka-etcd` or `raftkvd`), or `Limits`, a no-op HTTP server that needs no process.
//!
//! Our node N, counted from 1, is named `pN`. It serves clients at `base_port` + N, and peers 100
//! ports higher. Its acceptor's Redis server is 300 higher, and its own Redis listener 350.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use load::cluster::etcd::etcd_with_flags;
use load::cluster::{Cluster, Node, Process, Protocol, cluster_file, ends_with_stdin, etcd};
use serde_json::{Value, json};

use super::error::Result;
use super::options::{Options, Setup};
use super::server::Server;
use super::server::Subject::*;

const SLOW_DISK_DELAY: Duration = Duration::from_millis(4);

/// What a cluster runs, and where.
pub struct Launch {
    pub server: Server,
    pub setup: Setup,
    pub options: Options,
    pub directory: PathBuf,
    pub address: Ipv4Addr,
}

impl Launch {
    pub fn cluster(&self) -> Result<Cluster> {
        let (base_port, directory) = (self.options.base_port, &self.directory);
        Ok(match (self.server.subject, std::env::var("ETCD_V3_BIN")) {
            (Limits, _) => Cluster { nodes: Vec::new() },
            (Redis, _) => self.redis()?,
            (EtcdV3, Ok(programs)) => {
                let program = |_| self.guarded(&format!("{programs}/etcd"));
                etcd_with_flags(&self.addresses(), base_port, directory, &[], program)?
            }
            (EtcdV2 | EtcdV3, _) => {
                etcd(&self.addresses(), base_port, directory, |_| self.guarded("etcd"))?
            }
            _ => self.own()?,
        })
    }

    /// The address of the Redis listener of the node with this zero-based index.
    pub fn redis_address(&self, node: usize) -> SocketAddr {
        (self.address, self.options.base_port + 351 + node as u16).into()
    }

    /// Runs one of our tools with the cluster's credentials. Spaces separate the arguments.
    pub fn run_tool(&self, line: &str) -> Result {
        let (program, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let mut command = self.in_environment(Command::new(self.program(program)));
        if self.directory.join("certs").exists() {
            command.env("GRYADKA_CACERT", "certs/ca.pem");
            command.env("GRYADKA_CERT", "certs/p1.pem").env("GRYADKA_KEY", "certs/p1.key");
        }
        let output = command.args(arguments.split_whitespace()).output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        match output.status.success() {
            true => Ok(()),
            false => Err(format!("`{line}` ended with {}: {errors}", output.status).into()),
        }
    }

    fn redis(&self) -> Result<Cluster> {
        let (mut redis, address) = (self.guarded("redis-server"), self.redis_address(0));
        redis.args(["--bind", &address.ip().to_string(), "--port", &address.port().to_string()]);
        redis.args(["--save", "", "--appendonly", "yes", "--appendfsync", "always"]);
        let process = Process::new(redis, &self.directory.join("redis.log"))?;
        let (name, url) = ("redis".into(), Some(format!("redis://{address}")));
        Ok(Cluster { nodes: vec![Node { name, url, admin_url: None, process, store: None }] })
    }

    /// Sets up `gryadka` nodes, and then replaces or adds the processes in which a subject differs.
    fn own(&self) -> Result<Cluster> {
        let file = self.cluster_file();
        let mut cluster = Cluster::new(&file, &self.directory, |_| {
            let launcher = self.launcher();
            let mut command = self.in_environment(Command::new(&launcher[0]));
            command.args(&launcher[1..]).arg(self.program("gryadka"));
            command
        })?;
        if self.server.subject.has_tls() {
            self.run_tool("gryadkactl certs cluster.json")?;
        }
        for (node, number) in cluster.nodes.iter_mut().zip(1..) {
            if let Some((program, arguments)) = self.other_program(node, number) {
                let mut command = self.guarded(&self.program(program).to_string_lossy());
                command.args(arguments.split_whitespace());
                node.process = Process::new(command, node.process.log_path())?;
                node.admin_url = None;
            }
            if self.server.subject == CaspaxosOnRedis {
                let mut redis = self.guarded("redis-server");
                redis.arg(format!("deployment/a{number}/redis.conf"));
                node.store =
                    Some(Process::new(redis, &self.directory.join(format!("a{number}.log")))?);
            }
        }
        Ok(cluster)
    }

    fn cluster_file(&self) -> Value {
        let (subject, base_port) = (self.server.subject, self.options.base_port);
        let is_raft = matches!(subject, Raft | GryadkaEtcd | Raftkvd);
        let protocol = if is_raft { Protocol::Raft } else { Protocol::Caspaxos };
        let mut file = cluster_file("bench", protocol, &self.addresses(), base_port);
        if subject.has_tls() {
            file["tls"] = json!({ "directory": self.directory.join("certs") });
        }
        for number in (1..=self.setup.nodes).filter(|_| !is_raft) {
            let name = format!("p{number}");
            file["proposers"][&name]["shards"] = self.setup.shards.into();
            if self.setup.serves_redis {
                let listener = self.redis_address(usize::from(number) - 1);
                file["nodes"][&name]["listen"]["redis"] = json!(listener);
            }
            if subject == CaspaxosOnRedis {
                let storage = json!({ "host": self.address, "port": base_port + 300 + number });
                file["acceptors"][format!("a{number}")] = json!({ "storage": storage });
            }
        }
        file
    }

    /// A node's program and its arguments, if that is not `gryadka`.
    fn other_program(&self, node: &Node, number: u16) -> Option<(&str, String)> {
        let (name, client, base_port) = (&node.name, node.url.as_ref()?, self.options.base_port);
        let scheme = client.split_once(':')?.0;
        let peer_url = |number| format!("{scheme}://{}:{}", self.address, base_port + 100 + number);
        let (numbers, peer) = (1..=self.setup.nodes, peer_url(number));
        match self.server.subject {
            Raftkvd => {
                let (members, port) = (Vec::from_iter(numbers.map(peer_url)), base_port + number);
                let members = members.join(",");
                Some(("raftkvd", format!("--id {number} --cluster {members} --port {port}")))
            }
            GryadkaEtcd => {
                let members = Vec::from_iter(numbers.map(|it| format!("p{it}={}", peer_url(it))));
                let tls = ["--", "--peer-"].map(|side| {
                    format!(
                        "{side}cert-file certs/{name}.pem {side}key-file certs/{name}.key \
                         {side}trusted-ca-file certs/ca.pem {side}client-cert-auth"
                    )
                });
                // A short Raft log makes a member that was away catch up from a snapshot.
                let arguments = format!(
                    "--name {name} --initial-cluster {} {} \
                     --listen-client-urls {client} --advertise-client-urls {client} \
                     --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
                     --snapshot-count 1000 --snapshot-catchup-entries 100",
                    members.join(","),
                    tls.join(" "),
                );
                Some(("gryadka-etcd", arguments))
            }
            _ => None,
        }
    }

    fn addresses(&self) -> Vec<String> {
        vec![self.address.to_string(); self.setup.nodes.into()]
    }

    fn program(&self, name: &str) -> PathBuf {
        let before = self.options.before.as_ref().filter(|_| self.server.is_earlier);
        before.unwrap_or(&self.options.programs).join(name)
    }

    /// The command prefix that runs a server with the configured sync delay.
    fn launcher(&self) -> Vec<String> {
        let delay_us = match self.options.sync_delay {
            Duration::ZERO if self.setup.has_slow_disk => SLOW_DISK_DELAY.as_micros(),
            Duration::ZERO => return vec!["env".into()],
            delay => delay.as_micros(),
        };
        let strace = format!(
            "strace -D -f -qq --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync \
             -e inject=fsync,fdatasync:delay_enter={delay_us}"
        );
        strace.split(' ').map(String::from).collect()
    }

    /// A command for a server that has no `--exit-with-stdin`. It exits when this process does.
    fn guarded(&self, program: &str) -> Command {
        let launcher = self.launcher();
        let mut command = self.in_environment(ends_with_stdin(&launcher[0]));
        command.args(&launcher[1..]).arg(program);
        command
    }

    fn in_environment(&self, mut command: Command) -> Command {
        if self.options.is_isolated {
            let is_kept = |name: &_| name == "PATH" || name == "LLVM_PROFILE_FILE";
            command.env_clear().envs(std::env::vars_os().filter(|(name, _)| is_kept(name)));
        }
        // With `key`, a pipelined Redis connection commits different keys concurrently.
        command.envs(self.setup.has_slow_disk.then_some(("GRYADKA_REDIS_ORDER", "key")));
        command.envs(self.server.threads.map(|threads| ("GRYADKA_THREADS", threads.to_string())));
        command.current_dir(&self.directory);
        command
    }
}
