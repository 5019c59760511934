//! Checks cluster IDs, so that a client with several endpoints never switches to another cluster.

use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

use awc::http::header::{AUTHORIZATION, HeaderMap};
use serde_json::Value;

use super::error::{CLUSTER_MISMATCH, ErrorKind};

const CLUSTER_HEADER: &str = "X-Etcd-Cluster-Id";
const MAX_PROBE_BYTES: usize = 1 << 20;

/// The cluster ID that a group of clients expects from every node. It is set by the first ID that
/// any of the clients sees. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ClusterPin(Rc<OnceCell<Member>>);

#[derive(Debug)]
struct Member {
    url: String,
    cluster: String,
}

impl ClusterPin {
    /// Records that the node at `url` belongs to `cluster`. If another cluster is pinned,
    /// the error message names both.
    pub fn check(&self, url: &str, cluster: &str) -> Result<(), String> {
        let first = self.0.get_or_init(|| Member { url: url.into(), cluster: cluster.into() });
        if first.cluster == cluster {
            return Ok(());
        }
        Err(format!(
            "{CLUSTER_MISMATCH}: {} reported cluster {}, but {url} reports cluster {cluster}; \
             stop the nodes of the obsolete cluster or remove them from the endpoints, then \
             restart this client",
            first.url, first.cluster
        ))
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.get().is_some()
    }
}

/// The cluster ID in a response of the v2 API.
pub(super) fn id_in(headers: &HeaderMap) -> Option<&str> {
    headers.get(CLUSTER_HEADER)?.to_str().ok()
}

/// Asks a node for its cluster ID, if it has one, and its `/version`. That needs no quorum.
pub(super) async fn probe(
    client: &awc::Client,
    url: &str,
    authorization: Option<&str>,
    timeout: Duration,
) -> Result<(Option<String>, Value), ErrorKind> {
    let get = async |path: &str| {
        let mut request = client.get(format!("{url}{path}"));
        if let Some(authorization) = authorization {
            request = request.insert_header((AUTHORIZATION, authorization));
        }
        let mut response = request.send().await?;
        let body = response.body().limit(MAX_PROBE_BYTES).await;
        let body = body.map_err(|error| ErrorKind::Closed(error.to_string()))?;
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        match response.status().as_u16() {
            status @ (408 | 429 | 500..) => {
                let message = body["message"].as_str().unwrap_or_default().to_owned();
                Err(ErrorKind::Status { status, outcome: None, error_code: None, message })
            }
            _ => Ok((id_in(response.headers()).map(str::to_owned), body)),
        }
    };
    let id = async {
        let (_, version) = get("/version").await?;
        let id = match version.get("clusterId") {
            Some(id) => id.as_str().map(str::to_owned),
            // etcd reports its ID only in the v2 API.
            None => get("/v2/members").await?.0,
        };
        Ok((id, version))
    };
    let rounded = Duration::from_millis(timeout.as_millis() as u64);
    tokio::time::timeout(timeout, id).await.unwrap_or(Err(ErrorKind::Timeout(rounded)))
}
