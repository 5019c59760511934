//! Starts a replica, and runs its background tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join};
use identity::{OwnCluster, ReplicaId};
use os::lock;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::{Inner, Replica};
use crate::consensus::{Consensus, config};
use crate::leadership::failover::Failover;
use crate::leadership::leader_contact::LeaderContact;
use crate::leadership::placement::transfers::Placement;
use crate::membership::participation::Participation;
use crate::message::{Call, Lane};
use crate::repair::state::Repair;
use crate::settings::Settings;
use crate::state_machine::state::State;
use crate::storage::incoming::Incoming;
use crate::storage::job::Jobs;
use crate::storage::log::SharedLog;
use crate::storage::log_store::LogStore;
use crate::storage::machine_adapter::StateMachine;
use crate::storage::snapshot::Snapshots;
use crate::storage::store::first_condition;
use crate::support::runtime::Runtime;
use crate::transport::network::Network;
use crate::transport::peers::{End, OwnPeers, Peers};
use crate::types::{Member, Published};
use crate::write::admission::REFRESH_BYTES;
use crate::write::queues::{Queues, Receivers};

const TICK: Duration = Duration::from_millis(100);
/// How long a removed replica keeps serving, so that the others hear of the removal from a leader.
const FAREWELL: Duration = Duration::from_millis(500);
/// After this long without hearing a leader, a replica asks whether it is still a member.
const LEADERLESS: Duration = Duration::from_millis(500);
/// How long the leader may take to record a member's profile, and this replica to apply that.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);
/// How many times a replica asks its peers, which may be slow or starting, about a changed address.
const MOVE_CHECKS: usize = 10;

/// Why a replica does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings contradict each other.
    #[error("{0}")]
    Settings(String),
    /// The cluster knows this replica at a different address.
    #[error(
        "its peer address is configured as {own}, but the cluster knows it as {known}. If you \
         have updated its address, stop the process at {known}, and start this one again while \
         its peers are running. Otherwise start it at {known}, or remove it (curl -X DELETE \
         http://ANOTHER-MEMBER/{id}) and add a new member at {own} with an id that was never used"
    )]
    Moved {
        /// The ID of the replica that cannot start.
        id: ReplicaId,
        /// The configured address.
        own: String,
        /// The address in the Raft log.
        known: String,
    },
    /// openraft rejects the stored data.
    #[error("the replica cannot be started: {0}")]
    Raft(String),
}

