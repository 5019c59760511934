//! Newer settings of a node. They are not in [`Deployment`], where a new field would break the API.

use std::net::SocketAddr;

use serde::Deserialize;
use serde_json::Value;

use super::auto_compaction::AutoCompaction;
use super::deployment::Deployment;
use super::memory_budget::MemoryBudget;
use super::redis_order::RedisOrder;
use super::threads::Threads;

/// The settings of a deployment file that are not in its [`Deployment`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeOptions {
    /// How much v3 history the replica keeps while it leads.
    pub auto_compaction: AutoCompaction,
    /// Whether a new cluster rejects clients until it is restored. Only the command line sets it.
    pub await_restore: bool,
    /// Whether v2 writes through this replica skip creating parent directories, which then vanish
    /// with their last key. It takes effect once the cluster has reached feature level 3.
    pub implicit_directories: bool,
    /// The replica's priority as a leader; `None` means 1. Of the voters that are well connected,
    /// caught up and not slow, the one with the highest priority leads. A voter with priority 0
    /// leads only if no other can.
    pub priority: Option<u32>,
    /// The memory for requests, responses and events. `None` derives it from the total memory.
    pub memory_budget: Option<MemoryBudget>,
    /// How many threads serve clients; `None` derives that from the number of cores.
    pub threads: Option<Threads>,
    /// `listen.redis`: where the node's proposer serves Redis clients.
    pub redis: Option<SocketAddr>,
    /// Which commands of a Redis connection keep their order.
    pub redis_order: RedisOrder,
    /// Whether stores that are corrupt, missing or stale are replaced without an operator. The
    /// process may then start itself again, with the same arguments.
    pub self_repair: bool,
}

impl Default for NodeOptions {
    fn default() -> Self {
        NodeOptions {
            auto_compaction: AutoCompaction::default(),
            await_restore: false,
            implicit_directories: false,
            priority: None,
            memory_budget: None,
            threads: None,
            redis: None,
            redis_order: RedisOrder::default(),
            self_repair: true,
        }
    }
}

impl NodeOptions {
    /// Overrides these options with the Raft settings of a validated file.
    pub(super) fn with(self, settings: &Value) -> Self {
        let given = AutoCompaction::deserialize(&settings["auto_compaction"]);
        let is_implicit = settings["implicit_directories"].as_bool();
        NodeOptions {
            auto_compaction: given.unwrap_or(self.auto_compaction),
            implicit_directories: is_implicit.unwrap_or(self.implicit_directories),
            priority: u32::deserialize(&settings["priority"]).ok().or(self.priority),
            ..self
        }
    }

    /// Overrides these options with the validated fields of a node, or of a whole file.
    pub(super) fn with_node(self, fields: &Value) -> Self {
        let given = MemoryBudget::deserialize(&fields["memory_budget_mib"]).ok();
        let threads = Threads::deserialize(&fields["threads"]).ok().or(self.threads);
        let redis = SocketAddr::deserialize(&fields["listen"]["redis"]).ok();
        let self_repair = fields["self_repair"].as_bool().unwrap_or(self.self_repair);
        NodeOptions {
            memory_budget: given.or(self.memory_budget),
            threads,
            redis,
            redis_order: RedisOrder::deserialize(&fields["redis_order"])
                .unwrap_or(self.redis_order),
            self_repair,
            ..self
        }
    }

    /// Renders the deployment file. It omits default options, which earlier releases would reject.
    pub(super) fn render(self, deployment: &Deployment) -> serde_json::Result<String> {
        if self == Self::default() {
            return serde_json::to_string_pretty(deployment);
        }
        let mut file = serde_json::to_value(deployment)?;
        if self.auto_compaction != AutoCompaction::default() {
            file["actors"]["raft"]["settings"]["auto_compaction"] =
                serde_json::to_value(self.auto_compaction)?;
        }
        if self.implicit_directories {
            file["actors"]["raft"]["settings"]["implicit_directories"] = true.into();
        }
        if let Some(priority) = self.priority {
            file["actors"]["raft"]["settings"]["priority"] = priority.into();
        }
        if let Some(budget) = self.memory_budget {
            file["memory_budget_mib"] = serde_json::to_value(budget)?;
        }
        if let Some(threads) = self.threads {
            file["threads"] = threads.get().into();
        }
        if let Some(address) = self.redis {
            file["listen"]["redis"] = address.to_string().into();
        }
        if self.redis_order != RedisOrder::default() {
            file["redis_order"] = serde_json::to_value(self.redis_order)?;
        }
        if !self.self_repair {
            file["self_repair"] = false.into();
        }
        serde_json::to_string_pretty(&file)
    }
}
