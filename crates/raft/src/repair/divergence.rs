//! Stops a replica that runs on another member's data directory, whose [history](crate::trust::history)
//! contradicts that of a quorum, or that has bootstrapped a second cluster by mistake. This file
//! queries the peers, and `trust/history.rs` has the rules for the last two cases.
//!
//! A copy of a member's directory has that member's ID and a newer *generation* (the counter that
//! exposes stale stores). If the copy *announced* that generation to the peers, they would mistake
//! the real member for stale. So a replica first calls its registered URL. It stops if another
//! process responds there under its ID, or if nobody does and its flags give it another member's
//! URL.
//!
//! A running replica repeats the comparison of histories while it has applied no entry of the
//! current term. If another cluster lists it as a member, it queries that cluster's voters.
//!
//! A *report* is a member's description of its store and its log.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use identity::{ClusterId, ReplicaId, is_planted};
use tokio::time::Instant;

use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::core::Core;
use crate::discovery::Discovery;
use crate::discovery::reports::Reporter;
use crate::storage::store::write_superseded;
use crate::trust::history::{FirstElection, contradicts, is_forked, is_second_cluster};
use crate::trust::{Suspicions, Trust};
use crate::types::reports::{KnownMembership, Report, Reports};
use crate::types::{Member, StoredMembership};

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a replica tries to reach itself at its registered URL, if its flags give another URL.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(3);
/// For this many election timeouts after `check_start`, a replica elects only candidates that have
/// every entry that its peers have applied, so the most complete copy leads
/// (`trust/history.rs`, rule 1).
const FLOOR_ELECTIONS: u32 = 10;

/// The peers that have responded to a starting replica.
#[derive(Default)]
pub struct CheckedPeers {
    pub all: BTreeSet<ReplicaId>,
    /// The peers whose history contradicts this replica's.
    pub others: BTreeSet<ReplicaId>,
}

/// Compares a replica's identity and history with what its peers know.
pub struct Divergence {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
    pub discovery: Arc<Discovery>,
    pub reporter: Arc<Reporter>,
}

impl Divergence {
    /// Checks this replica's identity and history before it announces its generation. An error says
    /// why it must not announce yet. The check may also have stopped the replica.
    pub(crate) async fn check_start(&self, timeout: Duration) -> Result<CheckedPeers, String> {
        let me = self.core.id;
        // The log may end with this replica's uncommitted removal. Then use the committed members.
        let listing = self
            .discovery
            .newest_members()
            .await
            .filter(|it| it.membership().get_node(&me).is_some());
        let committed =
            || StoredMembership::clone(&self.core.metrics().committed_membership_config);
        let members = listing.unwrap_or_else(committed);
        let is_established = members.log_id().is_some() && members.nodes().count() > 1;
        let own = members.membership().get_node(&me).filter(|_| is_established);
        let Some((cluster, own)) = self.core.peers.cluster().get().zip(own) else {
            return Ok(CheckedPeers::default());
        };
        let at_url = self.core.report_of(cluster, (me, &own.peer_url), timeout);
        let (at_url, (member_list, reports)) =
            join(at_url, self.compare_histories(cluster, timeout)).await;
        let at_url = match member_list.urls.get(&me).filter(|url| **url != own.peer_url) {
            Some(moved) => self.core.report_of(cluster, (me, moved), timeout).await,
            None => at_url,
        };
        self.check_identity(at_url, &member_list, &reports)?;
        if self.core.peers.has_ended() {
            return Err("the replica has stopped".into());
        }
        // Both conditions are planted bugs, which only the simulator turns on.
        if is_planted!(IgnoresForks) || self.core.is_let_in_anyway() {
            return Ok(CheckedPeers::default());
        }
        let until = Instant::now() + FLOOR_ELECTIONS * self.core.settings.election.max;
        self.trust.set_first_election(FirstElection::new(me, &member_list, &reports), until);
        let others = reports.iter().filter(|(_, other)| contradicts(&reports[&me], other));
        let others = others.map(|(id, _)| *id).collect();
        Ok(CheckedPeers { all: reports.into_keys().collect(), others })
    }

    /// Checks that this process is the member that its directory names. `at_url` is the report from
    /// this member's registered URL.
    pub(crate) fn check_identity(
        &self,
        at_url: Option<Report>,
        member_list: &KnownMembership,
        reports: &Reports,
    ) -> Result<(), String> {
        let (me, has_waited) = (self.core.id, self.core.started.elapsed() > IDENTITY_TIMEOUT);
        let Some((url, given)) = member_list.urls.get(&me).zip(self.core.settings.members.get(&me))
        else {
            return Ok(());
        };
        let has_others_url = member_list.urls.iter().any(|(id, url)| *id != me && url == given);
        // Pass if this process responded at the registered URL (a report's `life` is its sender's
        // random `seed`), or if nobody did and the flags give the same URL. If the flags give
        // another URL, wait, and then pass unless that URL is another member's. The two empty arms
        // stop the replica, whereas the last arm makes the caller try again.
        match at_url {
            _ if is_planted!(TrustsDirectory) => return Ok(()),
            Some(there) if there.life == self.core.settings.seed => return Ok(()),
            Some(_) => {}
            None if url == given || (has_waited && !has_others_url) => return Ok(()),
            // Stop only if a peer has responded, because the local member list may be out of date.
            None if has_waited && reports.len() > 1 => {}
            None => {
                return Err(format!(
                    "its data is that of the member at {url}, where it does not reach itself"
                ));
            }
        }
        let cause = Cause::WrongDirectory { url: url.clone() };
        self.trust.handle(Event::Rejected(cause.clone()));
        Err(cause.to_string())
    }

