//! Reads a `Disk` as it was at one moment. A `DiskView` gets single keys and pages of a range, and
//! `Pairs` iterates over a whole range. A *space* is one of the store's ordered maps, and a *state*
//! is a space with a copy of the state machine's data.

use std::ops::Bound;

use bytes::Bytes;

use super::writes::{STATES, Space};
use super::{Disk, Pair, broken, check_state};
use crate::engine::View;
use crate::error::StoreError;

impl Disk {
    /// Returns a view of everything committed, durable or not. If another thread may drop a state,
    /// read the number that identifies the current state from this view. A number that was read
    /// elsewhere may name a state that the view lacks.
    pub fn view(&self) -> DiskView {
        DiskView(self.0.view())
    }
}

/// What a [`Disk`] held at one moment. Later commits don't show in it.
///
/// A view keeps the disk space of its data from being reclaimed, so drop it soon.
///
/// All of its methods fail when the disk failed before, and panic when asked
/// for a state that did not exist.
pub struct DiskView(pub(crate) View);

impl DiskView {
    fn check_state(&self, space: Space) {
        check_state(space, |state| self.0.contains(STATES, state));
    }

    /// Reads the value that a key had when the view was taken.
    pub fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let value = self.0.get(space.number(), key).map_err(broken)?;
        if value.is_none() {
            self.check_state(space);
        }
        Ok(value)
    }

    /// Reads several keys with fewer disk reads than `get` would need. The values may share memory.
    pub fn get_many(&self, space: Space, keys: &[&[u8]]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.check_state(space);
        self.0.get_many(space.number(), keys).map_err(broken)
    }

    /// The pairs in key order, from `from` up to but excluding `to`, or to the end. The result
    /// stops before it would exceed `limit_bytes`, but always includes the first pair.
    /// [`Pairs`] iterates over a whole range.
    pub fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: Option<&[u8]>,
        limit_bytes: usize,
    ) -> Result<Vec<Pair>, StoreError> {
        self.check_state(space);
        let Some(bounds) = bounds(from, to) else { return Ok(Vec::new()) };
        self.0.scan(space.number(), bounds, limit_bytes).map_err(broken)
    }

    /// Like `scan`, but it lends each pair to `visit`, until that returns false.
    pub fn visit(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.check_state(space);
        self.0.visit(space.number(), (from, to), visit).map_err(broken)
    }

    /// The first `limit` keys from `from` up to but excluding `to`, without reading their values.
    pub fn keys(&self, space: Space, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        self.check_state(space);
        bounds(from, Some(to)).map_or_else(Vec::new, |it| self.0.keys(space.number(), it, limit))
    }

    /// Calls `visit` with each key from `from` on and its value's length, without reading values.
    pub fn sizes(&self, space: Space, from: &[u8], visit: impl FnMut(&[u8], usize)) {
        self.0.sizes(space.number(), from, visit);
    }

    /// The pair with the highest key.
    pub fn last(&self, space: Space) -> Result<Option<Pair>, StoreError> {
        self.check_state(space);
        self.0.last(space.number()).map_err(broken)
    }
}

/// Pairs in the order of their keys, read in pages of bounded size.
pub struct Pairs<'a> {
    view: &'a DiskView,
    space: Space,
    /// The first key of the next page. `to` is the exclusive end of the whole range.
    from: Vec<u8>,
    to: Option<Vec<u8>>,
    page: std::vec::IntoIter<Pair>,
}

impl<'a> Pairs<'a> {
    const PAGE_BYTES: usize = 256 << 10;

    /// Iterates from `from` up to but excluding `to`, or to the end.
    pub fn new(view: &'a DiskView, space: Space, from: Vec<u8>, to: Option<Vec<u8>>) -> Self {
        Pairs { view, space, from, to, page: Vec::new().into_iter() }
    }
}

impl Iterator for Pairs<'_> {
    type Item = Result<Pair, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.page.as_slice().is_empty() {
            let to = self.to.as_deref();
            let page = match self.view.scan(self.space, &self.from, to, Self::PAGE_BYTES) {
                Ok(page) => page,
                Err(error) => {
                    // End the iteration after an error.
                    self.to = Some(Vec::new());
                    return Some(Err(error));
                }
            };
            self.from = behind(&page.last()?.0);
            self.page = page.into_iter();
        }
        self.page.next().map(Ok)
    }
}

/// The smallest key that is greater than `key`.
pub fn behind(key: &[u8]) -> Vec<u8> {
    [key, b"\0"].concat()
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The bounds of a scan, or `None` for an empty range, on which ordered maps would panic.
fn bounds<'a>(from: &'a [u8], to: Option<&'a [u8]>) -> Option<Bounds<'a>> {
    let is_empty = to.is_some_and(|to| to <= from);
    (!is_empty).then(|| (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded)))
}
