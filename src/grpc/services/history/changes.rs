//! One page of a range's changes, by revision.
//!
//! The store reads history in whole revisions, so it cannot return a mass deletion within a budget.
//! Smaller and smaller pages lead up to such a revision. What it did then follows from the keys
//! before and after it.

use bytes::Bytes;
use etcd_proto::{Error, KeyValue, RangeRequest, RangeResponse};
use mvcc::{History, KeyRange, RangeCursor, Reader, over_budget};
use serde::Serialize;

use super::intervals::{Clock, oldest_change};
use crate::grpc::json::quoted;

/// The size of a page, and the sizes that are tried if it runs into a large revision.
const PAGE_BYTES: [usize; 4] = [256 << 10, 16 << 10, 1 << 10, 0];
/// How many pages one call tries.
const MAX_READS: usize = 32;
const MAX_LISTED_KEYS: i64 = 1000;
const PREVIEW_BYTES: usize = 256;
/// How many puts of a large revision are counted.
const MAX_COUNTED_PUTS: i64 = 10_000;
/// How many parts of a range, of about 4,000 keys each, are searched for a large revision's keys.
const MAX_SEARCHED_PARTS: usize = 64;

#[derive(prost::Message, Serialize)]
pub struct ChangesResponse {
    /// The current revision.
    #[prost(int64, tag = "1")]
    #[serde(serialize_with = "quoted")]
    newest: i64,
    /// The first revision that has not lost its predecessor to a compaction.
    #[prost(int64, tag = "2")]
    #[serde(serialize_with = "quoted")]
    oldest: i64,
    /// The first revision that was not read. A request for a single revision always passes it.
    #[prost(int64, tag = "3")]
    #[serde(serialize_with = "quoted")]
    next: i64,
    /// Oldest first.
    #[prost(message, repeated, tag = "4")]
    revisions: Vec<Revision>,
}

/// What one revision did to the range.
#[derive(prost::Message, Serialize)]
struct Revision {
    #[prost(int64, tag = "1")]
    #[serde(serialize_with = "quoted")]
    revision: i64,
    #[prost(int64, optional, tag = "2")]
    time_ms: Option<i64>,
    #[prost(int64, tag = "3")]
    puts: i64,
    #[prost(int64, tag = "4")]
    deletes: i64,
    /// Some of its keys, with the start of their values. A deleted one has version 0.
    #[prost(message, repeated, tag = "5")]
    kvs: Vec<KeyValue>,
}

pub fn read(
    reader: Reader,
    request: &RangeRequest,
    budget_bytes: usize,
) -> Result<ChangesResponse, Error> {
    let (oldest, newest) = (oldest_change(&reader), reader.revision());
    let mut search = Search {
        reader,
        budget_bytes,
        range: KeyRange::new(request.key.clone(), request.range_end.clone()),
        listed_keys: request.limit.clamp(0, MAX_LISTED_KEYS) as usize,
        next: request.min_mod_revision.max(oldest),
        last: request.max_mod_revision.min(newest),
        revisions: Vec::new(),
    };
    search.run()?;
    let Search { reader, next, mut revisions, .. } = search;
    let mut clock = Clock::new(&reader);
    revisions.iter_mut().for_each(|it| it.time_ms = clock.time_ms(it.revision));
    Ok(ChangesResponse { newest, oldest, next, revisions })
}

struct Search {
    reader: Reader,
    budget_bytes: usize,
    range: KeyRange,
    listed_keys: usize,
    /// The revisions `next..=last` remain to be read.
    next: i64,
    last: i64,
    revisions: Vec<Revision>,
}

impl Search {
    fn run(&mut self) -> Result<(), Error> {
        let mut failures = 0;
        for _ in 0..MAX_READS {
            if self.next > self.last {
                break;
            }
            let Some(&page_bytes) = PAGE_BYTES.get(failures) else { return self.compare_states() };
            match self.page(self.range.clone(), page_bytes)? {
                Some(page) => self.add(page),
                None => failures += 1,
            }
            if failures == 0 {
                break;
            }
        }
        Ok(())
    }

