//! Generates a typical cluster file.

use linearizability::IndexOrder;
use serde_json::{Value, json};

/// The consensus protocol of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// CASPaxos, which has no leader, with embedded stores.
    Caspaxos,
    /// Raft, which has a leader.
    Raft,
}

impl Protocol {
    /// How the protocol assigns indices to changes.
    pub fn index_order(self) -> IndexOrder {
        match self {
            Protocol::Caspaxos => IndexOrder::PerKey,
            Protocol::Raft => IndexOrder::Global,
        }
    }
}

/// Returns a cluster file with default settings and full nodes `p1`, `p2`, ..., one per IP address.
/// Node i has its client listener at `base_port` + i, its peer listener 100 ports higher, and its
/// admin listener 200 higher.
pub fn cluster_file(
    name: &str,
    protocol: Protocol,
    addresses: &[impl AsRef<str>],
    base_port: u16,
) -> Value {
    let mut file = json!({ "cluster": name, "nodes": {} });
    if addresses.iter().any(|address| !address.as_ref().starts_with("127.")) {
        // Allow insecure listeners: other addresses are simulated hosts, unreachable from outside.
        file["insecure"] = true.into();
    }
    let acceptors: Vec<String> = (1..=addresses.len()).map(|i| format!("a{i}")).collect();
    let majority = addresses.len() / 2 + 1;
    for (i, (address, acceptor)) in (1..).zip(addresses.iter().zip(&acceptors)) {
        let node = format!("p{i}");
        let at = |offset: u16| format!("{}:{}", address.as_ref(), base_port + offset + i);
        file["nodes"][&node] =
            json!({ "listen": { "client": at(0), "peer": at(100), "admin": at(200) } });
        match protocol {
            Protocol::Caspaxos => {
                file["acceptors"][acceptor] =
                    json!({ "node": node, "storage": { "embedded": {} } });
                file["proposers"][&node] = json!({
                    "node": node, "acceptors": acceptors,
                    "quorum": { "read": majority, "write": majority },
                });
            }
            Protocol::Raft => file["replicas"][&node] = json!({ "node": node, "id": i }),
        }
    }
    file
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use config::Cluster;

    use super::*;

    #[test]
    fn the_shipped_cluster_is_one_of_these() {
        let file = cluster_file("demo", Protocol::Caspaxos, &["127.0.0.1"; 3], 8000);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.json");
        std::fs::write(&path, file.to_string()).unwrap();
        let shipped = Path::new(env!("CARGO_MANIFEST_DIR"));
        let shipped = shipped.join("../../configs/gryadka-cluster.json");
        assert_eq!(Cluster::load(&path).unwrap(), Cluster::load(&shipped).unwrap());
    }
}
