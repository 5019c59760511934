//! The stored format of the etcd v3 keyspace: *rows* in an ordered key-value store. Every change
//! adds a *history row* at its `Position`: its revision, and its number within that revision.
//!
//! | row key | value |
//! |---|---|
//! | `0xf5` | [`Meta`] |
//! | `0xf6`, lease ID | [`Lease`] |
//! | `0xf7`, [`Position`], [`Change`] | the value of a put |
//! | `0xf8`, ... | users and roles; see `auth/rows.rs` |
//! | `0xf9` | the alarms |
//! | `0xfa`, `t`, revision, time | nothing; see `index/times.rs` |
//!
//! The store keeps row keys in memory, so loading the index and filtering history read nothing from
//! disk. If an encoded `Change` is too long for a row key, it goes at the front of the row's value.
//! The store relies on these key formats to save memory
//! (`crates/storage/src/engine/index/packed_key.rs`).

mod history;
mod lease;
mod meta;

use std::fmt::Display;
use std::ops::Range;

use bytes::Bytes;
use etcd_proto::{Code, Error};

pub use self::history::{
    Attributes, Change, ChangeVisitor, HistoryRow, Position, Version, history, pages, values,
    visit_history,
};
pub use self::lease::{Lease, leases, load_leases, write_lease};
pub use self::meta::Meta;

const META: u8 = 0xf5;
const LEASE: u8 = 0xf6;
const HISTORY: u8 = 0xf7;
pub const AUTH: u8 = 0xf8;
pub const ALARMS: u8 = 0xf9;
pub const TIMES: [u8; 2] = [0xfa, b't'];
/// The range of history rows. Each replica removes compacted rows at its own pace, so replicas
/// differ in this range until all have done so.
pub const HISTORY_ROWS: Range<&[u8]> = &[HISTORY]..&[HISTORY + 1];

/// The most rows that `keys` lists, or `values` reads, in one call to the store.
const PAGE_ROWS: usize = 256;

/// An ordered map that holds the state.
pub trait Rows {
    /// The value of a row. It fails only with a [`storage_error`].
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The values of several rows, which may share one buffer. Sorted rows are read fastest.
    fn get_many(&self, rows: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Error> {
        rows.iter().map(|row| self.get(row)).collect()
    }

    /// The first `limit` row keys in `from..to`.
    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>>;

    /// Calls `visit` with each row in `from..to` and its value, in order, until it returns false.
    fn visit(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor) -> Result<(), Error> {
        for row in keys(self, from.to_vec(), to.to_vec()) {
            if !visit(&row, &self.get(&row)?.ok_or_else(|| corrupt(&row))?) {
                break;
            }
        }
        Ok(())
    }

    /// Runs `read` in a mode where reads fail instead of waiting for the disk. Returns false if a
    /// read failed for that reason.
    fn without_waiting(&self, read: &mut dyn FnMut()) -> bool {
        read();
        true
    }
}

/// Takes a row key and its value, and returns whether to continue.
pub type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> bool + 'a;

/// A row key and its new value; `None` removes the row.
pub type RowWrite = (Vec<u8>, Option<Bytes>);

/// A failure of this replica's storage. Unlike all other errors, it is not deterministic.
pub fn storage_error(why: impl Display) -> Error {
    Error::new(Code::DataLoss, why.to_string())
}

pub fn corrupt(row: &[u8]) -> Error {
    storage_error(format_args!("row \"{}\" is missing or corrupt", row.escape_ascii()))
}

pub fn read(rows: &dyn Rows, row: &[u8]) -> Result<Bytes, Error> {
    rows.get(row)?.ok_or_else(|| corrupt(row))
}

/// The row keys in `from..to`. Its pages grow, so that a caller who needs few rows pays for few.
pub fn keys<R: Rows + ?Sized>(
    rows: &R,
    mut from: Vec<u8>,
    to: Vec<u8>,
) -> impl Iterator<Item = Vec<u8>> {
    let mut limit = 1;
    let next_page = move || {
        limit = PAGE_ROWS.min(4 * limit);
        let page = rows.keys(&from, &to, limit);
        from = [page.last()?.as_slice(), b"\0"].concat();
        Some(page)
    };
    std::iter::from_fn(next_page).flatten()
}
