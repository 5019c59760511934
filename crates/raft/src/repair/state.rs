//! Everything that a running replica remembers about repairs, behind one lock: the condition of its
//! own store (`condition.rs`), its checksum scans (*scrubs*), which follower may be repaired now
//! (`permits.rs`), and how its history and state compare with those of its peers.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use identity::{ClusterId, ReplicaId};
use os::lock;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::comparison::Comparison;
use super::history::FirstElection;
use super::permits::{Denial, RepairPermit, Scrubs};
use crate::condition::cause::{Cause, replacement};
use crate::condition::{Condition, Event, InitialCondition};
use crate::feature_levels::REPAIR_LEVEL;
use crate::membership::participation::Participation;
use crate::state_machine::state::State;
use crate::transport::network::Network;
use crate::transport::peers::{End, OwnPeers};
use crate::types::StoredMembership;
use crate::types::reports::{DistrustReason, KnownMembership, Position, Reports, SelfRepair};

/// The minimum time between a corrupt leader's handover attempts, because each delays writes.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

/// The condition of a replica's store, and the progress of its own and of others' repairs.
///
/// No method calls out while it holds the lock, so the caller may hold any other.
pub struct Repair {
    id: ReplicaId,
    policy: SelfRepair,
    state: State,
    peers: OwnPeers,
    participation: Arc<Participation>,
    started: Instant,
    /// The last entry of the log when the process started.
    first_last: Option<Position>,
    scrub_due: Notify,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    condition: Condition,
    /// The log entry that readmitted this member with this store, after it lost an earlier one.
    admission: Option<Position>,
    /// Whether the store was admitted since the last call of `take_admission`.
    is_newly_admitted: bool,
    member_list: KnownMembership,
    /// The cluster of `member_list`. A replica without a cluster may query several in turn.
    member_list_cluster: Option<ClusterId>,
    /// The run IDs (`Report::life`) of the members with which this one resumed from copies.
    resumed_with: BTreeSet<u64>,
    scrubs: Scrubs,
    turn: RepairPermit,
    /// The run ID (`Report::life`) of the leader that this replica has asked to scrub its store.
    asked_to_scrub: Option<u64>,
    handed_over_at: Option<Instant>,
    /// The limits on the first elections after this start (see `history.rs`).
    /// The `Instant` is when a candidate's log no longer has to reach `FirstElection::floor`.
    first_election: Option<(FirstElection, Instant)>,
    suspicions: Suspicions,
    digest: Option<(u64, u64)>,
    comparison: Option<(u64, Comparison)>,
}

/// Reasons to check whether a replica shares its peers' history.
#[derive(Default)]
pub struct Suspicions {
    /// Whether a leader's entry has contradicted the applied state.
    pub is_contradicted: bool,
    /// The latest announcement of another cluster.
    pub other_cluster: Option<(ClusterId, StoredMembership)>,
}

/// Methods for the condition of this replica's own store.
impl Repair {
    /// Stops the replica immediately if its initial condition is `Stopped`.
    pub fn new(
        id: ReplicaId,
        policy: SelfRepair,
        initial: InitialCondition,
        network: &Network,
        participation: Arc<Participation>,
    ) -> Repair {
        let InitialCondition { condition, last, admission } = initial;
        let repair = Repair {
            id,
            policy,
            state: network.state.clone(),
            peers: network.peers.clone(),
            participation,
            started: Instant::now(),
            first_last: last,
            scrub_due: Notify::new(),
            memory: Mutex::new(Memory { condition, admission, ..Memory::default() }),
        };
        repair.enforce_condition();
        repair
    }

    /// Whether its cluster has the feature level for repairs and comparisons.
    pub(crate) fn has_level(&self) -> bool {
        let stamp = self.state.disk().feature_level().unwrap_or_default();
        stamp.max(self.state.feature_level()) >= REPAIR_LEVEL
    }

    pub(crate) fn condition(&self) -> Condition {
        lock(&self.memory).condition.clone()
    }

    /// Why its store is not trusted.
    pub(crate) fn doubt(&self) -> Option<DistrustReason> {
        lock(&self.memory).condition.doubt()
    }

    /// Applies an event. This is the only way in which the condition changes.
    pub fn handle(&self, event: Event) {
        // Below the feature level for repairs, no leader confirms one, so `Copies` acts as `Off`.
        // `On` stays in effect, because the store may be a copy made before the level was raised.
        let policy = match self.policy {
            SelfRepair::Copies if !self.has_level() => SelfRepair::Off,
            policy => policy,
        };
        if let Event::Stale(cause) = &event {
            log::warn!("replica {}: {cause}", self.id);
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
            self.peers.set_confirmed(false);
            self.participation.set_caught_up(false);
        }
        if let Condition::Stopped { cause, .. } = condition {
            self.participation.set_reason(cause.to_string());
            self.peers.end(End::Refused(cause.explain(&replacement(self.id))));
        }
    }

