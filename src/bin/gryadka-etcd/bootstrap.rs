//! The network side of the [bootstrap](raft::bootstrap::etcd) of a cluster; start at `agree`. A
//! *candidate* is a member that has no cluster yet, and the *charter* is the initial state on which
//! a majority of candidates agrees. A `PeerDiscovery` collects the peers' reports and chooses each
//! step.
//!
//! `gryadka-etcd` runs this at startup, before it has a Raft replica. The candidates choose the
//! charter (`BootstrapRecord`) by single-decree Paxos: each publishes its state at `FOUNDING_PATH`
//! and polls the others. A candidate's `origin.data` describes the etcd data that it has
//! *converted* to this server's format, and is `None` if it started empty.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use futures::future::join_all;
use gryadka::node::{self, ReservedPorts};
use health::Start;
use identity::bootstrap_evidence::Observation;
use identity::start::Flags;
use os::address::HttpUrl;
use peer::{DiscoveryClient, FOUNDING_PATH, discover};
use raft::bootstrap::etcd::agreement::{
    BootstrapRecord, Candidate, PeerStatus, Statuses, Step, candidates,
};
use raft::bootstrap::etcd::directory::Identity;
use raft::bootstrap::etcd::peer_discovery::{ClusterCall, MAX_URLS, PeerDiscovery};
use raft::cluster_match::InitialCluster;
use service::RepeatedWarning;
use service::node::context::Context;
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

/// The pause before the next attempt to take a step.
const STEP_PAUSE: Duration = Duration::from_millis(20);
/// The pauses between polls of a peer that responds, and of one that does not.
const ASK_PAUSE: Duration = Duration::from_millis(50);
const SILENCE_PAUSE: Duration = Duration::from_millis(200);
/// The minimum time that a majority waits for the other voters.
const MIN_WAIT: Duration = Duration::from_secs(1);
/// How many calls from members of a running cluster may wait. They are signs that one exists.
const QUEUED_CALLS: usize = 64;

/// A member that is looking for its cluster.
pub struct Bootstrapping<'a> {
    pub context: &'a Arc<Context>,
    pub election_timeout: Duration,
    /// The members from `--initial-cluster`. Empty unless the flags describe a new cluster.
    pub initial: InitialCluster,
    /// The peers to ask if this member's etcd data does not list the member itself, which happens
    /// if it had only begun to join the etcd cluster.
    pub initial_urls: Vec<HttpUrl>,
    pub flags: Flags,
    /// Whether an operator has asked for a restore. `flags.replaces_cluster` cannot show that,
    /// because the Helm chart passes `--await-restore` automatically.
    pub awaits_restore: bool,
    /// The URLs at which earlier starts have seen members of a cluster.
    pub member_urls: Vec<HttpUrl>,
    /// The client ports, which are closed if the cluster is not about to serve.
    pub ports: &'a Cell<ReservedPorts>,
    /// Persists this member's bootstrap state, together with the latest `member_urls`.
    pub save: &'a Save<'a>,
}

type Save<'a> = dyn Fn(&Candidate, &[HttpUrl]) -> Result<(), String> + 'a;

/// How a member has found its cluster.
pub enum Outcome {
    Bootstrap(Box<BootstrapRecord>),
    /// The member has lost its data, and rejoins to be repaired.
    Rejoin(Identity),
}

