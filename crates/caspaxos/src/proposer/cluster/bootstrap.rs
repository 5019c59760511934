//! How a proposer discovers its cluster, or bootstraps a new one.
//!
//! A proposer that knows no cluster asks every acceptor in its configuration for its status. If a
//! quorum belongs to one cluster, the proposer joins that cluster. If all are empty, it bootstraps
//! a cluster with them. The ID is derived from their nonces ([`identity`]), so concurrent proposers
//! arrive at the same ID, and any number of them may admit each acceptor. All acceptors must
//! respond, because an unresponsive one may hold the data of an existing cluster.
//!
//! All must also respond twice with the same nonces, which proves that their stores were empty at
//! the same moment. Between two replies in a single survey, another proposer may have bootstrapped
//! the cluster, and the last acceptor to reply may have lost its data since.
//!
//! Contradictions are errors, and discovery is retried until an operator fixes them: acceptors from
//! two clusters, acceptors that were bootstrapped with another configuration, or an existing
//! cluster in which most acceptors are empty.
//!
//! The configuration may have changed since bootstrap. If all responding acceptors belong to one
//! cluster, the newest configuration that any of them reports applies, and a quorum of that
//! configuration must belong to the cluster.
//!
//! A proposer that has belonged to a cluster keeps that cluster's ID. It never joins or bootstraps
//! another, whatever its acceptors report, because it may have been given the wrong list of
//! acceptors or the wrong data directory.
//!
//! Commands wait until the cluster is known. While the initial configuration is active, a starting
//! proposer runs discovery even if it knows its cluster: an initial member may not be admitted yet.
//!
//! An acceptor that loses its disk while the first admissions are in flight may get another cluster
//! ID. The nodes then log both IDs, and the operator must empty that acceptor again.
//!
//! A *nonce* is the random ID of an acceptor's store, and to *admit* an acceptor is to make its
//! empty store a member. In the code, to *found* a cluster is to bootstrap it.

use std::time::Duration;

use identity::{ClusterId, FeatureLevel, Nonce, Raise};
use kv::Key;

use super::discovery::{DiscoveryResult, StatusResponses};
use crate::configuration::age::Age;
use crate::configuration::{AcceptorId, Epoch};
use crate::fence::Fence;
use crate::message::{Caller, Reply, Request};
use crate::proposer::context::Context;
use crate::proposer::error::Unidentified;
use crate::proposer::event::{Effect, Token};

/// The task that discovers the cluster. It runs until every initial member has been admitted.
#[derive(Clone, Debug)]
pub struct ClusterDiscovery {
    token: Token,
    pub answers: StatusResponses,
    /// The cluster ID derived from the previous round of statuses, if all stores were empty in it.
    candidate: Option<ClusterId>,
    /// The cluster that is being bootstrapped, and the stores that still need to be admitted.
    founded: Option<(ClusterId, Vec<(AcceptorId, Nonce)>)>,
    /// How often the unresponsive acceptors were asked again.
    retries: u32,
}

impl ClusterDiscovery {
    /// The delay before unresponsive acceptors are asked again.
    const RETRY_AFTER: Duration = Duration::from_millis(200);
    /// The number of retries before discovery restarts. A restart discards the replies in flight,
    /// so this must leave time for a new TLS connection through a distant proxy.
    const MAX_RETRIES: u32 = 20;

    /// Asks the configuration's acceptors for their status. `previous` is the cluster that the
    /// proposer belonged to before.
    pub fn start(previous: Option<ClusterId>, context: &mut Context) -> Self {
        let token = Token { key: Key::configuration(), round: context.next_round() };
        let answers = StatusResponses::new(context.configuration.clone(), previous);
        let search =
            ClusterDiscovery { token, answers, candidate: None, founded: None, retries: 0 };
        search.ask(context);
        context.set_timer(search.token.clone(), Self::RETRY_AFTER);
        search
    }

