//! How a [`RequestError`] travels between peers.
//!
//! A peer sends the number of the variant. Release 0.9.0 rejects a whole batch for a number that it
//! does not know, and has none for `Blocked` and `Stopped`. It sends both as `Failed`, and
//! recognizes them by how the message begins. So this module does the same, and those beginnings
//! are part of the wire format.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::RequestError;

const BLOCKED: &[&str] = &[
    "a restore is ",
    "this restore has ",
    "this needs feature level ",
    "a member takes no writes, because its data directory ",
    "this member began as a cluster of one",
];
const STOPPED: &[&str] = &["the replica has stopped", "the node stopped "];

// The inherent `serialize` and `deserialize` are the derived ones.
impl Serialize for RequestError {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Blocked(why) | Self::Stopped(why) => {
                Self::serialize(&Self::Failed(why.clone()), serializer)
            }
            other => Self::serialize(other, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for RequestError {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let begins = |why: &str, starts: &[&str]| starts.iter().any(|it| why.starts_with(it));
        Ok(match Self::deserialize(deserializer)? {
            Self::Failed(why) if begins(&why, BLOCKED) => Self::Blocked(why),
            Self::Failed(why) if begins(&why, STOPPED) => Self::Stopped(why),
            other => other,
        })
    }
}
