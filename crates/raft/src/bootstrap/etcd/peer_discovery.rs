//! Tracks the peers of a `gryadka-etcd` member that has no cluster, and decides whether it may
//! bootstrap one. The server polls the peers, records their responses and calls here, and asks
//! `next` for a step of the *agreement*, the Paxos round that chooses the new cluster. No I/O.
//!
//! A member without data must not bootstrap while there is evidence (a *sign*) that its cluster
//! already exists, such as a call from one of its members. Clusters that share only this member's
//! URL are *foreign*, and are not such evidence.
//!
//! The *flags* are the member's settings, such as `--initial-cluster`. `listened` is how long it
//! has been polling its peers and listening for calls. A *nonce* is the random ID of a member's
//! store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use identity::bootstrap_evidence::{ClusterEvidence, Observation};
use identity::start::{Flags, Peers, Responses, Start, choose};
use identity::{ClusterId, Nonce, ReplicaId};
use os::address::HttpUrl;

use super::agreement::{Candidate, PeerStatus, RequiredVoters, Statuses, Step};
use crate::cluster_match::{InitialCluster, Match, MemberList};

/// How long a majority waits for a member that is still converting etcd's files. A member that is
/// left out needs a snapshot later.
const CONVERSION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an empty member with self-repair looks for itself in a running cluster before it exits.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// A member joins a [`Match::Uncertain`] cluster once its listed peers are unreachable this long.
const PEERS_TIMEOUT: Duration = Duration::from_secs(30);
/// Limits the number of URLs that other members can make this member poll.
pub const MAX_URLS: usize = 300;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Peer {
    #[error("{0}")]
    At(HttpUrl),
    /// A caller that has not announced its URL yet.
    #[error("{0:x}")]
    Caller(ReplicaId),
}

/// A call from a member of a cluster to a member that has no replica yet.
pub struct ClusterCall {
    pub cluster: ClusterId,
    pub from: ReplicaId,
    /// The member to which the call is addressed.
    pub to: ReplicaId,
    /// The peer URLs of its cluster, if the call announces them.
    pub members: BTreeMap<ReplicaId, HttpUrl>,
}

#[derive(Default)]
pub struct PeerDiscovery {
    pub heard: Statuses,
    /// The URLs that have been polled at least once.
    pub tried: BTreeSet<HttpUrl>,
    /// The flags of an empty member. Without them, every cluster that calls counts as its own.
    pub initial: Option<InitialCluster>,
    /// Whether a new cluster would reject clients until an operator has restored it.
    pub awaits_restore: bool,
    evidence: ClusterEvidence<Peer>,
    /// The cluster to which each caller claims to belong.
    callers: BTreeMap<Peer, ClusterId>,
    /// The cluster at each URL that responded as a member of a foreign cluster.
    foreign: BTreeMap<HttpUrl, ClusterId>,
    /// The latest cluster that matches this member's flags, beyond just listing this member's URL.
    own: Option<ClusterId>,
    /// How long this member had been listening when a peer in its flags last responded.
    met_peer_at: Duration,
    /// Whether a peer in the flags has made a promise, so a new cluster may count on this member.
    is_bootstrapping: bool,
    /// The latest cluster that is a [`Match::Uncertain`].
    name_match: Option<ClusterId>,
    /// The URLs that callers have announced.
    announced: BTreeMap<ReplicaId, HttpUrl>,
}

impl PeerDiscovery {
    /// Starts from the URLs that [`PeerDiscovery::member_urls`] returned before a restart.
    pub fn remembering(member_urls: &[HttpUrl]) -> PeerDiscovery {
        let mut peer_discovery = PeerDiscovery::default();
        for url in member_urls {
            peer_discovery.evidence.observe(Peer::At(url.clone()), Observation::Member);
        }
        peer_discovery
    }

