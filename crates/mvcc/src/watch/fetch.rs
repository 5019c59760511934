//! Reading a page of history for a lagging watcher.

use std::ops::Range;

use bytes::Bytes;

use super::response::{encode, revision_of};
use super::selector::Selector;
use crate::{Error, Reader};

/// A read that the hub needs. Run it on any thread and pass the page to
/// [`Hub::fetched`](super::Hub::fetched).
#[derive(Debug)]
pub struct Fetch {
    pub(super) selector: Selector,
    pub(super) revisions: Range<i64>,
    pub(super) max_bytes: usize,
}

/// The result of a [`Fetch`].
#[derive(Debug)]
pub struct Page(pub(super) Contents);

#[derive(Debug)]
pub(super) enum Contents {
    Events { events: Vec<Bytes>, next: i64 },
    Compacted(i64),
}

impl Fetch {
    /// Reads and encodes the events. Fails only if the store cannot be read.
    pub fn run(self, reader: &Reader) -> Result<Page, Error> {
        let Fetch { selector, revisions, max_bytes } = self;
        let with_previous = selector.with_previous;
        let history =
            match reader.history(&selector.range, revisions.start, with_previous, max_bytes) {
                Err(Error::Compacted) => return Ok(Page(Contents::Compacted(reader.compacted()))),
                history => history?,
            };
        // The store may be ahead of the hub, and no event may be newer than the hub's next header.
        let next = history.next_revision.min(revisions.end);
        let events = history.events.into_iter();
        let events = events.filter(|event| revision_of(event) < next && selector.matches(event));
        let events = events.map(|event| encode(event, with_previous)).collect();
        Ok(Page(Contents::Events { events, next }))
    }
}
