//! Returns a fenced member, which may have lost data and must not vote, to its cluster. Either a
//! leader readmits it, or it *resumes*, using the reports of all voters. Both give it a term to
//! enter and a *floor*: the log position that it must reach before it may campaign. The
//! [module](super) has the safety argument. A store's *generation* has a `count` that grows as the
//! store is used, so a stale copy has a lower count than its peers remember.
//!
//! Start at `try_fence`. A *report* is a member's description of its store and its log. `doubt`
//! says why a store is distrusted: it may lack its last writes (`Torn`), replace a lost one
//! (`Emptied`), be an older copy (`Stale`), or be unusable (`Damaged`).
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;
use std::time::Duration;

use identity::generation::Generation;
use identity::{ClusterId, ReplicaId, is_planted};
use kv::LogPosition;
use os::lock;
use tokio::time::{Instant, sleep};

use super::divergence::Divergence;
use super::resumption::{Resumption, SKIPPED_GENERATIONS, resumption, would_overwrite};
use crate::condition::cause::Cause;
use crate::condition::{Condition, Event, StoredDistrustReason};
use crate::core::Core;
use crate::core::repair_calls::{LEADER_TIMEOUT, REPORT_TIMEOUT};
use crate::discovery::Discovery;
use crate::discovery::reports::Reporter;
use crate::storage::job::Job;
use crate::storage::log::ClusterRecord;
use crate::storage::store::write_doubt;
use crate::trust::Trust;
use crate::trust::history::unused_term;
use crate::types::position_of;
use crate::types::reports::{
    DistrustReason, KnownMembership, Position, RepairCall, RepairReply, Reports, SelfRepair,
};

const RETRY_AFTER: Duration = Duration::from_millis(200);
/// How often a member that is catching up checks that some voter's log still reaches its floor.
const FLOOR_INTERVAL: Duration = Duration::from_secs(1);
const OWN_ENTRIES: &str = "it may hold writes that the most complete copy lacks; see \
                           docs/etcd/disasters.md for how to choose between them";
const ACCEPT_TORN_TAIL: &str = ". If that cannot be mended, restart this member with \
                                --self-repair=false, which loses those writes even if they were \
                                acknowledged. With the package, set ETCD_SELF_REPAIR=false instead \
                                (docs/etcd/disasters.md#after-a-power-cut)";

/// The side of the member that is being repaired.
pub struct Fence {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
    pub discovery: Arc<Discovery>,
    pub reporter: Arc<Reporter>,
    pub divergence: Arc<Divergence>,
}

impl Fence {
    /// Waits until the replica is no longer fenced. Returns false if it has stopped.
    pub(crate) async fn pass_fence(&self) -> bool {
        while !self.core.peers.has_ended() && self.trust.is_fenced() {
            if let Err(why) = self.try_fence().await {
                self.core.participation.warn(why);
                sleep(RETRY_AFTER).await;
            }
        }
        !self.core.peers.has_ended()
    }

