//! Determines a replica's cluster: how initial members bootstrap one, and how added members join.
//!
//! At every start, the replica calls `belong`, and later `initialize`. A *nonce* is the random
//! number that identifies a member's store. A *witness* is a peer that reports which nonces it
//! knows. A *fenced* replica may have lost data, and neither votes nor acknowledges entries.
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
use std::sync::Arc;
use std::time::Duration;

use identity::bootstrap_evidence::{BootstrapObstacle, Observation};
use identity::start::{Flags, Peers, Responses, Start, choose};
use identity::{FeatureLevel, ReplicaId};
use os::lock;
use tokio::time::{sleep, timeout};

use crate::condition::Event;
use crate::condition::cause::{Cause, replacement};
use crate::core::Core;
use crate::discovery::Discovery;
use crate::membership::publication::Publisher;
use crate::message::{Call, Identity, Lane, Reply};
use crate::repair::fence::Fence;
use crate::storage::job::Job;
use crate::storage::log::ClusterRecord;
use crate::transport::peers::End;
use crate::trust::Trust;
use crate::types::reports::SelfRepair;
use crate::types::{Member, Published};

/// How long the leader may take to record a joining member.
const JOIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before the other members are asked again.
const RETRY_AFTER: Duration = Duration::from_millis(200);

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
    /// Why a peer rejects this store, if one does.
    objection: Option<Cause>,
    /// Why a response is inconclusive.
    unsure: Option<String>,
}

/// Gives a replica without data its cluster.
pub struct Bootstrap {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
    pub discovery: Arc<Discovery>,
    pub publisher: Arc<Publisher>,
    pub fence: Arc<Fence>,
}

impl Bootstrap {
    /// Determines this replica's cluster. Returns false if the replica has stopped instead.
    /// Returns true early if the store is distrusted (`doubt`): the repair then finds the cluster.
    pub(crate) async fn belong(&self) -> bool {
        while self.core.peers.cluster().get().is_none() && self.trust.doubt().is_none() {
            match self.find_cluster().await {
                Ok(cluster_record) => {
                    let cluster = cluster_record.cluster;
                    let kept = self.core.jobs.run(|done| Job::Belong(cluster_record, done)).await;
                    if kept.is_err() {
                        // The storage thread has stopped, and reports the reason itself.
                        return false;
                    }
                    log::info!("replica {}: belongs to cluster {cluster}", self.core.id);
                    self.discovery.turn_to(cluster);
                    self.core.peers.cluster().set(cluster);
                }
                Err(NoCluster::Lost) => {
                    self.trust.handle(Event::Lost);
                    if let Err(why) = self.fence.try_fence().await {
                        self.core.participation.warn(why);
                        sleep(RETRY_AFTER).await;
                        if self.core.peers.cluster().get().is_none() {
                            self.trust.handle(Event::LossUnconfirmed);
                        }
                    }
                }
                Err(NoCluster::Never(cause)) => self.trust.handle(Event::Rejected(cause)),
                Err(NoCluster::NotYet(_)) if self.core.peers.has_ended() => {}
                Err(NoCluster::NotYet(why)) => {
                    self.core.participation.warn(format!("no cluster yet: {why}"));
                    sleep(RETRY_AFTER).await;
                }
            }
            if self.core.peers.has_ended() {
                return false;
            }
        }
        true
    }

    /// Writes the first entry, if this replica is an initial member with an empty log. Returns
    /// false if the replica has stopped.
    pub(crate) async fn initialize(&self) -> bool {
        let founders = {
            let log = lock(&self.core.log);
            let is_new = log.vote.is_none() && log.last.is_none() && !log.was_converted;
            let cluster_record =
                log.cluster_record.as_ref().filter(|_| is_new && !self.core.settings.joins);
            cluster_record.map_or_default(|cluster_record| cluster_record.founders.clone())
        };
        if founders.is_empty() {
            return true;
        }
        let member = |(id, url): (&ReplicaId, &String)| {
            let nonce = founders.get(id).copied();
            (*id, Member { peer_url: url.clone(), nonce })
        };
        let members: BTreeMap<ReplicaId, Member> =
            self.core.settings.members.iter().map(member).collect();
        // Bootstrapping starts an election, so a member with priority 0 lets the others go first.
        if self.core.settings.priority() == 0 && members.len() > 1 {
            let has_leader = self.core.consensus.until_elected(|leader| leader.is_some());
            let _ = timeout(3 * self.core.settings.election.max, has_leader).await;
        }
        let bootstrapped = self.core.consensus.bootstrap(members).await;
        bootstrapped.map_err(|error| self.core.peers.end(End::Broken(error.to_string()))).is_ok()
    }

