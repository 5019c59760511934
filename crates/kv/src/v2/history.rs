//! The most recent events, from which a watch can catch up.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::SystemTime;

use super::{Error, ErrorCode, Event};

/// The most recent events of a store that orders all changes.
#[derive(Debug)]
pub struct History {
    events: VecDeque<(Event, SystemTime)>,
    bytes: usize,
    /// Every event above this index is present.
    cleared_index: u64,
    /// The ranges of indices that `skip_to` jumped over, which no event has used. Oldest first.
    gaps: VecDeque<RangeInclusive<u64>>,
}

impl History {
    /// How many events are kept, as in etcd.
    const MAX_EVENTS: usize = 1000;
    /// The size limit of all kept events, in bytes. The oldest are dropped to stay below it.
    pub const MAX_BYTES: usize = 16 << 20;

    /// An empty history of a store that has reached `index`.
    pub fn new(index: u64) -> Self {
        History { events: VecDeque::new(), bytes: 0, cleared_index: index, gaps: VecDeque::new() }
    }

    /// The index of the latest change.
    pub fn index(&self) -> u64 {
        let last = self.events.back().map(|(event, _)| event.node.modified_index);
        last.max(self.gaps.back().map(|gap| *gap.end())).unwrap_or(0).max(self.cleared_index)
    }

    /// Records that the index jumps to `floor` without any events. The earlier events are kept.
    pub fn skip_to(&mut self, floor: u64) {
        self.gaps.push_back(self.index() + 1..=floor);
        if self.gaps.len() > Self::MAX_EVENTS {
            *self = History::new(floor);
        }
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
        // An index inside a gap comes from changes that this cluster has lost, so report error 401.
        let gap = self.gaps.iter().find(|gap| *gap.start() < index && index <= *gap.end());
        let cleared_index = self.cleared_index.max(gap.map_or(0, |gap| *gap.end()));
        if index <= cleared_index {
            let oldest = cleared_index + 1;
            let cause = format!("the requested history has been cleared [{oldest}/{index}]");
            return Err(Error::new(ErrorCode::EventIndexCleared, cause, self.index()));
        }
        let first = self.events.partition_point(|(event, _)| event.node.modified_index < index);
        Ok(self.events.range(first..))
    }
}
