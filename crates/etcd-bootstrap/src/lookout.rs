//! What a member without a cluster has seen of its peers, from their responses and their calls.

use std::collections::{BTreeMap, BTreeSet};

use gryadka::config::HttpUrl;
use gryadka::identity::signs::{Observation, Signs};
use gryadka::identity::{Nonce, ReplicaId};
use gryadka::node::ClusterCall;

use crate::founding::{Candidate, Heard, Standing};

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
    pub fn note_response(&mut self, url: &HttpUrl, standing: Option<Standing>) {
        self.tried.insert(url.clone());
        let Some(standing) = standing else { return drop(self.heard.remove(url)) };
        let seen = match &standing {
            Standing::Candidate(peer) if peer.origin.data.is_none() => {
                // Its earlier calls may have been noted under one of its URLs that does not work.
                let own = peer.origin.members.get(&peer.id).filter(|own| own.contains(url));
                for silent in own.into_iter().flatten().filter(|it| !self.heard.contains_key(*it)) {
                    self.signs.observe(Peer::At(silent.clone()), Observation::Empty);
                }
                Observation::Empty
            }
            Standing::Candidate(_)
            | Standing::Running { cluster: Some(_), .. }
            | Standing::Older => Observation::Member,
            // These say nothing lasting about a cluster.
            Standing::Converting | Standing::Running { .. } | Standing::Foreign => {
                Observation::Absent
            }
        };
        self.signs.observe(Peer::At(url.clone()), seen);
        self.heard.insert(url.clone(), standing);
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
            matches!(peer, Standing::Running { nonces, .. } if nonces.get(&id).is_some_and(|known| *known != nonce))
        })
    }
}
