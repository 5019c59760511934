//! Finds a node whose address belongs to the wrong kind of listener.

use client::{Operator, OperatorError};
use futures::future::join_all;

use super::ClusterHandle;

impl ClusterHandle {
    /// Names a node that is not a listener of this `kind`, and says what it is instead.
    pub(crate) async fn find_wrong_listener(&self, kind: &str) -> Option<String> {
        // Connect again, because the command's connections may belong to a runtime that has ended.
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
