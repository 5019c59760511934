//! Keys: non-empty UTF-8 of bounded length.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The name of a record. A key has no leading slash, and the v2 API treats the slashes inside it as
/// separators of implicit directories.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
#[serde(try_from = "SmolStr")]
pub struct Key(SmolStr);

/// Why a string is not a valid key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadKey {
    /// The string is empty.
    #[error("the key is empty")]
    Empty,
    /// Longer than [`Key::MAX_BYTES`].
    #[error("the key is longer than {} bytes", Key::MAX_BYTES)]
    TooLong,
}

impl Key {
    /// The longest key, in bytes.
    pub const MAX_BYTES: usize = 4096;

    /// The reserved key of the register in which CASPaxos decides its configurations.
    pub fn configuration() -> Key {
        Key(SmolStr::new("\0configuration"))
    }

    /// Whether the key is reserved for the cluster, so that clients cannot use it.
    pub fn is_reserved(&self) -> bool {
        self.0.starts_with('\0')
    }

    /// The key as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<SmolStr> for Key {
    type Error = BadKey;

    fn try_from(text: SmolStr) -> Result<Self, BadKey> {
        match text.len() {
            0 => Err(BadKey::Empty),
            length if length > Key::MAX_BYTES => Err(BadKey::TooLong),
            _ => Ok(Key(text)),
        }
    }
}

impl TryFrom<&str> for Key {
    type Error = BadKey;

    fn try_from(text: &str) -> Result<Self, BadKey> {
        if text.len() > Key::MAX_BYTES {
            return Err(BadKey::TooLong);
        }
        Key::try_from(SmolStr::new(text))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
