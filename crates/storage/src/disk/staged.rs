//! `Staged`, a new copy of the state machine's data (a *state*), which is filled while the current
//! one stays in use.
//!
//! Each row takes memory in the index. A *packed* state takes almost none, because each of its rows
//! is a whole block of a snapshot. It is unpacked once the current state has been dropped.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use bytes::Bytes;

use super::Disk;
use crate::error::StoreError;

/// A new state. Dropping this value drops the state, unless it was [kept](Staged::keep).
pub struct Staged {
    pub(crate) disk: Disk,
    pub(crate) number: u32,
    pub(crate) header: OnceLock<Bytes>,
    pub(crate) is_packed: bool,
    is_kept: AtomicBool,
}

impl Staged {
    /// Creates an empty state with an unused number.
    pub fn create(disk: &Disk) -> Result<Staged, StoreError> {
        /// Keeps concurrent callers from choosing the same number.
        static CHOOSING: Mutex<()> = Mutex::new(());
        let _turn = CHOOSING.lock();
        let number = disk.states().last().map_or(0, |last| last + 1);
        disk.create_state(number)?;
        Ok(Staged {
            disk: disk.clone(),
            number,
            header: OnceLock::new(),
            is_packed: false,
            is_kept: false.into(),
        })
    }

    /// The number under which the store keeps this copy of the data (`Space::State`).
    pub fn number(&self) -> u32 {
        self.number
    }

    /// Whether each row is a whole snapshot block, which [`Disk::unpack`] must still expand.
    pub fn is_packed(&self) -> bool {
        self.is_packed
    }

    /// The header of the snapshot that filled this state; empty until it has arrived.
    pub fn header(&self) -> &[u8] {
        self.header.get().map_or(&[], |header| header)
    }

    /// Makes the state outlive this value. The caller becomes responsible for it.
    pub fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        // `has_space_for` sets bytes aside until its next call, so asking for 0 releases them.
        self.disk.has_space_for(0);
        if !*self.is_kept.get_mut() {
            // Ignore an error: a failed disk ends the process, and the next start drops the state.
            let _ = self.disk.drop_state(self.number);
        }
    }
}

impl fmt::Debug for Staged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "state {}", self.number)
    }
}