    /// The next step of the agreement, unless there is a sign of an existing cluster.
    /// `is_settled` says that no further candidate has appeared for an election timeout.
    pub fn next(&self, me: &Candidate, flags: Flags, listened: Duration, is_settled: bool) -> Step {
        let is_empty = me.origin.data.is_none();
        let may_be_repaired = flags.self_repair && is_empty;
        let needs = self.needs(may_be_repaired, listened, is_settled);
        let has_lost_its_data = me.has_lost_its_data(&self.heard);
        let objects = |it: &&PeerStatus| me.is_known_with_other_data(it) && !flags.replaces_cluster;
        let (asked, know_another_store) =
            (self.heard.len(), self.heard.values().filter(objects).count());
        let responses = Responses { asked, know_another_store, ..Responses::default() };
        let peers = Peers { evidence: &self.evidence, listened, responses };
        let flags = Flags { is_alone: me.origin.members.len() == 1, ..flags };
        let lost = || "it was a member of a running cluster, but its data is gone".into();
        // If peers know this member by another store, `choose` returns `Rejoin` with self-repair,
        // and otherwise `Exit` if they are a majority of the responders. Fewer such peers, or a
        // sign, make it `Wait`. A member that replaces its cluster ignores both peers and signs.
        let start = if is_empty { choose(flags, peers) } else { Start::Bootstrap };
        let foreign = self.foreign.iter().next().filter(|_| self.own.is_none()).map(|(url, cluster)| {
            if self.name_match == Some(*cluster) && !self.is_bootstrapping {
                return format!(
                    "cluster {cluster} at {url} lists this member's name and URL, but has another \
                     token. This member joins it if no peer in its settings responds for \
                     {PEERS_TIMEOUT:?}"
                );
            }
            format!(
                "cluster {cluster} at {url} calls this member's URL, but shares no token, name or \
                 peer with its settings. To join it on purpose, start this member with \
                 --initial-cluster-state=existing and that cluster's members in \
                 --initial-cluster. Otherwise remove this URL there with `etcdctl member remove`, \
                 and restart this member"
            )
        });
        // Use the agreement's step, with three exceptions. A call from a foreign cluster forces a
        // wait or is added to its reason. A sign of the member's own cluster prevents a promise or
        // an accept. A member that may still be repaired waits instead of exiting.
        match (me.next(&self.heard, &needs), start) {
            // If a foreign cluster calls, a sole member waits for the operator. A member with peers
            // goes on, and bootstraps the cluster that those peers expect.
            _ if flags.is_alone
                && let Some(foreign) = foreign =>
            {
                Step::Wait(foreign)
            }
            (Step::Wait(why), _) if let Some(foreign) = foreign => {
                Step::Wait(format!("{why}; {foreign}"))
            }
            (Step::Promise(_) | Step::Accept(..), Start::Exit) => Step::Exit(lost()),
            (Step::Promise(_) | Step::Accept(..), Start::Rejoin) => Step::Wait(lost()),
            (Step::Promise(_) | Step::Accept(..), Start::Wait(why)) => Step::Wait(why.to_string()),
            (Step::Exit(why), _)
                if may_be_repaired && (listened < LOOKUP_TIMEOUT || has_lost_its_data) =>
            {
                Step::Wait(why)
            }
            (step, _) => step,
        }
    }

    /// Decides which voters must take part in a bootstrap. An empty member with self-repair needs
    /// all of them, because an absent one may be the last that has the cluster's data. With
    /// `--await-restore` a majority is enough, because the new cluster serves no client. But that
    /// flag may be left over from an earlier restore, so it counts only while nothing suggests that
    /// the earlier cluster still exists.
    fn needs(&self, may_be_repaired: bool, listened: Duration, is_settled: bool) -> RequiredVoters {
        let is_converting = self.heard.values().any(|peer| *peer == PeerStatus::Converting);
        let has_waited = is_settled && (!is_converting || listened >= CONVERSION_TIMEOUT);
        // `false` is `is_alone`, so only a sign counts as an obstacle, and a short wait does not.
        match self.evidence.obstacle(false, listened) {
            Some(sign) if may_be_repaired => RequiredVoters::All(sign.to_string()),
            None if may_be_repaired && !self.awaits_restore => RequiredVoters::All(
                "a new cluster needs all of its members once, because an absent one may have the \
                 data of an earlier cluster. To restore a backup without it, start all others with \
                 --await-restore. To begin empty without it, start them with --self-repair=false"
                    .into(),
            ),
            _ if has_waited => RequiredVoters::Majority,
            _ => RequiredVoters::AllForNow,
        }
    }

