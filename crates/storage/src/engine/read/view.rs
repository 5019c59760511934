//! `View`, a read snapshot that sees the log's contents as of one moment.
//!
//! The *log* is the storage engine, and a *space* is one of its ordered maps. A view copies
//! nothing: while it is open, the in-memory index saves the previous record position of each key
//! that changes. *Cleaning* is the compaction of the log's files (*segments*). The reads themselves
//! are in `lookup.rs`.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::engine::append::{Pair, Shared};
use crate::engine::error::Error;
use crate::engine::format::record::RECORD_BYTES;
use crate::engine::index::ViewId;

/// A read-only snapshot of a [`Log`](crate::engine::Log). Drop it soon: while it is open, cleaning
/// cannot remove the segments that it may read.
pub struct View {
    shared: Arc<Shared>,
    /// The index keeps the view's state for as long as a clone of this `Arc` exists outside it.
    id: Arc<ViewId>,
}

impl View {
    pub(crate) fn begin(shared: &Arc<Shared>) -> View {
        shared.note_read();
        View { id: shared.readable().index.begin_view(), shared: shared.clone() }
    }

    /// Roughly the memory that the view takes for the keys that have changed since it began.
    pub fn noted_bytes(&self) -> usize {
        self.shared.readable().index.noted_bytes(*self.id)
    }

    /// Whether a key existed when the view began. Reads nothing from the disk.
    pub fn contains(&self, space: u32, key: &[u8]) -> bool {
        self.shared.readable().index.get(Some(*self.id), space, key).is_some()
    }

    /// Reads the value that a key had when the view began.
    pub fn get(&self, space: u32, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.shared.get(Some(*self.id), space, key)
    }

    /// Reads the values of `keys`, which is fastest if the keys ascend. Values that are adjacent on
    /// disk are read together, and small values may share one allocation.
    pub fn get_many(&self, space: u32, keys: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        self.shared.get_many(*self.id, space, keys)
    }

    /// The pairs in a range of keys, in order, up to `limit_bytes`. The first pair is always
    /// included.
    pub fn scan(
        &self,
        space: u32,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        limit_bytes: usize,
    ) -> Result<Vec<Pair>, Error> {
        self.shared.scan(Some(*self.id), space, bounds, limit_bytes)
    }

    /// Calls `visit` with each key from `from` up to but excluding `to`, and its value, in order,
    /// until it returns false. This is fastest if the keys were written in that order.
    pub fn visit(
        &self,
        space: u32,
        (from, to): (&[u8], &[u8]),
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.shared.visit(*self.id, space, (from, to), visit)
    }

    /// The first `limit` keys in a range, in order. Reads nothing from the disk.
    pub fn keys(
        &self,
        space: u32,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
        limit: usize,
    ) -> Vec<Vec<u8>> {
        let readable = self.shared.readable();
        let found = readable.index.range(Some(*self.id), space, bounds);
        found.take(limit).map(|(key, _)| key.into_owned()).collect()
    }

    /// Calls `visit` with each key from `from` on, in order, and the length of its value. Reads
    /// nothing from the disk.
    pub fn sizes(&self, space: u32, from: &[u8], mut visit: impl FnMut(&[u8], usize)) {
        /// How many keys are visited under one lock, for which a commit may have to wait.
        const LOCKED_KEYS: usize = 1024;
        let mut next = Some(from.to_vec());
        while let Some(from) = next {
            let readable = self.shared.readable();
            let bounds = (Bound::Included(&from[..]), Bound::Unbounded);
            let mut found = readable.index.range(Some(*self.id), space, bounds);
            for (key, place) in found.by_ref().take(LOCKED_KEYS) {
                visit(&key, place.bytes as usize - RECORD_BYTES - key.len());
            }
            next = found.next().map(|(key, _)| key.into_owned());
        }
    }

    /// The pair with the highest key.
    pub fn last(&self, space: u32) -> Result<Option<Pair>, Error> {
        self.shared.last(Some(*self.id), space)
    }
}
