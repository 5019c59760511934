//! Reads ranges and builds watch events for one request. Its *budget* limits both the size of the
//! response and the work of scanning, in bytes. The index in memory finds each key's version, and
//! the stored *rows* hold the values. A `Position` is a revision and a change's number within it.

use bytes::Bytes;
use etcd_proto::event::EventType;
use etcd_proto::range_request::SortTarget;
use etcd_proto::{Error, Event, KeyValue, RangeRequest, RangeResponse};

use crate::index::counts::Tally;
use crate::index::{Key, SharedIndex};
use crate::key_range::Span;
use crate::read::sorting::Order;
use crate::rows::{self, Attributes, Position, Rows, Version};

/// The default budget: the largest message that gRPC clients accept.
pub const MAX_BUDGET_BYTES: usize = i32::MAX as usize;
/// The budget charged for scanning one key in the index.
pub const SCAN_BYTES: usize = 16;
/// The budget charged for a result, in addition to its key and value.
pub const ITEM_BYTES: usize = 192;

/// Rejects a revision outside `compacted..=current`.
pub fn check_revision(revision: i64, compacted: i64, current: i64) -> Result<(), Error> {
    (revision <= current).ok_or(Error::FutureRevision)?;
    (revision >= compacted).ok_or(Error::Compacted)
}

pub fn key_value(key: Bytes, attributes: Attributes, value: Bytes) -> KeyValue {
    let Attributes { create_revision, mod_revision, version, lease, .. } = attributes;
    KeyValue { key, create_revision, mod_revision, version, value, lease }
}

/// Pairs versions with their values. The keys of the result share one allocation.
pub fn with_values<K: AsRef<[u8]>>(
    found: &[(K, Version)],
    values: Vec<Bytes>,
) -> impl Iterator<Item = KeyValue> {
    let mut keys = Vec::with_capacity(found.iter().map(|(key, _)| key.as_ref().len()).sum());
    found.iter().for_each(|(key, _)| keys.extend_from_slice(key.as_ref()));
    let mut keys = Bytes::from(keys);
    found.iter().zip(values).map(move |((key, version), value)| {
        key_value(keys.split_to(key.as_ref().len()), version.attributes, value)
    })
}

/// The versions that a range returns.
pub struct Selection {
    pub found: Vec<(Key, Version)>,
    /// Their values, if those are known already.
    values: Option<Vec<Bytes>>,
    more: bool,
    count: i64,
}

impl Selection {
    /// The response with these values, and without a header.
    pub fn response(&self, values: Vec<Bytes>) -> RangeResponse {
        let Selection { ref found, more, count, .. } = *self;
        RangeResponse { header: None, kvs: with_values(found, values).collect(), more, count }
    }
}

/// Reads keys for one request, and charges their size and the work against a budget.
pub struct Query<'a> {
    pub index: &'a SharedIndex,
    pub rows: &'a dyn Rows,
    /// The remaining budget. Work is counted in bytes too.
    pub budget_bytes: usize,
    /// An extra budget for scanning work, which holds no memory. It is used before `budget_bytes`.
    pub spare_work_bytes: usize,
}

