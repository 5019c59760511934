//! Finds out what runs at an address.

use std::time::Duration;

use etcd_proto::MemberListRequest;
use futures::future::join_all;

use super::ClusterHandle;
use client::v3::Client;
use client::{Operator, OperatorError};

/// The cluster ID of a real etcd, which tells it only over gRPC if its v2 API is off.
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

impl ClusterHandle {
    /// Names a node that is not a listener of this `kind`, and says what it is instead.
    pub async fn find_wrong_listener(&self, kind: &str) -> Option<String> {
        // The command's connections may belong to a runtime that has ended.
        let versions = join_all(self.nodes.iter().map(async |node| match node.hang() {
            Some(error) => Err(error),
            None => Operator::new(node.url()).get("/version", self.timeouts.dial).await,
        }));
        self.nodes.iter().zip(versions.await).find_map(|(node, version)| {
            let found = match version {
                Ok(version) => with_article(version["listener"].as_str().filter(|it| *it != kind)?),
                Err(OperatorError::Refused { status: 404, .. }) => {
                    "a peer or metrics listener, or another service".into()
                }
                Err(_) => return None,
            };
            Some(format!("{} is not {}, but {found}", node.url(), with_article(kind)))
        })
    }
}

fn with_article(kind: &str) -> String {
    format!("{} {kind} listener", if kind == "admin" { "an" } else { "a" })
}
