//! Builds the watch events of stored changes, and reads the values of many events together.

use etcd_proto::event::EventType;
use etcd_proto::{Error, Event};

use crate::read::query::{ITEM_BYTES, Query, with_values};
use crate::rows::{self, Attributes, Rows, Version};

/// Events whose values have been charged to a budget, but not read yet.
#[derive(Default)]
pub struct EventBatch<'a> {
    /// The type of each event, and whether it has a `prev_kv`.
    kinds: Vec<(EventType, bool)>,
    /// The version of each event, followed by that of its `prev_kv`.
    versions: Vec<(&'a [u8], Version)>,
}

impl<'a> EventBatch<'a> {
    /// Adds the event of a stored version or tombstone.
    pub fn add(
        &mut self,
        query: &mut Query,
        key: &'a [u8],
        mut version: Version,
        with_previous: bool,
    ) -> Result<(), Error> {
        let kind = if version.is_live() { EventType::Put } else { EventType::Delete };
        if kind == EventType::Delete {
            let mod_revision = version.position.revision;
            version.attributes = Attributes { mod_revision, ..Attributes::default() };
        }
        let Attributes { create_revision, mod_revision, .. } = version.attributes;
        let previous = || query.previous(key, create_revision, mod_revision);
        let previous = with_previous.then(previous).flatten();
        self.kinds.push((kind, previous.is_some()));
        for version in [version].into_iter().chain(previous) {
            query.charge(ITEM_BYTES + key.len() + version.attributes.value_bytes)?;
            self.versions.push((key, version));
        }
        Ok(())
    }

    /// Reads the values, and returns the events in the order in which they were added.
    pub fn read(self, rows: &dyn Rows) -> Result<Vec<Event>, Error> {
        let mut kvs = with_values(&self.versions, rows::values(rows, &self.versions)?);
        let event = |(kind, has_previous): (EventType, bool)| Event {
            r#type: kind.into(),
            kv: kvs.next(),
            prev_kv: if has_previous { kvs.next() } else { None },
        };
        Ok(self.kinds.into_iter().map(event).collect())
    }
}
