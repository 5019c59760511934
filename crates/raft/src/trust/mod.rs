//! Whether a replica trusts its own store, and what follows from that.
//!
//! [`Trust`] keeps the store's [`Condition`], and how its history compares with those of its peers
//! (`history.rs`). `elections.rs` restricts the votes and campaigns of a replica whose store is in
//! doubt. [`scrubs`] tracks the checks of the store's checksums, on which a leader's permission for
//! a repair depends (`permits.rs`). The repair itself is in [`crate::repair`].
//!
//! A replica has a *doubt* if its store may have lost data, for example because it replaces a lost
//! store, is corrupt or is an older copy. At first it is *fenced*: it neither votes nor
//! acknowledges entries. The fence opens with an *admission*, a log entry by which a leader lets
//! the member return, or with a *resumption*, in which members return without a leader after all
//! voters have reported their logs. The doubt remains until the replica has caught up. A *nonce* is
//! a store's random ID, and a `Position` is an entry's `(term, index)`.

mod elections;
pub mod history;
pub mod permits;
pub mod scrubs;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use identity::ClusterId;
use os::lock;
use tokio::time::Instant;

use self::history::FirstElection;
use crate::condition::cause::{Cause, replacement};
use crate::condition::{Condition, Event, InitialCondition, Remedy};
use crate::core::Core;
use crate::feature_levels::REPAIR_LEVEL;
use crate::transport::peers::End;
use crate::types::StoredMembership;
use crate::types::reports::{DistrustReason, Position, Reports, SelfRepair};

/// The condition of a replica's store.
///
/// No method calls out while it holds the lock, so the caller may hold any other.
pub struct Trust {
    core: Arc<Core>,
    /// The last entry of the log when the process started.
    first_last: Option<Position>,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    condition: Condition,
    /// The log entry that readmitted this member with this store, after it lost an earlier one.
    admission: Option<Position>,
    /// Whether the store was admitted since the last call of `take_admission`.
    is_newly_admitted: bool,
    /// The run IDs (`Report::life`) of the members with which this one resumed from copies.
    resumed_with: BTreeSet<u64>,
    /// The limits on the first elections after this start (see `history.rs`).
    /// The `Instant` is when a candidate's log no longer has to reach `FirstElection::floor`.
    first_election: Option<(FirstElection, Instant)>,
    suspicions: Suspicions,
}

/// Reasons to check whether a replica shares its peers' history.
#[derive(Default)]
pub struct Suspicions {
    /// Whether a leader's entry has contradicted the applied state.
    pub is_contradicted: bool,
    /// The latest announcement of another cluster.
    pub other_cluster: Option<(ClusterId, StoredMembership)>,
}

impl Trust {
    /// Stops the replica immediately if its initial condition is `Stopped`.
    pub(crate) fn new(core: Arc<Core>, initial: InitialCondition) -> Trust {
        let InitialCondition { condition, last, admission } = initial;
        let memory = Mutex::new(Memory { condition, admission, ..Memory::default() });
        let trust = Trust { core, first_last: last, memory };
        trust.enforce_condition();
        trust
    }

    /// Whether the cluster's feature level (the version of its formats and messages) allows repairs
    /// and comparisons of states. The level that is stamped on the store counts too.
    pub(crate) fn has_repair_level(&self) -> bool {
        let stamp = self.core.state.disk().feature_level().unwrap_or_default();
        stamp.max(self.core.state.feature_level()) >= REPAIR_LEVEL
    }

    pub(crate) fn condition(&self) -> Condition {
        lock(&self.memory).condition.clone()
    }

    /// Why its store is not trusted.
    pub(crate) fn doubt(&self) -> Option<DistrustReason> {
        lock(&self.memory).condition.doubt()
    }

    /// Whether it must neither vote nor acknowledge entries, because its store is distrusted.
    pub(crate) fn is_fenced(&self) -> bool {
        let condition = self.condition();
        condition.doubt().is_some() && !condition.may_take_part()
    }

    /// Applies an event. This is the only way in which the condition changes.
    pub(crate) fn handle(&self, event: Event) {
        // `Copies` lets only a cluster that was restored from copies resume. Below the feature
        // level for repairs, no leader confirms a repair, so `Copies` acts as `Off`. `On` stays in
        // effect, because the store may be a copy made before the level was raised.
        let policy = match self.core.settings.self_repair {
            SelfRepair::Copies if !self.has_repair_level() => SelfRepair::Off,
            policy => policy,
        };
        if let Event::Stale(cause) = &event {
            log::warn!("replica {}: {cause}", self.core.id);
        }
        let opens_fence = matches!(event, Event::Admitted { .. } | Event::LossUnconfirmed);
        {
            let condition = &mut lock(&self.memory).condition;
            let next = condition.after(event, policy);
            let is_stopped = matches!(condition, Condition::Stopped { .. });
            assert!(!is_stopped || next == *condition, "a stopped replica stays stopped");
            let is_let_in = next.may_take_part() && !condition.may_take_part();
            assert!(opens_fence || !is_let_in, "only an admission or a resumption opens the fence");
            *condition = next;
        }
        self.enforce_condition();
    }

