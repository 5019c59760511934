//! The status fields for a node's free capacity and memory use, and its low-memory warning.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How much a client can add before the node rejects it. `None` means that no limit is known.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Capacity {
    pub memory_bytes: Option<u64>,
    pub disk_bytes: Option<u64>,
    pub quota_bytes: Option<u64>,
}

/// The memory for requests, responses and events in transit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemoryBudgets {
    pub total_bytes: u64,
    pub shares: BTreeMap<String, MemoryShare>,
}

/// The part of the memory budget for one kind of message, such as `requests` or `listings`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemoryShare {
    pub limit_bytes: usize,
    pub used_bytes: usize,
    pub peak_bytes: usize,
    /// How many reservations are waiting for memory.
    pub waiting: usize,
    pub rejected: u64,
}

/// The memory of the whole process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemoryUse {
    pub used_bytes: u64,
    pub limit_bytes: u64,
    pub is_low: bool,
    /// Whether memory is so low that the node rejects writes from the clients adding the most data.
    pub limits_clients: bool,
    pub is_full: bool,
    /// While memory is low, what uses the most of it: a kind of live data, or one of this type's
    /// constants, such as `HISTORY`.
    pub growing: Option<String>,
    /// While memory is low, the address of the client adding the most data. `top_user` is its user.
    pub top_client: Option<String>,
    pub top_user: Option<String>,
    /// Why deleted CASPaxos keys are not garbage-collected, while they threaten to fill an
    /// acceptor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncollected: Option<String>,
}

impl MemoryUse {
    /// Old versions and deleted keys.
    pub const HISTORY: &str = "history";
    /// Deleted and expired CASPaxos keys that await garbage collection.
    pub const DELETED_KEYS: &str = "deleted keys";
    /// Connections, and their requests and responses.
    pub const CLIENTS: &str = "clients";
    /// Other processes under the same limit.
    pub const OTHER_PROCESSES: &str = "other processes";
    /// Memory that the process holds, but that none of its counters accounts for.
    pub const UNCOUNTED: &str = "uncounted";

    /// Returns a warning for the logs and `gryadkactl status`, if memory is low. `keeps_history`
    /// says that the node has v3 history, and does not discard it to make room.
    pub fn warning(&self, keeps_history: bool) -> Option<String> {
        let state = match self {
            MemoryUse { is_full: true, .. } => "full, so it takes no new data",
            MemoryUse { limits_clients: true, .. } => {
                "nearly full, so it rejects the clients that add the most"
            }
            MemoryUse { is_low: true, .. } => "running low",
            _ => return None,
        };
        let mut line = format!(
            "its memory is {state}: {} of {} MiB used",
            self.used_bytes >> 20,
            self.limit_bytes >> 20
        );
        let remedy = match self.growing.as_deref() {
            _ if let Some(why) = &self.uncollected => why,
            Some(Self::CLIENTS) => {
                "clients hold the most, with their connections and messages; `gryadkactl clients` \
                 lists them; close connections or raise the limit"
            }
            Some(Self::OTHER_PROCESSES) => {
                "other processes hold the most of its container or machine; stop them or raise \
                 the limit"
            }
            Some(Self::UNCOUNTED) => {
                "the most is neither data nor traffic; compact any v3 history, restart the node or \
                 raise the limit"
            }
            _ => return Some(line + &self.advice_on_data(keeps_history)),
        };
        line += "; ";
        Some(line + remedy)
    }

    fn advice_on_data(&self, keeps_history: bool) -> String {
        let mut text =
            String::from_iter(self.growing.iter().map(|kind| format!("; growing most: {kind}")));
        if let Some(address) = &self.top_client {
            let user = self.top_user.as_ref().map(|user| format!("user {user:?} at "));
            text += &format!("; adding most: {}{address}", user.unwrap_or_default());
        }
        text += match self.growing.as_deref() {
            // Do not advise deleting data, because a delete only adds to the history.
            Some(Self::HISTORY | Self::DELETED_KEYS) => "; raise the limit",
            _ => "; raise the limit or delete data",
        };
        if keeps_history {
            text += "; a compaction frees the v3 history but ends undo for it, and the \
                     auto-compaction mode `fit` keeps as much as fits";
        }
        text
    }
}
