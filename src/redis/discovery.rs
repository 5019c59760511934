//! Sentinel's discovery protocol. Every node poses as a Sentinel that monitors one master, the node
//! itself, and knows the other nodes as Sentinels.
//!
//! Any node with a quorum can serve writes, so this lets Sentinel-aware clients fail over between
//! nodes. `confirm_registers` says whether this node can serve Redis keys. `via` is the client's
//! connection, which decides the host that is announced to it.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;
use net::tls::Tls;
use rand::seq::IndexedRandom;
use redis_commands::{Reply, Sentinel};
use service::Service;

use super::peers::{Address, Announcement, Peers};
use crate::frontend::Stream;

/// The master names that `SENTINEL MASTERS` lists besides the cluster's name. `mymaster` is Redis's
/// own default.
const MASTER_NAMES: [&str; 2] = ["gryadka", "mymaster"];
const MAX_ASKED_NAMES: usize = 32;
const MAX_NAME_BYTES: usize = 128;
/// A query that follows an unsuccessful one within this time counts as its retry.
const RETRY_WINDOW: Duration = Duration::from_secs(30);

/// The names and addresses that a node announces for itself.
pub(crate) struct Identity {
    pub cluster: String,
    pub node: String,
    /// The deployment's advertised host.
    pub host: Option<String>,
    /// The listener's address.
    pub address: SocketAddr,
    pub tls: Option<Tls>,
}

/// A node's Sentinel state.
pub(super) struct Discovery {
    pub identity: Identity,
    pub peers: Arc<Peers>,
    service: Service,
    /// The latest names by which clients have asked for the master. Any name is accepted.
    asked: Mutex<VecDeque<String>>,
    /// When a client last asked during an outage.
    refused_at: Mutex<Option<Instant>>,
}

impl Discovery {
    pub fn new(identity: Identity, peers: Arc<Peers>, service: Service) -> Discovery {
        Discovery {
            identity,
            peers,
            service,
            asked: Mutex::default(),
            refused_at: Mutex::default(),
        }
    }

    pub async fn sentinel(&self, query: Sentinel, via: &Stream) -> Reply {
        if let Sentinel::MasterAddress(name) | Sentinel::Master(name) = &query {
            self.remember(name);
        }
        let own = async || self.service.confirm_registers().await.then(|| self.own_address(via));
        match query {
            Sentinel::Replicas(_) => Reply::Array(Vec::new()),
            Sentinel::Sentinels(_) => {
                let peers = self.peers.list().await.into_iter();
                Reply::Array(
                    peers.map(|(name, at)| instance("sentinel", name.into(), &at, [])).collect(),
                )
            }
            Sentinel::MasterAddress(_) => match own().await.or_else(|| self.substitute()) {
                Some(Address { host, port }) => {
                    Reply::Array(vec![Reply::bulk(host), Reply::bulk(port.to_string())])
                }
                None => Reply::NullArray,
            },
            Sentinel::Master(name) => match own().await {
                Some(own) => self.master(name, &own),
                None => Reply::error("ERR No such master with that name: this node has no quorum"),
            },
            Sentinel::Masters => {
                let Some(own) = own().await else { return Reply::Array(Vec::new()) };
                Reply::Array(
                    self.names().into_iter().map(|it| self.master(it.into(), &own)).collect(),
                )
            }
        }
    }

    /// During an outage, returns another node to name as the master, but only within `RETRY_WINDOW`
    /// of an earlier query. The first query gets an empty reply, and most clients then ask the next
    /// Sentinel. Predis gives up instead, so its retry needs an address. As with a real Sentinel,
    /// the named node may be down.
    fn substitute(&self) -> Option<Address> {
        self.service.quorum.outage()?;
        let mut refused_at = self.refused_at.lock().expect("a panic ends the process");
        refused_at.replace(Instant::now()).filter(|at| at.elapsed() < RETRY_WINDOW)?;
        self.peers.known().choose(&mut rand::rng()).map(|(_, address)| address.clone())
    }

    /// The reply to `ROLE`. A node that cannot serve poses as a replica that has lost its master.
    pub fn role(&self, is_serving: bool, via: &Stream) -> Reply {
        if is_serving {
            return Reply::Array(vec![
                Reply::bulk("master"),
                Reply::Integer(0),
                Reply::Array(Vec::new()),
            ]);
        }
        let Address { host, port } = self.own_address(via);
        let (port, state) = (Reply::Integer(port.into()), Reply::bulk("connect"));
        Reply::Array(vec![Reply::bulk("slave"), Reply::bulk(host), port, state, Reply::Integer(-1)])
    }