    /// Asks the peers about their cluster. Then resumes, joins or bootstraps, as `choose` says.
    async fn find_cluster(&self) -> Result<ClusterRecord, NoCluster> {
        let me = self.core.id;
        let mut answers = match self.core.settings.joins {
            // A joining replica need not ask: the leader checks its nonce when it asks to join.
            true => Vec::new(),
            false => self.discovery.identify_seeds().await,
        };
        for (id, identity) in &answers {
            let seen = match identity {
                Some(Identity { cluster: Some(_), .. }) => Observation::Member,
                Some(_) => Observation::Empty,
                None => Observation::Absent,
            };
            self.discovery.knowledge.observe(*id, seen);
        }
        let PeerReports { responses, cluster_record, objection, unsure } =
            self.peer_report(&answers);
        answers.retain(|(id, _)| self.core.settings.members.contains_key(id));
        let flags = Flags {
            self_repair: self.repairs_itself(),
            is_alone: answers.is_empty(),
            can_be_called: self.core.settings.can_be_called,
            joins: self.core.settings.joins,
            replaces_cluster: self.core.settings.awaits_restore,
        };
        let evidence = self.discovery.knowledge.evidence();
        let peers = Peers { responses, evidence: &evidence, listened: self.core.started.elapsed() };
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
        let again = self.discovery.identify(&self.core.settings.members).await;
        let mut clusters = again.iter().filter_map(|(_, it)| it.as_ref()?.cluster);
        if self.found_with(&again)?.cluster != found.cluster
            || clusters.any(|it| it != found.cluster)
        {
            return Err(NoCluster::NotYet("the data of a member has just changed".into()));
        }
        Ok(found)
    }

    /// Counts the peers that know this replica by its nonce, by another nonce, or not at all.
    fn peer_report(&self, answers: &PeerIdentities) -> PeerReports {
        let (me, own, mut said) = (self.core.id, self.core.nonce(), PeerReports::default());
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
                        && self.discovery.founding_level(*cluster, founders).is_none() =>
                {
                    said.unsure = Some(format!(
                        "cluster {cluster} of member {witness} was bootstrapped with a different \
                         member list than this replica's; start all initial members with the same \
                         list (--cluster)"
                    ));
                }
                // `forgets_nonces` is a deliberate bug that only tests can enable.
                Some(known) if *known == own || self.core.forgets_nonces() => {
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
            .map(|(id, _)| format!("member {id} at {}", self.core.settings.members[id]))
            .collect();
        if !silent.is_empty() {
            return Err(NoCluster::NotYet(format!(
                "bootstrapping a cluster needs all of its members, and there is no answer from \
                 {}; start them",
                silent.join(", ")
            )));
        }
        let replies = answers.iter().filter_map(|(id, identity)| Some((*id, identity.as_ref()?)));
        let mut founders = BTreeMap::from([(self.core.id, self.core.nonce())]);
        for (id, identity) in replies {
            if identity.started_with != self.discovery.founding(FeatureLevel::NEWEST) {
                return Err(NoCluster::NotYet(format!(
                    "member {id} was started with a different member list, or runs another \
                     release; start all initial members with the same list (--cluster) and release"
                )));
            }
            founders.insert(id, identity.nonce);
        }
        Ok(ClusterRecord {
            cluster: self.discovery.id_of(&founders, FeatureLevel::NEWEST),
            founders,
        })
    }

    fn repairs_itself(&self) -> bool {
        self.core.settings.self_repair == SelfRepair::On
    }

    /// Asks a running member to record that this replica has joined.
    async fn join(&self) -> Result<ClusterRecord, NoCluster> {
        let id = self.core.id;
        let (cluster, witnesses) =
            self.discovery.cluster_of_others().await.map_err(NoCluster::NotYet)?;
        for witness in witnesses {
            // The call names the cluster, because the witness may belong to another cluster by now.
            let Some(url) = self.discovery.seed_members().remove(&witness) else { continue };
            let (meant, to) = (Some(cluster), (witness, url.as_str()));
            let call = Call::Join(self.publisher.publication());
            let joined = self.core.peers.call_in(meant, to, Lane::Members, call, JOIN_TIMEOUT);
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
                        self.core.settings.members.get(&id).map_or("ITS-PEER-URL", String::as_str)
                    )));
                }
                _ => {}
            }
        }
        Err(NoCluster::NotYet(format!("cannot join cluster {cluster} while it has no leader")))
    }
}
