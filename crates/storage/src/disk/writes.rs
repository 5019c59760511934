//! The ordered maps on a disk (`Space`), and batches of changes to them (`Writes`).
//!
//! A store belongs to either a CASPaxos acceptor or a Raft replica. Its owner fills a `Writes` and
//! passes it to `Disk::commit`. A *state* is one copy of a replica's state machine data.

use std::ops::Range;

use bytes::Bytes;
use identity::FeatureLevel;
use serde::Serialize;

use super::shared_values::large_strings;
use crate::encoding::encode_at;

/// One of the maps on a disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Space {
    /// The store's owner and format.
    Owner,
    /// An acceptor's metadata, by name.
    Acceptor,
    /// An acceptor's registers, by key.
    Registers,
    /// The keys of the registers that hold no live record, each with an empty value.
    Dead,
    /// A replica's metadata, by name.
    Meta,
    /// The Raft log.
    Log,
    /// One copy of the state machine's data. Copies are numbered, so a snapshot can fill a new one.
    State(u32),
}

/// The space that lists the existing states. Its keys are their numbers.
pub(crate) const STATES: u32 = 0;

/// The space number of state 0. The other states follow it.
const FIRST_STATE: u32 = 16;

impl Space {
    /// All spaces but the states.
    pub(crate) const NAMED: [Space; 6] =
        [Space::Owner, Space::Meta, Space::Log, Space::Acceptor, Space::Registers, Space::Dead];

    /// The number by which the storage engine identifies this space.
    pub(crate) fn number(self) -> u32 {
        match self {
            Space::Owner => 1,
            Space::Meta => 2,
            Space::Log => 3,
            Space::Acceptor => 4,
            Space::Registers => 5,
            Space::Dead => 6,
            Space::State(state_number) => FIRST_STATE + state_number,
        }
    }

    pub(crate) fn of(number: u32) -> Option<Space> {
        let state = || number.checked_sub(FIRST_STATE).map(Space::State);
        Space::NAMED.into_iter().find(|space| space.number() == number).or_else(state)
    }
}

/// A batch of changes that is committed atomically. If a key changes twice, the last change wins.
#[derive(Clone, Default, Debug)]
pub struct Writes {
    /// Each change's space, the range of its key in `keys`, and its value; `None` removes the key.
    changes: Vec<(Space, Range<usize>, Option<Bytes>)>,
    keys: Vec<u8>,
    /// Slices of the values that later commits are expected to repeat.
    shared_parts: Vec<Bytes>,
    size_bytes: usize,
}

impl Writes {
    /// The maximum length of a key, in bytes.
    pub const MAX_KEY_BYTES: usize = u16::MAX as usize;

    /// Sets the value of a key.
    ///
    /// # Panics
    ///
    /// When the key is empty or longer than [`Writes::MAX_KEY_BYTES`].
    pub fn put(&mut self, space: Space, key: impl AsRef<[u8]>, value: impl Into<Bytes>) {
        self.change(space, key.as_ref(), Some(value.into()));
    }

    /// Sets a key to the [encoding](encode_at) of `value`. Use it if the value's large byte strings
    /// will soon be put again under other keys. From store format 6 on, such a later put usually
    /// stores a reference to these bytes instead of a second copy.
    ///
    /// # Panics
    ///
    /// When the key is empty or longer than [`Writes::MAX_KEY_BYTES`].
    pub fn put_shared(
        &mut self,
        space: Space,
        key: impl AsRef<[u8]>,
        level: FeatureLevel,
        value: &impl Serialize,
    ) {
        let encoded = Bytes::from(encode_at(level, value));
        self.shared_parts.extend(large_strings(value, &encoded));
        self.put(space, key, encoded);
    }

    pub(crate) fn shared_parts(&self) -> &[Bytes] {
        &self.shared_parts
    }

    /// Removes a key, whether it is there or not.
    ///
    /// # Panics
    ///
    /// When the key is empty or longer than [`Writes::MAX_KEY_BYTES`].
    pub fn remove(&mut self, space: Space, key: impl AsRef<[u8]>) {
        self.change(space, key.as_ref(), None);
    }

    fn change(&mut self, space: Space, key: &[u8], value: Option<Bytes>) {
        assert!(!key.is_empty() && key.len() <= Self::MAX_KEY_BYTES, "a key of {}", key.len());
        self.size_bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        self.changes.push((space, self.keys.len()..self.keys.len() + key.len(), value));
        self.keys.extend_from_slice(key);
    }

    /// Whether nothing changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The bytes of all keys and values.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The batch's last change to a key, if any; `Some(None)` is a removal. It takes linear time.
    pub fn get(&self, space: Space, key: &[u8]) -> Option<Option<&Bytes>> {
        self.changes().rfind(|change| (change.0, change.1) == (space, key)).map(|change| change.2)
    }

    /// The changes in their order; `None` removes.
    pub(crate) fn changes(
        &self,
    ) -> impl DoubleEndedIterator<Item = (Space, &[u8], Option<&Bytes>)> {
        self.changes
            .iter()
            .map(|(space, key, value)| (*space, &self.keys[key.clone()], value.as_ref()))
    }
}
