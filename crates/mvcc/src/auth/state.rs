//! etcd's users and roles in memory, and their size limits. `change.rs` changes them as the Raft
//! log is applied, and `rights.rs` checks requests against them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use etcd_proto::permission::Type;
use etcd_proto::{Code, Error, Role, User};
use prost::Message;

use super::ranges::Ranges;

/// The name of the user that must exist, and of the role that may do everything.
pub const ROOT: &str = "root";

/// The longest user or role name. It is limited because a name is part of a key in the store.
const MAX_NAME_BYTES: usize = 1000;
/// The largest user or role, so that each fits into one command of a restore.
const MAX_ENTRY_BYTES: usize = 1 << 20;
/// The limit on all users and roles together, which must fit into one commit.
const MAX_TOTAL_BYTES: usize = 8 << 20;
/// The size charged for a user or role, in addition to its encoding.
const ENTRY_BYTES: usize = 32;

/// The users and roles of a cluster.
#[derive(Clone, Default)]
pub struct Auth {
    pub(super) header: Header,
    pub(super) users: BTreeMap<String, Arc<UserEntry>>,
    pub(super) roles: BTreeMap<String, Arc<IndexedRole>>,
    /// The sum of `size` over all users and roles, which `MAX_TOTAL_BYTES` limits.
    pub(super) size_bytes: usize,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Header {
    #[prost(bool, tag = "1")]
    pub(super) is_enabled: bool,
    /// The auth revision, which is 0 until the first change.
    #[prost(uint64, tag = "2")]
    pub(super) revision: u64,
    /// The token signing key. It is empty until the first login after authentication was enabled.
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) token_key: Bytes,
}

/// A user, and the version (*epoch*) of its password.
#[derive(Clone, PartialEq, Message)]
pub struct UserEntry {
    /// The user's name, password hash and sorted roles.
    #[prost(message, required, tag = "1")]
    pub user: User,
    /// The auth revision at which the password was set; never 0. Tokens of other epochs fail.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
}

impl UserEntry {
    /// Whether the user has been granted the named role.
    pub fn has_role(&self, name: &str) -> bool {
        self.user.roles.binary_search_by(|role| role.as_str().cmp(name)).is_ok()
    }

    /// Whether the user has no password, and so can log in only with a certificate.
    pub fn has_no_password(&self) -> bool {
        self.user.options.is_some_and(|options| options.no_password)
    }
}

/// A role, with its permissions merged into sorted ranges for fast checks.
pub(super) struct IndexedRole {
    pub(super) role: Role,
    pub(super) readable: Ranges,
    pub(super) writable: Ranges,
}

impl IndexedRole {
    fn new(role: Role) -> Self {
        // A permission is read, write or both, so all but the write-only ones allow reading.
        let without = |other: Type| {
            Ranges::union(role.key_permission.iter().filter(|it| it.perm_type() != other))
        };
        IndexedRole { readable: without(Type::Write), writable: without(Type::Read), role }
    }
}

impl Auth {
    /// Whether requests need a user.
    pub fn is_enabled(&self) -> bool {
        self.header.is_enabled
    }

    /// Counts the changes of users and roles from 1, as etcd's auth revision does.
    pub fn revision(&self) -> u64 {
        self.header.revision.max(1)
    }

    /// The key that signs tokens, once there is one.
    pub fn token_key(&self) -> Option<&[u8]> {
        Some(&self.header.token_key[..]).filter(|key| !key.is_empty())
    }

    /// Whether there are neither users nor roles.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.roles.is_empty()
    }

    /// Looks up a user by name.
    pub fn account(&self, name: &str) -> Result<&UserEntry, Error> {
        self.users.get(name).map(|account| &**account).ok_or(Error::UserNotFound)
    }

    /// Looks up a role by name.
    pub fn role(&self, name: &str) -> Result<&Role, Error> {
        self.roles.get(name).map(|indexed| &indexed.role).ok_or(Error::RoleNotFound)
    }

    /// The names of all users, in order.
    pub fn user_names(&self) -> Vec<String> {
        self.users.keys().cloned().collect()
    }

    /// The names of all roles, in order.
    pub fn role_names(&self) -> Vec<String> {
        self.roles.keys().cloned().collect()
    }

    pub(super) fn set_account(&mut self, account: UserEntry) -> Result<(), Error> {
        let name = checked_name(&account.user.name, Error::UserEmpty)?;
        self.resize(self.users.get(&name).map_or(0, |it| size(&it.user)), size(&account.user))?;
        self.users.insert(name, Arc::new(account));
        Ok(())
    }

    pub(super) fn set_role(&mut self, role: Role) -> Result<(), Error> {
        let name = checked_name(&role.name, Error::RoleEmpty)?;
        // Rejects an unknown permission type, which no response could represent.
        let is_known = role.key_permission.iter().all(|it| Type::is_valid(it.perm_type));
        is_known.then_some(()).ok_or(Error::InvalidAuthManagement)?;
        self.resize(self.roles.get(&name).map_or(0, |it| size(&it.role)), size(&role))?;
        self.roles.insert(name, Arc::new(IndexedRole::new(role)));
        Ok(())
    }

    fn resize(&mut self, old_bytes: usize, new_bytes: usize) -> Result<(), Error> {
        let total_bytes = self.size_bytes - old_bytes + new_bytes;
        if new_bytes > MAX_ENTRY_BYTES || total_bytes > MAX_TOTAL_BYTES {
            return Err(invalid(format!(
                "a user or role may take {MAX_ENTRY_BYTES} bytes, and all together \
                 {MAX_TOTAL_BYTES}"
            )));
        }
        self.size_bytes = total_bytes;
        Ok(())
    }

    pub(super) fn require_root_user(&self) -> Result<(), Error> {
        let root = self.account(ROOT).map_err(|_| Error::RootUserMissing)?;
        root.has_role(ROOT).then_some(()).ok_or(Error::RootRoleMissing)
    }
}

pub(super) fn size(entry: &impl Message) -> usize {
    ENTRY_BYTES + entry.encoded_len()
}

pub(super) fn checked_name(name: &[u8], if_empty: Error) -> Result<String, Error> {
    match str::from_utf8(name) {
        Ok("") => Err(if_empty),
        Ok(name) if name.len() <= MAX_NAME_BYTES => Ok(name.into()),
        _ => Err(invalid(format!("names must be UTF-8 of at most {MAX_NAME_BYTES} bytes"))),
    }
}

pub(super) fn invalid(why: String) -> Error {
    Error::new(Code::InvalidArgument, why)
}
