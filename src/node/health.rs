//! Reports a node's health in its log and to systemd.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use health::{Cause, Health, Start};
use requests::context::context;
use tokio::time::sleep;

use super::systemd::{SystemdReports, systemd_listens};
use super::voters::{Voter, Voters};
use crate::config::HttpUrl;
use crate::http::ClientState;
use crate::rpc::{FOUNDING_PATH, Inquirer};
use crate::serving::health::quorum_timeout;

const INTERVAL: Duration = Duration::from_secs(1);
/// A change is reported once it has been seen this often, so that an election is not.
const SIGHTINGS: u32 = 3;
const START_INTERVAL: Duration = Duration::from_millis(100);

/// The parts of a node that serves clients.
pub struct HealthWatch {
    pub state: ClientState,
    pub voters: Voters,
    /// Whether its store was empty at the start.
    pub was_empty: bool,
    pub repairs_itself: bool,
}

impl HealthWatch {
    /// Runs until the node stops.
    pub async fn run(self) {
        tokio::join!(self.await_start(), self.log_changes());
    }

    /// Tells systemd once the start has succeeded, and keeps its status line current.
    async fn await_start(&self) {
        if !systemd_listens() {
            return;
        }
        let (inquirer, mut reports) = (Inquirer::default(), SystemdReports::default());
        while !reports.announce_start(self.describe_start(&inquirer).await) {
            sleep(START_INTERVAL).await;
        }
        loop {
            // An idle CASPaxos node does not notice that it has lost its quorum.
            let health = match self.state.acceptors() {
                Some(_) => self.state.probe_health(quorum_timeout()).await,
                None => self.state.observe_health(None).await,
            };
            reports.show(&status_line(&health));
            sleep(INTERVAL).await;
        }
    }

    async fn describe_start(&self, inquirer: &Inquirer) -> Start {
        let Self { state, voters, was_empty, repairs_itself } = self;
        let others = voters.list().into_iter().filter(|it| !matches!(it, Voter::Own));
        let urls = Vec::from_iter(others.map(|voter| match voter {
            Voter::Peer(url) => url.parse().ok(),
            Voter::Own | Voter::External => None,
        }));
        let mut start = survey_peers(inquirer, &urls).await;
        // Whether clients are admitted, as during a restore, does not depend on this start.
        let read = state.service.check_quorum(quorum_timeout()).await;
        start.obstacle = match &read {
            Ok(()) => state.check_store().await.err(),
            Err(why) => Some(why.to_string()),
        };
        let Some(v3) = state.service.v3() else {
            // A bootstrap needs all acceptors, and a lost one needs a repair or an operator.
            let is_new = *was_empty && (!repairs_itself || state.cluster_id.get().is_none());
            return Start { is_new, is_catching_up: read.is_ok(), ..start };
        };
        let replica = v3.replica();
        // A leader serves over its own calls, even if no peer's call can reach it.
        let is_uncalled =
            read.is_ok() && start.running_peers > 0 && !context().is_called.load(Relaxed);
        let is_cut_off = is_uncalled || !replica.cut_off_voters().is_empty();
        let why = "its running peers cannot call it; check its peer URL, its certificate and the \
                   names that it allows";
        // A member of `gryadka-etcd` was added before its start, or has found its cluster by now.
        let is_unknown = replica.state().members().url(v3.member_id()).is_none();
        Start {
            obstacle: start.obstacle.clone().or(is_uncalled.then(|| why.into())),
            rejection: start.rejection.clone().or(is_cut_off.then(|| why.into())),
            is_new: *was_empty && is_unknown && replica.doubt().is_none() && !state.etcd().is_etcd,
            is_catching_up: replica.hears_leader() && !is_cut_off,
            ..start
        }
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
            // Whatever closes a member to clients logs a more exact reason itself.
            let is_new = |cause| !logged.has(cause) && cause != Cause::Closed;
            for finding in health.findings().filter(|it| is_new(it.cause)) {
                log::warn!("{}: {}", self.state.node, finding.message);
            }
            if health.serves_writes && !logged.serves_writes {
                log::info!("{}: it serves reads and writes again", self.state.node);
            }
            (logged, sightings) = (health, 0);
        }
    }
}

fn status_line(health: &Health) -> String {
    let state = match (health.serves_reads, health.serves_writes) {
        (true, true) => "serving",
        (true, false) => "serving only reads and deletes",
        (false, _) => "not serving",
    };
    let messages = health.findings().map(|it| it.message.as_str());
    Vec::from_iter([state].into_iter().chain(messages)).join(": ")
}

/// Finds out which peers are running, and whether one of those cannot be called. A peer without a
/// URL counts as absent.
pub async fn survey_peers(inquirer: &Inquirer, urls: &[Option<HttpUrl>]) -> Start {
    let limit = quorum_timeout();
    let ask = async |url: &HttpUrl| {
        let response = tokio::time::timeout(limit, inquirer.get(url, FOUNDING_PATH, "")).await;
        let why = match response.unwrap_or_else(|_| Err("no response in time".into())) {
            Ok((status, _)) if ![400, 401, 403].contains(&status.as_u16()) => return Some(None),
            Ok((status, _)) => status.to_string(),
            Err(why) => why,
        };
        let connect = resolver::connect(url.host(), url.port(), limit);
        tokio::time::timeout(limit, connect).await.ok()?.ok()?;
        Some(Some(format!("the peer at {url} is running, but cannot be called: {why}")))
    };
    let answers = futures::future::join_all(urls.iter().flatten().map(ask)).await;
    let running = Vec::from_iter(answers.into_iter().flatten());
    Start {
        peers: urls.len(),
        running_peers: running.len(),
        rejection: running.into_iter().flatten().next(),
        ..Start::default()
    }
}
