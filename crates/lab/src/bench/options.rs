//! The settings of a whole run, and of one cluster.

use std::path::PathBuf;
use std::time::Duration;

use super::server::Subject;

/// The number of clients or connections of a usual load.
pub const CLIENTS: usize = 64;
/// The number of keys of a usual load.
pub const KEYS: u64 = 1_000;
/// A small value, as in a lock or a setting.
pub const VALUE: &[u8] = &[b'v'; 100];

/// The settings that all suites of a run share.
#[derive(Clone, Debug)]
pub struct Options {
    /// The systems to measure, where a workload applies to them.
    pub subjects: Vec<Subject>,
    /// How often each timed workload runs on each of them.
    pub rounds: usize,
    /// How long each timed workload runs.
    pub duration: Duration,
    /// The directory for the clusters' files.
    pub directory: PathBuf,
    /// The directory with our programs.
    pub programs: PathBuf,
    /// The directory with the programs of an earlier build, which are measured too.
    pub before: Option<PathBuf>,
    /// A delay that strace adds to every sync of every server.
    pub sync_delay: Duration,
    /// The clusters use the 400 ports above this one.
    pub base_port: u16,
    /// Whether our programs get none of the caller's environment, which could lead them to a real
    /// cluster or its data.
    pub is_isolated: bool,
}

/// The cluster that a workload needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Setup {
    pub nodes: u16,
    /// The number of event loops per node that share the keys, on CASPaxos.
    pub shards: u16,
    /// Whether nodes on CASPaxos have a Redis listener.
    pub serves_redis: bool,
    /// Whether syncs are delayed even without `sync_delay`, with `GRYADKA_REDIS_ORDER=key` set.
    pub has_slow_disk: bool,
    /// How many v2 keys are written when the cluster starts.
    pub preloaded_keys: u64,
}

impl Default for Setup {
    fn default() -> Self {
        Setup { nodes: 3, shards: 1, serves_redis: false, has_slow_disk: false, preloaded_keys: 0 }
    }
}
