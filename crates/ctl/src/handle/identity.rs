//! Identifies the cluster of a real etcd.

use std::time::Duration;

use etcd_proto::MemberListRequest;

use client::Operator;
use client::v3::Client;

/// Reads the cluster ID of a real etcd, which reports it only over gRPC if its v2 API is off.
pub async fn etcd_id(node: &Operator, timeout: Duration) -> Option<String> {
    let read = async {
        let version = node.get("/version", timeout).await.ok()?;
        version.get("etcdserver").filter(|_| version.get("gryadka").is_none())?;
        let client = Client::connect(node.url()).await.ok()?;
        let members = match client.call(MemberListRequest::default()).await {
            Ok(members) => members,
            Err(_) => {
                let (name, password) = client.login()?;
                let client = client.authenticate(&name, &password).await.ok()?;
                client.call(MemberListRequest::default()).await.ok()?
            }
        };
        Some(format!("{:x}", members.header?.cluster_id))
    };
    tokio::time::timeout(timeout, read).await.ok()?
}
