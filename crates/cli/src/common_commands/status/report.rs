//! `Report`: the facts that `gryadkactl status` has collected about one node.

use std::path::PathBuf;

use health::status::{Alarms, Capacity, NodeStatus};
use health::{Cause, slow_parts};
use serde_json::{Value, json};

#[derive(Clone, Default)]
#[cfg_attr(test, derive(serde::Deserialize), serde(default))]
pub(crate) struct Report {
    pub node: String,
    /// The URL of the client listener.
    pub client: Option<String>,
    /// What the cluster file says about the node, if the command was given such a file.
    pub deployed: Option<Deployed>,
    pub pid: Option<u64>,
    /// Whether the node is ready; `None` if it serves no clients.
    pub ready: Option<bool>,
    /// Why the node is not ready.
    pub reason: Option<String>,
    /// Whether the node serves clients, but its own store does not count towards quorums.
    pub has_store_problem: bool,
    /// The injected faults, as the health probe describes them; null if there are none.
    pub chaos: Value,
    pub protocol: Option<String>,
    pub cluster_id: Option<String>,
    pub release: Option<String>,
    /// The ID of the node's CASPaxos acceptor, if that is not in the active configuration.
    pub unused_acceptor: Option<String>,
    /// While space is short, one report describes the cluster's largest prefix.
    pub largest_prefix: Option<String>,
    pub alarms: Alarms,
    /// The node's other problems and warnings, a line for each.
    pub troubles: Vec<String>,
    /// Whether the node has sent its `status`.
    pub has_status: bool,
    #[cfg_attr(test, serde(flatten))]
    pub status: NodeStatus,
}

/// A node's other listeners and its data directory.
#[derive(Clone)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(crate) struct Deployed {
    pub admin: Option<String>,
    pub peer: Option<String>,
    pub data: PathBuf,
}

impl Report {
    pub(crate) fn is_caspaxos(&self) -> bool {
        self.protocol.as_deref() == Some("caspaxos")
    }

    /// False if the node reports that it has no quorum, so that what it knows may be stale.
    pub(crate) fn has_quorum(&self) -> bool {
        !self.status.health.as_ref().is_some_and(|health| health.has(Cause::NoQuorum))
    }

    /// The node's element of the JSON output.
    pub(crate) fn to_json(&self) -> Value {
        let NodeStatus { replica, disk, repair, capacity, .. } = &self.status;
        let (status, disk) = (&self.status, disk.as_ref());
        let has_alarms = status.v3.is_some() || self.alarms != Alarms::default();
        let mut shown = json!({
            "node": self.node,
            "client": self.client,
            "pid": self.pid,
            "protocol": self.protocol,
            "clusterId": self.cluster_id,
            "release": self.release,
            "chaos": self.chaos,
            "role": replica.role,
            "leaderName": status.leader_name,
            "term": replica.term,
            "appliedIndex": replica.log.applied_index,
            "uptimeSeconds": status.uptime_seconds,
            "redundancy": status.redundancy,
            "memberNames": status.member_names,
            "v3": status.v3,
            "alarms": has_alarms.then_some(&self.alarms),
            "diskBytes": disk.and_then(|it| it.written_bytes),
            "diskFreeBytes": disk.and_then(|it| it.free_bytes),
            "isDiskFull": disk.map(|it| it.is_full),
            "memoryUse": status.memory_use,
            "room": (*capacity != Capacity::default()).then_some(capacity),
            "health": status.health,
            "isRepairing": self.has_status.then_some(repair.is_in_progress),
            "isDamaged": repair.scrub.damage.is_some(),
            "troubles": self.troubles,
            "timings": status.timings,
            "slow": slow_parts([(self.node.as_str(), &status.timings)]),
        });
        if let Some(Deployed { admin, peer, data }) = &self.deployed {
            (shown["admin"], shown["peer"], shown["data"]) =
                (json!(admin), json!(peer), json!(data));
        }
        self.ready.iter().for_each(|ready| shown["ready"] = json!(ready));
        self.reason.iter().for_each(|reason| shown["reason"] = json!(reason));
        self.unused_acceptor.iter().for_each(|id| shown["unusedAcceptor"] = json!(id));
        self.largest_prefix.iter().for_each(|prefix| shown["largestPrefix"] = json!(prefix));
        if self.has_store_problem {
            shown["storeCounts"] = false.into();
        }
        shown
    }
}
