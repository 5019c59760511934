//! Reads a range in chunks (*parts*), all at one revision, for etcd's `RangeStream` method. Each
//! part scans only its own keys, so the entire read takes linear time, and nothing is held between
//! two parts.
//!
//! A `Query` reads the in-memory index and the stored values, and *charges* the size and the work
//! to the request's budget. `before` is the first position in history that the read does not see.

use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::{Code, Error, RangeRequest, RangeResponse, ResponseHeader};

use crate::index::Key;
use crate::key_range::Span;
use crate::read::query::{ITEM_BYTES, Query, SCAN_BYTES, check_revision};
use crate::read::reader::Reader;
use crate::rows::{Position, Version};
use crate::validation::check_range;

/// The maximum size of a part, unless it is a single key.
const PART_BYTES: usize = if cfg!(test) { 1 << 10 } else { 1 << 20 };

/// The unread remainder of a range that is read in chunks.
#[derive(Clone, Debug)]
pub struct RangeCursor {
    rest: RangeRequest,
    /// The current revision when the first part was read.
    began_at: Option<i64>,
    /// How many keys the earlier parts had.
    count: i64,
}

impl RangeCursor {
    /// Rejects, as etcd does, the options that would need the whole range in memory.
    pub fn new(range: RangeRequest) -> Result<RangeCursor, Error> {
        check_range(&range)?;
        let unsupported =
            |what| Error::new(Code::Unimplemented, format!("RangeStream does not support {what}"));
        let is_in_key_order =
            range.sort_target() == SortTarget::Key && range.sort_order() != SortOrder::Descend;
        is_in_key_order.ok_or(unsupported("custom sort orders"))?;
        let filters = [
            range.min_mod_revision,
            range.max_mod_revision,
            range.min_create_revision,
            range.max_create_revision,
        ];
        (filters == [0; 4]).ok_or(unsupported("revision filters"))?;
        Ok(RangeCursor { rest: range, began_at: None, count: 0 })
    }

    /// The request for the remaining keys. Only the first part can need a linearizable read.
    pub fn request(&self) -> &RangeRequest {
        &self.rest
    }
}

impl Reader {
    /// Returns the next chunk, and a cursor if more follow. Only the last chunk has a header,
    /// `more` and `count`, so that merging all chunks gives the response of [`Reader::range`].
    pub fn range_part(
        &self,
        cursor: &RangeCursor,
    ) -> Result<(RangeResponse, Option<RangeCursor>), Error> {
        let (mut rest, began_at) =
            (cursor.rest.clone(), cursor.began_at.unwrap_or(self.revision()));
        let revision = if rest.revision > 0 { rest.revision } else { began_at };
        check_revision(revision, self.compacted(), self.revision())?;
        let (mut query, before) = (self.query(), Position::after(revision));
        let wanted = match rest.count_only {
            true => 0,
            false if rest.limit > 0 => rest.limit - cursor.count,
            false => i64::MAX,
        };
        let (found, next) = find_part(&mut query, &rest, before, wanted)?;
        let mut part = RangeResponse { kvs: query.key_values(found)?, ..Default::default() };
        let mut count = cursor.count + part.kvs.len() as i64;
        if let Some(next) = next {
            (rest.key, rest.serializable) = (next.into_vec().into(), true);
            if (part.kvs.len() as i64) < wanted {
                return Ok((part, Some(RangeCursor { rest, began_at: Some(began_at), count })));
            }
            // The limit is reached, but etcd's `count` includes the keys beyond it.
            part.more = !rest.count_only;
            count += query.range(&RangeRequest { count_only: true, ..rest }, before)?.count;
        }
        let header = Some(ResponseHeader { revision: began_at, ..Default::default() });
        Ok((RangeResponse { header, count, ..part }, None))
    }
}

type Found = Vec<(Key, Version)>;

/// Up to `wanted` keys that fit into a part, and the live key that follows them.
fn find_part(
    query: &mut Query<'_>,
    range: &RangeRequest,
    before: Position,
    wanted: i64,
) -> Result<(Found, Option<Key>), Error> {
    let (mut found, mut next, mut bytes) = (Found::new(), None, 0);
    let mut scan = query.index.scan(Span::new(&range.key, &range.range_end), before);
    while next.is_none() {
        let known = found.len();
        let scanned = scan.visit_while(|key, versions| {
            let Some(mut version) = versions.live_before(before) else { return true };
            if range.keys_only {
                version.attributes.value_bytes = 0;
            }
            bytes += ITEM_BYTES + key.len() + version.attributes.value_bytes;
            match found.len() as i64 == wanted || (bytes > PART_BYTES && !found.is_empty()) {
                true => next = Some(Key::from(key)),
                false => found.push((Key::from(key), version)),
            }
            next.is_none()
        });
        let Some(scanned) = scanned else { break };
        let item_bytes: usize = found[known..].iter().map(|(key, _)| ITEM_BYTES + key.len()).sum();
        query.charge(item_bytes)?;
        query.charge_work(scanned * SCAN_BYTES)?;
    }
    Ok((found, next))
}
