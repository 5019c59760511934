//! Reports a node's health in its log and to systemd. While the node waits for a restore, it also
//! looks for a *survivor*: a peer that still has another cluster's data, which may be newer than
//! any backup.
//!
//! A node waits for a restore if it was started with `--await-restore`: it bootstraps an empty
//! cluster, which blocks clients until a backup has been loaded.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caspaxos::AcceptorId;
use health::{Cause, Health, PeerState, Start};
use identity::RestoreMark;
use peer::DiscoveryClient;
use raft::DistrustReason;
use tokio::time::sleep;

use super::peers::{survey_acceptors, survey_replicas};
use super::slow_requests::log_slow_requests;
use super::systemd::{SystemdReports, systemd_listens};
use super::voters::Voters;
use crate::frontend::health::quorum_timeout;
use crate::http::ClientState;

const INTERVAL: Duration = Duration::from_secs(1);
/// A change in health is logged once this many checks in a row show it, to skip brief elections.
const SIGHTINGS: u32 = 3;
const START_INTERVAL: Duration = Duration::from_millis(100);

/// Watches the health of a node that serves clients.
pub struct HealthWatch {
    pub state: ClientState,
    pub voters: Voters,
    /// The ID of the node's own acceptor, which the startup check does not count as a peer.
    pub acceptor: Option<AcceptorId>,
    /// A further line for the log, for whenever the node loses its quorum.
    pub advice_without_quorum: Option<String>,
}

impl HealthWatch {
    /// Reports to systemd, logs health changes and slow requests, and looks for a survivor, until
    /// the node stops.
    pub async fn run(self) {
        let slow_requests = log_slow_requests(&self.state, &self.voters, INTERVAL);
        tokio::join!(
            self.await_start(),
            self.log_changes(),
            slow_requests,
            self.look_for_survivor()
        );
    }

    /// Notifies systemd once the start has succeeded, then keeps the status line current.
    async fn await_start(&self) {
        if !systemd_listens() {
            return;
        }
        let (inquirer, mut reports) =
            (DiscoveryClient::new(self.state.context()), SystemdReports::default());
        while !reports.announce_start(self.describe_start(&inquirer).await) {
            sleep(START_INTERVAL).await;
        }
        loop {
            // An idle CASPaxos node does not notice a lost quorum, so it has to probe with a read.
            let health = match self.state.acceptors() {
                Some(_) => self.state.probe_health(quorum_timeout(self.state.context())).await,
                None => self.state.observe_health(None).await,
            };
            reports.show(&status_line(&health));
            sleep(INTERVAL).await;
        }
    }

    /// Collects the facts from which `SystemdReports` decides whether the start has succeeded.
    async fn describe_start(&self, inquirer: &DiscoveryClient) -> Start {
        let state = &self.state;
        // Check only the quorum: a start succeeds even while a restore blocks clients.
        let read = state.service.check_quorum(quorum_timeout(self.state.context())).await;
        let obstacle = match &read {
            Ok(()) => state.check_store().await.err(),
            Err(why) => Some(why.to_string()),
        };
        if let Some(admin) = state.acceptors() {
            let start = survey_acceptors(inquirer, admin, self.acceptor.as_ref()).await;
            return Start { obstacle, is_catching_up: read.is_ok(), ..start };
        }
        let v3 = state.service.v3().expect("a node without acceptors serves through its replica");
        let replica = v3.replica();
        let peers = survey_replicas(inquirer, replica).await;
        // `Emptied` means that the store is new, and replaces one that was lost or set aside.
        let has_data = !matches!(replica.doubt(), Some((DistrustReason::Emptied, _)));
        // Only a voter expects calls: voters probe each other, but only a leader calls a learner.
        let is_voter = !replica.state().members().is_learner(v3.member_id());
        Start {
            obstacle,
            cluster: state.cluster_id.get().filter(|_| has_data).map(|id| id.to_string()),
            peers,
            is_uncalled: is_voter && !self.state.context().is_called.load(Relaxed),
            is_catching_up: replica.hears_leader(),
        }
    }

    /// While a restore is awaited, polls the peers, and logs an error if one has another cluster's
    /// data. A leftover `--await-restore` lets a majority that lost its data start a new cluster,
    /// and the operator must learn of the surviving data before restoring a backup.
    async fn look_for_survivor(&self) -> Option<()> {
        let (state, inquirer) = (&self.state, DiscoveryClient::new(self.state.context()));
        let v3 = state.service.v3()?;
        while state.with_awaited(state.service.restore_mark()) == RestoreMark::AWAITED {
            for (url, peer) in survey_replicas(&inquirer, v3.replica()).await {
                if let PeerState::Member(cluster) = peer
                    && state.cluster_id.get().is_some_and(|own| own.to_string() != cluster)
                {
                    let advice = format!(
                        "a restore is awaited (--await-restore), but the member at {url} has \
                         responded with the data of cluster {cluster}, which may be newer than \
                         any backup; to keep it, see docs/etcd/disasters.md#a-majority-is-lost"
                    );
                    log::error!("{}: {advice}", state.node);
                    return self.state.context().survivor_advice.set(advice).ok();
                }
            }
            sleep(INTERVAL).await;
        }
        None
    }

    async fn log_changes(&self) {
        let causes = |health: &Health| Vec::from_iter(health.findings().map(|it| it.cause));
        let (mut logged, mut sightings) = (Health::from_iter([]), 0);
        loop {
            sleep(INTERVAL).await;
            let health = self.state.observe_health(None).await;
            sightings = if causes(&health) == causes(&logged) { 0 } else { sightings + 1 };
            if sightings < SIGHTINGS {
                continue;
            }
            // Skip `Closed`: the code that closes a member to clients logs a more exact reason.
            let is_new = |cause| !logged.has(cause) && cause != Cause::Closed;
            for finding in health.findings().filter(|it| is_new(it.cause)) {
                log::warn!("{}: {}", self.state.node, finding.message);
            }
            if let Some(advice) = &self.advice_without_quorum
                && health.has(Cause::NoQuorum)
                && is_new(Cause::NoQuorum)
            {
                log::warn!("{}: {advice}", self.state.node);
            }
            if health.serves_writes && !logged.serves_writes {
                log::info!("{}: it serves reads and writes again", self.state.node);
            } else if logged.has(Cause::NoQuorum) && !health.has(Cause::NoQuorum) {
                log::info!("{}: it has a quorum, and is {}", self.state.node, status_line(&health));
            }
            (logged, sightings) = (health, 0);
        }
    }
}

fn status_line(health: &Health) -> String {
    let state = match (health.serves_reads, health.serves_writes) {
        (true, true) => "serving",
        (true, false) if health.has(Cause::DataDirectory) || health.has(Cause::Alone) => {
            "serving only reads"
        }
        (true, false) => "serving only reads and deletes",
        (false, _) => "not serving",
    };
    let messages = health.findings().map(|it| it.message.as_str());
    Vec::from_iter([state].into_iter().chain(messages)).join(": ")
}