impl Query<'_> {
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), Error> {
        self.budget_bytes = self.budget_bytes.checked_sub(bytes).ok_or(Error::ResponseTooLarge)?;
        Ok(())
    }

    /// Charges for work that leaves nothing in memory.
    pub(crate) fn charge_work(&mut self, bytes: usize) -> Result<(), Error> {
        let spared_bytes = bytes.min(self.spare_work_bytes);
        self.spare_work_bytes -= spared_bytes;
        self.charge(bytes - spared_bytes)
    }

    pub fn read(&mut self, key: &[u8], version: Version) -> Result<KeyValue, Error> {
        self.charge(ITEM_BYTES + key.len() + version.attributes.value_bytes)?;
        let value = version.value(key, self.rows)?;
        Ok(key_value(Bytes::copy_from_slice(key), version.attributes, value))
    }

    /// The version that an event shows as `prev_kv`: the key as of the preceding revision. A put
    /// that created the key (`created == modified`) has none.
    pub(crate) fn previous(&self, key: &[u8], created: i64, modified: i64) -> Option<Version> {
        (created != modified).then(|| self.index.get(key, Position::start_of(modified))).flatten()
    }

    pub(crate) fn delete_event(
        &mut self,
        key: &[u8],
        mod_revision: i64,
        with_previous: bool,
    ) -> Result<Event, Error> {
        self.charge(ITEM_BYTES + key.len())?;
        let kv = KeyValue { key: Bytes::copy_from_slice(key), mod_revision, ..KeyValue::default() };
        self.event(EventType::Delete, kv, with_previous)
    }

    /// The event of a change that is being applied.
    pub(crate) fn event(
        &mut self,
        kind: EventType,
        kv: KeyValue,
        with_previous: bool,
    ) -> Result<Event, Error> {
        let previous = || self.previous(&kv.key, kv.create_revision, kv.mod_revision);
        let previous = with_previous.then(previous).flatten();
        let prev_kv = previous.map(|version| self.read(&kv.key, version)).transpose()?;
        Ok(Event { r#type: kind.into(), kv: Some(kv), prev_kv })
    }

    /// Reads `range` as of just before the position `before`. The response has no header.
    pub fn range(
        &mut self,
        range: &RangeRequest,
        before: Position,
    ) -> Result<RangeResponse, Error> {
        let mut selection = self.select(range, before)?;
        let values = selection.values.take();
        let values = values.map_or_else(|| rows::values(self.rows, &selection.found), Ok)?;
        Ok(selection.response(values))
    }

    /// Finds the keys that `range` returns, and charges for their values.
    pub fn select(&mut self, range: &RangeRequest, before: Position) -> Result<Selection, Error> {
        let limit = usize::try_from(range.limit).ok().filter(|it| *it > 0).unwrap_or(usize::MAX);
        let order = Order::of(range);
        // Fetch one key beyond the limit, to find out whether to set `more`.
        let wanted = limit.saturating_add(1);
        let mut sorted_values = None;
        let (mut found, count) = if range.count_only {
            // No keys are wanted and no values returned, so this only counts.
            self.find(range, before, 0, 0)?
        } else if order == Order::BY_KEY {
            self.find(range, before, wanted, if range.keys_only { 0 } else { limit })?
        } else {
            let (mut found, count) = self.find_candidates(range, before, order, wanted)?;
            sorted_values = order.keep_first(&mut found, wanted, self.rows)?;
            if order.descends {
                found.reverse();
                sorted_values.iter_mut().for_each(|values| values.reverse());
            }
            self.charge(found.iter().map(|(key, _)| ITEM_BYTES + key.len()).sum())?;
            (found, count)
        };
        let more = found.len() > limit;
        found.truncate(limit);
        if range.keys_only {
            found.iter_mut().for_each(|(_, version)| version.attributes.value_bytes = 0);
            sorted_values = Some(vec![Bytes::new(); found.len()]);
        }
        self.charge_values(&found)?;
        Ok(Selection { found, values: sorted_values, more, count })
    }

    /// Reads the key-value pairs that the deletion of `span` at `position` removed.
    pub(crate) fn deleted(
        &mut self,
        span: Span,
        position: Position,
    ) -> Result<Vec<KeyValue>, Error> {
        let (index, mut found) = (self.index, Vec::new());
        for key in index.deleted_at(span, position, span) {
            self.charge(ITEM_BYTES + key.len())?;
            found.extend(index.get(&key, position).map(|version| (key, version)));
        }
        self.key_values(found)
    }

    pub(crate) fn key_values(
        &mut self,
        found: Vec<(Key, Version)>,
    ) -> Result<Vec<KeyValue>, Error> {
        self.charge_values(&found)?;
        Ok(with_values(&found, rows::values(self.rows, &found)?).collect())
    }

    /// Returns the first `wanted` keys that pass the filters, and the number of keys in the range.
    /// The caller will read the first `returned` values, so this fails early if they are too large.
    fn find(
        &mut self,
        range: &RangeRequest,
        before: Position,
        wanted: usize,
        returned: usize,
    ) -> Result<(Vec<(Key, Version)>, i64), Error> {
        let (mut found, mut count, mut value_bytes) = (Vec::new(), 0, 0);
        let mut scan = self.index.scan(Span::new(&range.key, &range.range_end), before);
        while found.len() < wanted && !scan.is_done() {
            let mut bytes = 0;
            let scanned = scan.visit_while(|key, versions| {
                let version = versions.live_before(before);
                count += usize::from(version.is_some());
                if let Some(version) = version.filter(|it| passes_filters(range, it.attributes)) {
                    bytes += ITEM_BYTES + key.len();
                    if found.len() < returned {
                        value_bytes += version.attributes.value_bytes;
                    }
                    found.push((Key::from(key), version));
                }
                found.len() < wanted && bytes + value_bytes <= self.budget_bytes
            });
            self.charge(bytes)?;
            self.charge_work(scanned.unwrap_or(0) * SCAN_BYTES)?;
            if value_bytes > self.budget_bytes {
                return Err(Error::ResponseTooLarge);
            }
        }
        count += scan.rest().map_or(Ok(0), |rest| self.count(rest, before))?;
        Ok((found, count as i64))
    }

    /// How many keys of a span are live just before a position. The index's tree of counts covers
    /// most of the span, and only the rest is scanned.
    fn count(&mut self, span: Span, before: Position) -> Result<usize, Error> {
        let Tally { mut count, uncounted } = self.index.read().counts.tally(span, before);
        for (key, end) in &uncounted {
            let mut scan = self.index.scan(Span::new(key, end), before);
            while let Some(scanned) = scan.visit_chunk(|_, versions| {
                count += usize::from(versions.live_before(before).is_some());
            }) {
                self.charge_work(scanned * SCAN_BYTES)?;
            }
        }
        Ok(count)
    }

    /// Like `find`, for another order. It scans the whole range, but keeps only the keys that may
    /// still be among the first `wanted`, and leaves the final sort to the caller.
    fn find_candidates(
        &mut self,
        range: &RangeRequest,
        before: Position,
        order: Order,
        wanted: usize,
    ) -> Result<(Vec<(Key, Version)>, i64), Error> {
        let reads_values = order.target == SortTarget::Value;
        let value_bytes = |it: &Version| if reads_values { it.attributes.value_bytes } else { 0 };
        let size = |(key, version): &(Key, Version)| ITEM_BYTES + key.len() + value_bytes(version);
        let mut found = Vec::new();
        let mut held_bytes = 0;
        let mut count = 0;
        let mut scan = self.index.scan(Span::new(&range.key, &range.range_end), before);
        while !scan.is_done() {
            let mut read_bytes = 0;
            let scanned = scan.visit_while(|key, versions| {
                let Some(version) = versions.live_before(before) else { return true };
                count += 1;
                if passes_filters(range, version.attributes) {
                    let item = (Key::from(key), version);
                    held_bytes += size(&item);
                    read_bytes += value_bytes(&version);
                    found.push(item);
                }
                held_bytes <= self.budget_bytes
            });
            self.charge_work(scanned.unwrap_or(0) * SCAN_BYTES + read_bytes)?;
            let is_over = held_bytes > self.budget_bytes;
            // Trim only once many keys can be dropped, or the repeated sorts take quadratic time.
            let least_count = wanted.saturating_add(if is_over { wanted / 4 } else { wanted });
            if found.len() > least_count {
                order.keep_first(&mut found, wanted, self.rows)?;
                held_bytes = found.iter().map(size).sum();
            }
            (held_bytes <= self.budget_bytes).ok_or(Error::ResponseTooLarge)?;
        }
        Ok((found, count))
    }

    fn charge_values(&mut self, found: &[(Key, Version)]) -> Result<(), Error> {
        self.charge(found.iter().map(|(_, version)| version.attributes.value_bytes).sum())
    }
}

fn passes_filters(range: &RangeRequest, attributes: Attributes) -> bool {
    let within = |revision, min, max| min <= revision && (max == 0 || revision <= max);
    within(attributes.mod_revision, range.min_mod_revision, range.max_mod_revision)
        && within(attributes.create_revision, range.min_create_revision, range.max_create_revision)
}