    fn enforce_condition(&self) {
        let condition = self.condition();
        if !condition.may_take_part() {
            self.core.peers.set_confirmed(false);
            self.core.participation.set_caught_up(false);
        }
        if let Condition::Stopped { cause, .. } = condition {
            self.core.participation.set_reason(cause.to_string());
            self.core.peers.end(End::Refused(cause.explain(&replacement(self.core.id))));
        }
    }

    /// Lets the replica vote and acknowledge entries, once a quorum has confirmed that its store is
    /// current (rule 6 in `lib.rs`). Returns false if the store has been distrusted meanwhile.
    pub(crate) fn confirm(&self) -> bool {
        let may_take_part = self.condition().may_take_part();
        self.core.peers.set_confirmed(may_take_part);
        may_take_part
    }

    /// Whether its log, which ends at `last`, has changed since the process started.
    pub(crate) fn has_served(&self, last: Option<Position>) -> bool {
        last != self.first_last
    }

    /// Records the entry that has admitted the new store.
    pub(crate) fn note_admission(&self, entry: Position) {
        let memory = &mut *lock(&self.memory);
        memory.admission = Some(entry);
        memory.is_newly_admitted = true;
    }

    /// Whether its store has been admitted since the last call.
    pub(crate) fn take_admission(&self) -> bool {
        std::mem::take(&mut lock(&self.memory).is_newly_admitted)
    }

    /// Handles an `entry` that admits another store in place of this one: stops the replica, and
    /// returns true. Entries up to this store's own admission are ignored, because a copy that was
    /// made during a repair is admitted again under the nonce that it had.
    pub(crate) fn stop_if_replaced_at(&self, entry: Position) -> bool {
        let is_replaced = Some(entry) > lock(&self.memory).admission;
        if is_replaced {
            self.handle(Event::Rejected(Cause::Replaced));
        }
        is_replaced
    }

    /// Records that the replica resumes from copies, with the members that sent these reports.
    pub(crate) fn note_resumption(&self, reports: &Reports) {
        lock(&self.memory).resumed_with.extend(reports.values().map(|it| it.life));
    }

    pub(crate) fn resumed_with(&self) -> BTreeSet<u64> {
        lock(&self.memory).resumed_with.clone()
    }

    pub(crate) fn set_first_election(&self, election: FirstElection, floor_until: Instant) {
        lock(&self.memory).first_election = Some((election, floor_until));
    }

    /// Whether a log that ends at `last` has every entry that peers had applied at our start.
    pub(crate) fn is_electable(&self, last: Option<Position>) -> bool {
        let first = lock(&self.memory).first_election;
        first.is_none_or(|(election, until)| last >= election.floor || Instant::now() >= until)
    }

    /// The term to enter before the first campaign, if rule 2 in `history.rs` says to skip terms.
    pub(crate) fn first_term(&self) -> Option<u64> {
        lock(&self.memory).first_election.and_then(|(election, _)| election.term)
    }

    /// Records that a leader contradicts the applied state. The replica then serves no stale reads
    /// either, until it gets a consistent read index.
    pub(crate) fn note_contradiction(&self) {
        self.core.participation.set_caught_up(false);
        lock(&self.memory).suspicions.is_contradicted = true;
    }

    pub(crate) fn note_other_cluster(&self, cluster: ClusterId, members: StoredMembership) {
        lock(&self.memory).suspicions.other_cluster = Some((cluster, members));
    }

    /// The suspicions that have arisen since the last call.
    pub(crate) fn take_suspicions(&self) -> Suspicions {
        std::mem::take(&mut lock(&self.memory).suspicions)
    }

    /// Returns why this replica's store is distrusted, if it is. While the replica is fenced, the
    /// string says what it is waiting for.
    pub(crate) fn explained_doubt(&self) -> Option<(DistrustReason, Option<String>)> {
        let condition = self.condition();
        let waits = !condition.may_take_part();
        Some((condition.doubt()?, waits.then(|| self.core.participation.reason())))
    }

    /// Why the replica has ended with a rejection, and what the process must do.
    pub(crate) fn rejection(&self) -> Option<(Cause, Option<Remedy>)> {
        let Condition::Stopped { cause, remedy } = self.condition() else { return None };
        Some((cause, remedy))
    }
}
