//! Reads one page of a key range's changes, newest first. With `count_only`, it only counts them.
//!
//! The dashboard uses this to browse the v3 history. The request reuses etcd's `RangeRequest`:
//! `min_mod_revision` and `max_mod_revision` bound the revisions, and `limit` is the number of keys
//! to list for each revision.

use base64::prelude::{BASE64_STANDARD, Engine};
use etcd_proto::{Code, Error, KeyValue, RangeRequest};
use mvcc::{KeyRange, Reader, RecentCursor, RecentQuery, RevisionSummary};
use prost::Message;
use serde::{Deserialize, Serialize};

use super::intervals::{Clock, oldest_change};
use crate::grpc::codec::quoted;

/// The most keys that are listed for one revision.
const MAX_LISTED_KEYS: i64 = 1000;
/// A page ends after the revision that brings its listed keys to this number.
const PAGE_KEYS: usize = 50;
/// Listed values are truncated to this length.
const PREVIEW_BYTES: usize = 256;
const MAX_COUNTED_REVISIONS: usize = 16_000;

#[derive(prost::Message, Deserialize)]
pub struct ChangesRequest {
    #[prost(message, required, tag = "1")]
    #[serde(flatten)]
    pub range: RangeRequest,
    /// The cursor from the previous response. It overrides `max_mod_revision`.
    #[prost(string, tag = "2")]
    #[serde(default)]
    resume: String,
}

#[derive(prost::Message, Serialize)]
pub struct ChangesResponse {
    /// The current revision.
    #[prost(int64, tag = "1")]
    #[serde(serialize_with = "quoted")]
    newest: i64,
    /// The oldest revision that can be listed: the one after the compacted revision.
    #[prost(int64, tag = "2")]
    #[serde(serialize_with = "quoted")]
    oldest: i64,
    /// The revision at which the next, older page starts.
    #[prost(int64, tag = "3")]
    #[serde(serialize_with = "quoted")]
    next: i64,
    /// The revisions found, newest first. With `count_only`, only the one with the most deletions.
    #[prost(message, repeated, tag = "4")]
    revisions: Vec<Revision>,
    /// The cursor for the next request. Empty unless the page ends within the revision `next`.
    #[prost(string, tag = "5")]
    resume: String,
    /// The number of puts in all revisions that were read. `deletes` counts the deletions.
    #[prost(uint64, tag = "6")]
    puts: u64,
    #[prost(uint64, tag = "7")]
    deletes: u64,
}

/// One revision's changes to the range.
#[derive(prost::Message, Serialize)]
struct Revision {
    #[prost(int64, tag = "1")]
    #[serde(serialize_with = "quoted")]
    revision: i64,
    #[prost(int64, optional, tag = "2")]
    time_ms: Option<i64>,
    #[prost(uint64, tag = "3")]
    puts: u64,
    #[prost(uint64, tag = "4")]
    deletes: u64,
    /// Some of the changed keys, with the start of their values. A deleted key has version 0.
    #[prost(message, repeated, tag = "5")]
    kvs: Vec<KeyValue>,
}

impl ChangesRequest {
    /// Rejects a malformed range, and the options of a range that would have no effect.
    pub fn check(&self) -> Result<(), Error> {
        let range = &self.range;
        mvcc::check_range(range)?;
        let unsupported = [
            ("revision", range.revision != 0),
            ("sort_order", range.sort_order != 0),
            ("sort_target", range.sort_target != 0),
            ("keys_only", range.keys_only),
            ("min_create_revision", range.min_create_revision != 0),
            ("max_create_revision", range.max_create_revision != 0),
        ];
        let Some((name, _)) = unsupported.into_iter().find(|it| it.1) else { return Ok(()) };
        Err(Error::new(Code::InvalidArgument, format!("{name} does not apply to changes")))
    }

    fn cursor(&self) -> Result<RecentCursor, Error> {
        if self.resume.is_empty() {
            return Ok(RecentCursor::at(self.range.max_mod_revision));
        }
        let bytes = BASE64_STANDARD.decode(&self.resume).ok();
        let cursor = bytes.and_then(|bytes| RecentCursor::decode(bytes.as_slice()).ok());
        cursor.ok_or_else(|| {
            Error::new(Code::InvalidArgument, "resume is not from an earlier response")
        })
    }
}

pub fn read(reader: &Reader, request: &ChangesRequest) -> Result<ChangesResponse, Error> {
    let (range, oldest, newest) = (&request.range, oldest_change(reader), reader.revision());
    // A revision counts as at least one key, so with no listed keys, `page_keys` limits revisions.
    let (listed_keys, page_keys) = match range.count_only {
        true => (0, MAX_COUNTED_REVISIONS),
        false => (range.limit.clamp(0, MAX_LISTED_KEYS) as usize, PAGE_KEYS),
    };
    let query = RecentQuery {
        range: KeyRange::new(range.key.clone(), range.range_end.clone()),
        first: range.min_mod_revision.max(oldest),
        listed_keys,
        value_bytes: PREVIEW_BYTES,
        page_keys,
        only_range_deletions: false,
    };
    let (mut found, rest) = reader.recent(&query, request.cursor()?)?;
    let next = rest.as_ref().map_or(query.first - 1, |rest| rest.revision);
    let mut resume = String::new();
    match rest {
        // If the count stopped early, search the rest for range deletions, so that many small
        // changes do not hide a mass deletion. That search has a work limit too.
        Some(rest) if range.count_only => {
            let deletions = RecentQuery { only_range_deletions: true, ..query };
            found.extend(reader.recent(&deletions, rest)?.0);
        }
        Some(rest) if rest.is_within_revision() => {
            resume = BASE64_STANDARD.encode(rest.encode_to_vec());
        }
        _ => {}
    }
    let puts: u64 = found.iter().map(|it| it.puts).sum();
    let deletes: u64 = found.iter().map(|it| it.deletes).sum();
    if range.count_only {
        found = Vec::from_iter(found.into_iter().max_by_key(|it| (it.deletes, it.revision)));
    }
    let mut clock = Clock::new(reader);
    let with_time = |summary: RevisionSummary| {
        let RevisionSummary { revision, puts, deletes, kvs } = summary;
        Revision { revision, time_ms: clock.time_ms(revision), puts, deletes, kvs }
    };
    let revisions = found.into_iter().map(with_time).collect();
    Ok(ChangesResponse { newest, oldest, next, revisions, resume, puts, deletes })
}