impl Bootstrapping<'_> {
    /// Waits until the member has a cluster. `prepare` builds its bootstrap state first, on another
    /// thread, while the listeners report to peers that the member is converting.
    pub fn run(
        &self,
        prepare: impl FnOnce() -> Result<Candidate, String> + Send + 'static,
    ) -> Result<(Candidate, Outcome), String> {
        actix::System::new().block_on(async {
            let (shown, status) = watch::channel(json(&PeerStatus::Converting));
            let (caller, calls) = mpsc::channel(QUEUED_CALLS);
            let _listeners = node::listen_for_bootstrap(self.context, status, caller)
                .map_err(|it| it.to_string())?;
            let mut me = spawn_blocking(prepare).await.map_err(|error| error.to_string())??;
            let outcome = self.agree(&mut me, &shown, calls).await?;
            Ok((me, outcome))
        })
    }

    /// Polls the peers and takes the protocol's steps, until this member has a cluster or must
    /// exit. Each promise or acceptance is saved before the peers see it through `shown`.
    async fn agree(
        &self,
        me: &mut Candidate,
        shown: &watch::Sender<String>,
        mut calls: mpsc::Receiver<ClusterCall>,
    ) -> Result<Outcome, String> {
        let peer_discovery = Rc::new(RefCell::new(PeerDiscovery::remembering(&self.member_urls)));
        peer_discovery.borrow_mut().awaits_restore = self.awaits_restore;
        peer_discovery.borrow_mut().initial =
            Some(self.initial.clone()).filter(|it| self.heeds_signs(me) && it.own == me.id);
        let (inquirer, mut saved) =
            (Rc::new(DiscoveryClient::new(self.context)), self.member_urls.clone());
        let (mut asked, mut warning) = (BTreeSet::new(), RepeatedWarning::default());
        let (began, (waits, latest_wait)) = (Instant::now(), watch::channel(None));
        actix::spawn(announce_wait(DiscoveryClient::new(self.context), latest_wait));
        // `count` is the number of other candidates. `since` is when it last grew or `me` changed.
        let (mut since, mut count, mut converting_at) = (began, 0, began);
        shown.send_replace(json(&PeerStatus::Candidate(me.clone().into())));
        loop {
            let (step, members) = {
                let seen = &mut *peer_discovery.borrow_mut();
                while let Ok(call) = calls.try_recv() {
                    seen.note_call(me, call);
                }
                let members = seen.urls_to_remember(me, self.flags);
                for url in self.urls(me, &seen.heard).into_iter().chain(members.clone()) {
                    if asked.len() < MAX_URLS && asked.insert(url.clone()) {
                        actix::spawn(keep_asking(
                            url,
                            inquirer.clone(),
                            peer_discovery.clone(),
                            self.max_wait(),
                            began,
                        ));
                    }
                }
                let now = candidates(&seen.heard).count();
                if std::mem::replace(&mut count, now) < now {
                    since = Instant::now();
                }
                // `next` accepts a mere majority only once no new candidate has appeared for this
                // long.
                let is_settled = since.elapsed() >= self.max_wait();
                // There is no step until every known URL has been polled once.
                let step = || seen.next(me, self.flags, began.elapsed(), is_settled);
                ((seen.tried == asked).then(step), members)
            };
            if members != saved {
                (self.save)(me, &members)?;
                saved = members;
            }
            // A member that cannot proceed may have lost its data, and belong to a running cluster.
            if matches!(step, Some(Step::Wait(_) | Step::Exit(_)))
                && let Some(identity) = self.find_itself(me, &peer_discovery).await
            {
                return Ok(Outcome::Rejoin(identity));
            }
            match step {
                Some(Step::Enter(bootstrap_record)) => {
                    return Ok(Outcome::Bootstrap(bootstrap_record.into()));
                }
                Some(step @ (Step::Promise(_) | Step::Accept(..))) => me.take(step),
                Some(Step::Exit(why)) => {
                    // Wait before exiting, so the others see this member and log the reason too.
                    sleep(MIN_WAIT).await;
                    return Err(rejection(me, &why));
                }
                Some(Step::Wait(why)) if began.elapsed() >= self.max_wait() => {
                    // A majority waits `max_wait` for the rest. After twice that, the wait has no
                    // bound, and load balancers must see that this member does not serve.
                    let is_converting = |it: &PeerStatus| *it == PeerStatus::Converting;
                    if peer_discovery.borrow().heard.values().any(is_converting) {
                        converting_at = Instant::now();
                    } else if converting_at.elapsed() >= 2 * self.max_wait() {
                        // Dropping the ports closes them.
                        self.ports.take();
                    }
                    let why = format!("no cluster yet: {why}");
                    warning.say(&why);
                    let own = me.origin.members.get(&me.id).cloned().unwrap_or_default();
                    let peers = asked.iter().filter(|url| !own.contains(url)).cloned().collect();
                    waits.send_replace(Some(Wait { me: me.clone(), why, peers }));
                    sleep(STEP_PAUSE).await;
                    continue;
                }
                Some(Step::Wait(_)) | None => {
                    sleep(STEP_PAUSE).await;
                    continue;
                }
            }
            (self.save)(me, &saved)?;
            shown.send_replace(json(&PeerStatus::Candidate(me.clone().into())));
            since = Instant::now();
        }
    }

    fn max_wait(&self) -> Duration {
        self.election_timeout.max(MIN_WAIT)
    }

    /// Whether to watch for signs of an existing cluster: this member has no data, and was not told
    /// to replace a cluster.
    fn heeds_signs(&self, me: &Candidate) -> bool {
        me.origin.data.is_none() && !self.flags.replaces_cluster
    }

    /// Looks up the identity of a member that has lost its data in the running cluster. The ID
    /// derived from its flags would be wrong after a URL change, or a restore with another token.
    async fn find_itself(
        &self,
        me: &Candidate,
        peer_discovery: &RefCell<PeerDiscovery>,
    ) -> Option<Identity> {
        // Ask only the peers that have responded, because the rest may belong to another cluster.
        let mut peers = peer_discovery.borrow().member_urls();
        peers.retain(|url| peer_discovery.borrow().heard.contains_key(url));
        if !self.flags.self_repair || me.origin.data.is_some() || peers.is_empty() {
            return None;
        }
        let found =
            discover(self.context, me.origin.members.get(&me.id)?, &peers, Duration::ZERO).await;
        let (id, members) = match found {
            Ok(found) => found,
            // The lookup fails without a leader, or if the URL is spelled differently. If a peer
            // shows that this member has lost its data, take the identity from the flags.
            Err(_)
                if me.origin.members.len() > 1
                    && me.has_lost_its_data(&peer_discovery.borrow().heard) =>
            {
                let first = |(id, urls): (&u64, &Vec<HttpUrl>)| Some((*id, urls.first()?.clone()));
                (me.id, me.origin.members.iter().filter_map(first).collect())
            }
            Err(_) => {
                sleep(SILENCE_PAUSE).await;
                return None;
            }
        };
        // Rejoin only if the cluster has recorded another nonce (a store's random ID) for this
        // member. An initial member that merely starts late has lost nothing, and bootstraps.
        peer_discovery.borrow().knows_other_store(id, me.nonce).then_some(Identity {
            id,
            members,
            join: true,
        })
    }

    /// The peer URLs to poll. A member that lagged in etcd learns of newer members from the others.
    /// A member with several URLs also polls itself, to find out which of them work.
    fn urls(&self, me: &Candidate, heard: &Statuses) -> Vec<HttpUrl> {
        let cluster = |it: &Candidate| it.origin.data.as_ref().map(|data| data.cluster);
        let others = candidates(heard).map(|(_, it)| it);
        let others = others.filter(|it| cluster(me).is_some() && cluster(it) == cluster(me));
        let members = others.chain([me]).flat_map(|it| &it.origin.members);
        let members = members.filter(|(id, urls)| **id != me.id || urls.len() > 1);
        let initial = self.initial_urls.iter().filter(|_| !me.origin.members.contains_key(&me.id));
        members.flat_map(|(_, urls)| urls).chain(initial).cloned().collect()
    }
}

