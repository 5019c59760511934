//! Reads of an open log. A read finds its records under the index lock, and releases the lock
//! before it touches the disk. A *view* is a read snapshot; `None` means the current state.
//!
//! The *log* is the storage engine, and its in-memory *index* maps each key to a *place*: the
//! position of its record in a *segment* file. A *space* is one of the store's ordered maps. A list
//! of `puts` pairs each place with its position in the result, because the reads may be reordered.

use std::cell::Cell;
use std::ops::Bound;
use std::sync::RwLockReadGuard;

use bytes::{Bytes, BytesMut};

use crate::engine::append::{Pair, Shared};
use crate::engine::error::Error;
use crate::engine::file_system::nonblocking;
use crate::engine::format::record::RECORD_BYTES;
use crate::engine::index::{Bounds, RecordLocation, ViewId};
use crate::engine::read::segment_reader::{FIRST_READ_BYTES, SegmentReader, Value};
use crate::engine::read::shared_state::{Readable, Source};

/// A pair's memory overhead besides its key and value, in bytes.
const PAIR_BYTES: usize = 64;
/// How many keys are looked up under one lock, for which a commit may have to wait.
const LOCKED_KEYS: usize = 128;
/// About how much a visit reads ahead.
const VISITED_BYTES: usize = 256 << 10;

type Guard<'a> = RwLockReadGuard<'a, Readable>;

impl Shared {
    /// Reads a key's value, currently or as `view` sees it.
    pub fn get(
        &self,
        view: Option<ViewId>,
        space: u32,
        key: &[u8],
    ) -> Result<Option<Bytes>, Error> {
        self.check()?;
        let readable = self.readable();
        let place = readable.index.get(view, space, key);
        place.map(|place| self.value(readable, place)).transpose()
    }

    /// Reads the values of several keys as `view` sees them. Small values share an allocation.
    pub fn get_many(
        &self,
        view: ViewId,
        space: u32,
        keys: &[&[u8]],
    ) -> Result<Vec<Option<Bytes>>, Error> {
        self.check()?;
        let (mut values, mut buffer) = (vec![None; keys.len()], Vec::new());
        for (keys, values) in keys.chunks(LOCKED_KEYS).zip(values.chunks_mut(LOCKED_KEYS)) {
            let readable = self.readable();
            let places = readable.index.get_many(view, space, keys).zip(0..);
            let puts = Vec::from_iter(places.filter_map(|(place, number)| Some((place?, number))));
            let sizes = puts.iter().map(|(place, _)| place.bytes);
            let small_bytes: u32 = sizes.filter(|bytes| *bytes <= FIRST_READ_BYTES).sum();
            let mut memory = None;
            self.values(readable, puts, &mut buffer, |number, _, value| {
                values[number] = Some(match value {
                    Value::Owned(value) if value.len() > FIRST_READ_BYTES as usize => value,
                    value => {
                        let allocate = || BytesMut::with_capacity(small_bytes as usize);
                        let memory = memory.get_or_insert_with(allocate);
                        memory.extend_from_slice(value.as_ref());
                        memory.split().freeze()
                    }
                });
            })?;
        }
        Ok(values)
    }

    /// The pairs in a range of keys, up to `limit_bytes`. The first pair is always included.
    pub fn scan(
        &self,
        view: Option<ViewId>,
        space: u32,
        bounds: Bounds<'_>,
        limit_bytes: usize,
    ) -> Result<Vec<Pair>, Error> {
        self.check()?;
        let readable = self.readable();
        let (mut pairs, mut puts, mut size_bytes) = (Vec::new(), Vec::new(), 0);
        for (key, place) in readable.index.range(view, space, bounds) {
            size_bytes += PAIR_BYTES + place.bytes as usize - RECORD_BYTES;
            if size_bytes > limit_bytes && !pairs.is_empty() {
                break;
            }
            puts.push((place, pairs.len()));
            pairs.push((key.into_owned().into(), Bytes::new()));
        }
        self.values(readable, puts, &mut Vec::new(), |number, _, value| {
            pairs[number].1 = value.into_bytes();
        })?;
        Ok(pairs)
    }

