//! Identifies the cluster of a node, which may be a real etcd.

use std::time::Duration;

use client::v3::Client;
use client::{Operator, Security};
use etcd_proto::{MemberListRequest, MemberListResponse};

/// Reads the cluster ID of the node at `url`, with these credentials instead of the process's.
pub async fn cluster_id_at(url: &str, security: &Security, timeout: Duration) -> Option<String> {
    let node = Operator::new(url).with_security(security);
    match node.cluster_id(timeout).await.ok()? {
        None => id_over_grpc(&node, Some(security), timeout).await,
        id => id,
    }
}

/// Reads the cluster ID of a real etcd, which reports it only over gRPC if its v2 API is off.
pub async fn etcd_id(node: &Operator, timeout: Duration) -> Option<String> {
    id_over_grpc(node, None, timeout).await
}

async fn id_over_grpc(
    node: &Operator,
    security: Option<&Security>,
    timeout: Duration,
) -> Option<String> {
    let version = node.get("/version", timeout).await.ok()?;
    version.get("etcdserver").filter(|_| version.get("gryadka").is_none())?;
    Some(format!("{:x}", members_over_grpc(node, security, timeout).await?.header?.cluster_id))
}

pub(super) async fn members_over_grpc(
    node: &Operator,
    security: Option<&Security>,
    timeout: Duration,
) -> Option<MemberListResponse> {
    let read = async {
        let client = match security {
            Some(security) => Client::connect_with(node.url(), security).await.ok()?,
            None => Client::connect(node.url()).await.ok()?,
        };
        if let Ok(members) = client.call(MemberListRequest::default()).await {
            return Some(members);
        }
        let (name, password) = client.login()?;
        let client = client.authenticate(&name, &password).await.ok()?;
        client.call(MemberListRequest::default()).await.ok()
    };
    tokio::time::timeout(timeout, read).await.ok()?
}