#[derive(Clone)]
struct Wait {
    me: Candidate,
    why: String,
    peers: Vec<HttpUrl>,
}

/// Reports to systemd why the member is waiting, until the start is reported as successful.
async fn announce_wait(inquirer: DiscoveryClient, mut waits: watch::Receiver<Option<Wait>>) {
    let mut reports = node::SystemdReports::default();
    while node::systemd_listens() && waits.changed().await.is_ok() {
        let Some(Wait { me, why, peers }) = waits.borrow().clone() else { continue };
        let probe = async |url: &HttpUrl| {
            (url.to_string(), node::probe_peer(&inquirer, url, Some(&me)).await)
        };
        let peers = join_all(peers.iter().map(probe)).await;
        if reports.announce_start(Start { obstacle: Some(why), peers, ..Start::default() }) {
            return reports.show("not serving: it has no cluster yet");
        }
        sleep(SILENCE_PAUSE).await;
    }
}

/// Polls one peer URL forever, and records what it finds in `peer_discovery`.
///
/// An `Unresponsive` peer may hold a cluster's data, so it keeps an empty member from
/// bootstrapping, and `Absent` lifts that. So a peer that does not respond is absent only if the
/// bare connection fails or times out, or the request fails within `max_wait`. A request that fails
/// later proves nothing, and leaves the latest observation in place.
async fn keep_asking(
    url: HttpUrl,
    inquirer: Rc<DiscoveryClient>,
    peer_discovery: Rc<RefCell<PeerDiscovery>>,
    max_wait: Duration,
    started: Instant,
) {
    let observe = |seen| peer_discovery.borrow_mut().observe(&url, seen);
    loop {
        // A peer is not absent just because the name server is slow.
        let resolve = || net::dns::resolve(url.host(), url.port(), SILENCE_PAUSE);
        while resolve().await.is_err_and(|error| error.is_pending()) {
            observe(Observation::Unresponsive);
        }
        // If the request is slow, try a bare connection, to tell a hung process from a dead host.
        let probe = async {
            sleep(SILENCE_PAUSE).await;
            let accepts = net::dns::connect(url.host(), url.port(), max_wait).await.is_ok();
            observe(if accepts { Observation::Unresponsive } else { Observation::Absent });
            std::future::pending().await
        };
        let began = Instant::now();
        let status = tokio::select! {
            status = ask(&inquirer, &url, 2 * max_wait) => status,
            never = probe => never,
        };
        if status.is_none() && began.elapsed() < max_wait {
            observe(Observation::Absent);
        }
        let pause = if status.is_some() { ASK_PAUSE } else { SILENCE_PAUSE };
        peer_discovery.borrow_mut().note_response(&url, status, started.elapsed());
        sleep(pause).await;
    }
}