    /// Calls `visit` with each key from `from` up to but excluding `to`, and its value, in order,
    /// until it returns false. No lock is held during a call.
    pub fn visit(
        &self,
        view: ViewId,
        space: u32,
        (from, to): (&[u8], &[u8]),
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        let (mut next, mut buffer) = (from.to_vec(), Vec::new());
        // The batches grow, so that a visit which ends early has read little in vain.
        let (mut count, mut goes_on) = (1, true);
        while goes_on && next[..] < *to {
            self.check()?;
            let readable = self.readable();
            let bounds = (Bound::Included(&next[..]), Bound::Excluded(to));
            let places = readable.index.places(view, space, bounds, count);
            let puts = Vec::from_iter(places.into_iter().zip(0..));
            let Some(&(_, last)) = puts.last() else { break };
            self.values_in_order(readable, &puts, &mut buffer, |number, key, value| {
                goes_on = goes_on && visit(key, value.as_ref());
                if number == last {
                    next = [key, b"\0"].concat();
                }
            })?;
            // Double the batch, but only up to as many records of this batch's mean size as fit in
            // `VISITED_BYTES`, because a batch is read in full even if `visit` stops early.
            let bytes: usize = puts.iter().map(|(place, _)| place.bytes as usize).sum();
            count = (2 * count).min(LOCKED_KEYS).min(1 + count * VISITED_BYTES / bytes);
        }
        Ok(())
    }

    /// The pair with the highest key.
    pub fn last(&self, view: Option<ViewId>, space: u32) -> Result<Option<Pair>, Error> {
        self.check()?;
        let readable = self.readable();
        let last = readable.index.last(view, space).map(|(key, place)| (key.into_owned(), place));
        last.map(|(key, place)| Ok((key.into(), self.value(readable, place)?))).transpose()
    }

    /// Reads the values at `places`. The caller must ensure that their segments are not removed.
    pub fn read(&self, places: impl Iterator<Item = RecordLocation>) -> Result<Vec<Bytes>, Error> {
        let puts = Vec::from_iter(places.zip(0..));
        let mut values = vec![Bytes::new(); puts.len()];
        self.values(self.readable(), puts, &mut Vec::new(), |number, _, value| {
            values[number] = value.into_bytes();
        })?;
        Ok(values)
    }

    /// Releases `readable`, the lock under which `place` was found, and then reads the value.
    fn value(&self, readable: Guard<'_>, place: RecordLocation) -> Result<Bytes, Error> {
        let source = readable.source(place);
        drop(readable);
        self.reader(&source, &|| ()).value(place).map_err(|error| self.fail_read(error))
    }

    /// Like `values_in_order`, but in the order of the records on disk, which needs fewest reads.
    fn values(
        &self,
        readable: Guard<'_>,
        mut puts: Vec<(RecordLocation, usize)>,
        buffer: &mut Vec<u8>,
        take: impl FnMut(usize, &[u8], Value<'_>),
    ) -> Result<(), Error> {
        puts.sort_unstable_by_key(|(place, _)| (place.segment, place.offset));
        self.values_in_order(readable, &puts, buffer, take)
    }

    /// Releases the lock and reads `puts`. `take` gets each put's `usize`, key and value.
    fn values_in_order(
        &self,
        readable: Guard<'_>,
        puts: &[(RecordLocation, usize)],
        buffer: &mut Vec<u8>,
        mut take: impl FnMut(usize, &[u8], Value<'_>),
    ) -> Result<(), Error> {
        // Split the list into runs that ascend within one segment. Each run has one reader.
        let ascents = puts.chunk_by(|(one, _), (next, _)| {
            one.segment == next.segment && one.offset <= next.offset
        });
        let segments = Vec::from_iter(ascents.map(|it| (it, readable.source(it[it.len() - 1].0))));
        drop(readable);
        // At the first cache miss, prefetch all the values together.
        let has_missed = Cell::new(false);
        let prefetch = || {
            for (puts, source) in segments.iter().filter(|_| !has_missed.get()) {
                puts.iter().for_each(|(place, _)| source.prefetch(*place));
            }
            has_missed.set(true);
        };
        let read = segments.iter().try_for_each(|(puts, source)| {
            self.reader(source, &prefetch).values(puts, buffer, &mut take)
        });
        read.map_err(|error| self.fail_read(error))
    }

    fn reader<'a>(&'a self, source: &'a Source, on_miss: &'a dyn Fn()) -> SegmentReader<'a> {
        SegmentReader { directory: &*self.directory, source, on_miss }
    }

    /// Fails the whole log, unless the error is only a cache miss in a non-blocking read.
    fn fail_read(&self, error: Error) -> Error {
        if nonblocking::has_given_up() { error } else { self.fail(error) }
    }
}
