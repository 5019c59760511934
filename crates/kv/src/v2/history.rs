//! The most recent events, from which a watch can catch up.

use std::collections::VecDeque;
use std::time::SystemTime;

use super::{Error, ErrorCode, Event};

/// The most recent events of a store that orders all changes.
#[derive(Debug)]
pub struct History {
    events: VecDeque<(Event, SystemTime)>,
    bytes: usize,
    /// Every event above this index is present.
    cleared_index: u64,
}

impl History {
    /// How many events are kept, as in etcd.
    pub const MAX_EVENTS: usize = 1000;
    /// Fewer events are kept if they would exceed this size.
    pub const MAX_BYTES: usize = 16 << 20;

    /// An empty history of a store that has reached `index`.
    pub fn new(index: u64) -> Self {
        History { events: VecDeque::new(), bytes: 0, cleared_index: index }
    }

    /// The index of the latest change.
    pub fn index(&self) -> u64 {
        self.events.back().map_or(self.cleared_index, |(event, _)| event.node.modified_index)
    }

    /// Appends the latest event, with the time from which its TTLs count.
    pub fn push(&mut self, event: Event, time: SystemTime) {
        self.bytes += event.size_bytes();
        self.events.push_back((event, time));
        while (self.events.len() > Self::MAX_EVENTS || self.bytes > Self::MAX_BYTES)
            && let Some((oldest, _)) = self.events.pop_front()
        {
            self.bytes -= oldest.size_bytes();
            self.cleared_index = oldest.node.modified_index;
        }
    }

    /// The events at or above `index`, or error 401 if some are no longer kept.
    pub fn since(&self, index: u64) -> Result<impl Iterator<Item = &(Event, SystemTime)>, Error> {
        if index <= self.cleared_index {
            let oldest = self.cleared_index + 1;
            let cause = format!("the requested history has been cleared [{oldest}/{index}]");
            return Err(Error::new(ErrorCode::EventIndexCleared, cause, self.index()));
        }
        let first = self.events.partition_point(|(event, _)| event.node.modified_index < index);
        Ok(self.events.range(first..))
    }
}
