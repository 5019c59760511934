//! The cluster-wide numbers of a configuration, which only rise. The *feature level* enables
//! formats that older releases cannot read. The *index floor* is a lower bound on the keys' new
//! modified indices. The *restore mark* says whether a restore from a backup is unfinished.
//!
//! They are entries of [`Configuration::addresses`], under names that no acceptor can have.
//! So they are decided, fenced and stored with the configuration, whose encoding is unchanged
//! from feature level 1.

use std::collections::BTreeMap;

use identity::{FeatureLevel, Raise, RestoreMark};

use super::{AcceptorAddress, AcceptorId, Configuration, ConfigurationStep};

/// The names of the entries. The scripts in `crates/acceptor-store/src/redis/lua` also read the
/// first two.
const FEATURE_LEVEL: &str = "#feature-level";
const INDEX_FLOOR: &str = "#index-floor";
const RESTORE: &str = "#restore";

type Entries = BTreeMap<AcceptorId, AcceptorAddress>;

/// Returns 0 for an absent entry, and `u64::MAX`, which is out of range, for a malformed one.
fn get(entries: &Entries, name: &str) -> u64 {
    entries.get(&name.into()).map_or(0, |text| text.0.parse().unwrap_or(u64::MAX))
}

fn raise(entries: &mut Entries, name: &str, number: u64) {
    if number > get(entries, name) {
        entries.insert(name.into(), AcceptorAddress(number.to_string().into()));
    }
}

impl Configuration {
    /// The highest allowed index floor. It equals Raft's, so that any backup of a Raft cluster can
    /// be restored.
    pub const MAX_INDEX_FLOOR: u64 = 1 << 52;

    /// The feature level of the cluster.
    pub fn feature_level(&self) -> FeatureLevel {
        let number = get(&self.addresses, FEATURE_LEVEL).try_into().unwrap_or(u8::MAX);
        FeatureLevel::new(number).max(FeatureLevel::BASE)
    }

    /// Every change under this configuration gets a modified index above this number.
    pub fn index_floor(&self) -> u64 {
        get(&self.addresses, INDEX_FLOOR)
    }

    /// The cluster's restore state, which says whether a restore from a backup is unfinished.
    pub fn restore_mark(&self) -> RestoreMark {
        get(&self.addresses, RESTORE).into()
    }

    /// Whether the quorums are safe, and this release supports the feature level and index floor.
    pub fn is_usable(&self) -> bool {
        self.validate().is_ok()
            && self.feature_level().is_supported()
            && self.index_floor() <= Self::MAX_INDEX_FLOOR
    }

    /// The step that applies `wanted` and keeps the acceptors; `None` if it would change nothing.
    pub fn step_to_raise(&self, wanted: Raise) -> Option<ConfigurationStep> {
        let mut raised = self.clone();
        raised.raise(wanted);
        let Configuration { epoch: from, prepare, accept, mut addresses, .. } = raised;
        addresses.retain(|name, entry| self.addresses.get(name) != Some(entry));
        let step = ConfigurationStep { from, prepare, accept, addresses, is_rescanned: false };
        (!step.addresses.is_empty()).then_some(step)
    }

    pub(crate) fn raise(&mut self, wanted: Raise) {
        if wanted.level() > FeatureLevel::BASE {
            raise(&mut self.addresses, FEATURE_LEVEL, wanted.level().number().into());
        }
        raise(&mut self.addresses, INDEX_FLOOR, wanted.index_floor());
        raise(&mut self.addresses, RESTORE, wanted.restore_mark().into());
    }

    /// Raises the feature level, index floor and restore mark to their values in `from`, if higher.
    pub(crate) fn inherit_numbers(&mut self, from: &Entries) {
        for name in [FEATURE_LEVEL, INDEX_FLOOR, RESTORE] {
            raise(&mut self.addresses, name, get(from, name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Epoch;

    #[test]
    fn numbers_only_rise_and_outlast_other_steps() {
        let base = Configuration::uniform(Epoch(1), &["a1".into()], 1, 1);
        assert_eq!(base.step_to_raise(Raise::FeatureLevel(FeatureLevel::BASE)), None);
        let step = base.step_to_raise(Raise::IndexFloor(70)).unwrap();
        let raised = base.after(step.clone()).unwrap();
        assert_eq!(raised.step_to_raise(Raise::IndexFloor(9)), None);
        let other = ConfigurationStep { from: raised.epoch, addresses: BTreeMap::new(), ..step };
        let later = raised.after(other).unwrap();
        assert_eq!((later.feature_level(), later.index_floor()), (FeatureLevel::INDEX_FLOOR, 70));
        assert!(later.is_usable());
        for beyond in [Raise::IndexFloor(u64::MAX), Raise::FeatureLevel(FeatureLevel::new(99))] {
            assert!(!base.after(base.step_to_raise(beyond).unwrap()).unwrap().is_usable());
        }
    }
}
