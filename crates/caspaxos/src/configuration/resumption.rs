//! The record of a *resumption* in a configuration: a restart of the cluster from stale copies or
//! torn stores. `repair/resumption.rs` explains the procedure, and begins it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::configuration::age::Age;
use crate::configuration::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, Quorum,
};

/// The entry of [`Configuration::addresses`] that holds the [`Resumption`].
/// `crates/acceptor-store/src/redis/lua/raise.lua` reads it too.
pub(crate) const ENTRY: &str = "#resume";

/// The state of a resumption, which is stored in the configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumption {
    /// The epoch in which it began.
    pub epoch: Epoch,
    /// The size of the prepare quorum before the resumption.
    pub(crate) prepare: usize,
    /// The number of the latest garbage collection that each acceptor's copy had seen.
    pub(crate) ages: BTreeMap<AcceptorId, Age>,
    /// Whether torn tails have caused it, and no store is stale.
    #[serde(default)]
    pub(crate) is_only_torn: bool,
}

impl Configuration {
    /// Carries over the resumption of `before`, unless the quorums have changed, or a rescan has
    /// finished and the prepare quorum has its original size.
    pub(crate) fn inherit_resumption(&mut self, before: &Configuration, is_rescanned: bool) {
        let has_ended = (&self.prepare, &self.accept) != (&before.prepare, &before.accept)
            || is_rescanned
                && before.resumption().is_some_and(|it| it.prepare == self.prepare.size);
        let entry = before.addresses.get_key_value(&ENTRY.into()).filter(|_| !has_ended);
        self.addresses.extend(entry.map(|(name, it)| (name.clone(), it.clone())));
    }

    /// The step that ends a resumption after torn tails without its rescan.
    pub(crate) fn waiver(&self) -> Option<ConfigurationStep> {
        let step = self.resumption().filter(|it| it.is_only_torn)?.last_step(self);
        let addresses = [(ENTRY.into(), AcceptorAddress("waived".into()))].into();
        Some(ConfigurationStep { addresses, is_rescanned: false, ..step })
    }

    /// This configuration, but during a resumption after torn tails with its former prepare quorum.
    /// That one intersects the accept quorums too, so proposers may use either within one epoch.
    pub(crate) fn trusting_torn_stores(&self) -> Configuration {
        let prepare = self.waiver().map_or_else(|| self.prepare.clone(), |step| step.prepare);
        Configuration { prepare, ..self.clone() }
    }

    /// If `step` waives the rescan, this trusts the torn stores, so that the step can be decided
    /// without all acceptors.
    pub(crate) fn heed_waiver(&mut self, step: &mut ConfigurationStep) {
        if self.waiver().as_ref() == Some(step) {
            (*self, step.is_rescanned) = (self.trusting_torn_stores(), true);
        }
    }

    pub fn resumption(&self) -> Option<Resumption> {
        serde_json::from_str(&self.addresses.get(&ENTRY.into())?.0).ok()
    }
}

impl Resumption {
    /// Whether some stores are stale copies, so that acknowledged writes may be lost.
    pub fn is_from_copies(&self) -> bool {
        !self.is_only_torn
    }

    /// Whether to treat a key as absent, given that all acceptors have promised and only `holders`
    /// have a value. True if so many copies lack the key, despite having seen a later garbage
    /// collection, that no accept quorum can hold the value. Ignoring such a value is always safe.
    pub(crate) fn ignores(&self, now: &Configuration, holders: &[AcceptorId]) -> bool {
        let newest = holders.iter().filter_map(|id| self.ages.get(id)).max();
        let later =
            self.ages.iter().filter(|(_, age)| Some(*age) > newest).map(|(id, _)| id.clone());
        let is_unchanged = now.held.len() == 1 && now.prepare.size == self.ages.len();
        is_unchanged
            && newest.is_some()
            && now.accept.is_out_of_reach_without(&Vec::from_iter(later))
    }

    /// The step that ends the resumption after a rescan, by restoring the prepare quorum's size.
    pub(crate) fn last_step(&self, now: &Configuration) -> ConfigurationStep {
        let prepare = Quorum { size: self.prepare, ..now.prepare.clone() };
        let (accept, addresses) = (now.accept.clone(), BTreeMap::new());
        ConfigurationStep { from: now.epoch, prepare, accept, addresses, is_rescanned: true }
    }
}
