//! Users and roles in the form used for import and export.

use etcd_proto::{Error, Role, User};
use prost::Message;

use super::state::{Auth, Header, UserEntry, invalid};

/// The highest auth revision that may be imported, so that later increments cannot overflow.
const MAX_REVISION: u64 = 1 << 61;

/// Everything that etcd stores for authentication. The token signing key is never exported.
#[derive(Clone, PartialEq, Message)]
pub struct AuthData {
    /// Whether requests need a user.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    /// etcd's auth revision, which counts the changes of users and roles.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The users, with bcrypt hashes of their passwords.
    #[prost(message, repeated, tag = "3")]
    pub users: Vec<User>,
    /// The roles, each with its permissions on key ranges.
    #[prost(message, repeated, tag = "4")]
    pub roles: Vec<Role>,
}

impl AuthData {
    /// Whether there are neither users nor roles.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.roles.is_empty()
    }
}

impl Auth {
    pub(crate) fn data(&self) -> AuthData {
        AuthData {
            enabled: self.is_enabled(),
            revision: self.revision(),
            users: self.users.values().map(|account| account.user.clone()).collect(),
            roles: self.roles.values().map(|indexed| indexed.role.clone()).collect(),
        }
    }

    /// Adds or replaces users and roles. After an error, nothing has changed.
    pub(super) fn add(&mut self, data: AuthData) -> Result<(), Error> {
        let AuthData { enabled, revision, users, roles } = data;
        if revision > MAX_REVISION {
            return Err(invalid(format!("the auth revision {revision} exceeds {MAX_REVISION}")));
        }
        let mut next = self.clone();
        // Keep the header if this chunk has none, because a resumed restore resends its chunks.
        if enabled || revision > 0 {
            next.header = Header { is_enabled: enabled, revision, ..Header::default() };
        }
        for mut user in users {
            user.roles.sort();
            user.roles.dedup();
            next.set_account(UserEntry { user, epoch: 1 })?;
        }
        for mut role in roles {
            role.key_permission.sort_by(|one, other| one.key.cmp(&other.key));
            next.set_role(role)?;
        }
        if enabled {
            next.require_root_user()?;
        }
        *self = next;
        Ok(())
    }

    /// The state that replaces this one when a restore ends. `None` if `staged` is incomplete, or
    /// would disable authentication. The new state invalidates all earlier logins.
    pub(crate) fn restored_from(&self, staged: &Auth) -> Option<Auth> {
        if staged.header.revision == 0 || self.is_enabled() && !staged.is_enabled() {
            return None;
        }
        let (mut next, epoch) = (staged.clone(), staged.revision().max(self.revision() + 1));
        next.header.revision = epoch;
        next.users.values_mut().for_each(|it| std::sync::Arc::make_mut(it).epoch = epoch);
        Some(next)
    }
}