impl Replica {
    /// Starts a replica on a store, whose jobs the caller must run meanwhile. Must be called within
    /// a `LocalSet`. `cluster` is the cluster that the store records. If there is none, the replica
    /// determines its cluster, or stops.
    pub fn start(
        settings: Settings,
        cluster: OwnCluster,
        (state, log): (State, SharedLog),
        jobs: Jobs,
        snapshots: Snapshots,
        peers: Arc<dyn Peers>,
    ) -> LocalBoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let config = config(&settings).map_err(StartError::Settings)?;
            let first_last = lock(&log).last.map(crate::types::position_of);
            let stored =
                lock(&log).cluster_record.as_ref().map(|cluster_record| cluster_record.cluster);
            let initial = first_condition(state.disk(), &settings, stored, first_last);
            let initial = initial.map_err(|error| StartError::Raft(error.to_string()))?;
            // Forwarded writes need a sender ID that is unique to this run. The store's tag is
            // random, and the replica ID distinguishes members with equal seeds.
            let drawn = settings.seed ^ lock(&log).generations.own.tag;
            state
                .forwarded_writes()
                .set_sender(SmallRng::seed_from_u64(drawn).random::<u64>() ^ settings.id);
            let peers = OwnPeers::new(peers, cluster);
            let log_store = LogStore::new(log.clone(), jobs.clone());
            let network = Network::new(&settings, peers.clone(), &state, &log_store, &snapshots);
            let machine = StateMachine::new(state.clone(), jobs.clone(), snapshots.clone());
            let (id, priority) = (settings.id, settings.priority());
            let term = lock(&log).vote.map_or(0, |vote| vote.leader_id.term);
            let consensus = Consensus::start(id, config, network.clone(), log_store, machine, term);
            let consensus = Runtime::scope(settings.seed, consensus).await;
            let consensus = consensus.map_err(|error| StartError::Raft(error.to_string()))?;
            let (queues, receivers) = Queues::new();
            let leader_contact = Arc::new(LeaderContact::starting_now());
            let participation = Arc::new(Participation::new(id));
            let repair =
                Repair::new(id, settings.self_repair, initial, &network, participation.clone());
            let failover =
                Failover::new(&settings, priority, &consensus, &network, &log, &leader_contact);
            let replica = Replica(Arc::new(Inner {
                repair,
                failover,
                placement: Placement::new(&settings, priority, &consensus, &network, &log),
                incoming: Incoming::new(state.clone(), snapshots.blocking),
                settings,
                started: Instant::now(),
                blocking: snapshots.blocking,
                consensus,
                state,
                log,
                appended: network.appended,
                jobs,
                retention: network.retention,
                peers,
                quorum: network.quorum,
                thrifty: network.thrifty,
                queues,
                leader_contact,
                participation,
                discovery: Default::default(),
                commit_seen: Default::default(),
                refresh_bytes: tokio::sync::Semaphore::new(REFRESH_BYTES as usize),
                changing: Default::default(),
                token_uses: Default::default(),
                warnings: Default::default(),
            }));
            if !replica.settings.ignores_address {
                replica.check_address().await?;
            }
            replica.spawn_tasks(receivers);
            Ok(replica)
        })
    }

    fn spawn_tasks(&self, receivers: Receivers) {
        spawn_local(self.clone().tend());
        spawn_local(self.clone().keep_time());
        spawn_local(self.clone().check_quorum());
        spawn_local(self.clone().replace_dead_leaders());
        spawn_local(self.clone().keep_best_leader());
        spawn_local(self.clone().ask_for_reads(receivers.reads));
        spawn_local(self.clone().append_writes(receivers.commands));
        spawn_local(self.clone().append_renewals(receivers.renewals));
        spawn_local(self.clone().expire());
        spawn_local(self.clone().reclaim());
        spawn_local(self.clone().compare_digests());
    }

    async fn replace_dead_leaders(self) {
        self.failover.replace_dead_leaders(async || self.prepare_campaign(true).await).await;
    }

    /// Fails if the configured address differs from the one that the cluster knows. The replica
    /// could call the others and be elected, but no member could call it.
    async fn check_address(&self) -> Result<(), StartError> {
        let id = self.settings.id;
        let members = self.newest_members().await;
        let members = members.ok_or_else(|| StartError::Raft("it has stopped".into()))?;
        let addresses = self.settings.members.get(&id).zip(members.membership().get_node(&id));
        let Some((own, known)) = addresses.filter(|(own, known)| !known.is_at(own)) else {
            return Ok(());
        };
        for _ in 0..MOVE_CHECKS {
            if self.has_moved(known, own).await {
                return Ok(());
            }
            sleep(TICK).await;
        }
        Err(StartError::Moved { id, own: own.clone(), known: known.peer_url.clone() })
    }

    /// Whether the peers know this replica at `url`, and no other process runs as this member at
    /// `in_log`, the address in its own log. That address may be wrong: the entry that moves a
    /// member may never reach it, or may have reached only this member and then been overwritten.
    async fn has_moved(&self, in_log: &Member, url: &str) -> bool {
        let (id, Some(cluster)) = (self.settings.id, self.peers.cluster().get()) else {
            return false;
        };
        let original = self.report_of(cluster, (id, &in_log.peer_url), self.report_timeout());
        let (original, (newest, reports)) = join(original, self.gather_reports(cluster)).await;
        let peers = reports.iter().filter(|(peer, it)| **peer != id && it.applied >= newest.since);
        let member_list =
            peers.max_by_key(|(_, it)| it.applied).map_or(&newest, |(_, it)| &it.member_list);
        let is_at_url = |known: &String| Member { peer_url: known.clone(), nonce: None }.is_at(url);
        original.is_none_or(|it| it.life == self.settings.seed || it.last.is_none())
            && member_list.urls.get(&id).is_some_and(is_at_url)
    }

    /// Finds this replica's cluster, and waits until the replica may participate. Then each tick
    /// stops the replica if it has failed or was removed, compacts the Raft log, and publishes this
    /// member's profile until that is recorded. A leader also advances membership changes, and a
    /// replica that hears no leader asks whether it is still a member.
    async fn tend(self) {
        if !self.belong().await {
            return;
        }
        let Some(noted) = self.enter().await else { return };
        if !self.initialize().await {
            return;
        }
        spawn_local(self.clone().go_on_announcing(noted));
        let cluster = self.peers.cluster().get().expect("it takes part");
        spawn_local(self.clone().watch_for_divergence(cluster));
        let me = self.settings.id;
        let mut leader_shown = None;
        let mut publishing = Instant::now();
        loop {
            self.tick(TICK).await;
            let metrics = self.metrics();
            if let Err(error) = &metrics.running_state {
                return self.peers.end(End::Broken(error.to_string()));
            }
            if self.state.members().retired.contains(&me) {
                sleep(FAREWELL).await;
                return self.peers.end(End::Removed);
            }
            let leader = self.leader();
            if leader.map(|leader| (leader, metrics.current_term)) != leader_shown {
                leader_shown = leader.map(|leader| (leader, metrics.current_term));
                if let Some((leader, term)) = leader_shown {
                    log::info!("replica {me}: replica {leader} leads in term {term}");
                }
            }
            let silence = self.leader_contact.silence();
            if leader == Some(me) {
                self.tend_members(&metrics).await;
            } else if silence > LEADERLESS.max(self.settings.election.max) {
                // This tests `silence`, not `leader`, because a learner never forgets its leader.
                self.greet().await;
            }
            self.compact(&metrics).await;
            if metrics.current_leader.is_some()
                && !self.is_published()
                && self.doubt().is_none()
                && Instant::now() >= publishing
                && self.publish_itself().await
            {
                publishing = Instant::now() + PUBLISH_TIMEOUT;
            }
        }
    }

    /// Asks all known and configured members whether this replica is still a member.
    async fn greet(&self) {
        let members = self.state.members();
        let known_urls = members.membership.nodes().map(|(id, member)| (*id, &member.peer_url));
        let given = self.settings.members.iter().map(|(id, url)| (*id, url));
        let mut known: BTreeMap<ReplicaId, &String> = given.chain(known_urls).collect();
        known.remove(&self.settings.id);
        for (id, url) in known {
            // Ignores the result: `peers` itself stops this replica on `Reply::Removed`.
            let _ = self
                .peers
                .call(id, url, Lane::Control, Call::Hello, self.settings.election.max)
                .await;
        }
    }

    /// Asks the leader to record this replica's profile. Returns false to retry without a pause.
    async fn publish_itself(&self) -> bool {
        if self.state.members().url(self.settings.id).is_none() {
            return false;
        }
        match self.note(self.publication(), Instant::now() + PUBLISH_TIMEOUT).await {
            Ok(Published::Noted | Published::NotMember) => true,
            Ok(Published::OtherNonce) => {
                self.end_as_forgotten();
                true
            }
            Err(rejection) => {
                log::debug!("the others were not told of this replica yet: {rejection}");
                false
            }
        }
    }
}
