//! Checks clients' commands against the node's resource account
//! (`health::capacity::ResourceAccount`), and tracks which clients add the most data, here and on
//! the other nodes. While memory is short, a *heavy* client, which adds more than its allowance, is
//! rejected first. The allowance depends on the top client of all nodes, so the nodes exchange a
//! `CapacityReport`.
//!
//! Only new keys count against a client. A raw `PUT` on Raft does not read the key that it
//! replaces, so it always counts as a new one.
//!
//! The account's *stage* is its level of memory pressure, from `Ample` through `Low` and `Tight` to
//! `Full` and `Exhausted`. *History* is old versions and deleted keys that are not freed yet. A
//! delete adds history, so deletes may be held back too. Start at `Accountant::admit`.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health::capacity::{
    Backpressure, Budget, Cause, Cost, Resource, ResourceAccount, Role, Shortage, Stage,
};
use health::status::MemoryUse;
use identity::is_planted;
use kv::RequestError;
use os::lock;
use serde::{Deserialize, Serialize};
use storage::SharedAccount;

use crate::clients;
use crate::clients::{Allowance, DECAY_INTERVAL, Registry};

/// A node's report to its peers about its memory and disk.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct CapacityReport {
    /// The node's `Stage`, as a number.
    stage: u8,
    /// The bytes recently added by the node's top client, the client that adds the most.
    top_bytes: u64,
    /// How much history (old revisions) the node has room for, given other programs' memory use.
    budget: Option<Budget>,
    /// The [`Backpressure`] that the node asks for, as a number.
    restraint: u8,
    /// The memory in bytes that the node's live data and history take.
    data_bytes: Option<u64>,
}

/// Keeps a node's resource account, and admits or rejects its clients' commands.
#[derive(Default)]
pub struct Accountant {
    pub shared_account: Arc<SharedAccount>,
    top_bytes: AtomicU64,
    /// The highest `top_bytes` in the latest reports of the voters or acceptors.
    peers_top_bytes: AtomicU64,
    /// Whether a client has added data since the last call of `needs_reports`.
    has_additions: AtomicBool,
    ranking: Mutex<Ranking>,
    /// The history budget that each voter last reported, or `None` for a voter that did not.
    budgets: Mutex<Vec<Option<Budget>>>,
    /// See [`MemoryUse::uncollected`].
    uncollected: Mutex<Option<String>>,
}

#[derive(Default)]
struct Ranking {
    /// The address and user of the client that adds the most data, even after it disconnects.
    top_client: Option<(IpAddr, Option<String>)>,
    decayed_at: Option<Duration>,
    /// Whether any write that adds data was admitted while heavy clients were being limited. The
    /// two entries cover the current and the previous [`DECAY_INTERVAL`]; `None` means none tried.
    has_admitted: [Option<bool>; 2],
}

impl Accountant {
    /// The node's usage and limits for memory, disk and quota, as last measured.
    pub fn account(&self) -> ResourceAccount {
        self.shared_account.account()
    }

    /// Whether the node takes no new data for lack of memory.
    pub fn is_memory_full(&self) -> bool {
        self.account().stage >= Stage::Full
    }

    /// Charges a command's cost to the current client, and rejects the command if there is no room.
    pub fn admit(&self, cost: Cost) -> Result<(), RequestError> {
        if cost.live_bytes + cost.history_bytes == 0 && !cost.adds_data() {
            return Ok(());
        }
        let account = self.account();
        // `bytes` is the part of the cost that counts against the client. Being heavy matters only
        // while the node rejects some additions (`limits_clients`) or some deletes. A rejected
        // command is counted too, so a client stays heavy while it keeps trying.
        let bytes = account.lasting_bytes(cost);
        let is_heavy = bytes > 0
            && (account.limits_clients() || account.holds_back_deletes())
            && !clients::may_grow(self.allowance(&account), bytes);
        self.count(bytes);
        let decision = Self::judge(&account, is_heavy, cost).map_err(|why| self.rejection(why));
        if cost.adds_data() && account.limits_clients() {
            *lock(&self.ranking).has_admitted[0].get_or_insert(false) |= decision.is_ok();
        }
        decision
    }

    /// Whether all recent writes that add data were rejected because their clients add the most.
    pub fn rejects_all_writers(&self) -> bool {
        // The maximum is `Some(false)` if some write was tried, and none was admitted.
        let [current, previous] = lock(&self.ranking).has_admitted;
        current.max(previous) == Some(false) && self.account().limits_clients()
    }