    /// Whether a reply or a timer belongs to this task.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.token == *token
    }

    /// Whether a proposer that knows its cluster can stop: the epoch has advanced, or all initial
    /// members have responded and each has been admitted or has lost its data.
    pub fn is_over(&self) -> bool {
        let has_moved_on = self.answers.newest().epoch > Epoch::FOUNDING;
        let is_admitted = self.founded.as_ref().is_none_or(|(_, missing)| missing.is_empty());
        has_moved_on || (self.answers.silent().is_empty() && is_admitted)
    }

    /// Repeats the unanswered status requests and admissions. Returns false if discovery should
    /// restart because the statuses may be out of date: an operator may have fixed something.
    pub fn retry(&mut self, context: &mut Context) -> bool {
        self.retries += 1;
        let is_contradiction =
            self.answers.find().is_err_and(|why| !matches!(why, Unidentified::Silent(_)));
        if is_contradiction || self.retries > Self::MAX_RETRIES {
            return false;
        }
        self.ask(context);
        self.admit(context);
        context.set_timer(self.token.clone(), Self::RETRY_AFTER);
        true
    }

    fn ask(&self, context: &mut Context) {
        let (epoch, age) = (self.answers.given.epoch, Age::default());
        let caller = Caller { cluster: None, epoch, age };
        let silent = self.answers.silent();
        let asked = silent.iter().map(|to| caller.send(to, &self.token, Request::Status));
        context.effects.extend(asked);
    }

    /// Handles a reply. Returns the cluster once it is known.
    pub fn on_reply(
        &mut self,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> Option<ClusterId> {
        match reply {
            Some(Reply::Status(status)) => {
                let before = self.answers.newest().epoch;
                self.answers.by_acceptor.insert(from, status);
                let newest = self.answers.newest();
                if newest.epoch > before {
                    context.effects.push(Effect::Seeks(newest.clone()));
                    self.ask(context);
                }
                // `missing` lists the acceptors to admit. `is_known` means that a quorum already
                // belongs to the cluster, so the proposer need not wait for those admissions.
                let (cluster, missing, is_known) = match self.answers.find().ok()? {
                    DiscoveryResult::Belongs(cluster, missing) => (cluster, missing, true),
                    DiscoveryResult::Founds(cluster) if !self.may_found(cluster) => {
                        // All stores were empty once. Ask them all again before bootstrapping.
                        *self = ClusterDiscovery::start(None, context);
                        self.candidate = Some(cluster);
                        return None;
                    }
                    DiscoveryResult::Founds(cluster) => {
                        (cluster, self.answers.given.acceptors().cloned().collect(), false)
                    }
                };
                if self.founded.is_none() && !missing.is_empty() {
                    let store = |id: &AcceptorId| (id.clone(), self.answers.by_acceptor[id].nonce);
                    self.founded = Some((cluster, missing.iter().map(store).collect()));
                    self.admit(context);
                }
                is_known.then_some(cluster)
            }
            Some(Reply::FenceRaised { .. }) => {
                let (cluster, missing) = self.founded.as_mut()?;
                missing.retain(|(id, _)| *id != from);
                missing.is_empty().then_some(*cluster)
            }
            // The timer retries all other cases.
            _ => None,
        }
    }

    /// Whether it is safe to bootstrap `cluster`: the same stores were seen empty twice, either by
    /// this proposer or by another that has already admitted an acceptor to `cluster`.
    fn may_found(&self, cluster: ClusterId) -> bool {
        self.candidate == Some(cluster) || self.answers.of(cluster).next().is_some()
    }

    fn admit(&self, context: &mut Context) {
        let Some((cluster, missing)) = &self.founded else { return };
        // If an older release has begun the bootstrap, keep the feature level that it chose.
        let begun = self.answers.fence_of(*cluster).configuration;
        let level = begun.map_or(FeatureLevel::NEWEST, |begun| begun.feature_level());
        let mut founding = self.answers.given.clone();
        founding.raise(Raise::FeatureLevel(level));
        let (epoch, configuration) = (Epoch::FOUNDING, Some(founding));
        let caller = Caller { cluster: Some(*cluster), epoch, age: Age::default() };
        let fence = Fence { epoch, configuration, ..Fence::default() };
        for (to, nonce) in missing {
            let admit = context.admit(*nonce, fence.clone(), true);
            context.effects.push(caller.send(to, &self.token, admit));
        }
    }
}
