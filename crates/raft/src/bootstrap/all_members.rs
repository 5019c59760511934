//! Determines a replica's cluster: how initial members bootstrap one, and how added members join.
//!
//! A *nonce* is the random number that identifies a member's store.
//!
//! **Initial members** ("founders") that know no cluster query each other. Once all have responded,
//! are new, and have the same member list, each computes the cluster ID from all nonces
//! ([`identity`]) and makes it durable. Each then writes the same first log entry, which lists the
//! members with their nonces. All must respond, because an unresponsive member may hold the data of
//! an earlier cluster. The ID also covers the feature level of their release, which the first
//! leader commits before it records any member's profile. The flags may be out of date, so an
//! initial member also treats calls from a cluster as [evidence](identity::bootstrap_evidence) that
//! one exists, and queries the members that this cluster announces.
//!
//! `gryadka-etcd` agrees on its cluster before the replica starts, and needs only a majority.
//!
//! **A member that was added** asks a running member to record its nonce in the log, and starts
//! once that is committed.
//!
//! A member that has lost its data has a new nonce. It stops if most other members know the old
//! one, because it could vote twice in a term, and lacks entries that it has acknowledged (figure 2
//! of the paper: persistent state). Until that is decided, it changes nothing and serves no
//! requests. With self-repair it asks to be readmitted (`repair/mod.rs`) instead.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use identity::bootstrap_evidence::{BootstrapObstacle, Observation};
use identity::start::{Flags, Peers, Responses, Start, choose};
use identity::{ClusterId, ClusterIdBuilder, FeatureLevel, Nonce, ReplicaId, RestoreMark};
use os::lock;
use storage::encode_at;
use tokio::time::{Instant, sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

use super::discovery::MAX_ASKED;
use crate::condition::Event;
use crate::condition::cause::{Cause, replacement};
use crate::message::{Call, Identity, Lane, Reply};
use crate::planted::{Bug, ShortcutBug, is_planted};
use crate::replica::Replica;
use crate::storage::job::Job;
use crate::storage::log::ClusterRecord;
use crate::transport::peers::End;
use crate::types::reports::SelfRepair;
use crate::types::{Member, Published};

/// The timeout for asking a replica about its cluster, unless the election timeout is longer.
const TIMEOUT: Duration = Duration::from_millis(300);
/// How long the leader may take to record a joining member.
const JOIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before the other members are asked again.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// How long a replica waits for its configured peers to start. After that, it follows a cluster
/// that calls it and that lists those peers at other URLs.
const PEERS_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity that each other member has reported, or `None` if it did not respond.
type PeerIdentities = [(ReplicaId, Option<Identity>)];

/// Why a replica does not know its cluster.
enum NoCluster {
    /// The cluster may be known after a retry.
    NotYet(String),
    /// The replica can never join the cluster.
    Never(Cause),
    /// The replica was a member, and its data is gone.
    Lost,
}

/// The other members' responses about a replica with a new store.
#[derive(Default)]
struct PeerReports {
    responses: Responses,
    /// The cluster that knows this store's nonce.
    cluster_record: Option<ClusterRecord>,
    objection: Option<Cause>,
    /// Why a response is inconclusive.
    unsure: Option<String>,
}

impl Replica {
    /// Determines this replica's cluster. Returns false if the replica has stopped instead.
    pub(crate) async fn belong(&self) -> bool {
        while self.peers.cluster().get().is_none() && self.doubt().is_none() {
            match self.find_cluster().await {
                Ok(cluster_record) => {
                    let cluster = cluster_record.cluster;
                    let kept = self.jobs.run(|done| Job::Belong(cluster_record, done)).await;
                    if kept.is_err() {
                        // The storage thread has stopped, and reports the reason itself.
                        return false;
                    }
                    log::info!("replica {}: belongs to cluster {cluster}", self.settings.id);
                    self.repair.turn_to(cluster);
                    self.peers.cluster().set(cluster);
                }
                Err(NoCluster::Lost) => {
                    self.repair.handle(Event::Lost);
                    if let Err(why) = self.try_fence().await {
                        self.participation.warn(why);
                        sleep(RETRY_AFTER).await;
                        if self.peers.cluster().get().is_none() {
                            self.repair.handle(Event::LossUnconfirmed);
                        }
                    }
                }
                Err(NoCluster::Never(cause)) => self.repair.handle(Event::Rejected(cause)),
                Err(NoCluster::NotYet(_)) if self.peers.has_ended() => {}
                Err(NoCluster::NotYet(why)) => {
                    self.participation.warn(format!("no cluster yet: {why}"));
                    sleep(RETRY_AFTER).await;
                }
            }
            if self.peers.has_ended() {
                return false;
            }
        }
        true
    }

    /// Writes the first entry, if this replica is an initial member with an empty log. Returns
    /// false if the replica has stopped.
    pub(crate) async fn initialize(&self) -> bool {
        let founders = {
            let log = lock(&self.log);
            let is_new = log.vote.is_none() && log.last.is_none() && !log.was_converted;
            let cluster_record =
                log.cluster_record.as_ref().filter(|_| is_new && !self.settings.joins);
            cluster_record.map(|cluster_record| cluster_record.founders.clone()).unwrap_or_default()
        };
        if founders.is_empty() {
            return true;
        }
        let member = |(id, url): (&ReplicaId, &String)| {
            let nonce = founders.get(id).copied();
            (*id, Member { peer_url: url.clone(), nonce })
        };
        let members: BTreeMap<ReplicaId, Member> =
            self.settings.members.iter().map(member).collect();
        // Bootstrapping starts an election, so a member with priority 0 lets the others go first.
        if self.settings.priority() == 0 && members.len() > 1 {
            let has_leader = self.consensus.until_elected(|leader| leader.is_some());
            let _ = timeout(3 * self.settings.election.max, has_leader).await;
        }
        let bootstrapped = self.consensus.bootstrap(members).await;
        bootstrapped.map_err(|error| self.peers.end(End::Broken(error.to_string()))).is_ok()
    }

    /// This replica's response to `Call::Identify`.
    pub(crate) fn identity(&self) -> Identity {
        let (cluster, started_with) =
            (self.peers.cluster().get(), self.founding(FeatureLevel::NEWEST));
        let log = lock(&self.log);
        let founders =
            log.cluster_record.as_ref().map(|cluster_record| cluster_record.founders.clone());
        let founders = founders.unwrap_or_default();
        let mut nonces = founders.clone();
        nonces.extend(self.state.members().nonces.clone());
        Identity { cluster, nonce: log.nonce, started_with, founders, nonces }
    }

    /// The hash of the initial member list, or `None` if this replica joins a running cluster.
    pub(crate) fn founding(&self, level: FeatureLevel) -> Option<u64> {
        (!self.settings.joins).then(|| xxh3_64(&encode_at(level, &self.settings.members)))
    }

    pub(crate) fn forgets_nonces(&self) -> bool {
        is_planted(self.settings.bug, Bug::EmptiedMemberIsLetIn)
    }

    pub(crate) fn nonce(&self) -> Nonce {
        lock(&self.log).nonce
    }

    /// Learns from a rejected call that names a cluster: that the cluster exists and, from an
    /// announcement, who its members are. A cluster already found to be unrelated is ignored.
    pub(crate) fn note_caller(&self, from: ReplicaId, cluster: ClusterId, call: &Call) {
        if self.settings.awaits_restore
            || self.discovery.foreign(Instant::now()) == Some(cluster)
            || ShortcutBug::IgnoresCallers.is_planted()
        {
            return;
        }
        let own = self.peers.cluster().get();
        if own.is_none() {
            self.discovery.observe(from, Observation::Member);
        }
        let Call::Announce(announcement) = call else { return };
        if own.is_some_and(|own| own != cluster) {
            self.repair.note_other_cluster(cluster, announcement.members.clone());
        } else if let Some(url) = self.settings.members.get(&self.settings.id)
            && announcement.members.nodes().any(|(_, member)| member.is_at(url))
        {
            self.discovery.note_announcement(cluster, &announcement.members);
        }
    }

    /// The configured members, and those that callers have announced.
    pub(crate) fn seed_members(&self) -> BTreeMap<ReplicaId, String> {
        self.discovery.seed_members(self.settings.members.clone(), self.peers.cluster().get())
    }

    /// Asks the [seed members](Self::seed_members) which cluster they belong to.
    async fn identify_seeds(&self) -> Vec<(ReplicaId, Option<Identity>)> {
        let (given, announced) = (&self.settings.members, self.discovery.announced());
        let differ = announced.iter().any(|(id, url)| given.get(id).is_some_and(|it| it != url));
        let are_outdated = differ
            && self.started.elapsed() >= PEERS_TIMEOUT
            && self.identify(given).await.iter().all(|(_, identity)| identity.is_none());
        let were_outdated = self.discovery.set_flags_outdated(are_outdated);
        if are_outdated && !were_outdated {
            log::warn!(
                "replica {}: no peer responds at {given:?}, so it asks the cluster that calls it, \
                 at {announced:?}",
                self.settings.id
            );
        }
        let mut answers = self.identify(&self.seed_members()).await;
        self.drop_foreign(&mut answers).await;
        answers
    }

    /// Whether this replica bootstrapped `cluster` without data, and has restored none since.
    pub(crate) fn has_bootstrapped_empty(&self, cluster: ClusterId) -> bool {
        let is_initial =
            lock(&self.log).cluster_record.as_ref().is_some_and(|own| !own.founders.is_empty());
        (is_initial || self.settings.empty_cluster == Some(cluster))
            && self.state.restore_mark() == RestoreMark::default()
    }

    /// Asks these members, except this replica, which cluster they belong to.
    pub(crate) async fn identify(
        &self,
        members: &BTreeMap<ReplicaId, String>,
    ) -> Vec<(ReplicaId, Option<Identity>)> {
        let others = members.iter().filter(|(id, _)| **id != self.settings.id).take(MAX_ASKED);
        let timeout = TIMEOUT.max(self.settings.election.max);
        let asked = others.map(async |(id, url)| {
            let reply = self.peers.call(*id, url, Lane::Control, Call::Identify, timeout).await;
            let Ok(Reply::Identity(identity)) = reply else { return (*id, None) };
            (*id, Some(identity))
        });
        join_all(asked).await
    }

    /// Asks the peers about their cluster. Then resumes, joins or bootstraps, as `choose` says.
    async fn find_cluster(&self) -> Result<ClusterRecord, NoCluster> {
        let me = self.settings.id;
        let mut answers = match self.settings.joins {
            // A joining replica need not ask: the leader checks its nonce when it asks to join.
            true => Vec::new(),
            false => self.identify_seeds().await,
        };
        for (id, identity) in &answers {
            let seen = match identity {
                Some(Identity { cluster: Some(_), .. }) => Observation::Member,
                Some(_) => Observation::Empty,
                None => Observation::Absent,
            };
            self.discovery.observe(*id, seen);
        }
        let PeerReports { responses, cluster_record, objection, unsure } =
            self.peer_report(&answers);
        answers.retain(|(id, _)| self.settings.members.contains_key(id));
        let flags = Flags {
            self_repair: self.repairs_itself(),
            is_alone: answers.is_empty(),
            can_be_called: self.settings.can_be_called,
            joins: self.settings.joins,
            replaces_cluster: self.settings.awaits_restore,
        };
        let evidence = self.discovery.evidence();
        let peers = Peers { responses, evidence: &evidence, listened: self.started.elapsed() };
        let objection = || objection.expect("a peer objects");
        match (choose(flags, peers), unsure) {
            (Start::Resume, _) => Ok(cluster_record.expect("a peer knows its store")),
            (Start::Rejoin, _) => Err(NoCluster::Lost),
            (Start::Exit, _) => Err(NoCluster::Never(objection())),
            (Start::Wait(BootstrapObstacle::Disputed), _) => Err(NoCluster::NotYet(format!(
                "{}; alternatively, that member has the wrong data directory",
                objection().explain(&replacement(me))
            ))),
            (Start::Join, _) => self.join().await,
            (Start::Bootstrap | Start::Wait(_), Some(why)) => Err(NoCluster::NotYet(why)),
            (Start::Bootstrap, None) => self.confirm_members(self.found_with(&answers)?).await,
            // Prefer the error that names a missing or misconfigured member, if there is one.
            (Start::Wait(obstacle), None) => {
                self.found_with(&answers).and(Err(NoCluster::NotYet(obstacle.to_string())))
            }
        }
    }

    /// Asks the initial members again. One round of replies does not show that all were empty at
    /// the same time: between the replies, two may have bootstrapped and one of them lost its disk.
    async fn confirm_members(&self, found: ClusterRecord) -> Result<ClusterRecord, NoCluster> {
        let again = self.identify(&self.settings.members).await;
        let mut clusters = again.iter().filter_map(|(_, it)| it.as_ref()?.cluster);
        if self.found_with(&again)?.cluster != found.cluster
            || clusters.any(|it| it != found.cluster)
        {
            return Err(NoCluster::NotYet("the data of a member has just changed".into()));
        }
        Ok(found)
    }

    fn peer_report(&self, answers: &PeerIdentities) -> PeerReports {
        let (me, own, mut said) = (self.settings.id, self.nonce(), PeerReports::default());
        said.responses.asked = answers.len();
        for (witness, identity) in answers {
            let Some(Identity { cluster: Some(cluster), founders, nonces, .. }) = identity else {
                continue;
            };
            match nonces.get(&me) {
                // A witness that was added later has no `founders` to compare with ours.
                Some(known)
                    if *known == own
                        && !founders.is_empty()
                        && self.founding_level(*cluster, founders).is_none() =>
                {
                    said.unsure = Some(format!(
                        "cluster {cluster} of member {witness} was bootstrapped with a different \
                         member list than this replica's; start all initial members with the same \
                         list (--cluster)"
                    ));
                }
                Some(known) if *known == own || self.forgets_nonces() => {
                    said.responses.know_this_store += 1;
                    let founders = founders.clone();
                    said.cluster_record
                        .get_or_insert(ClusterRecord { cluster: *cluster, founders });
                }
                Some(_) => {
                    said.responses.know_another_store += 1;
                    said.objection = Some(Cause::DataLost { witness: *witness });
                }
                None if nonces.is_empty() => {
                    said.unsure = Some(format!(
                        "member {witness} belongs to cluster {cluster} but does not know its \
                         members yet"
                    ));
                }
                None => {
                    said.responses.exclude_it += 1;
                    said.objection =
                        Some(Cause::NotAMember { witness: *witness, cluster: *cluster });
                }
            }
        }
        said
    }

    /// Computes the new cluster's ID, provided that all initial members have responded.
    fn found_with(&self, answers: &PeerIdentities) -> Result<ClusterRecord, NoCluster> {
        let silent: Vec<String> = answers
            .iter()
            .filter(|(_, identity)| identity.is_none())
            .map(|(id, _)| format!("member {id} at {}", self.settings.members[id]))
            .collect();
        if !silent.is_empty() {
            return Err(NoCluster::NotYet(format!(
                "bootstrapping a cluster needs all of its members, and there is no answer from \
                 {}; start them",
                silent.join(", ")
            )));
        }
        let replies = answers.iter().filter_map(|(id, identity)| Some((*id, identity.as_ref()?)));
        let mut founders = BTreeMap::from([(self.settings.id, self.nonce())]);
        for (id, identity) in replies {
            if identity.started_with != self.founding(FeatureLevel::NEWEST) {
                return Err(NoCluster::NotYet(format!(
                    "member {id} was started with a different member list, or runs another \
                     release; start all initial members with the same list (--cluster) and release"
                )));
            }
            founders.insert(id, identity.nonce);
        }
        Ok(ClusterRecord { cluster: self.id_of(&founders, FeatureLevel::NEWEST), founders })
    }

    /// The feature level at which these initial members bootstrapped `cluster`, if they did.
    pub(crate) fn founding_level(
        &self,
        cluster: ClusterId,
        founders: &BTreeMap<ReplicaId, Nonce>,
    ) -> Option<FeatureLevel> {
        FeatureLevel::supported().find(|level| self.id_of(founders, *level) == cluster)
    }

    fn id_of(&self, founders: &BTreeMap<ReplicaId, Nonce>, level: FeatureLevel) -> ClusterId {
        let mut founding = ClusterIdBuilder::new(self.founding(level).unwrap_or_default());
        founders.values().for_each(|nonce| founding.add(*nonce));
        founding.id()
    }

    fn repairs_itself(&self) -> bool {
        self.settings.self_repair == SelfRepair::On
    }

    /// Returns the cluster of the other members, and the members that reported it.
    pub(crate) async fn cluster_of_others(&self) -> Result<(ClusterId, Vec<ReplicaId>), String> {
        let answers = self.identify_seeds().await;
        let replies = answers.iter().filter_map(|(id, identity)| {
            let cluster = identity.as_ref()?.cluster?;
            Some((*id, cluster))
        });
        let replies: Vec<(ReplicaId, ClusterId)> = replies.collect();
        let Some((witness, cluster)) = replies.first().copied() else {
            return Err("no member of the cluster answers; start one".into());
        };
        if let Some((other, held)) = replies.iter().find(|(_, held)| *held != cluster) {
            return Err(format!(
                "member {witness} belongs to cluster {cluster}, and member {other} to cluster \
                 {held}; one of them has the data of another cluster"
            ));
        }
        Ok((cluster, replies.into_iter().map(|(id, _)| id).collect()))
    }

    /// Asks a running member to record that this replica has joined.
    async fn join(&self) -> Result<ClusterRecord, NoCluster> {
        let id = self.settings.id;
        let (cluster, witnesses) = self.cluster_of_others().await.map_err(NoCluster::NotYet)?;
        for witness in witnesses {
            // The call names the cluster, because the witness may belong to another cluster by now.
            let Some(url) = self.seed_members().remove(&witness) else { continue };
            let (meant, to) = (Some(cluster), (witness, url.as_str()));
            let call = Call::Join(self.publication());
            let joined = self.peers.call_in(meant, to, Lane::Members, call, JOIN_TIMEOUT);
            match joined.await {
                Ok(Reply::Joined(Published::Noted)) => {
                    return Ok(ClusterRecord { cluster, founders: BTreeMap::new() });
                }
                Ok(Reply::Joined(Published::OtherNonce)) if self.repairs_itself() => {
                    return Err(NoCluster::Lost);
                }
                Ok(Reply::Joined(Published::OtherNonce)) => {
                    return Err(NoCluster::Never(Cause::DataLost { witness }));
                }
                Ok(Reply::Joined(Published::NotMember)) => {
                    return Err(NoCluster::NotYet(format!(
                        "cluster {cluster} has no member {id} yet; add it: curl -X POST \
                         http://A-MEMBER/{id} -d {}",
                        self.settings.members.get(&id).map_or("ITS-PEER-URL", String::as_str)
                    )));
                }
                _ => {}
            }
        }
        Err(NoCluster::NotYet(format!("cannot join cluster {cluster} while it has no leader")))
    }
}