    /// Admits a write to a raw, v2 or Redis key, and returns the cost for `settle`.
    /// Every CASPaxos command passes here.
    ///
    /// The exact cost depends on the key's state, which takes a round trip to read. So `exact` is
    /// called only while this kind of write may be rejected. Otherwise `estimate` is charged.
    pub async fn admit_write(
        &self,
        estimate: Cost,
        exact: impl AsyncFnOnce() -> Result<Cost, RequestError>,
    ) -> Result<Cost, RequestError> {
        let account = self.account();
        // For these keys, only a delete leaves history. `limits_clients` never rejects a delete.
        let is_delete = estimate.history_bytes > 0;
        let may_reject = account.holds_back_deletes() || account.limits_clients() && !is_delete;
        // Boxed to keep the futures of ordinary requests small.
        let cost = if may_reject { Box::pin(exact()).await? } else { estimate };
        self.admit(cost).map(|()| cost)
    }

    /// Corrects the charge to a client, once the result shows the `actual` cost of its write. A
    /// write that was `admitted` as free is charged now. A write that was charged for a new key is
    /// refunded if it created none.
    pub(crate) fn settle(&self, admitted: Cost, actual: Cost) {
        if admitted == Cost::default() && actual != admitted {
            self.count(self.account().lasting_bytes(actual));
        } else if actual.live_bytes == 0 && admitted.live_bytes > 0 {
            clients::forget_growth(admitted.live_bytes);
        }
    }

    /// Records what keeps deleted CASPaxos keys from being collected, while that is urgent.
    pub fn set_uncollected(&self, obstacle: Option<String>) {
        *lock(&self.uncollected) =
            obstacle.map(|why| format!("deleted keys are not collected yet, because {why}"));
    }

    /// The error for a write that lacks space. It names uncollected keys if they are the cause.
    pub fn rejection(&self, shortage: &str) -> RequestError {
        RequestError::Full(match &*lock(&self.uncollected) {
            Some(why) => format!("{shortage}; {why}"),
            None => shortage.into(),
        })
    }