    /// Returns the URLs of an existing cluster that `me` must persist, so that they still stop it
    /// from bootstrapping after a restart. A member that replaces its cluster ignores signs, except
    /// that with `--await-restore` and self-repair they make it wait for all voters (`needs`).
    pub fn urls_to_remember(&self, me: &Candidate, flags: Flags) -> Vec<HttpUrl> {
        let is_blocked = !flags.replaces_cluster || self.awaits_restore && flags.self_repair;
        if me.origin.data.is_none() && is_blocked { self.member_urls() } else { Vec::new() }
    }

    /// Records an observation about a URL that has not responded.
    pub fn observe(&mut self, url: &HttpUrl, seen: Observation) {
        if !self.foreign.contains_key(url) {
            self.evidence.observe(Peer::At(url.clone()), seen);
        }
    }

    /// Returns the responder's cluster if it is foreign: only this member's URL matches the flags.
    /// A cluster that also has this member's name (`Uncertain`) counts as foreign until the member
    /// `is_deserted`: its listed peers have been unreachable for `PEERS_TIMEOUT`, and none of them
    /// has been seen to begin a new cluster.
    fn judge(
        &mut self,
        url: &HttpUrl,
        status: &PeerStatus,
        listened: Duration,
    ) -> Option<ClusterId> {
        let initial = self.initial.as_ref()?;
        if initial.is_peer(url) && *status != PeerStatus::Foreign {
            self.met_peer_at = listened;
            self.is_bootstrapping |=
                matches!(status, PeerStatus::Candidate(it) if it.promise != (0, 0));
        }
        let PeerStatus::Running { cluster: Some(cluster), member_list, .. } = status else {
            return None;
        };
        let is_deserted = !self.is_bootstrapping && listened >= self.met_peer_at + PEERS_TIMEOUT;
        match initial.classify(url, member_list) {
            // A peer under repair lists no members, so use what is known about its cluster ID.
            _ if member_list.members.is_empty() => {
                return Some(*cluster).filter(|it| self.foreign.values().any(|known| known == it));
            }
            Match::Own => self.own = Some(*cluster),
            Match::Uncertain if is_deserted => self.own = Some(*cluster),
            Match::Uncertain => self.name_match = Some(*cluster),
            Match::Foreign => {}
        }
        self.foreign.retain(|_, foreign| Some(*foreign) != self.own);
        Some(*cluster).filter(|it| Some(*it) != self.own)
    }

    /// Records the result of polling `url`. `status` is `None` if it did not respond.
    pub fn note_response(&mut self, url: &HttpUrl, status: Option<PeerStatus>, listened: Duration) {
        self.tried.insert(url.clone());
        let Some(status) = status else { return drop(self.heard.remove(url)) };
        if let Some(cluster) = self.judge(url, &status, listened) {
            // A foreign cluster is not evidence, so `Empty` clears the signs recorded for it.
            let callers = self.callers.extract_if(.., |_, of| *of == cluster).map(|(peer, _)| peer);
            for peer in callers.chain([Peer::At(url.clone())]) {
                self.evidence.observe(peer, Observation::Empty);
            }
            self.foreign.insert(url.clone(), cluster);
            return drop(self.heard.remove(url));
        }
        if let PeerStatus::Running { cluster: Some(_), member_list, .. } = &status {
            self.locate_callers(url, member_list);
        }
        let seen = match &status {
            PeerStatus::Candidate(peer) if peer.origin.data.is_none() => {
                // This peer is empty, so clear any sign recorded under its other, unreachable URLs.
                let own = peer.origin.members.get(&peer.id).filter(|own| own.contains(url));
                for silent in own.into_iter().flatten().filter(|it| !self.heard.contains_key(*it)) {
                    self.evidence.observe(Peer::At(silent.clone()), Observation::Empty);
                }
                Observation::Empty
            }
            PeerStatus::Candidate(_) | PeerStatus::Running { cluster: Some(_), .. } => {
                Observation::Member
            }
            // These responses neither prove nor rule out that a cluster exists.
            PeerStatus::Converting | PeerStatus::Running { .. } | PeerStatus::Foreign => {
                Observation::Absent
            }
        };
        self.evidence.observe(Peer::At(url.clone()), seen);
        self.heard.insert(url.clone(), status);
    }

