//! Notifications from the state machine to watchers and to the lessor, which expires leases.

use std::collections::BTreeMap;

use etcd_proto::Event;

use crate::machine::growth::Written;
use crate::rows::Lease;

/// The changes made by one batch of commands.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// The revision after the batch.
    pub revision: i64,
    /// The compacted revision after the batch.
    pub compacted: i64,
    /// All events in order. `None` if they were too large or revisions were skipped: the
    /// observer must then read the history.
    pub events: Option<Vec<Event>>,
    /// Whether the events carry `prev_kv`.
    pub has_previous: bool,
    /// The leases that were written or, with `None`, removed, in order.
    pub leases: Vec<(i64, Option<Lease>)>,
    /// The tag and revision of each [tagged](crate::Proposal::tagged) command that wrote keys.
    pub tags: Vec<(u64, i64)>,
    /// The name of each user who has changed the data, and how much that user has added.
    pub writers: BTreeMap<String, Written>,
    /// Whether users, roles or alarms have changed.
    pub has_changed_access: bool,
}

/// Receives the changes that a replica applies. It runs on the storage thread and must not wait.
pub trait Observer: Send + Sync {
    /// Reports changes that have become readable, before this replica responds to their clients.
    fn changed(&mut self, changes: Changes);

    /// Reports that the entire state was loaded or replaced.
    fn reset(&mut self, revision: i64, compacted: i64, leases: &mut dyn Iterator<Item = Lease>);

    /// Whether the next events need `prev_kv`, which costs a disk read each.
    fn needs_previous(&mut self) -> bool;
}
