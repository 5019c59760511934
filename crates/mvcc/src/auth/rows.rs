//! The stored format of users and roles.
//!
//! | row key | value |
//! |---|---|
//! | `0xf8`, [`Slot`] | the header: the enabled flag, the revision, the token signing key |
//! | `0xf8`, [`Slot`], `r`, name | etcd's `Role` |
//! | `0xf8`, [`Slot`], `u`, name | [`UserEntry`] |

use std::collections::BTreeMap;
use std::sync::Arc;

use etcd_proto::{Error, Role};
use prost::Message;

use super::data::AuthData;
use super::state::{Auth, Header, UserEntry};
use crate::rows::{AUTH, RowWrite, Rows, corrupt, keys, read};

const ROLE: u8 = b'r';
const USER: u8 = b'u';

/// Whether a row belongs to the active users and roles, or to those of an unfinished restore.
#[derive(Clone, Copy)]
pub enum Slot {
    Active = 0,
    /// The users and roles that an unfinished restore has sent.
    Staged = 1,
}

impl Auth {
    pub(crate) fn load(rows: &dyn Rows, slot: Slot) -> Result<Auth, Error> {
        let mut auth = Auth::default();
        for row in keys(rows, vec![AUTH, slot as u8], vec![AUTH, slot as u8 + 1]) {
            // Decode from a slice, which copies, so that no buffer of the store is kept alive.
            let value = &read(rows, &row)?[..];
            let loaded = match row.get(2) {
                None => Header::decode(value).ok().map(|header| auth.header = header),
                Some(&ROLE) => Role::decode(value).ok().and_then(|it| auth.set_role(it).ok()),
                Some(&USER) => {
                    UserEntry::decode(value).ok().and_then(|it| auth.set_account(it).ok())
                }
                Some(_) => None,
            };
            loaded.ok_or_else(|| corrupt(&row))?;
        }
        Ok(auth)
    }

    /// The writes that turn the rows of an earlier state into the rows of this one.
    pub(crate) fn writes_since(&self, before: &Auth, slot: Slot) -> Vec<RowWrite> {
        let prefix = |kind| [AUTH, slot as u8, kind];
        let mut writes =
            differences(&before.roles, &self.roles, prefix(ROLE), |it| it.role.encode_to_vec());
        writes.extend(differences(
            &before.users,
            &self.users,
            prefix(USER),
            UserEntry::encode_to_vec,
        ));
        if self.header != before.header {
            let value = Some(self.header.encode_to_vec()).filter(|it| !it.is_empty());
            writes.push((vec![AUTH, slot as u8], value.map(Into::into)));
        }
        writes
    }
}

impl AuthData {
    /// The rows that give a new store these users and roles.
    pub fn rows(self) -> Result<Vec<RowWrite>, Error> {
        let mut auth = Auth::default();
        if !self.is_empty() || self.enabled {
            auth.add(self)?;
        }
        Ok(auth.writes_since(&Auth::default(), Slot::Active))
    }
}

fn differences<T>(
    before: &BTreeMap<String, Arc<T>>,
    after: &BTreeMap<String, Arc<T>>,
    prefix: [u8; 3],
    encode: fn(&T) -> Vec<u8>,
) -> Vec<RowWrite> {
    let row = |name: &String| [&prefix[..], name.as_bytes()].concat();
    let removed = before.keys().filter(|name| !after.contains_key(*name));
    let written =
        after.iter().filter(|(name, new)| before.get(*name).is_none_or(|it| !Arc::ptr_eq(it, new)));
    let written = written.map(|(name, new)| (row(name), Some(encode(new).into())));
    removed.map(|name| (row(name), None)).chain(written).collect()
}
