//! The record of the acceptor under repair in a configuration, and the configuration steps of a
//! repair. `repair/mod.rs` decides when to take each step.
//!
//! A repair removes an acceptor whose data is lost or stale from the prepare and accept lists,
//! returns it to the accept list with an empty store, refills it with a *rescan* (a rewrite of
//! every key), and returns it to the prepare list. The record is JSON under a reserved name in the
//! configuration's address map. In this file, `now` is the active configuration.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::configuration::{AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Quorum};

/// The entry of [`Configuration::addresses`] that holds the [`RepairTarget`].
const ENTRY: &str = "#repair";
/// The value of that entry in a step that ends a repair.
const NO_REPAIR: &str = "null";

/// The acceptor that is being repaired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairTarget {
    pub id: AcceptorId,
    pub address: Option<AcceptorAddress>,
    /// Its positions in the prepare list and the accept list before the repair removed it.
    pub(crate) prepare: Option<usize>,
    pub(crate) accept: Option<usize>,
    /// Whether it was removed because it was absent, so that its store may be intact.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retired: bool,
}

impl RepairTarget {
    pub(crate) fn new(now: &Configuration, id: &AcceptorId) -> RepairTarget {
        let position = |quorum: &Quorum| quorum.acceptors.iter().position(|it| it == id);
        let (prepare, accept) = (position(&now.prepare), position(&now.accept));
        let address = now.addresses.get(id).cloned();
        RepairTarget { id: id.clone(), address, prepare, accept, is_retired: false }
    }

    /// The step that removes the acceptor from both lists, and keeps the sizes of the quorums.
    pub(crate) fn removal(&self, now: &Configuration) -> ConfigurationStep {
        let [prepare, accept] = [&now.prepare, &now.accept].map(|it| self.placed(it, None));
        ConfigurationStep { prepare, accept, ..self.step(now) }
    }

    /// The step that records a rescan without the acceptor.
    pub(crate) fn rescan(&self, now: &Configuration) -> ConfigurationStep {
        ConfigurationStep { is_rescanned: true, ..self.step(now) }
    }

    /// The step that returns the acceptor to the accept list.
    pub(crate) fn admission(&self, now: &Configuration) -> ConfigurationStep {
        ConfigurationStep { accept: self.placed(&now.accept, self.accept), ..self.step(now) }
    }

    /// The step that returns the acceptor to the prepare list after a rescan, and ends the repair.
    pub(crate) fn completion(&self, now: &Configuration) -> ConfigurationStep {
        let prepare = self.placed(&now.prepare, self.prepare);
        ConfigurationStep { prepare, ..self.rescan(now) }.ending_repair()
    }

    /// A step that records this target, and changes nothing else.
    fn step(&self, now: &Configuration) -> ConfigurationStep {
        let text = serde_json::to_string(self).expect("it has only plain values");
        let mut addresses = BTreeMap::from([(ENTRY.into(), AcceptorAddress(text.into()))]);
        addresses.extend(self.address.clone().map(|address| (self.id.clone(), address)));
        let (prepare, accept) = (now.prepare.clone(), now.accept.clone());
        ConfigurationStep { from: now.epoch, prepare, accept, addresses, is_rescanned: false }
    }

    /// The list with the acceptor at this position, or without it.
    fn placed(&self, quorum: &Quorum, position: Option<usize>) -> Quorum {
        let mut quorum = quorum.clone();
        quorum.acceptors.retain(|id| *id != self.id);
        if let Some(position) = position {
            quorum.acceptors.insert(position.min(quorum.acceptors.len()), self.id.clone());
        }
        quorum
    }
}

impl ConfigurationStep {
    /// Makes the step end any repair, even if it leaves the lists unchanged.
    pub fn ending_repair(mut self) -> ConfigurationStep {
        self.addresses.insert(ENTRY.into(), AcceptorAddress(NO_REPAIR.into()));
        self
    }
}

impl Configuration {
    /// The acceptor that is being repaired.
    pub fn repairing(&self) -> Option<RepairTarget> {
        serde_json::from_str(&self.addresses.get(&ENTRY.into())?.0).ok()
    }

    /// All acceptors of the cluster, including one that a repair has taken out of the lists.
    pub fn members(&self) -> BTreeSet<AcceptorId> {
        self.acceptors().cloned().chain(self.repairing().map(|target| target.id)).collect()
    }

    /// Copies the entry for the acceptor under repair from the step's addresses (`named`), or else
    /// from `before` if the acceptor lists are unchanged.
    pub(crate) fn inherit_repair(
        &mut self,
        before: &Configuration,
        named: &BTreeMap<AcceptorId, AcceptorAddress>,
    ) {
        // A resumption (a restart of the cluster from stale or torn stores) ends with a step that
        // changes only the size of the prepare quorum. That step must not end the repair.
        let is_same = (&self.prepare.acceptors, &self.accept)
            == (&before.prepare.acceptors, &before.accept)
            && (self.prepare.size == before.prepare.size || before.resumption().is_some());
        let kept = before.addresses.get(&ENTRY.into()).filter(|_| is_same);
        let entry = named.get(&ENTRY.into()).or(kept).filter(|it| &*it.0 != NO_REPAIR);
        self.addresses.extend(entry.map(|entry| (ENTRY.into(), entry.clone())));
    }
}