    /// Collects the peers' reports, and stops this replica if a quorum contradicts its history.
    async fn compare_histories(
        &self,
        cluster: ClusterId,
        timeout: Duration,
    ) -> (KnownMembership, Reports) {
        let (member_list, reports) = self.reporter.gather_reports_within(cluster, timeout).await;
        if is_forked(self.core.id, &member_list, &reports) && !is_planted!(IgnoresForks) {
            self.trust.handle(Event::Diverged(Cause::Forked));
        }
        (member_list, reports)
    }

    /// Checks periodically for a forked history or a second cluster, until the replica stops.
    pub(crate) async fn watch_for_divergence(self: Arc<Self>, cluster: ClusterId) {
        let mut was_behind = false;
        while !self.core.peers.has_ended() {
            self.core.tick(INTERVAL).await;
            let Suspicions { is_contradicted, other_cluster } = self.trust.take_suspicions();
            let is_behind =
                self.core.applied_position().is_some_and(|(term, _)| term < self.core.term());
            // Compare only at a feature level that has repairs: an earlier release would reject the
            // request for a report, and with it the votes in the same batch.
            if is_contradicted || (is_behind && was_behind && self.trust.has_repair_level()) {
                self.compare_histories(cluster, self.core.report_timeout()).await;
            }
            was_behind = is_behind;
            if let Some((other, members)) = other_cluster {
                self.stop_if_second(cluster, other, &members).await;
            }
        }
    }

    /// Stops this replica if it bootstrapped `own` by mistake while it was a member of `other`.
    async fn stop_if_second(&self, own: ClusterId, other: ClusterId, members: &StoredMembership) {
        let (me, present, listed) = (self.core.id, self.core.state.members(), members.membership());
        let is_meant = listed
            .get_node(&me)
            .zip(present.url(me))
            .is_some_and(|(member, url)| member.is_at(url));
        // Sharing this member's URL and ID does not prove that the other cluster is its earlier
        // one. The cluster name or the configured members must match too.
        let given = &self.core.settings.members;
        let is_listed = |(id, url): (&ReplicaId, &String)| {
            listed.get_node(id).is_some_and(|it| *id != me && it.is_at(url))
        };
        // A distinctive cluster name (`trusts_callers`) is enough, except for `gryadka-etcd`
        // (`ignores_address`), whose clusters all have the same name.
        let has_own_name = self.core.settings.trusts_callers && !self.core.settings.ignores_address;
        let is_related = has_own_name || given.len() == 1 || given.iter().any(is_listed);
        if !is_meant || !is_related || !self.discovery.has_bootstrapped_empty(own) {
            return;
        }
        let url = |id| Some((id, listed.get_node(&id)?.peer_url.clone()));
        let urls = listed.voter_ids().filter_map(url).collect();
        let voters = BTreeMap::from_iter(
            self.discovery.identify(&urls).await.into_iter().chain([(me, None)]),
        );
        if is_second_cluster((me, self.core.nonce(), &present), other, &voters) {
            self.core.peers.set_confirmed(false);
            let disk = self.core.state.disk().clone();
            let write = move || write_superseded(&disk, own, other).map_err(io::Error::other);
            if let Err(error) = self.core.blocking.run(write).await {
                log::warn!("replica {me}: cannot record why it stops: {error}");
            }
            self.trust.handle(Event::Rejected(Cause::SecondCluster { cluster: other }));
        }
    }

    /// Whether the peers know this replica at `url`, and no other process runs as this member at
    /// `in_log`, the address in its own log. That address may be wrong: the entry that moves a
    /// member may never reach it, or may have reached only this member and then been overwritten.
    pub(crate) async fn has_moved(&self, in_log: &Member, url: &str) -> bool {
        let (id, Some(cluster)) = (self.core.id, self.core.peers.cluster().get()) else {
            return false;
        };
        let original =
            self.core.report_of(cluster, (id, &in_log.peer_url), self.core.report_timeout());
        let (original, (newest, reports)) =
            join(original, self.reporter.gather_reports(cluster)).await;
        // The newest membership may be an entry that was overwritten. So prefer the list of the
        // most advanced peer that has applied the log up to that position.
        let peers = reports.iter().filter(|(peer, it)| **peer != id && it.applied >= newest.since);
        let member_list =
            peers.max_by_key(|(_, it)| it.applied).map_or(&newest, |(_, it)| &it.member_list);
        let is_at_url = |known: &String| Member { peer_url: known.clone(), nonce: None }.is_at(url);
        // The old address is free if nobody responds there, or this process, or one with an empty
        // log.
        original.is_none_or(|it| it.life == self.core.settings.seed || it.last.is_none())
            && member_list.urls.get(&id).is_some_and(is_at_url)
    }
}
