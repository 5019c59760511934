//! How a proposer finds out which cluster it is of, and how one is founded.
//!
//! A proposer that knows no cluster asks every acceptor of its configuration how
//! it stands. Where a quorum of them belongs to one cluster, the proposer does
//! too. Where all are empty it founds one with them: the id is that of their
//! nonces ([`identity`]), so that all proposers which do so
//! together come to the same, and each acceptor is admitted, by as many of them
//! as like. All acceptors must answer: one that is silent may hold the data of a
//! cluster that was founded before.
//!
//! All must also answer twice, with the same nonces, which shows that their stores were empty at
//! one moment. Between two answers of a single survey, another proposer may have founded the cluster,
//! and the acceptor that answers last may have lost its data since.
//!
//! What contradicts itself is refused, and asked again until an operator has
//! mended it: acceptors of two clusters, acceptors that were founded with
//! another configuration, a founded cluster most of whose acceptors are empty.
//!
//! The configuration may have changed since the cluster was founded. Where all
//! who answer are of one cluster, the newest that one of them tells counts, and a
//! quorum of that must belong to the cluster.
//!
//! A proposer that was of a cluster before keeps its id. It takes no other one and
//! founds none, whatever its acceptors say: it may have been given another list
//! of acceptors, or another data directory, by mistake.
//!
//! Until the cluster is known commands wait. A proposer that begins looks in any case,
//! as long as the founding configuration is in force: a founder may not have been
//! admitted yet.

use std::time::Duration;

use super::super::{
    AcceptorId, Age, Caller, Effect, Epoch, Fence, Reply, Request, Token, Unidentified,
};
use super::context::Context;
use super::finding::{Answers, Finding};
use identity::{ClusterId, FeatureLevel, Nonce, Raise};
use kv::Key;

/// The search of a proposer for its cluster, which goes on until each founder was
/// seen to be admitted.
#[derive(Clone, Debug)]
pub struct Identification {
    token: Token,
    pub answers: Answers,
    /// The id that the stores of the previous survey would give their cluster, if all were empty.
    candidate: Option<ClusterId>,
    /// The cluster that is being founded, and the founders' stores that are to be admitted.
    founded: Option<(ClusterId, Vec<(AcceptorId, Nonce)>)>,
    /// How often those that are silent were asked again.
    retries: u32,
}

impl Identification {
    /// After so long acceptors that are silent are asked again.
    const RETRY_AFTER: Duration = Duration::from_millis(200);
    /// How often the silent are asked again before all are. That discards the replies in flight, so it
    /// must leave time for a new connection with TLS across a distant proxy.
    const MAX_RETRIES: u32 = 20;

    /// Asks the acceptors of the configuration; `previous` is the cluster that the
    /// proposer was of before.
    pub fn start(previous: Option<ClusterId>, context: &mut Context) -> Self {
        let token = Token { key: Key::configuration(), round: context.next_round() };
        let answers = Answers::new(context.configuration.clone(), previous);
        let search = Identification { token, answers, candidate: None, founded: None, retries: 0 };
        search.ask(context);
        context.set_timer(search.token.clone(), Self::RETRY_AFTER);
        search
    }

    /// True for the replies and timers of this.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.token == *token
    }

    /// True when a proposer that knows its cluster has nothing to look for any
    /// more: all founders have answered, and those of them that were not admitted
    /// are, or have lost their data.
    pub fn is_over(&self) -> bool {
        let has_moved_on = self.answers.newest().epoch > Epoch::FOUNDING;
        let is_admitted = self.founded.as_ref().is_none_or(|(_, missing)| missing.is_empty());
        has_moved_on || (self.answers.silent().is_empty() && is_admitted)
    }

    /// Asks the acceptors that have not answered, and admits those that have not said
    /// that they are. False when all should be asked anew, since what they said may be
    /// old: an operator may have mended something.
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

    /// Asks the acceptors that have not answered.
    fn ask(&self, context: &mut Context) {
        let (epoch, age) = (self.answers.given.epoch, Age::default());
        let caller = Caller { cluster: None, epoch, age };
        let silent = self.answers.silent();
        let asked = silent.iter().map(|to| caller.send(to, &self.token, Request::Status));
        context.effects.extend(asked);
    }

    /// Takes a reply in; gives the cluster when it is known.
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
                let (cluster, missing, is_known) = match self.answers.find().ok()? {
                    Finding::Belongs(cluster, missing) => (cluster, missing, true),
                    Finding::Founds(cluster) if !self.may_found(cluster) => {
                        *self = Identification::start(None, context);
                        self.candidate = Some(cluster);
                        return None;
                    }
                    Finding::Founds(cluster) => {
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
            // It is asked again.
            _ => None,
        }
    }

    /// Whether the stores were seen empty twice, by this proposer or by one that has admitted some.
    fn may_found(&self, cluster: ClusterId) -> bool {
        self.candidate == Some(cluster) || self.answers.of(cluster).next().is_some()
    }

    /// Admits founders in the cluster that is being founded.
    fn admit(&self, context: &mut Context) {
        let Some((cluster, missing)) = &self.founded else { return };
        // An earlier release may have begun to bootstrap the cluster.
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