    /// Learns the ID of the member that responds at `url`, so that its calls count under that URL.
    /// A sign under a bare ID would never end, not even once an empty member has replaced it there.
    fn locate_callers(&mut self, url: &HttpUrl, member_list: &MemberList) {
        let is_there =
            |(_, (_, listed)): &(_, &(String, String))| listed.parse().ok().as_ref() == Some(url);
        if let Some((id, _)) = member_list.members.iter().find(is_there) {
            self.announced.extend((self.announced.len() < MAX_URLS).then(|| (*id, url.clone())));
            self.evidence.observe(Peer::Caller(*id), Observation::Empty);
        }
    }

    /// Records a call as a sign, unless its cluster is foreign or it is meant for another member.
    pub fn note_call(&mut self, me: &Candidate, call: ClusterCall) {
        let ClusterCall { cluster, from, to, members } = call;
        if self.foreign.values().any(|foreign| *foreign == cluster) {
            return;
        }
        let room = MAX_URLS.saturating_sub(self.announced.len());
        self.announced.extend(members.into_iter().take(room));
        let listed = |id| me.origin.members.get(&id).into_iter().flatten();
        // Ignore a call meant for another member: the caller may have an outdated address for it.
        let is_meant = to == me.id
            || self.announced.get(&to).is_none_or(|url| listed(me.id).any(|own| own == url));
        let url = self.announced.get(&from).or(listed(from).next());
        // `Empty` clears a sign under the caller's bare ID, whose URL may be known by now.
        self.evidence.observe(Peer::Caller(from), Observation::Empty);
        if is_meant {
            let peer = url.cloned().map_or(Peer::Caller(from), Peer::At);
            self.callers.extend((self.callers.len() < MAX_URLS).then(|| (peer.clone(), cluster)));
            self.evidence.observe(peer, Observation::Member);
        }
    }

    /// The URLs at which members of a cluster have been seen.
    pub fn member_urls(&self) -> Vec<HttpUrl> {
        let url = |peer: &Peer| if let Peer::At(url) = peer { Some(url.clone()) } else { None };
        self.evidence.members().filter_map(url).collect()
    }

    /// Whether a running cluster knows member `id` with another nonce, and thus with another store.
    pub fn knows_other_store(&self, id: ReplicaId, nonce: Nonce) -> bool {
        self.heard.values().any(|peer| {
            matches!(peer, PeerStatus::Running { nonces, .. } if nonces.get(&id).is_some_and(|known| *known != nonce))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::etcd::origin::Origin;

    #[test]
    fn a_callers_sign_ends_only_when_an_empty_member_responds_at_its_url() {
        let url = |id: u64| format!("http://m{id}:1").parse::<HttpUrl>().unwrap();
        let origin = Origin::empty([1, 2].map(|id| (id, vec![url(id)])).into());
        let [me, peer] = [1, 2].map(|id| Candidate::new(id, Nonce(id), origin.clone()));
        let cluster = identity::ClusterIdBuilder::new(8).id();
        // Member 9 of an earlier cluster runs at the peer's URL, and never announces that URL.
        let call = || ClusterCall { cluster, from: 9, to: 8, members: BTreeMap::new() };
        let members = [(9, ("m2".into(), url(2).to_string()))].into();
        let member_list = MemberList { members, ..MemberList::default() };
        let running = PeerStatus::Running {
            cluster: Some(cluster),
            nonces: BTreeMap::new(),
            bootstrap_record: None,
            member_list,
        };
        let mut peer_discovery = PeerDiscovery::default();
        peer_discovery.note_call(&me, call());
        peer_discovery.note_response(&url(2), Some(running), Duration::ZERO);
        peer_discovery.note_call(&me, call());
        peer_discovery.note_response(&url(2), None, Duration::ZERO);
        peer_discovery.observe(&url(2), Observation::Absent);
        assert_eq!(Vec::from_iter(peer_discovery.evidence.members()), [&Peer::At(url(2))]);

        peer_discovery.note_response(
            &url(2),
            Some(PeerStatus::Candidate(peer.into())),
            Duration::ZERO,
        );
        assert_eq!(peer_discovery.evidence.members().count(), 0);
    }
}