    /// Lets the replica participate (rule 6), unless its store has been distrusted meanwhile.
    pub(crate) fn confirm(&self) -> bool {
        let may_take_part = self.condition().may_take_part();
        self.peers.set_confirmed(may_take_part);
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

    /// Records which cluster is being queried, and drops a member list from any other cluster.
    pub(crate) fn turn_to(&self, cluster: ClusterId) {
        let memory = &mut *lock(&self.memory);
        if memory.member_list_cluster.replace(cluster).is_some_and(|before| before != cluster) {
            memory.member_list = KnownMembership::default();
        }
    }

    /// The newest members that others have reported.
    pub(crate) fn member_list(&self) -> KnownMembership {
        lock(&self.memory).member_list.clone()
    }

    pub(crate) fn set_member_list(&self, member_list: KnownMembership) {
        lock(&self.memory).member_list = member_list;
    }
}

/// Checks of the store's checksums (scrubs), and [permission](super::permits) to begin a repair.
impl Repair {
    pub(crate) fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        lock(&self.memory).scrubs.note(self.started.elapsed(), is_running, has_found_damage);
        self.scrub_due.notify_one();
    }

    /// Records another member's request for a scrub of this store.
    pub(crate) fn request_scrub(&self, member: ReplicaId) {
        lock(&self.memory).scrubs.request(member);
        self.scrub_due.notify_one();
    }

    pub(crate) async fn scrub_wanted(&self) {
        while !lock(&self.memory).scrubs.is_due() {
            self.scrub_due.notified().await;
        }
    }

    pub(crate) fn has_found_damage(&self) -> bool {
        lock(&self.memory).scrubs.has_found_damage()
    }

    /// Whether a scrub has found corruption, or may be about to.
    pub(crate) fn is_suspect(&self) -> bool {
        lock(&self.memory).scrubs.is_suspect()
    }

    /// Grants or extends a follower's permission to be repaired. After a readmission, that member's
    /// next repair needs a new scrub of this store.
    pub(crate) fn give_turn(
        &self,
        member: ReplicaId,
        is_admission: bool,
        member_list: &KnownMembership,
        reports: &Reports,
    ) -> Result<(), Denial> {
        assert_ne!(member, self.id, "a leader is not repaired");
        let Memory { turn, scrubs, .. } = &mut *lock(&self.memory);
        let given = turn.request(member, self.started.elapsed(), (member_list, reports), scrubs);
        match given {
            Ok(()) if is_admission => scrubs.forget(member),
            Err(Denial::Verifying) => self.scrub_due.notify_one(),
            Ok(()) | Err(_) => {}
        }
        given
    }

    /// The run ID (`Report::life`) of the leader that this corrupt member has asked for a scrub.
    pub(crate) fn asked_to_scrub(&self) -> Option<u64> {
        lock(&self.memory).asked_to_scrub
    }

    pub(crate) fn set_asked_to_scrub(&self, leader: Option<u64>) {
        lock(&self.memory).asked_to_scrub = leader;
    }

    /// Whether this corrupt leader may try a handover now. If so, records the attempt.
    pub(crate) fn take_handover_attempt(&self, now: Instant) -> bool {
        let handed_over_at = &mut lock(&self.memory).handed_over_at;
        let is_due = handed_over_at.is_none_or(|at| now - at > HANDOVER_INTERVAL);
        if is_due {
            *handed_over_at = Some(now);
        }
        is_due
    }
}

/// Comparisons with the other members.
impl Repair {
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
        self.participation.set_caught_up(false);
        lock(&self.memory).suspicions.is_contradicted = true;
    }

    pub(crate) fn note_other_cluster(&self, cluster: ClusterId, members: StoredMembership) {
        lock(&self.memory).suspicions.other_cluster = Some((cluster, members));
    }

    /// The suspicions that have arisen since the last call.
    pub(crate) fn take_suspicions(&self) -> Suspicions {
        std::mem::take(&mut lock(&self.memory).suspicions)
    }

    /// The index of the latest digest of its state, and that digest.
    pub(crate) fn digest(&self) -> Option<(u64, u64)> {
        lock(&self.memory).digest
    }

    pub(crate) fn set_digest(&self, digest: (u64, u64)) {
        lock(&self.memory).digest = Some(digest);
    }

    pub(crate) fn comparison(&self) -> Option<(u64, Comparison)> {
        lock(&self.memory).comparison
    }

    pub(crate) fn set_comparison(&self, index: u64, result: Comparison) {
        let memory = &mut *lock(&self.memory);
        assert_eq!(memory.digest.map(|it| it.0), Some(index), "only the latest digest is compared");
        memory.comparison = Some((index, result));
    }
}
