//! How a majority of the initial members of `gryadka-etcd` agrees on a new cluster. Each either is
//! empty or has converted an etcd data directory, and its `Origin` describes its members and data.
//! No I/O and no clock. Start at `Candidate::next`.
//!
//! They choose one [`BootstrapRecord`], the *charter*, by single-decree Paxos. Each member
//! publishes its durable [`Candidate`], reads the other members' candidates, and takes one [`Step`]
//! at a time. A reading may be outdated, like a delayed message. The charter's *founders* are the
//! initial voters. A *nonce* is the random number that identifies a member's store.
//!
//! 1. **No acknowledged write is lost.** Each member has replayed its whole etcd log. One proposes
//!    only with the promises of a majority whose logs are no more complete than its own, as in a
//!    Raft election (§5.4.1 of the Raft paper). A member locks etcd out before its first promise.
//! 2. **The founders start equal.** Those with exactly the charter's state keep it. The others
//!    discard theirs, and get a snapshot from the first leader.
//! 3. **A member that has lost its data counts towards no quorum.** The charter names the nonce of
//!    each founder. Every other member is admitted through the Raft log, like an added one.
//! 4. **Nobody takes a step while a listed member responds with another history**: as etcd, from an
//!    earlier cluster, or with contradicting data. If the latter two leave a member no majority, it
//!    exits, which lets a majority that agrees go on.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, ClusterIdBuilder, Nonce, ReplicaId};
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

use super::origin::{Data, Origin};
use crate::cluster_match::MemberList;

/// A round, and the member that leads it.
pub type Ballot = (u64, ReplicaId);

/// The initial state of a new cluster, on which its initial members agree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapRecord {
    pub cluster: ClusterId,
    /// The members and the data that the cluster starts with.
    pub origin: Origin,
    /// The one peer URL of each member.
    pub urls: BTreeMap<ReplicaId, HttpUrl>,
    pub founders: BTreeMap<ReplicaId, Nonce>,
}

/// A member that has no cluster yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    pub id: ReplicaId,
    pub nonce: Nonce,
    pub origin: Origin,
    pub promise: Ballot,
    pub accepted: Option<(Ballot, BootstrapRecord)>,
}

/// The status that a peer URL reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerStatus {
    /// The peer is still converting etcd's files.
    Converting,
    Candidate(Box<Candidate>),
    /// The peer's replica is running. `nonces` covers the members that it knows to have joined.
    Running {
        cluster: Option<ClusterId>,
        nonces: BTreeMap<ReplicaId, Nonce>,
        #[serde(rename = "charter")]
        bootstrap_record: Option<Box<BootstrapRecord>>,
        /// The members of the peer's cluster.
        #[serde(rename = "roster")]
        member_list: MemberList,
    },
    /// etcd, or something unknown.
    Foreign,
}

/// The latest response from each URL, unless a later request to it has failed.
pub type Statuses = BTreeMap<HttpUrl, PeerStatus>;

/// A member's next action. Each step is made durable before its result is published.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Wait(String),
    Promise(Ballot),
    Accept(Ballot, BootstrapRecord),
    /// This charter has been chosen.
    Enter(BootstrapRecord),
    Exit(String),
}

/// Which voters a member needs for a new cluster.
pub(crate) enum RequiredVoters {
    Majority,
    /// All voters are needed at first. Once the member has waited long enough, a majority suffices.
    AllForNow,
    /// All voters are needed, however long that takes. The text gives the reason and the remedy.
    All(String),
}

impl Candidate {
    pub fn new(id: ReplicaId, nonce: Nonce, origin: Origin) -> Candidate {
        Candidate { id, nonce, origin, promise: (0, 0), accepted: None }
    }