    /// The channels and texts of an announcement, for each name of the master.
    pub fn announce(
        &self,
        announcement: &Announcement,
        via: &Stream,
    ) -> Vec<(&'static str, Bytes)> {
        let show = |Address { host, port }: &Address| format!("{host} {port}");
        let own = show(&self.own_address(via));
        let (mut names, mut messages) = (self.names(), Vec::new());
        names.extend(self.asked().iter().cloned());
        for name in names {
            let mut add = |channel, text: String| messages.push((channel, text.into()));
            match announcement {
                Announcement::SelfDown => add("+sdown", format!("master {name} {own}")),
                Announcement::PeerDown(old) => {
                    add("+sdown", format!("master {name} {}", show(old)));
                    add("+switch-master", format!("{name} {} {own}", show(old)));
                }
            }
        }
        messages
    }

    fn names(&self) -> Vec<String> {
        let own = Some(self.identity.cluster.as_str()).filter(|name| !MASTER_NAMES.contains(name));
        MASTER_NAMES.into_iter().chain(own).map(str::to_owned).collect()
    }

    fn remember(&self, name: &[u8]) {
        // Skip names that are too long, or whose spaces would split an announcement's fields.
        if name.len() > MAX_NAME_BYTES || !name.iter().all(u8::is_ascii_graphic) {
            return;
        }
        let (name, mut asked) = (String::from_utf8_lossy(name).into_owned(), self.asked());
        if !self.names().contains(&name) {
            asked.retain(|other| *other != name);
            asked.push_front(name);
            asked.truncate(MAX_ASKED_NAMES);
        }
    }

    fn asked(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.asked.lock().expect("a panic ends the process")
    }

    fn own_address(&self, via: &Stream) -> Address {
        Address { host: self.identity.host_on(via), port: self.identity.address.port() }
    }

    fn master(&self, name: Bytes, address: &Address) -> Reply {
        let fields = [
            ("role-reported", "master".into()),
            ("config-epoch", "0".into()),
            ("num-slaves", "0".into()),
            ("num-other-sentinels", self.peers.known().len().to_string().into()),
            ("quorum", "1".into()),
        ];
        instance("master", name, address, fields)
    }
}

fn instance(
    flags: &'static str,
    name: Bytes,
    Address { host, port }: &Address,
    more: impl IntoIterator<Item = (&'static str, Bytes)>,
) -> Reply {
    let (host, port) = (host.clone().into(), port.to_string().into());
    let fields = [("name", name), ("ip", host), ("port", port), ("flags", flags.into())];
    let fields = fields.into_iter().chain(more);
    Reply::Map(fields.map(|(name, value)| (Reply::bulk(name), Reply::Bulk(value))).collect())
}

impl Identity {
    /// The host to announce to the client of this connection.
    fn host_on(&self, stream: &Stream) -> String {
        let (local, server_name) = match stream {
            Stream::Left(tcp) => (tcp.local_addr(), None),
            Stream::Right(tls) => (tls.get_ref().0.local_addr(), tls.get_ref().1.server_name()),
        };
        let is_certified = |host: &str| self.tls.as_ref().is_none_or(|tls| tls.has_name(host));
        self.choose_host(local.unwrap_or(self.address).ip(), server_name, is_certified)
    }

    /// Returns the first of these that the certificate covers: the advertised host, the address
    /// that the client connected to, and the SNI name, which is last because nodes may share it.
    fn choose_host(
        &self,
        local: IpAddr,
        server_name: Option<&str>,
        is_certified: impl Fn(&str) -> bool,
    ) -> String {
        let local = local.to_canonical().to_string();
        let advertised = self.host.as_deref().filter(|_| !self.address.ip().is_loopback());
        let mut hosts = [advertised, Some(local.as_str()), server_name].into_iter().flatten();
        hosts.find(|host| is_certified(host)).or(advertised).unwrap_or(&local).to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_announced_host_is_reachable_and_in_the_certificate() {
        // The listener, the advertised host, and the certificate's only name.
        for (address, host, certified, expected) in [
            ("0.0.0.0:1", None, None, "10.0.0.1"),
            ("[::]:1", None, None, "10.0.0.1"),
            ("0.0.0.0:1", Some("p1.test"), None, "p1.test"),
            ("0.0.0.0:1", Some("p1.test"), Some("p1.test"), "p1.test"),
            ("0.0.0.0:1", Some("p1.test"), Some("other.test"), "p1.test"),
            ("0.0.0.0:1", None, Some("10.0.0.1"), "10.0.0.1"),
            ("0.0.0.0:1", None, Some("dialed.test"), "dialed.test"),
            ("127.0.0.1:1", Some("p1.test"), None, "127.0.0.1"),
        ] {
            let address: SocketAddr = address.parse().unwrap();
            let (cluster, node) = Default::default();
            let identity =
                Identity { cluster, node, host: host.map(Into::into), address, tls: None };
            let local = match address.ip().is_unspecified() {
                true => "::ffff:10.0.0.1".parse().unwrap(),
                false => address.ip(),
            };
            let is_certified = |host: &str| certified.is_none_or(|name| name == host);
            assert_eq!(identity.choose_host(local, Some("dialed.test"), is_certified), expected);
        }
    }
}
