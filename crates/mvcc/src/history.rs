//! Past events, for watchers that lag.

use etcd_proto::{Error, Event};

use crate::key_range::{KeyRange, Span};
use crate::query::{Query, SCAN_BYTES};
use crate::reader::Reader;
use crate::rows::{Change, HistoryRow, Position, Version, history};
use crate::validation::require;

/// A page of events.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct History {
    /// All matching events before `next_revision`, in order. A page may be empty.
    pub events: Vec<Event>,
    /// Where the next page starts. It exceeds the reader's revision on the last page.
    pub next_revision: i64,
}

impl Reader {
    /// The events of a range from a revision on. The page ends with the revision in which its
    /// events and the changes that it passed over exceed `max_bytes`.
    ///
    /// Events at the compacted revision are included, but have no `prev_kv`.
    pub fn history(
        &self,
        range: &KeyRange,
        from: i64,
        with_previous: bool,
        max_bytes: usize,
    ) -> Result<History, Error> {
        require(from >= self.compacted(), Error::Compacted)?;
        let (mut query, mut events) = (self.query(), Vec::new());
        let full_below = query.budget_bytes.saturating_sub(max_bytes);
        let (mut previous, end) = (from, Position::after(self.revision()));
        for stored in history(query.rows, Position::start_of(from).min(end)..end) {
            let stored = stored?;
            let revision = stored.position.revision;
            if revision > previous && query.budget_bytes < full_below {
                return Ok(History { events, next_revision: revision });
            }
            previous = revision;
            let with_previous = with_previous && revision > self.compacted();
            add_events(&mut query, &stored, range.span(), with_previous, &mut events)?;
        }
        Ok(History { events, next_revision: from.max(end.revision) })
    }
}

fn add_events(
    query: &mut Query,
    stored: &HistoryRow,
    watched: Span,
    with_previous: bool,
    events: &mut Vec<Event>,
) -> Result<(), Error> {
    let position = stored.position;
    query.charge(stored.size_bytes())?;
    match stored.change()? {
        Change::Put { key, attributes } if watched.contains(key) => {
            let kv = query.read(key, Version { position, attributes })?;
            events.push(query.put_event(kv, with_previous)?);
        }
        Change::Put { .. } => {}
        Change::Delete { key, end, .. } => {
            let Some(span) = watched.intersection(Span::new(key, end)) else { return Ok(()) };
            let mut scanned = 0;
            let tombstone = |versions: &[Version]| {
                scanned += 1;
                Some(versions[versions.binary_search_by_key(&position, |it| it.position).ok()?])
            };
            for (key, _) in query.index.scan(span).select(tombstone) {
                events.push(query.delete_event(&key, position.revision, with_previous)?);
            }
            query.charge(scanned * SCAN_BYTES)?;
        }
    }
    Ok(())
}
