//! Reads and writes a store's *format stamp*: the feature level that a release needs to open it.

use identity::FeatureLevel;

use super::Disk;
use super::format::{FORMAT, format_of, level_of};
use super::writes::{Space, Writes};
use crate::error::StoreError;

impl Disk {
    /// The feature level that a release must support to open this store.
    pub fn feature_level(&self) -> Result<FeatureLevel, StoreError> {
        let stamp = self.get(Space::Owner, FORMAT.as_bytes())?;
        Ok(stamp.and_then(|stamp| level_of(&stamp)).unwrap_or_default())
    }

    /// Adds the stamp of a level to the writes that first need it, so that a crash leaves both
    /// or neither. An older release then rejects the store before it reads a record.
    pub fn stamp(&self, level: FeatureLevel, writes: &mut Writes) -> Result<(), StoreError> {
        let pending = || level_of(writes.get(Space::Owner, FORMAT.as_bytes())??);
        if level > FeatureLevel::BASE && level > self.feature_level()? && Some(level) > pending() {
            writes.put(Space::Owner, FORMAT, format_of(level));
        }
        Ok(())
    }
}