    /// Makes one attempt to let this replica rejoin. The error says what it is waiting for. With a
    /// *torn* store (which may lack its last writes) or a *stale* one (an older copy), the replica
    /// first tries to resume, unless the store is stale and may hold entries that the most complete
    /// copy lacks. Otherwise it asks a leader to admit it.
    pub(crate) async fn try_fence(&self) -> Result<(), String> {
        let Condition::Fenced(doubt) = self.trust.condition() else { return Ok(()) };
        let what = doubt.describe();
        let waits = |why: String| {
            format!("its store {what}, so it waits for a quorum of the other members: {why}")
        };
        let cluster = match self.core.peers.cluster().get() {
            Some(cluster) => cluster,
            None => self.discovery.cluster_of_others().await.map_err(waits)?.0,
        };
        if is_planted!(VotesBeforeAdmission) && doubt == DistrustReason::Emptied {
            return self.open_fence(cluster, doubt, (0, None), Some(1 << 10)).await;
        }
        let (member_list, reports) = self.reporter.gather_reports(cluster).await;
        let count = reports.values().map(|it| it.known_count).max().unwrap_or(0);
        let keeps_store = matches!(doubt, DistrustReason::Torn | DistrustReason::Stale);
        if let Some(url) = member_list.urls.get(&self.core.id).filter(|_| keeps_store) {
            let at_url = self.core.report_of(cluster, (self.core.id, url), REPORT_TIMEOUT).await;
            self.divergence.check_identity(at_url, &member_list, &reports)?;
        }
        let mut reasons = Vec::new();
        match keeps_store.then(|| resumption(self.core.id, &member_list, &reports)) {
            Some(Ok(_))
                if would_overwrite(self.core.id, self.core.generations().own.count, &reports) =>
            {
                reasons.push(OWN_ENTRIES.into());
            }
            Some(Ok(Resumption { term, floor, is_from_copies })) => {
                if is_from_copies {
                    log::warn!(
                        "replica {}: the members have come back from copies of their data; going \
                         on from the most complete one. Later writes are lost",
                        self.core.id
                    );
                    self.trust.note_resumption(&reports);
                }
                let count = (doubt == DistrustReason::Stale).then_some(count);
                // When resuming from copies, skip terms if no log has changed since its process
                // started (`has_served`): the original stores may have used the next ones.
                let skips = is_from_copies && reports.values().all(|it| !it.has_served);
                let term = if skips { unused_term(term, self.core.settings.seed) } else { term };
                // A stale store continues as `Torn`, the only doubt that lets a replica vote while
                // it catches up. Otherwise members that all resume could elect no leader.
                return self.open_fence(cluster, DistrustReason::Torn, (term, floor), count).await;
            }
            Some(Err(why)) => reasons.push(why),
            None => {}
        }
        let admitted = match choose_helper(self.core.id, &member_list, &reports) {
            Some(helper) => self.seek_admission(cluster, helper, doubt, count).await,
            None => Err(format!("no intact member of cluster {cluster} responds")),
        };
        // Offer the risky step only if no repair can come from the members that have responded.
        let is_intact = |id: &ReplicaId| reports.get(id).is_some_and(|it| it.doubt.is_none());
        let is_stuck = doubt == DistrustReason::Torn && !member_list.is_quorum(is_intact);
        let step = if is_stuck { ACCEPT_TORN_TAIL } else { "" };
        admitted.map_err(|why| waits([reasons, vec![why]].concat().join("; ")) + step)
    }

    /// Asks the leader, through `helper`, to permit the repair. A stale or corrupt store is then
    /// set aside. A new or torn one is admitted by a log entry, but a torn one counts as stale if
    /// the leader knows this member by another nonce (store ID). `count` is the highest generation
    /// count that any reporting member knows for this replica.
    async fn seek_admission(
        &self,
        cluster: ClusterId,
        helper: (ReplicaId, &str),
        doubt: DistrustReason,
        count: u64,
    ) -> Result<(), String> {
        let (id, nonce) = (self.core.id, lock(&self.core.log).nonce);
        let timeout = LEADER_TIMEOUT + self.core.report_timeout();
        let confirmed = self.core.ask(cluster, helper, RepairCall::Confirm(id), timeout).await;
        let discards = matches!(doubt, DistrustReason::Stale | DistrustReason::Damaged);
        if discards && (confirmed.is_ok() || is_planted!(DiscardsLastCopy)) {
            self.trust.handle(Event::QuorumConfirmed);
            return Ok(());
        }
        let (RepairReply::Confirmed(replaces, known_count), _) = confirmed? else {
            return Err("the leader gave an unexpected response".into());
        };
        if doubt == DistrustReason::Torn && replaces.is_some_and(|known| known != nonce) {
            self.trust.handle(Event::Stale(Cause::Replaced));
            return Ok(());
        }
        let call = RepairCall::Admit { id, replaces, nonce };
        let (RepairReply::Applied(true), Some(LogPosition { index, term })) =
            self.core.ask(cluster, helper, call, timeout).await?
        else {
            return Err("another admission came first".into());
        };
        log::info!(
            "replica {id}: admitted again at entry {index}; it votes once it has that entry"
        );
        let count = (doubt == DistrustReason::Emptied).then_some(count.max(known_count));
        self.open_fence(cluster, doubt, (term, Some((term, index))), count).await
    }

    /// Lets the replica rejoin, after making `doubt` (why its store is distrusted) and `term`
    /// durable. If `count` is given, the store's generation count jumps `SKIPPED_GENERATIONS`
    /// beyond both it and the store's own count, so that no peer takes the store for a stale copy.
    async fn open_fence(
        &self,
        cluster: ClusterId,
        doubt: DistrustReason,
        (term, floor): (u64, Option<Position>),
        count: Option<u64>,
    ) -> Result<(), String> {
        let own = lock(&self.core.log).generations.own;
        let skip = |count: u64| count.max(own.count).saturating_add(SKIPPED_GENERATIONS);
        let generation =
            count.map(|count| Generation { count: skip(count), tag: self.core.settings.seed });
        let admission = floor.filter(|_| doubt == DistrustReason::Emptied);
        self.store_doubt(Some(doubt), generation, admission).await?;
        if lock(&self.core.log).cluster_record.is_none() {
            let cluster_record = ClusterRecord { cluster, founders: Default::default() };
            self.core
                .jobs
                .run(|done| Job::Belong(cluster_record, done))
                .await
                .map_err(|it| it.to_string())?;
        }
        self.core.peers.cluster().set(cluster);
        while !self.trust.enter_term(term).await? {
            sleep(self.core.settings.heartbeat).await;
        }
        assert!(self.trust.durable_term() >= term, "the fence opens only once the term is durable");
        self.trust.handle(Event::Admitted { doubt, floor });
        if let Some(entry) = admission {
            self.trust.note_admission(entry);
        }
        Ok(())
    }