    /// Returns the first step that applies: enter a chosen charter, wait or exit under rule 4, let
    /// the members with data go first, or accept the newest proposal. Failing those, the voter with
    /// the most complete log leads, and the others promise the highest ballot.
    pub(crate) fn next(&self, heard: &Statuses, needs: &RequiredVoters) -> Step {
        if let Some(bootstrap_record) = self.chosen(heard) {
            return match bootstrap_record.urls.contains_key(&self.id) {
                true => Step::Enter(bootstrap_record.clone()),
                false => Step::Exit("it was removed just before etcd stopped".into()),
            };
        }
        if let Some(step) = self.object(heard) {
            return step;
        }
        let mut peers = Vec::from_iter(candidates(heard).map(|(_, it)| it));
        let has_data = |it: &Candidate| it.origin.data.is_some();
        let is_converting = heard.values().any(|it| *it == PeerStatus::Converting);
        if !has_data(self) && (is_converting || peers.iter().any(|it| has_data(it))) {
            return Step::Wait("this member is empty, and waits for those with etcd's data".into());
        }
        // Run Paxos only among compatible candidates. Empty members never count towards the quorum
        // of members with data, because they cannot vouch for etcd's writes (rule 1).
        peers.retain(|it| it.id != self.id && has_data(it) == has_data(self));
        peers.retain(|it| self.difference(it).is_none());
        peers.push(self);
        let latest = peers.iter().filter_map(|it| it.accepted.as_ref()).max_by_key(|it| it.0);
        if let Some((ballot, bootstrap_record)) = latest.filter(|it| it.0 >= self.promise)
            && self.accepted.as_ref().is_none_or(|own| own.0 < *ballot)
        {
            return Step::Accept(*ballot, bootstrap_record.clone());
        }
        let highest = peers.iter().map(|it| it.promise).fold(self.promise, Ord::max);
        let voters = peers.iter().filter(|it| it.origin.voters.contains(&it.id));
        // Under `RequiredVoters::All`, promise only once all voters are present. A leader that
        // would settle for fewer voters must then wait too, because it cannot propose without
        // promises.
        let may_follow = !matches!(needs, RequiredVoters::All(_)) || self.absent(&peers).is_empty();
        match voters.max_by_key(|it| (it.origin.position(), it.id)) {
            Some(best) if best.id == self.id => self.lead(&peers, highest, heard, needs),
            _ if highest > self.promise && may_follow => Step::Promise(highest),
            _ => Step::Wait(self.missing(&peers, needs)),
        }
    }

    /// Takes a step that changes only the candidate itself.
    pub fn take(&mut self, step: Step) {
        match step {
            Step::Promise(ballot) => self.promise = ballot,
            Step::Accept(ballot, bootstrap_record) => {
                (self.promise, self.accepted) = (ballot, Some((ballot, bootstrap_record)));
            }
            Step::Wait(_) | Step::Enter(_) | Step::Exit(_) => {}
        }
    }

    /// The charter of a cluster that has this candidate as its only member.
    pub fn alone(&self) -> BootstrapRecord {
        let mut origin = self.origin.clone();
        origin.members.retain(|id, _| *id == self.id);
        (origin.voters, origin.committed_voters) = ([self.id].into(), [self.id].into());
        Candidate { origin, ..self.clone() }.draft(&[self], &Statuses::new())
    }

    /// Finds a charter that a running cluster uses or a quorum accepted, if this member may enter.
    fn chosen<'a>(&'a self, heard: &'a Statuses) -> Option<&'a BootstrapRecord> {
        let all = || candidates(heard).map(|(_, it)| it).chain([self]);
        let has_quorum = |accepted: &&(Ballot, BootstrapRecord)| {
            let acceptors = all().filter(|it| it.accepted.as_ref() == Some(*accepted));
            accepted.1.origin.is_quorum(&acceptors.map(|it| it.id).collect())
        };
        let accepted = all().filter_map(|it| it.accepted.as_ref()).filter(has_quorum);
        let founded = heard.values().filter_map(|it| match it {
            PeerStatus::Running { cluster, bootstrap_record: Some(bootstrap_record), .. } => {
                Some(&**bootstrap_record).filter(|it| Some(it.cluster) == *cluster)
            }
            _ => None,
        });
        let knows_another = |bootstrap_record: &BootstrapRecord| {
            heard.values().any(|it| {
                matches!(it, PeerStatus::Running { cluster, nonces, .. }
                    if *cluster == Some(bootstrap_record.cluster) && self.is_replaced_in(nonces))
            })
        };
        founded.chain(accepted.map(|it| &it.1)).find(|it| self.fits(it) && !knows_another(it))
    }

    /// Whether this member has no data, but a running cluster knows its ID with another nonce.
    pub fn has_lost_its_data(&self, heard: &Statuses) -> bool {
        heard.values().any(|peer| self.is_known_with_other_data(peer))
    }

    /// Like `has_lost_its_data`, for one peer.
    pub(crate) fn is_known_with_other_data(&self, peer: &PeerStatus) -> bool {
        self.origin.data.is_none()
            && matches!(peer, PeerStatus::Running { nonces, .. } if self.is_replaced_in(nonces))
    }

