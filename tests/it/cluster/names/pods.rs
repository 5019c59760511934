//! Three members that know each other by name, and the only member of another cluster.
//!
//! Their peer listeners move between addresses. Clients reach each at a fixed one.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::Duration;

use client::{Security, Tls, TlsFiles, secure};
use load::cluster::ends_with_stdin;
use net::tls::{Authority, Holder};
use serde_json::{Map, Value, json};
use tempfile::TempDir;

use super::name_server::NameServer;
use crate::support::{Process, Protocol, deadlines, directory, program, require, start};

pub const MEMBERS: [usize; 3] = [0, 1, 2];
/// It has the same cluster name, node name and CA as member 0.
pub const STRANGER: usize = 3;

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Server {
    GryadkaEtcd,
    Etcd,
    Caspaxos,
}

pub struct Pods {
    pub server: Server,
    has_tls: bool,
    dir: TempDir,
    /// The last byte of each peer address.
    pub places: [u8; 4],
    running: [Option<Process>; 4],
}

pub fn host(pod: usize) -> String {
    format!("pod{pod}")
}

pub fn address(place: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, place)
}

fn node(pod: usize) -> String {
    format!("p{}", pod % STRANGER)
}

fn client_address(pod: usize) -> String {
    format!("127.0.2.{}", pod + 1)
}

fn cluster_of(pod: usize) -> &'static [usize] {
    if pod == STRANGER { &[STRANGER] } else { &MEMBERS }
}

impl Pods {
    pub fn new(server: Server, has_tls: bool) -> Pods {
        let (dir, running) = (directory(), Default::default());
        let at = |name: String| dir.path().join(name);
        let authority = Authority::open(&at("ca.pem".into())).unwrap();
        for pod in 0..=STRANGER {
            // Connections on loopback come from localhost. Nothing resolves the service's name.
            let hosts = ["service.test".into(), host(pod), client_address(pod), "localhost".into()];
            let files = (&*at(format!("{pod}.pem")), &*at(format!("{pod}.key")));
            let holder = Holder::Node { name: &node(pod), hosts: &hosts };
            authority.issue(&holder, Duration::from_hours(2400), files).unwrap();
        }
        let own = Some((at("0.pem".into()), at("0.key".into())));
        let tls = Tls::load(TlsFiles { authorities: at("ca.pem".into()), own }).unwrap();
        secure(Security { tls: Some(tls), token: None });
        Pods { server, has_tls, dir, places: [1, 2, 3, 4], running }
    }

    pub fn protocol(&self) -> Protocol {
        if self.server == Server::Caspaxos { Protocol::Caspaxos } else { Protocol::Raft }
    }

    /// Makes the name server prompt and right.
    pub fn publish(&self, dns: &NameServer) {
        let mut zone = dns.zone();
        (zone.delay, zone.is_down) = (Duration::ZERO, false);
        zone.records.extend((0..).zip(self.places).map(|(pod, it)| (host(pod), vec![address(it)])));
    }

    pub fn url(&self, pod: usize) -> String {
        let scheme = if self.has_tls && self.server == Server::Caspaxos { "https" } else { "http" };
        format!("{scheme}://{}:2379", client_address(pod))
    }

    fn peer_url(&self, host: impl ToString) -> String {
        format!("{}://{}:2380", if self.has_tls { "https" } else { "http" }, host.to_string())
    }

    pub fn kill(&mut self, pod: usize) {
        self.running[pod].take().expect("it runs").kill();
    }

    pub fn launch(&mut self, pod: usize) {
        let mut command = match self.server {
            Server::GryadkaEtcd => self.with_flags(ends_with_stdin(program("gryadka-etcd")), pod),
            Server::Etcd => self.with_flags(ends_with_stdin(require("etcd")), pod),
            Server::Caspaxos => {
                let (mut command, file) = (Command::new(program("gryadka")), format!("{pod}.json"));
                fs::write(self.dir.path().join(&file), self.deployment(pod).to_string()).unwrap();
                command.args([&file, "--exit-with-stdin"]);
                command
            }
        };
        deadlines::apply(command.current_dir(&self.dir));
        self.running[pod] = Some(start(command, &self.dir.path().join(format!("{pod}.log"))));
    }

    pub fn process(&self, pod: usize) -> &Process {
        self.running[pod].as_ref().expect("it runs")
    }

    fn with_flags(&self, mut command: Command, pod: usize) -> Command {
        let member = |pod: &usize| format!("{}={}", node(*pod), self.peer_url(host(*pod)));
        let (name, client) = (node(pod), self.url(pod));
        let flags = format!(
            "--name={name} --data-dir={pod} --enable-v2 --listen-client-urls={client} \
             --advertise-client-urls={client} --listen-peer-urls={} \
             --initial-advertise-peer-urls={} --initial-cluster={}",
            self.peer_url(address(self.places[pod])),
            self.peer_url(host(pod)),
            Vec::from_iter(cluster_of(pod).iter().map(member)).join(","),
        );
        let tls = format!(
            "--peer-cert-file={pod}.pem --peer-key-file={pod}.key --peer-trusted-ca-file=ca.pem \
             --peer-client-cert-auth"
        );
        command.args(flags.split(' ')).args(tls.split(' ').filter(|_| self.has_tls));
        command
    }

    fn deployment(&self, pod: usize) -> Value {
        let (cluster, acceptor) = (cluster_of(pod), |pod: usize| format!("a{}", pod % STRANGER));
        let peers = cluster.iter().filter(|other| **other != pod);
        let peers = Map::from_iter(peers.map(|it| (node(*it), self.peer_url(host(*it)).into())));
        let acceptors = cluster.iter().map(|it| json!({ "id": acceptor(*it), "node": node(*it) }));
        let quorum = cluster.len() / 2 + 1;
        let mut file = json!({
            "cluster": "pods", "node": node(pod), "data_dir": format!("data{pod}"),
            "peers": peers,
            "listen": {
                "client": format!("{}:2379", client_address(pod)),
                "peer": format!("{}:2380", address(self.places[pod])),
            },
            "actors": {
                "acceptor": { "id": acceptor(pod), "storage": { "embedded": {} } },
                "proposer": {
                    "id": node(pod), "acceptors": Vec::from_iter(acceptors),
                    "quorum": { "read": quorum, "write": quorum },
                },
            },
        });
        if self.has_tls {
            let (cert, key) = (format!("{pod}.pem"), format!("{pod}.key"));
            file["tls"] = json!({ "cert": cert, "key": key, "ca": "ca.pem" });
        }
        file
    }
}
