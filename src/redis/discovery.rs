//! The replies to `SENTINEL` and `INFO`. Every node poses as a Sentinel that monitors one master,
//! the node itself, and knows no replicas or other Sentinels.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use resp::{REDIS_VERSION, Reply, Sentinel};

use super::quorum::Quorum;
use crate::http::{Metrics, Stream};
use crate::tls::Tls;

/// The names in `SENTINEL MASTERS` besides the cluster's. The second is Redis's own default.
const MASTER_NAMES: [&str; 2] = ["gryadka", "mymaster"];

/// What a node says about itself.
pub(crate) struct Identity {
    pub cluster: String,
    pub node: String,
    /// The deployment's advertised host.
    pub host: Option<String>,
    /// The listener's address.
    pub address: SocketAddr,
    pub tls: Option<Tls>,
}

impl Identity {
    pub(super) async fn sentinel(&self, query: Sentinel, quorum: &Quorum, via: &Stream) -> Reply {
        let host = async || quorum.confirm().await.then(|| self.host_on(via));
        match query {
            Sentinel::Sentinels(_) | Sentinel::Replicas(_) => Reply::Array(Vec::new()),
            Sentinel::MasterAddress(_) => host().await.map_or(Reply::NullArray, |host| {
                Reply::Array(vec![Reply::bulk(host), Reply::bulk(self.address.port().to_string())])
            }),
            Sentinel::Master(name) => match host().await {
                Some(host) => self.master(name, &host),
                None => Reply::error("ERR No such master with that name: this node has no quorum"),
            },
            Sentinel::Masters => {
                let Some(host) = host().await else { return Reply::Array(Vec::new()) };
                let own = Some(self.cluster.as_str()).filter(|name| !MASTER_NAMES.contains(name));
                let names = MASTER_NAMES.into_iter().chain(own);
                Reply::Array(names.map(|name| self.master(name.to_owned().into(), &host)).collect())
            }
        }
    }

    fn master(&self, name: Bytes, host: &str) -> Reply {
        let fields = [
            ("name", name),
            ("ip", host.to_owned().into()),
            ("port", self.address.port().to_string().into()),
            ("flags", "master".into()),
            ("role-reported", "master".into()),
            ("num-slaves", "0".into()),
            ("num-other-sentinels", "0".into()),
            ("quorum", "1".into()),
        ];
        Reply::Map(fields.map(|(name, value)| (Reply::bulk(name), Reply::Bulk(value))).into())
    }

    /// The host to announce to the client of this connection.
    fn host_on(&self, stream: &Stream) -> String {
        let (local, server_name) = match stream {
            Stream::Left(tcp) => (tcp.local_addr(), None),
            Stream::Right(tls) => (tls.get_ref().0.local_addr(), tls.get_ref().1.server_name()),
        };
        let is_certified = |host: &str| self.tls.as_ref().is_none_or(|tls| tls.has_name(host));
        self.choose_host(local.unwrap_or(self.address).ip(), server_name, is_certified)
    }

    /// The first that the certificate has of: the advertised host, the address that the client
    /// connected to, and the name that it used. The last may be shared by several nodes.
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

    /// The reply to `INFO` with these arguments.
    pub(super) fn info(&self, wanted: &[Bytes], metrics: &Metrics) -> Reply {
        let server = format!(
            "redis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\narch_bits:{}\r\n\
             process_id:{}\r\ntcp_port:{}\r\nuptime_in_seconds:{}\r\n\
             gryadka_version:{}\r\ngryadka_cluster:{}\r\ngryadka_node:{}",
            usize::BITS,
            std::process::id(),
            self.address.port(),
            metrics.age().as_secs(),
            env!("CARGO_PKG_VERSION"),
            self.cluster,
            self.node,
        );
        let is_named = |name: &str| wanted.iter().any(|it| it.eq_ignore_ascii_case(name.as_ref()));
        let is_all =
            wanted.is_empty() || ["default", "all", "everything"].into_iter().any(is_named);
        let mut text = String::new();
        for (section, fields) in [
            ("Server", server.as_str()),
            ("Memory", "maxmemory_policy:noeviction"),
            ("Persistence", "loading:0"),
            ("Replication", "role:master\r\nconnected_slaves:0"),
            ("Cluster", "cluster_enabled:0"),
        ] {
            if is_all || is_named(section) {
                let gap = if text.is_empty() { "" } else { "\r\n" };
                let _ = write!(text, "{gap}# {section}\r\n{fields}\r\n");
            }
        }
        Reply::Text(text.into())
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
