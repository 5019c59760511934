//! Starts a replica, and runs its background tasks.
//!
//! The node opens the store and starts its storage thread. `Replica::start` then starts openraft on
//! that store, and builds the other parts around it. The replica does not vote or serve yet when
//! this returns: the task `tend` first finds its cluster, and has a quorum confirm its store.

use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use identity::{OwnCluster, ReplicaId};
use os::lock;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::Replica;
use super::assembly::{Parts, Waiting, connect};
use crate::consensus::{Consensus, config};
use crate::core::Core;
use crate::core::leader_contact::LeaderContact;
use crate::core::participation::Participation;
use crate::leadership::election_timing::ElectionTimer;
use crate::rebalancing::Rebalancer;
use crate::settings::Settings;
use crate::state_machine::state::State;
use crate::storage::job::Jobs;
use crate::storage::log::SharedLog;
use crate::storage::log_store::LogStore;
use crate::storage::machine_adapter::StateMachine;
use crate::storage::snapshot::Snapshots;
use crate::storage::store::first_condition;
use crate::support::runtime::Runtime;
use crate::transport::network::Network;
use crate::transport::peers::{OwnPeers, Peers};

/// How many times a replica asks its peers, which may be slow or starting, about a changed address.
const MOVE_CHECKS: usize = 10;
const MOVE_CHECK_PAUSE: Duration = Duration::from_millis(100);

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
            // Determine whether the store may have lost data, and so needs a repair.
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
            let id = settings.id;
            let term = lock(&log).term();
            let consensus = Consensus::start(id, config, network.clone(), log_store, machine, term);
            let consensus = Runtime::scope(settings.seed, consensus).await;
            let consensus = consensus.map_err(|error| StartError::Raft(error.to_string()))?;
            let core = Core {
                id,
                settings,
                started: Instant::now(),
                consensus,
                state,
                log,
                appended: network.appended.clone(),
                jobs,
                blocking: snapshots.blocking,
                peers,
                quorum: network.quorum.clone(),
                leader_contact: Arc::new(LeaderContact::starting_now()),
                participation: Participation::new(id),
            };
            let (parts, waiting) = Parts::new(core, &network, initial);
            let replica = Replica(Arc::new(parts));
            if !replica.core.settings.ignores_address {
                replica.check_address().await?;
            }
            replica.spawn_tasks(waiting);
            Ok(replica)
        })
    }

    fn spawn_tasks(&self, waiting: Waiting) {
        let Parts { core, trust, scrub_status, placement, appender, member_changes, .. } = &**self;
        spawn_local(self.clone().tend());
        spawn_local(connect!(ElectionTimer { core, trust }).keep_time());
        spawn_local(self.quorum_monitor.clone().check_quorum());
        spawn_local(self.clone().replace_dead_leaders());
        let rebalancer =
            connect!(Rebalancer { core, scrub_status, placement, appender, member_changes });
        spawn_local(rebalancer.keep_best_leader());
        spawn_local(self.reads.clone().ask_for_reads(waiting.reads));
        spawn_local(appender.clone().append_writes(waiting.writes.commands));
        spawn_local(appender.clone().append_renewals(waiting.writes.renewals));
        spawn_local(self.expiry.clone().expire_ttls());
        spawn_local(self.compactor.clone().reclaim());
        spawn_local(self.digests.clone().compare_digests());
    }

    async fn replace_dead_leaders(self) {
        // `true` is `is_voter`: only voters campaign in a failover.
        self.failover.replace_dead_leaders(async || self.trust.prepare_campaign(true).await).await;
    }

    /// Fails if the configured address differs from the one that the cluster knows. The replica
    /// could call the others and be elected, but no member could call it.
    async fn check_address(&self) -> Result<(), StartError> {
        let id = self.core.id;
        let members = self.discovery.newest_members().await;
        let members = members.ok_or_else(|| StartError::Raft("it has stopped".into()))?;
        let addresses = self.core.settings.members.get(&id).zip(members.membership().get_node(&id));
        let Some((own, known)) = addresses.filter(|(own, known)| !known.is_at(own)) else {
            return Ok(());
        };
        for _ in 0..MOVE_CHECKS {
            if self.divergence.has_moved(known, own).await {
                return Ok(());
            }
            sleep(MOVE_CHECK_PAUSE).await;
        }
        Err(StartError::Moved { id, own: own.clone(), known: known.peer_url.clone() })
    }
}
