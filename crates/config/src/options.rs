//! Settings of a node that [`Deployment`] cannot hold, because its fields are a stable API.

use serde::Deserialize;
use serde_json::Value;

use super::auto_compaction::AutoCompaction;
use super::deployment::Deployment;

/// What a deployment file says beyond its [`Deployment`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeOptions {
    /// How much v3 history the replica keeps while it leads.
    pub auto_compaction: AutoCompaction,
}

impl NodeOptions {
    /// Overrides them with the Raft settings of a file that has been validated.
    pub(super) fn with(self, settings: &Value) -> Self {
        let given = AutoCompaction::deserialize(&settings["auto_compaction"]);
        NodeOptions { auto_compaction: given.unwrap_or(self.auto_compaction) }
    }

    /// The deployment file. It omits default options, which earlier releases would reject.
    pub(super) fn render(self, deployment: &Deployment) -> serde_json::Result<String> {
        if self == Self::default() {
            return serde_json::to_string_pretty(deployment);
        }
        let mut file = serde_json::to_value(deployment)?;
        file["actors"]["raft"]["settings"]["auto_compaction"] =
            serde_json::to_value(self.auto_compaction)?;
        serde_json::to_string_pretty(&file)
    }
}
