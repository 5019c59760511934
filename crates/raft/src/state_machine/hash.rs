//! Hashes all rows of the applied state, so that replicas can check that their data is identical.

use std::sync::Arc;

use storage::{DiskView, Pairs, Space, StoreError, encode};
use xxhash_rust::xxh3::Xxh3;

use super::applied::Applied;
use super::rows::AFTER_RECORDS;
use super::v3_rows::broken;

/// A point-in-time copy of the state. It holds a view of the disk, so drop it soon.
pub struct Capture {
    pub view: Arc<DiskView>,
    pub state_number: u32,
    pub applied: Applied,
    pub v3: mvcc::Reader,
    pub v3_order: mvcc::HashOrder,
}

impl Capture {
    /// Reads all rows, and fails early once the result is no longer wanted. `pace` is called with
    /// the size of each read.
    pub fn hash(
        self,
        is_wanted: &dyn Fn() -> bool,
        mut pace: impl FnMut(usize),
    ) -> Result<StateHash, StoreError> {
        let (mut hash, mut keys) = (Xxh3::new(), 0);
        let mut update = |bytes: &[u8]| {
            hash.update(bytes);
            pace(bytes.len());
        };
        self.v3.hash_history(self.v3_order, is_wanted, &mut update).map_err(broken)?;
        let (space, history) = (Space::State(self.state_number), mvcc::HISTORY_ROWS);
        let before = Pairs::new(&self.view, space, Vec::new(), Some(history.start.into()));
        for row in before.chain(Pairs::new(&self.view, space, history.end.into(), None)) {
            if !is_wanted() {
                return Err(broken(mvcc::Error::Stopped));
            }
            let (key, value) = row?;
            keys += u64::from(&key[..] < AFTER_RECORDS);
            update(&encode(&(key, value)));
        }
        Ok(StateHash { applied: self.applied, keys, hash: hash.digest() })
    }
}

/// The result of [`State::hash`](crate::State::hash).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// How far the replica had applied the log.
    pub applied: Applied,
    /// The number of v2 keys.
    pub keys: u64,
    /// XXH3 of all rows in the order of their keys.
    pub hash: u64,
}
