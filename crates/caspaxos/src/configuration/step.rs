//! The rules for a safe step from one configuration to the next.

use std::collections::BTreeMap;

use super::{
    AcceptorAddress, AcceptorId, Configuration, Epoch, Quorum, TORN_ENTRY, UnsafeConfiguration,
};

/// A step from one configuration to the next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConfigurationStep {
    /// The version of the configuration on which the step is based. It must still be active.
    pub from: Epoch,
    /// The new acceptors and quorum size for prepares and reads.
    pub prepare: Quorum,
    /// The new acceptors and quorum size for accepts.
    pub accept: Quorum,
    /// The addresses of newly added acceptors.
    pub addresses: BTreeMap<AcceptorId, AcceptorAddress>,
    /// Whether every key was rewritten (*rescanned*) under the configuration `from`, so that its
    /// accept quorums hold all values.
    pub is_rescanned: bool,
}

impl Configuration {
    /// Returns the configuration that a step leads to, if the step is safe.
    ///
    /// No chosen value may be hidden, so the new prepare quorums must intersect the current accept
    /// quorums, and the earlier ones that no rescan has followed. A proposer that has missed the
    /// step and lists keys must also reach an acceptor that promised or accepted after the step.
    /// So the current prepare quorums must intersect the new prepare or the new accept quorums.
    pub fn after(&self, step: ConfigurationStep) -> Result<Configuration, UnsafeConfiguration> {
        let next = self.unchecked_after(step)?;
        if let Some(held) = next.held.iter().find(|held| !next.prepare.meets(held)) {
            return Err(UnsafeConfiguration::Hidden {
                prepare: next.prepare.size,
                held: held.size,
            });
        }
        if !self.prepare.meets(&next.prepare) && !self.prepare.meets(&next.accept) {
            let (prepare, accept) = (self.prepare.size, next.accept.size);
            return Err(UnsafeConfiguration::Missed { prepare, accept });
        }
        Ok(next)
    }

    /// Like [`Configuration::after`], but does not check whether the step hides values.
    pub(crate) fn unchecked_after(
        &self,
        step: ConfigurationStep,
    ) -> Result<Configuration, UnsafeConfiguration> {
        if step.from != self.epoch {
            return Err(UnsafeConfiguration::Mismatch { expected: step.from, found: self.epoch });
        }
        let mut held = if step.is_rescanned { Vec::new() } else { self.held.clone() };
        if step.accept != self.accept && !held.contains(&self.accept) {
            held.push(self.accept.clone());
        }
        let ConfigurationStep { prepare, accept, mut addresses, is_rescanned, .. } = step;
        // An acceptor that rejoins is empty, so remove it from the earlier quorums in `held`.
        let listed = prepare.acceptors.iter().chain(&accept.acceptors);
        for newcomer in listed.filter(|id| self.acceptors().all(|member| member != *id)) {
            for quorum in held.iter_mut().filter(|quorum| quorum.acceptors.contains(newcomer)) {
                quorum.acceptors.retain(|id| id != newcomer);
                quorum.size = quorum.size.saturating_sub(1);
            }
        }
        let mut next = Configuration {
            epoch: self.epoch.next(),
            prepare,
            accept,
            held,
            addresses: BTreeMap::new(),
        };
        next.validate()?;
        let address = |id: &AcceptorId| {
            let address = addresses.remove(id).or_else(|| self.addresses.get(id).cloned());
            Some((id.clone(), address?))
        };
        next.addresses = next.acceptors().filter_map(address).collect();
        next.inherit_numbers(&self.addresses);
        next.inherit_numbers(&addresses);
        next.inherit_repair(self, &addresses);
        // Torn stores are not inherited: after a step that does not name them, they start over.
        next.addresses
            .extend(addresses.get(&TORN_ENTRY.into()).map(|it| (TORN_ENTRY.into(), it.clone())));
        next.inherit_resumption(self, is_rescanned);
        Ok(next)
    }
}