    /// `None` if it runs into a large revision, which may also be one after `last`.
    fn page(&mut self, range: KeyRange, page_bytes: usize) -> Result<Option<History>, Error> {
        self.reader.set_budget(self.budget_bytes);
        let page = self.reader.history(&range, self.next, false, page_bytes);
        // The other reads are limited by their number of keys.
        self.reader.set_budget(usize::MAX);
        match page {
            Err(error) if error == over_budget() => Ok(None),
            page => page.map(Some),
        }
    }

    fn add(&mut self, page: History) {
        let next = page.next_revision.min(self.last + 1);
        for kvs in self.wanted(page).chunk_by(|one, other| one.mod_revision == other.mod_revision) {
            let deletes = kvs.iter().filter(|kv| kv.version == 0).count() as i64;
            self.push(kvs[0].mod_revision, kvs.len() as i64 - deletes, deletes, kvs);
        }
        self.next = next;
    }

    fn wanted(&self, page: History) -> Vec<KeyValue> {
        let kvs = page.events.into_iter().filter_map(|event| event.kv);
        kvs.filter(|kv| (self.next..=self.last).contains(&kv.mod_revision)).collect()
    }

    fn push(&mut self, revision: i64, puts: i64, deletes: i64, kvs: &[KeyValue]) {
        let preview = |kv: &KeyValue| {
            let value = Bytes::copy_from_slice(&kv.value[..kv.value.len().min(PREVIEW_BYTES)]);
            KeyValue { value, ..kv.clone() }
        };
        let kvs = kvs.iter().take(self.listed_keys).map(preview).collect();
        self.revisions.push(Revision { revision, time_ms: None, puts, deletes, kvs });
    }

    /// Passes the remaining revisions if they left the keys as they were, or if there is only one.
    /// Otherwise the caller has to ask for fewer.
    fn compare_states(&mut self) -> Result<(), Error> {
        let lost = self.count(self.next - 1)? - self.count(self.last)?;
        if self.next == self.last {
            let puts = self.written(MAX_COUNTED_PUTS)?.kvs;
            let created = puts.iter().filter(|kv| kv.version == 1).count() as i64;
            let deletes = (lost + created).max(0);
            if deletes > 0 || !puts.is_empty() {
                let kvs = self.first_keys()?;
                self.push(self.last, puts.len() as i64, deletes, &kvs);
            }
        } else if lost != 0 || !self.written(1)?.kvs.is_empty() {
            return Ok(());
        }
        self.next = self.last + 1;
        Ok(())
    }

    /// The first keys that the large revision `next` has changed, if they are found soon.
    fn first_keys(&mut self) -> Result<Vec<KeyValue>, Error> {
        let mut cursor = Some(RangeCursor::new(self.keys_at(self.next - 1))?);
        let mut found = Vec::new();
        for _ in 0..MAX_SEARCHED_PARTS {
            let Some(at) = cursor.filter(|_| found.len() < self.listed_keys) else { break };
            cursor = self.reader.range_part(&at)?.1;
            let end = cursor.as_ref().map_or(&self.range.end, |rest| &rest.request().key);
            let part = KeyRange::new(at.request().key.clone(), end.clone());
            let page = self.page(part, 0)?.unwrap_or_default();
            found.extend(self.wanted(page));
        }
        Ok(found)
    }

    fn count(&self, revision: i64) -> Result<i64, Error> {
        Ok(self.reader.range(&RangeRequest { count_only: true, ..self.keys_at(revision) })?.count)
    }

    /// The keys that the remaining revisions have put, and not deleted again.
    fn written(&self, limit: i64) -> Result<RangeResponse, Error> {
        let min_mod_revision = self.next;
        self.reader.range(&RangeRequest { limit, min_mod_revision, ..self.keys_at(self.last) })
    }

    fn keys_at(&self, revision: i64) -> RangeRequest {
        let (key, range_end) = (self.range.key.clone(), self.range.end.clone());
        RangeRequest { key, range_end, revision, keys_only: true, ..RangeRequest::default() }
    }
}
