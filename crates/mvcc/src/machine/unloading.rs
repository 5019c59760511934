//! Frees the current index before a snapshot's index is loaded.

use std::sync::Arc;

use super::{Machine, Published, ReadView};
use crate::index::SharedIndex;

impl Machine {
    /// Whether any reader still holds a `ReadView` (a point-in-time view), keeping the index alive.
    pub fn has_readers(&self) -> bool {
        self.pins.iter().any(|pin| Arc::strong_count(pin) > 1)
    }

    /// Forgets the state. [`Machine::load`] must follow.
    pub fn unload(&mut self) {
        *self = Machine { counters: self.counters, ..Machine::default() };
    }
}

impl ReadView {
    /// A copy with only the status, users and alarms. It has no keys, so no reader may use it.
    pub fn without_index(&self) -> ReadView {
        ReadView(Arc::new(Published {
            index: SharedIndex::default(),
            status: self.0.status,
            controls: self.0.controls.clone(),
            _pin: None,
        }))
    }
}
