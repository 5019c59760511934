//! `Report`: the facts that `gryadkactl status` has collected about one node.

use health::status::{Alarms, NodeStatus};
use health::{Cause, slow_parts};
use serde_json::{Value, json};

#[derive(Clone, Default)]
#[cfg_attr(test, derive(serde::Deserialize), serde(default))]
pub(crate) struct Report {
    pub node: String,
    /// Whether the node is ready; `None` if it serves no clients.
    pub ready: Option<bool>,
    pub reason: Option<String>,
    pub has_store_problem: bool,
    pub has_chaos: bool,
    pub protocol: Option<String>,
    pub cluster_id: Option<String>,
    pub release: Option<String>,
    pub unused_acceptor: Option<String>,
    /// While space is short, one report describes the cluster's largest prefix.
    pub largest_prefix: Option<String>,
    pub alarms: Alarms,
    pub troubles: Vec<String>,
    #[cfg_attr(test, serde(flatten))]
    pub status: NodeStatus,
    /// The JSON output. Fields are passed on as received, so that it works with every release.
    pub shown: Value,
}

impl Report {
    pub(crate) fn is_caspaxos(&self) -> bool {
        self.protocol.as_deref() == Some("caspaxos")
    }

    /// False if the node reports that it has no quorum, so that what it knows may be stale.
    pub(crate) fn has_quorum(&self) -> bool {
        !self.status.health.as_ref().is_some_and(|health| health.has(Cause::NoQuorum))
    }

    pub(crate) fn to_json(&self) -> Value {
        let mut shown = self.shown.clone();
        shown["node"] = json!(self.node);
        self.ready.iter().for_each(|ready| shown["ready"] = json!(ready));
        self.reason.iter().for_each(|reason| shown["reason"] = json!(reason));
        self.unused_acceptor.iter().for_each(|id| shown["unusedAcceptor"] = json!(id));
        shown["timings"] = json!(self.status.timings);
        shown["slow"] = json!(slow_parts([(self.node.as_str(), &self.status.timings)]));
        shown
    }
}
