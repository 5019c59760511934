//! Finds the keyspaces in which a name has a lock.

use client::v3::{Client, Code};
use etcd_proto::MemberListRequest;
use futures::stream::{FuturesUnordered, StreamExt};
use os::terminal::warn;

use crate::cluster::{ClusterHandle, Node, may_pass};
use crate::common_commands::short_commands::v2_states;
use crate::error::KeyError;

/// How often in a row gRPC must fail at a ready address to prove that it has none. One failure may
/// come from a restart, or from one dead member behind a load balancer.
const GRPC_PROBES: usize = 20;
/// How a call fails at a server or proxy without gRPC. A timeout proves nothing.
const NO_GRPC: [Code; 4] = [Code::Unavailable, Code::Unimplemented, Code::Internal, Code::Unknown];

/// Which keys under `NAME/` stand in a lock's queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queue {
    /// All of them, as in etcd's recipes.
    AllKeys,
    /// Only `NAME/LEASE`, for a contender that also takes the v2 lock. As in v2, neither v3 data
    /// nor the v3 lock `NAME/OTHER` blocks it.
    Contenders,
}

/// Returns the kind of v3 lock, and the nodes for the v2 lock. At least one of them is set.
pub(crate) async fn keyspaces(
    cluster: &ClusterHandle,
    is_v3: bool,
) -> Result<(Option<Queue>, Option<ClusterHandle>), KeyError> {
    let states = if is_v3 { Vec::new() } else { v2_states(cluster).await? };
    let on = Vec::from_iter((0..states.len()).filter(|it| states[*it] == Some(true)));
    if on.is_empty() {
        return Ok((Some(Queue::AllKeys), None));
    }
    // A node that is down counts as having v2 on, unless the others differ.
    let v2 = if states.contains(&Some(false)) { cluster.only(&on) } else { cluster.clone() };
    if cluster.ask("/version", None).await.is_ok_and(|it| it["protocol"] == "caspaxos") {
        return Ok((None, Some(v2)));
    }
    let nodes = cluster.nodes().iter().zip(states).filter(|(_, state)| state.is_some());
    let probes = FuturesUnordered::from_iter(nodes.map(|(node, _)| lacks_grpc(cluster, node)));
    let has_v3 = probes.any(async |lacks| !lacks).await;
    if !has_v3 {
        warn("warning: no endpoint serves gRPC, so only the v2 lock is used; name a client port");
    }
    Ok((has_v3.then_some(Queue::Contenders), Some(v2)))
}

/// Whether the address certainly has no gRPC, like that of a proxy for HTTP/1.
async fn lacks_grpc(cluster: &ClusterHandle, node: &Node) -> bool {
    let timeout = cluster.timeouts().request;
    let call = async || {
        let client = Client::connect(node.url()).await?.with_timeout(timeout);
        client.call(MemberListRequest::default()).await
    };
    for _ in 0..GRPC_PROBES {
        let has_failed = call().await.is_err_and(|it| NO_GRPC.contains(&it.code()));
        let readiness = node.download("/readyz", timeout, |_| Ok(()));
        if !has_failed || readiness.await.is_err_and(|it| may_pass(&it)) {
            return false;
        }
    }
    true
}
