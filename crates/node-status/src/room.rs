//! How much more a node can store, and its warning when memory runs short.

use serde::{Deserialize, Serialize};

/// What a client can add before the node rejects it. `None` means that no limit is known.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Room {
    pub memory_bytes: Option<u64>,
    pub disk_bytes: Option<u64>,
    pub quota_bytes: Option<u64>,
}

/// The memory of the whole process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemoryUse {
    pub used_bytes: u64,
    pub limit_bytes: u64,
    pub is_low: bool,
    /// Whether the clients that add the most are rejected.
    pub limits_clients: bool,
    pub is_full: bool,
    /// While memory is low, the kind of data that has grown the most.
    pub growing: Option<String>,
    /// While memory is low, the address of the client that adds the most, and its user.
    pub top_client: Option<String>,
    pub top_user: Option<String>,
}

impl MemoryUse {
    /// The line for the log and for `status`. `keeps_history` says that the node has v3 history,
    /// and does not discard it to make room.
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
        line.extend(self.growing.iter().map(|kind| format!("; growing most: {kind}")));
        if let Some(address) = &self.top_client {
            let user = self.top_user.as_ref().map(|user| format!("user {user:?} at "));
            line += &format!("; adding most: {}{address}", user.unwrap_or_default());
        }
        line += "; raise the limit or delete data";
        if keeps_history {
            line += "; a compaction frees the v3 history but ends undo for it, and the \
                     auto-compaction mode `fit` keeps as much as fits";
        }
        Some(line)
    }
}