    /// Durably records why the store is distrusted, or with `None` that it is trusted again. It
    /// also records a new generation and the position of the admitting entry, if they are given.
    async fn store_doubt(
        &self,
        doubt: Option<DistrustReason>,
        generation: Option<Generation>,
        admission: Option<Position>,
    ) -> Result<(), String> {
        // Waits, with an empty job, until the storage thread has finished its queued jobs.
        self.core
            .jobs
            .run(|done| Job::Note(Vec::new(), done))
            .await
            .map_err(|it| it.to_string())?;
        let disk = self.core.state.disk().clone();
        let doubt = doubt.map(|doubt| match (doubt, self.core.settings.self_repair) {
            (DistrustReason::Emptied, _) => StoredDistrustReason::Emptied,
            (_, SelfRepair::Copies) => StoredDistrustReason::Resumed,
            (_, _) => StoredDistrustReason::Torn,
        });
        let write =
            move || write_doubt(&disk, doubt, generation, admission).map_err(std::io::Error::other);
        self.core.blocking.run(write).await.map_err(|it| it.to_string())?;
        if let Some(generation) = generation {
            lock(&self.core.log).generations.own = generation;
        }
        Ok(())
    }

    /// Trusts the store again once the log reaches `floor`, the position required to campaign.
    pub(crate) async fn reach_floor(self: Arc<Self>) {
        let mut asks_at = Instant::now() + FLOOR_INTERVAL;
        while let Condition::CatchingUp { doubt, floor } = self.trust.condition() {
            // A torn store needs the floor only in its log. A new store must also apply it: the
            // floor is its admission, and until then its state lacks its nonce.
            let reached = match doubt {
                DistrustReason::Torn => lock(&self.core.log).last,
                _ => self.core.state.summary().applied.last,
            };
            if reached.map(position_of) >= floor {
                if self.store_doubt(None, None, None).await.is_ok() {
                    self.trust.handle(Event::FloorReached);
                }
                return;
            }
            // The voter whose log set `floor` may have lost those entries since, so ask again.
            if let (DistrustReason::Torn, Some(cluster)) = (doubt, self.core.peers.cluster().get())
                && Instant::now() >= asks_at
            {
                let (member_list, reports) = self.reporter.gather_reports(cluster).await;
                if let Ok(now) = resumption(self.core.id, &member_list, &reports) {
                    self.trust.handle(Event::FloorLowered(now.floor));
                }
                asks_at = Instant::now() + FLOOR_INTERVAL;
            }
            sleep(self.core.settings.heartbeat).await;
        }
    }
}

/// Chooses the member to ask for an admission, and returns its URL. The one with the highest term
/// most likely knows the leader. Members that `member_list` lacks, as after an uncommitted removal,
/// are skipped.
fn choose_helper<'r>(
    own: ReplicaId,
    member_list: &'r KnownMembership,
    reports: &Reports,
) -> Option<(ReplicaId, &'r str)> {
    let helpers = reports.iter().filter(|(id, report)| **id != own && report.takes_part);
    let listed = helpers.filter_map(|(id, report)| Some((*id, member_list.urls.get(id)?, report)));
    let (id, url, _) = listed.max_by_key(|(_, _, report)| (report.term, report.applied))?;
    Some((id, url))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::reports::Report;

    #[test]
    fn the_helper_has_the_highest_term_among_the_members_of_the_roster() {
        let urls = [1, 2, 3].map(|id| (id, format!("u{id}"))).into();
        let member_list = KnownMembership { urls, ..KnownMembership::default() };
        let report = |(id, term)| (id, Report { term, takes_part: true, ..Report::default() });
        let reports = Reports::from([(1, 9), (2, 6), (3, 5), (4, 7)].map(report));
        assert_eq!(choose_helper(1, &member_list, &reports), Some((2, "u2")));
    }
}
