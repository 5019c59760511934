//! An increment: the file in an archive (a continuous backup) with the changes of v2 keys, users
//! and roles. These changes have no v3 revision, so they cannot go into the archive's segments
//! (`segment.rs`). A restore applies increments in order on top of a full backup.
//!
//! The first line is an [`Increment`] as JSON, and the others are lines of a backup. A `-` before a
//! line removes its key or directory. The file ends with the XXH3 of all lines in eight big-endian
//! bytes.

use std::io;

use kv::v2::Event;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::{Entry, Item};

/// A write or a removal of a v2 key or directory.
#[derive(Clone, PartialEq, Debug)]
pub struct Change {
    pub item: Item,
    pub is_removal: bool,
}

impl Change {
    /// The change that an event reports. Its item has the event's index.
    pub fn of(event: &Event) -> Change {
        let mut node = event.node.clone();
        // Without a value, the line of a removed key would name a directory.
        node.value = (!node.dir).then(|| node.value.unwrap_or_default());
        let item = Item::from_node(node).expect("it is a directory or has a value");
        Change { item, is_removal: event.action.is_removal() }
    }
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Increment {
    /// The ID that also appears in the file's name.
    pub id: u64,
    /// The ID of the increment before this one; 0 if there is none.
    pub previous: u64,
    /// The cluster's v3 revision just after these changes were read.
    pub revision: i64,
    /// The increment has every v2 change up to this index.
    pub index: u64,
    /// The version of the users and roles, if the cluster reports one.
    pub users_version: Option<u64>,
    /// Whether `users` replaces all users and roles. Otherwise they have not changed.
    pub has_users: bool,
    #[serde(skip)]
    pub users: Vec<Entry>,
    #[serde(skip)]
    pub changes: Vec<Change>,
}

impl Increment {
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec(&self).expect("numbers and flags are JSON");
        bytes.push(b'\n');
        self.users.into_iter().for_each(|entry| entry.write_line(&mut bytes));
        for Change { item, is_removal } in self.changes {
            bytes.extend(is_removal.then_some(b'-'));
            Entry::Node(item).write_line(&mut bytes);
        }
        bytes.extend(xxh3_64(&bytes).to_be_bytes());
        bytes
    }

    pub fn parse(bytes: &[u8]) -> io::Result<Increment> {
        let checked = bytes.split_last_chunk();
        let checked = checked.filter(|(text, sum)| xxh3_64(text) == u64::from_be_bytes(**sum));
        let (text, _) = checked.ok_or_else(|| io::Error::other("its checksum does not match"))?;
        let mut lines = text.split_inclusive(|byte| *byte == b'\n');
        let mut increment: Increment = serde_json::from_slice(lines.next().unwrap_or_default())?;
        for line in lines {
            let removed = line.strip_prefix(b"-");
            let is_removal = removed.is_some();
            match Entry::parse(removed.unwrap_or(line)).map_err(io::Error::other)? {
                Entry::Node(item) => increment.changes.push(Change { item, is_removal }),
                entry if entry.is_auth() && !is_removal => increment.users.push(entry),
                entry => return Err(io::Error::other(format!("{entry} does not belong in it"))),
            }
        }
        Ok(increment)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_or_missing_byte_is_noticed() {
        let change = |value: Option<&'static [u8]>, is_removal| Change {
            item: Item::new("a/b".try_into().unwrap(), value.map(Into::into), None),
            is_removal,
        };
        let increment = Increment {
            has_users: true,
            users: vec![Entry::Auth { enabled: true, revision: 4 }],
            changes: vec![change(Some(b"\xff\n"), false), change(None, true)],
            ..Increment::default()
        };
        let whole = increment.clone().into_bytes();
        assert_eq!(Increment::parse(&whole).unwrap(), increment);
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert!(Increment::parse(&damaged).is_err(), "byte {at}");
            assert!(Increment::parse(&whole[..at]).is_err(), "cut off at {at}");
        }
    }
}
