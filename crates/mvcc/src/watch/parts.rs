//! The fallback for reading past events when a normal read would exceed the memory budget, as the
//! events of a single range deletion can.
//!
//! It scans all stored changes and shares no results between watchers, but it holds only the
//! encoded events that the watcher wants. It can stop mid-revision if the watcher takes fragments.

use etcd_proto::Error;

use super::fetch::{Contents, Fetch, PartStart};
use super::response::{Encoded, encode_all};
use crate::index::Key;
use crate::key_range::Span;
use crate::read::events::EventBatch;
use crate::read::reader::Reader;
use crate::rows::{Change, Position, Version, history};

impl Fetch {
    /// Reads the whole revisions that fit into a page, or else the events of the first one only.
    pub(super) fn read_part(&self, start: &PartStart, reader: &Reader) -> Result<Contents, Error> {
        if start.position.revision < reader.compacted() {
            return Ok(Contents::Compacted(reader.compacted()));
        }
        let mut query = reader.query();
        let full_below = query.budget_bytes.saturating_sub(self.max_bytes);
        let watched = self.selector.range.span();
        let mut next =
            if start.key.is_empty() { self.revisions.end } else { start.position.revision + 1 };
        let mut events: Vec<Encoded> = Vec::new();
        for row in history(query.rows, start.position..Position::start_of(next)) {
            let row = row?;
            let position = row.position;
            if position.revision >= next {
                break;
            }
            let mut version = Version { position, ..Version::default() };
            let keys: &mut dyn Iterator<Item = Key> = match row.change()? {
                Change::Put { key, attributes } if !self.selector.skips_puts => {
                    version.attributes = attributes;
                    &mut std::iter::once(Key::from(key))
                }
                Change::Delete { key, end, .. } if !self.selector.skips_deletes => {
                    let from = if position == start.position { &start.key[..] } else { &[] };
                    let deleted = Span::new(key, end);
                    &mut query.index.deleted_from(deleted, position, from.max(watched.key))
                }
                Change::Put { .. } | Change::Delete { .. } => continue,
            };
            let with_previous =
                self.selector.with_previous && position.revision > reader.compacted();
            for key in keys.take_while(|key| watched.contains(key)) {
                if query.budget_bytes < full_below {
                    if events.first().is_some_and(|(first, _)| *first < position.revision) {
                        events.retain(|(revision, _)| *revision < position.revision);
                        return Ok(Contents::Events { events, next: position.revision });
                    } else if self.allows_fragments {
                        return Ok(Contents::Part { events, rest: PartStart { position, key } });
                    }
                    next = position.revision + 1;
                }
                let mut single = EventBatch::default();
                single.add(&mut query, &key, version, with_previous)?;
                events.extend(encode_all(&single.read(query.rows)?));
            }
        }
        Ok(Contents::Events { events, next })
    }
}