    fn is_replaced_in(&self, nonces: &BTreeMap<ReplicaId, Nonce>) -> bool {
        nonces.get(&self.id).is_some_and(|nonce| *nonce != self.nonce)
    }

    /// Whether this member can enter the charter's cluster without losing an acknowledged write.
    /// The charter must list the member, and not with another store. If the member has data, the
    /// charter's data must have the same history, and reach the member's commit index.
    fn fits(&self, bootstrap_record: &BootstrapRecord) -> bool {
        let is_included = |own: &Data| {
            bootstrap_record.origin.data.as_ref().is_some_and(|data| {
                own.difference(data).is_none() && own.commit_index <= data.last.1
            })
        };
        bootstrap_record.origin.members.contains_key(&self.id)
            && !self.is_replaced_in(&bootstrap_record.founders)
            && self.origin.data.as_ref().is_none_or(is_included)
    }

    /// Why two candidates cannot share a cluster, if so. An empty member can join any data.
    pub fn difference(&self, other: &Candidate) -> Option<&'static str> {
        // A charter that one of them has accepted may be chosen, so the other must fit it too.
        let excludes = |one: &Candidate, other: &Candidate| {
            one.accepted.as_ref().is_some_and(|(_, bootstrap_record)| !other.fits(bootstrap_record))
        };
        let of_origins = match (&self.origin.data, &other.origin.data) {
            (Some(own), Some(other)) => own.difference(other),
            (None, None) => (self.origin.members != other.origin.members)
                .then_some("it has another --initial-cluster or --initial-cluster-token"),
            _ => return None,
        };
        let is_excluded = excludes(self, other) || excludes(other, self);
        of_origins.or(is_excluded.then_some("one of the two took part in an earlier founding"))
    }

    /// Applies rule 4: returns `Wait` or `Exit` if a listed member has a different history.
    fn object(&self, heard: &Statuses) -> Option<Step> {
        let (mut reasons, mut possible) = (Vec::new(), self.origin.all_voters());
        for (id, urls) in &self.origin.members {
            let objection = |url| Some((url, self.objection(heard.get(url)?)?));
            if let Some((url, (why, is_lasting))) = urls.iter().find_map(objection) {
                reasons.push(format!("member {id:x} at {url}: {why}"));
                possible.retain(|voter| voter != id || !is_lasting);
            }
        }
        let why = reasons.join("; ");
        // `possible` has the voters without a lasting objection. Exit if they are not a quorum.
        let is_hopeless = possible != self.origin.all_voters() && !self.origin.is_quorum(&possible);
        match is_hopeless {
            true => Some(Step::Exit(why)),
            false => (!reasons.is_empty()).then_some(Step::Wait(why)),
        }
    }

    /// Why a peer blocks the bootstrap, and whether waiting for an operator to fix that is futile.
    fn objection(&self, status: &PeerStatus) -> Option<(&'static str, bool)> {
        match status {
            PeerStatus::Converting | PeerStatus::Running { cluster: None, .. } => None,
            PeerStatus::Foreign => {
                Some(("etcd or another program still runs there; stop it", false))
            }
            PeerStatus::Running { nonces, .. } if self.is_replaced_in(nonces) => {
                Some(("this was a member of its cluster, but its data is gone", true))
            }
            // The peer may belong to an old cluster that is being replaced host by host, so wait.
            PeerStatus::Running { bootstrap_record: Some(bootstrap_record), .. }
                if self.origin.data.is_none()
                    && !bootstrap_record
                        .urls
                        .keys()
                        .any(|id| self.origin.members.contains_key(id)) =>
            {
                Some(("it runs in a cluster with other member IDs; stop it, or join that", false))
            }
            PeerStatus::Running { .. } => {
                Some(("it belongs to a cluster that was founded without this member's data", true))
            }
            PeerStatus::Candidate(other) => {
                self.difference(other).map(|why| (why, self.origin.data.is_some()))
            }
        }
    }

    /// The next step of the voter with the most complete log. `peers` includes that voter. Once
    /// enough voters are present, it starts a ballot of its own. Once enough have promised that
    /// ballot, it proposes the latest charter that one of them has accepted, or else a new one.
    fn lead(
        &self,
        peers: &[&Candidate],
        highest: Ballot,
        heard: &Statuses,
        needs: &RequiredVoters,
    ) -> Step {
        let (last, commit) = (self.origin.position().1, |it: &Data| it.commit_index);
        if let Some(ahead) =
            peers.iter().find(|it| it.origin.data.as_ref().map(commit) > Some(last))
        {
            return Step::Wait(format!("member {:x} has writes that the voters lack", ahead.id));
        }
        let mut voters = peers.to_vec();
        let all = self.origin.all_voters();
        voters.retain(|it| all.contains(&it.id) && it.origin.position() <= self.origin.position());
        // A quorum is always needed. Unless a majority suffices, a ballot starts only with all
        // voters, and a proposal needs the promises of all that are present (`expected`).
        let is_enough = |some: &[&Candidate], expected: usize| {
            let ids = BTreeSet::from_iter(some.iter().map(|it| it.id));
            self.origin.is_quorum(&ids)
                && (matches!(needs, RequiredVoters::Majority) || ids.len() == expected)
        };
        if self.promise != highest || highest.1 != self.id {
            return match is_enough(&voters, all.len()) {
                true => Step::Promise((highest.0.saturating_add(1), self.id)),
                false => Step::Wait(self.missing(peers, needs)),
            };
        }
        let present = BTreeSet::from_iter(voters.iter().map(|it| it.id)).len();
        voters.retain(|it| it.promise == highest);
        let has_proposed = self.accepted.as_ref().is_some_and(|it| it.0 == highest);
        if has_proposed || !is_enough(&voters, present) {
            return Step::Wait(self.missing(peers, needs));
        }
        let earlier = voters.iter().filter_map(|it| it.accepted.as_ref()).max_by_key(|it| it.0);
        Step::Accept(highest, earlier.map_or_else(|| self.draft(&voters, heard), |it| it.1.clone()))
    }

    /// Builds a new charter from this member's origin, with `voters` as its founders.
    fn draft(&self, voters: &[&Candidate], heard: &Statuses) -> BootstrapRecord {
        let voters = voters.iter().filter(|it| self.origin.voters.contains(&it.id));
        let founders = BTreeMap::from_iter(voters.map(|it| (it.id, it.nonce)));
        let mut founding = ClusterIdBuilder::new(self.id);
        founders.values().for_each(|nonce| founding.add(*nonce));
        // Pick each member's URL that responds. Failing that, assume this member's network, and
        // pick the URL at the same position in the list as this member's own.
        let responding = |urls: &Vec<HttpUrl>| urls.iter().position(|url| heard.contains_key(url));
        let own = self.origin.members.get(&self.id).and_then(responding).unwrap_or(0);
        let url = |(id, urls): (&ReplicaId, &Vec<HttpUrl>)| {
            Some((*id, urls.get(responding(urls).unwrap_or(own)).or(urls.first())?.clone()))
        };
        let staying =
            self.origin.members.iter().filter(|(id, _)| !self.origin.removed.contains(id));
        let urls = staying.filter_map(url).collect();
        BootstrapRecord { cluster: founding.id(), origin: self.origin.clone(), urls, founders }
    }

    fn absent(&self, peers: &[&Candidate]) -> BTreeSet<ReplicaId> {
        &self.origin.all_voters() - &peers.iter().map(|it| it.id).collect()
    }

    /// The message that says what this member is waiting for.
    fn missing(&self, peers: &[&Candidate], needs: &RequiredVoters) -> String {
        let describe =
            |id| Some(format!("member {id:x} at {}", self.origin.members.get(&id)?.first()?));
        let absent = Vec::from_iter(self.absent(peers).into_iter().filter_map(describe)).join(", ");
        let is_majority = self.origin.is_quorum(&peers.iter().map(|it| it.id).collect());
        match needs {
            _ if absent.is_empty() => "agreeing with the other members".into(),
            RequiredVoters::All(why) => {
                format!("waiting for all members; not ready: {absent}; {why}")
            }
            _ if !is_majority => format!("waiting for a majority; not ready: {absent}"),
            RequiredVoters::AllForNow => {
                format!("a majority is ready, and waits a while for {absent}")
            }
            RequiredVoters::Majority => format!(
                "waiting for the members that are ready to agree; their logs say whether they \
                 need {absent}"
            ),
        }
    }
}

pub fn candidates(heard: &Statuses) -> impl Iterator<Item = (&HttpUrl, &Candidate)> {
    heard.iter().filter_map(|(url, status)| match status {
        PeerStatus::Candidate(candidate) => Some((url, &**candidate)),
        _ => None,
    })
}