    fn judge(account: &ResourceAccount, is_heavy: bool, cost: Cost) -> Result<(), &'static str> {
        let why = match account.admit(Role::Entry { is_heavy }, cost) {
            Ok(_) => return Ok(()),
            Err(Shortage::History) if is_planted!(DeletesAreFree) => return Ok(()),
            Err(Shortage::History) => {
                clients::note_rejection(
                    "memory for deleted keys, until they are compacted or collected,",
                );
                "no space is left in memory for more deleted keys until the earlier ones are collected"
            }
            Err(_) => {
                clients::note_rejection("memory for stored data");
                "no space is left in memory for the clients that add the most data"
            }
        };
        Err(why)
    }

    fn count(&self, bytes: u64) {
        if bytes == 0 {
            return;
        }
        clients::note_growth(bytes);
        // Store only on a change, because each store invalidates other threads' cache line.
        if !self.has_additions.load(Relaxed) {
            self.has_additions.store(true, Relaxed);
        }
    }

    fn allowance(&self, account: &ResourceAccount) -> Allowance {
        Allowance {
            top_bytes: self.top_bytes.load(Relaxed).max(self.peers_top_bytes.load(Relaxed)),
            limit_bytes: account.memory.available_bytes().unwrap_or(u64::MAX),
        }
    }

    /// Lets the clients' counts decay, and finds the top client. Call it periodically.
    pub(crate) fn rank(&self, now: Duration, registry: &Registry) {
        let mut ranking = lock(&self.ranking);
        if ranking.decayed_at.is_none_or(|at| now >= at + DECAY_INTERVAL) {
            ranking.decayed_at = Some(now);
            ranking.has_admitted = [None, ranking.has_admitted[0]];
            registry.decay_growth();
            self.top_bytes.store(clients::decayed(self.top_bytes.load(Relaxed)), Relaxed);
        }
        if let Some(top) = registry.top_adder() {
            let bytes = top.growth.total.bytes();
            if self.top_bytes.fetch_max(bytes, Relaxed) < bytes {
                ranking.top_client = Some((top.address, top.user.clone()));
            }
        }
    }

    pub fn report(&self) -> CapacityReport {
        let account = self.account();
        let top_bytes = self.top_bytes.load(Relaxed);
        CapacityReport {
            stage: account.stage as u8,
            top_bytes,
            budget: Some(account.present_budget()),
            restraint: account.asked_pressure() as u8,
            data_bytes: Some(account.memory.data_memory.data_bytes()),
        }
    }

    /// Whether the peers' memory reports could change a decision. A Raft member with free memory
    /// and no heavy writer needs none. CASPaxos nodes always do: an acceptor accepts every delete
    /// even when its memory is full, so the node that receives a client's delete must throttle it.
    pub fn needs_reports(&self) -> bool {
        let account = self.account();
        let has_flood = self.has_additions.swap(false, Relaxed)
            && self.top_bytes.load(Relaxed) >= clients::MODEST_BYTES;
        has_flood
            // `may_lag` is false on CASPaxos nodes.
            || !account.may_lag
            || account.holds_back_deletes()
            || account.stage > Stage::Ample
            || account.limits_clients()
            || account.needs_budgets()
    }

    /// Records the memory report of each voter or acceptor, including this node if it is one.
    pub fn note_reports(&self, reports: &[Option<CapacityReport>]) {
        let stages = reports.iter().map(|it| it.map(|it| Stage::from_number(it.stage)));
        let quorum_stage = Stage::of_majority(stages);
        self.shared_account.update(|account| {
            account.quorum_stage = quorum_stage;
            account.note_data(reports.iter().map(|it| it.and_then(|it| it.data_bytes)));
            let level = reports.iter().flatten().map(|it| it.restraint).max();
            account.peer_backpressure = Backpressure::from_number(level.unwrap_or(0));
        });
        let top_bytes = reports.iter().flatten().map(|it| it.top_bytes).max();
        self.peers_top_bytes.store(top_bytes.unwrap_or(0), Relaxed);
        *lock(&self.budgets) = reports.iter().map(|it| it.and_then(|it| it.budget)).collect();
    }

    /// Takes the voters' history budgets. Each call to [`Accountant::note_reports`] supplies them
    /// once, so that history is never discarded for a shortage that has passed.
    pub(crate) fn take_budgets(&self) -> Vec<Option<Budget>> {
        std::mem::take(&mut lock(&self.budgets))
    }

    pub fn describe(&self) -> Option<MemoryUse> {
        let account = self.account();
        let is_low = account.stage >= Stage::Low || account.endangers_undo(Resource::Memory);
        let cause = account.cause();
        // Name this node's top client only if it adds at least half as much as the cluster's.
        let is_top = self.top_bytes.load(Relaxed)
            >= (self.allowance(&account).top_bytes / 2).max(clients::MODEST_BYTES);
        let ranking = lock(&self.ranking);
        // The causes up to `History` are stored data, for which a client can be responsible.
        let top_client =
            ranking.top_client.as_ref().filter(|_| is_low && is_top && cause <= Cause::History);
        Some(MemoryUse {
            used_bytes: account.memory.measurement.used_bytes,
            limit_bytes: account.memory.available_bytes()?,
            is_low,
            limits_clients: account.stage >= Stage::Low && account.limits_clients(),
            is_full: account.stage >= Stage::Full,
            growing: is_low.then(|| name_of(cause, &account).to_owned()),
            uncollected: lock(&self.uncollected).clone(),
            top_client: top_client.map(|(address, _)| address.to_string()),
            top_user: top_client.and_then(|(_, user)| user.clone()),
        })
    }
}

fn name_of(cause: Cause, account: &ResourceAccount) -> &'static str {
    match cause {
        Cause::Keys => "keys",
        Cause::Leases => "leases",
        Cause::Ttls => "keys with TTLs",
        Cause::History if account.tombstone_bytes() > 0 => MemoryUse::DELETED_KEYS,
        Cause::History => MemoryUse::HISTORY,
        Cause::Clients => MemoryUse::CLIENTS,
        Cause::OtherProcesses => MemoryUse::OTHER_PROCESSES,
        Cause::Uncounted => MemoryUse::UNCOUNTED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_key_is_read_only_if_its_write_could_be_rejected() {
        let (accountant, delete) = (Accountant::default(), Cost::dead_register(1));
        let admit = async |cost| accountant.admit_write(cost, async || Ok(Cost::default())).await;
        assert_eq!(
            [admit(Cost::key(1)).await, admit(delete).await],
            [Ok(Cost::key(1)), Ok(delete)]
        );

        accountant.shared_account.update(|account| account.quorum_stage = Some(Stage::Tight));
        assert_eq!(
            [admit(Cost::key(1)).await, admit(delete).await],
            [Ok(Cost::default()), Ok(delete)]
        );

        accountant.shared_account.update(|account| account.peer_backpressure = Backpressure::All);
        assert_eq!(admit(delete).await, Ok(Cost::default()));
        assert!(accountant.admit_write(delete, async || Ok(delete)).await.is_err());
    }
}
