//! Fills a new log without an index, so that a copy of a store takes almost no memory.

use super::Log;
use crate::engine::append::{Durability, NoSpace};
use crate::engine::error::Error;
use crate::engine::format::record::Change;
use crate::engine::maintenance::lock;

/// Writes records that become readable when the log is next opened.
pub struct Loader(Log);

impl Loader {
    /// Wraps an empty log. Nothing else may use it until it is reopened, because maintenance would
    /// treat the unindexed records as garbage.
    pub fn new(log: Log) -> Loader {
        assert!(log.worker.is_none() && log.live_bytes() == 0, "the log is in use");
        Loader(log)
    }

    /// Appends changes. On a full disk, it fails without cleaning the log.
    pub fn append(&self, changes: &[Change<'_>]) -> Result<(), Error> {
        let Log { shared, maintenance, .. } = &self.0;
        loop {
            let mut state = shared.lock();
            shared.check()?;
            let appended = state.append(changes, &[], shared.dimensions());
            shared.publish(&state, |_, _| ());
            drop(state);
            match appended {
                Ok(_) => return self.0.commit(&[], Durability::Later),
                Err(NoSpace) => lock(maintenance).make_room(true)?,
            };
        }
    }

    /// Makes all changes durable.
    pub fn finish(self) -> Result<(), Error> {
        self.0.commit(&[], Durability::Now)?;
        self.0.mark()
    }
}
