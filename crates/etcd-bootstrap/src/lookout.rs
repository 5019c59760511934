//! What a member without a cluster has seen of its peers, and whether that lets it bootstrap one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use config::HttpUrl;
use identity::signs::{Observation, Signs};
use identity::start::{self, Flags, Peers, Responses, Start, Store};
use identity::{Nonce, ReplicaId};

use crate::agreement::{Candidate, Heard, PeerStatus, Step};

/// How long a majority waits for a member that is converting, which otherwise needs a snapshot later.
const CONVERSION_PATIENCE: Duration = Duration::from_secs(60);
/// How long an emptied member tries to find itself in a running cluster before it may exit.
const LOOKUP_PATIENCE: Duration = Duration::from_secs(10);
/// Bounds the URLs that other members can make this one ask.
pub const MAX_URLS: usize = 300;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Peer {
    #[error("{0}")]
    At(HttpUrl),
    /// A caller that has not announced its URL yet.
    #[error("{0:x}")]
    Caller(ReplicaId),
}

/// A call that a member of a cluster has made to one that has no replica yet.
pub struct ClusterCall {
    pub from: ReplicaId,
    /// The member that it wants.
    pub to: ReplicaId,
    /// The peer URLs of its cluster, if the call announces them.
    pub members: BTreeMap<ReplicaId, HttpUrl>,
}

#[derive(Default)]
pub struct Lookout {
    pub heard: Heard,
    /// The URLs that have been asked at least once.
    pub tried: BTreeSet<HttpUrl>,
    pub signs: Signs<Peer>,
    /// The URLs that callers have announced.
    announced: BTreeMap<ReplicaId, HttpUrl>,
}

impl Lookout {
    /// `member_urls` are those that [`Lookout::member_urls`] gave before a restart.
    pub fn remembering(member_urls: &[HttpUrl]) -> Lookout {
        let mut lookout = Lookout::default();
        for url in member_urls {
            lookout.signs.observe(Peer::At(url.clone()), Observation::Member);
        }
        lookout
    }

    /// The next step of the agreement, unless there is a sign of an existing cluster.
    /// `is_settled` says that no further candidate has appeared for an election timeout.
    pub fn next(&self, me: &Candidate, flags: Flags, listened: Duration, is_settled: bool) -> Step {
        let is_empty = me.origin.data.is_none();
        let is_converting = self.heard.values().any(|peer| *peer == PeerStatus::Converting);
        // It needs all voters, because the silent one may be the last that has the cluster's data.
        let may_be_repaired = flags.self_repair && is_empty;
        let has_waited =
            !may_be_repaired && is_settled && (!is_converting || listened >= CONVERSION_PATIENCE);
        let has_lost_its_data = me.has_lost_its_data(&self.heard);
        let know_another_store = usize::from(has_lost_its_data && !flags.replaces_cluster);
        let responses = Responses { asked: 1, know_another_store, ..Responses::default() };
        let peers = Peers { signs: &self.signs, listened, responses };
        let store = if is_empty { Store::New } else { Store::Converted };
        let flags = Flags { is_alone: me.origin.members.len() == 1, ..flags };
        let lost = || "it was a member of a running cluster, but its data is gone".into();
        match (me.next(&self.heard, has_waited), start::decide(store, flags, Some(peers))) {
            (Step::Promise(_) | Step::Accept(..), Start::Exit) => Step::Exit(lost()),
            (Step::Promise(_) | Step::Accept(..), Start::Rejoin) => Step::Wait(lost()),
            (Step::Promise(_) | Step::Accept(..), Start::Wait(why)) => Step::Wait(why.to_string()),
            (Step::Exit(why), _)
                if may_be_repaired && (listened < LOOKUP_PATIENCE || has_lost_its_data) =>
            {
                Step::Wait(why)
            }
            (step, _) => step,
        }
    }

    pub fn note_response(&mut self, url: &HttpUrl, status: Option<PeerStatus>) {
        self.tried.insert(url.clone());
        let Some(status) = status else { return drop(self.heard.remove(url)) };
        let seen = match &status {
            PeerStatus::Candidate(peer) if peer.origin.data.is_none() => {
                // Its earlier calls may have been noted under one of its URLs that does not work.
                let own = peer.origin.members.get(&peer.id).filter(|own| own.contains(url));
                for silent in own.into_iter().flatten().filter(|it| !self.heard.contains_key(*it)) {
                    self.signs.observe(Peer::At(silent.clone()), Observation::Empty);
                }
                Observation::Empty
            }
            PeerStatus::Candidate(_)
            | PeerStatus::Running { cluster: Some(_), .. }
            | PeerStatus::Older => Observation::Member,
            // These say nothing lasting about a cluster.
            PeerStatus::Converting | PeerStatus::Running { .. } | PeerStatus::Foreign => {
                Observation::Absent
            }
        };
        self.signs.observe(Peer::At(url.clone()), seen);
        self.heard.insert(url.clone(), status);
    }

    pub fn note_call(&mut self, me: &Candidate, ClusterCall { from, to, members }: ClusterCall) {
        let room = MAX_URLS.saturating_sub(self.announced.len());
        self.announced.extend(members.into_iter().take(room));
        let listed = |id| me.origin.members.get(&id).into_iter().flatten();
        // The caller may have an outdated address for a member that is elsewhere.
        let is_meant = to == me.id
            || self.announced.get(&to).is_none_or(|url| listed(me.id).any(|own| own == url));
        let url = self.announced.get(&from).or(listed(from).next());
        self.signs.observe(Peer::Caller(from), Observation::Empty);
        if is_meant {
            self.signs
                .observe(url.cloned().map_or(Peer::Caller(from), Peer::At), Observation::Member);
        }
    }

    /// Where members of a cluster have been seen.
    pub fn member_urls(&self) -> Vec<HttpUrl> {
        let url = |peer: &Peer| if let Peer::At(url) = peer { Some(url.clone()) } else { None };
        self.signs.members().filter_map(url).collect()
    }

    /// Whether a running cluster knows a member with another nonce.
    pub fn knows_other_store(&self, id: ReplicaId, nonce: Nonce) -> bool {
        self.heard.values().any(|peer| {
            matches!(peer, PeerStatus::Running { nonces, .. } if nonces.get(&id).is_some_and(|known| *known != nonce))
        })
    }
}
