//! The record of the acceptor under repair in a configuration. `repair/mod.rs` takes the steps.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::configuration::{AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Quorum};

/// The entry of [`Configuration::addresses`] that holds the [`RepairTarget`].
const ENTRY: &str = "#repair";

/// The acceptor that is being repaired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairTarget {
    pub id: AcceptorId,
    pub address: Option<AcceptorAddress>,
    /// Its positions in the prepare list and the accept list before the repair removed it.
    pub(crate) prepare: Option<usize>,
    pub(crate) accept: Option<usize>,
}

impl RepairTarget {
    pub(crate) fn new(now: &Configuration, id: &AcceptorId) -> RepairTarget {
        let position = |quorum: &Quorum| quorum.acceptors.iter().position(|it| it == id);
        let (prepare, accept) = (position(&now.prepare), position(&now.accept));
        RepairTarget { id: id.clone(), address: now.addresses.get(id).cloned(), prepare, accept }
    }

    pub(crate) fn step(
        &self,
        now: &Configuration,
        (prepare, accept): (Quorum, Quorum),
        is_rescanned: bool,
        is_last: bool,
    ) -> ConfigurationStep {
        let text = serde_json::to_string(&(!is_last).then_some(self));
        let entry = AcceptorAddress(text.expect("it has only plain values").into());
        let mut addresses = BTreeMap::from([(ENTRY.into(), entry)]);
        addresses.extend(self.address.clone().map(|address| (self.id.clone(), address)));
        ConfigurationStep { from: now.epoch, prepare, accept, addresses, is_rescanned }
    }
}

impl Configuration {
    /// The acceptor that is being repaired.
    pub fn repairing(&self) -> Option<RepairTarget> {
        serde_json::from_str(&self.addresses.get(&ENTRY.into())?.0).ok()
    }

    /// Copies the entry for the acceptor under repair from the step's addresses (`named`), or else
    /// from `before` if the acceptor lists are unchanged.
    pub(crate) fn inherit_repair(
        &mut self,
        before: &Configuration,
        named: &BTreeMap<AcceptorId, AcceptorAddress>,
    ) {
        let is_same = (&self.prepare, &self.accept) == (&before.prepare, &before.accept);
        let kept = before.addresses.get(&ENTRY.into()).filter(|_| is_same);
        let entry = named.get(&ENTRY.into()).or(kept).filter(|it| &*it.0 != "null");
        self.addresses.extend(entry.map(|entry| (ENTRY.into(), entry.clone())));
    }
}
