//! Reads a page of past events from the store, for a watcher that is behind the in-memory buffer.
//!
//! The `Hub`, which serves the watchers, does no I/O. It hands out a `Fetch`, and gets the `Page`
//! back. If a page needs too much memory, the caller reads it *in parts*, which can split even one
//! revision.

use std::ops::Range;

use bytes::Bytes;
use etcd_proto::Error;

use super::response::{Encoded, encode_all};
use super::searches::Searches;
use super::selector::Selector;
use crate::index::Key;
use crate::read::history::History;
use crate::read::reader::Reader;
use crate::rows::{Position, Version};

/// A read that the hub needs. Run it on any thread and pass the page to
/// [`Hub::fetched`](super::Hub::fetched).
#[derive(Clone, Debug)]
pub struct Fetch {
    /// The watcher's key range, filters and `prev_kv` option.
    pub(super) selector: Selector,
    pub(super) revisions: Range<i64>,
    /// The compacted revision that the hub knew.
    pub(super) compacted: i64,
    pub(super) max_bytes: usize,
    /// Shares long searches of the history between watchers of the same range.
    pub(super) searches: Searches,
    /// Whether the client accepts one revision's events in several responses.
    pub(super) allows_fragments: bool,
    /// The start of the chunk, if the page is read [in parts](Fetch::in_parts).
    pub(super) part: Option<PartStart>,
}

/// Where a chunk of one revision's events begins: at `position`, and in a range deletion at `key`.
#[derive(Clone, Debug)]
pub(super) struct PartStart {
    pub position: Position,
    /// Empty at the start of a revision.
    pub key: Key,
}

/// What a [`Fetch`] reads. Fetches with equal keys can often [share](Fetch::accepts) a page.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PageKey {
    from: i64,
    /// A fetch that begins after a compaction must not get a page from before it.
    compacted: i64,
    selector: Selector,
}

/// The result of a [`Fetch`]: a batch of past events, or the reason why they cannot be read.
#[derive(Clone, Debug)]
pub struct Page(pub(super) Contents);

#[derive(Clone, Debug)]
pub(super) enum Contents {
    /// Events up to the end of a revision. The watcher continues at the revision `next`.
    Events {
        events: Vec<Encoded>,
        next: i64,
    },
    /// More events of the same revision follow.
    Part {
        events: Vec<Encoded>,
        rest: PartStart,
    },
    /// The wanted events are compacted. Holds the compacted revision.
    Compacted(i64),
    Refused(String),
}

impl Page {
    /// Creates the result for a page that is too large to read. The hub then cancels the watcher.
    pub fn refused(reason: String) -> Page {
        Page(Contents::Refused(reason))
    }

    /// The size of its events.
    pub fn size_bytes(&self) -> usize {
        match &self.0 {
            Contents::Events { events, .. } | Contents::Part { events, .. } => {
                events.iter().map(|(_, it)| it.len()).sum()
            }
            Contents::Compacted(_) | Contents::Refused(_) => 0,
        }
    }

    /// Keeps `guard`, such as a memory reservation, alive until the page's last event is dropped.
    pub fn attach(&mut self, guard: impl Send + 'static) {
        if let Contents::Events { events, .. } | Contents::Part { events, .. } = &mut self.0
            && let Some((_, last)) = events.last_mut()
        {
            *last = Bytes::from_owner(Guarded { event: std::mem::take(last), _guard: guard });
        }
    }
}

struct Guarded<Guard> {
    event: Bytes,
    _guard: Guard,
}

impl<Guard> AsRef<[u8]> for Guarded<Guard> {
    fn as_ref(&self) -> &[u8] {
        &self.event
    }
}

impl Fetch {
    /// Identifies the page that this reads.
    pub fn page_key(&self) -> PageKey {
        let (from, compacted) = (self.revisions.start, self.compacted);
        PageKey { from, compacted, selector: self.selector.clone() }
    }

    /// Whether `page`, which was read for the same [`PageKey`], is a result of this fetch too.
    /// The other watcher's hub may be at a later revision.
    pub fn accepts(&self, Page(page): &Page) -> bool {
        self.part.is_none()
            && matches!(page, Contents::Events { next, .. } if *next <= self.revisions.end)
    }

    /// Makes this read use the least memory. It may then take longer or return a smaller page.
    pub fn in_parts(mut self) -> Fetch {
        let position = Position::start_of(self.revisions.start);
        self.part.get_or_insert(PartStart { position, key: Key::new() });
        self
    }

    /// Reads and encodes the events. Fails only if the store cannot be read.
    pub fn run(self, reader: &Reader) -> Result<Page, Error> {
        if let Some(start) = &self.part {
            return self.read_part(start, reader).map(Page);
        }
        let Fetch { selector, revisions, max_bytes, searches, .. } = self;
        // The store may be ahead of the hub, and no event may be newer than the hub's next header.
        let is_wanted = |version: &Version| {
            version.position.revision < revisions.end && !selector.skips(version.is_live())
        };
        let history = searches.find(reader, &selector, revisions.start, max_bytes).and_then(|it| {
            reader.events(&it, revisions.start, is_wanted, selector.with_previous, max_bytes)
        });
        let History { events, next_revision } = match history {
            Err(Error::Compacted) => return Ok(Page(Contents::Compacted(reader.compacted()))),
            history => history?,
        };
        let next = next_revision.min(revisions.end);
        Ok(Page(Contents::Events { events: encode_all(&events), next }))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_guard_lives_as_long_as_the_last_event() {
        let (guard, events) = (Arc::new(()), vec![(1, "one".into()), (2, "other".into())]);
        let mut page = Page(Contents::Events { events, next: 3 });
        page.attach(guard.clone());
        assert_eq!(page.size_bytes(), 8);
        let Contents::Events { mut events, .. } = page.0 else { unreachable!() };
        let (_, last) = events.pop().unwrap();
        drop(events);
        assert_eq!((&last[..], Arc::strong_count(&guard)), (&b"other"[..], 2));
        drop(last);
        assert_eq!(Arc::strong_count(&guard), 1);
    }
}