async fn ask(inquirer: &DiscoveryClient, url: &HttpUrl, limit: Duration) -> Option<PeerStatus> {
    let response = timeout(limit, inquirer.get(url, FOUNDING_PATH, "")).await.ok()?;
    match response.inspect_err(|why| log::debug!("{url}: {why}")).ok()? {
        (StatusCode::OK, body) => {
            Some(serde_json::from_slice(&body).unwrap_or(PeerStatus::Foreign))
        }
        (StatusCode::NOT_FOUND, _) => Some(PeerStatus::Foreign),
        _ => None,
    }
}

fn json(status: &PeerStatus) -> String {
    serde_json::to_string(status).expect("numbers and text")
}

fn rejection(Candidate { id, origin, .. }: &Candidate, why: &str) -> String {
    let first = match origin.data {
        None => "restore its data directory, start it with self-repair on",
        Some(_) => "stop all members and restore one snapshot on each",
    };
    format!("member {id:x} cannot take part: {why}; {first}, or {}", replacement(*id))
}

/// Instructions for replacing a member, for error messages.
pub fn replacement(id: u64) -> String {
    format!(
        "replace it: `etcdctl member remove {id:x}` if it is listed, delete member/, `etcdctl \
         member add`, and start it with the settings that this prints"
    )
}
