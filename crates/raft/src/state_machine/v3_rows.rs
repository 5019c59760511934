//! Implements `mvcc`'s `Rows` trait on the store, so that the v3 keyspace can read its rows.

use std::sync::Arc;

use bytes::Bytes;
use mvcc::{Error, RowVisitor, RowWrite, Rows, storage_error};
use storage::{Disk, DiskView, Space, StoreError, Writes};

/// The current rows of the state with this number, for the storage thread.
pub struct Current<'a>(pub &'a Disk, pub u32);

impl Rows for Current<'_> {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.get(Space::State(self.1), row).map_err(storage_error)
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        self.0.view().keys(Space::State(self.1), from, to, limit)
    }

    fn visit(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor) -> Result<(), Error> {
        self.0.view().visit(Space::State(self.1), from, to, visit).map_err(storage_error)
    }

    fn without_waiting(&self, read: &mut dyn FnMut()) -> bool {
        storage::without_waiting(read).is_some()
    }
}

/// The rows of a state at one moment, for readers.
pub struct SnapshotView(pub Arc<DiskView>, pub u32);

impl Rows for SnapshotView {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.get(Space::State(self.1), row).map_err(storage_error)
    }

    fn get_many(&self, rows: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        self.0.get_many(Space::State(self.1), rows).map_err(storage_error)
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        self.0.keys(Space::State(self.1), from, to, limit)
    }

    fn visit(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor) -> Result<(), Error> {
        self.0.visit(Space::State(self.1), from, to, visit).map_err(storage_error)
    }
}

/// Adds rows of a state to a commit.
pub fn add_rows(writes: &mut Writes, state: u32, rows: Vec<RowWrite>) {
    for (row, value) in rows {
        match value {
            Some(value) => writes.put(Space::State(state), row, value),
            None => writes.remove(Space::State(state), row),
        }
    }
}

/// Converts an `mvcc` error, such as one made by [`storage_error`], into a fatal store error.
pub fn broken(error: Error) -> StoreError {
    StoreError::Broken { path: "the v3 keyspace".into(), why: error.to_string() }
}
