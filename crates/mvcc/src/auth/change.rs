//! Changes to etcd's users and roles, with etcd's rules and its order of errors. Each replica
//! applies them from the Raft log.
//!
//! The *auth revision* counts these changes. A user's *epoch* is the auth revision at which its
//! password was set, so a new epoch invalidates the user's tokens.

use bytes::Bytes;
use etcd_proto::{
    AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, Error, Permission, Role, User,
};
use prost::{Message, Oneof};

use super::data::AuthData;
use super::state::{Auth, ROOT, UserEntry, size};

/// A change of users or roles. No variant carries a plaintext password.
#[derive(Clone, PartialEq, Oneof)]
pub enum AuthChange {
    /// Enables or disables authentication.
    #[prost(bool, tag = "1")]
    SetEnabled(bool),
    /// Sets the key that signs tokens. It has no effect if a key is already set.
    #[prost(bytes = "bytes", tag = "2")]
    OfferTokenKey(Bytes),
    /// Adds a user, without roles.
    #[prost(message, tag = "3")]
    AddUser(User),
    /// Deletes a user.
    #[prost(string, tag = "4")]
    DeleteUser(String),
    /// Sets the password hash of the named user.
    #[prost(message, tag = "5")]
    SetPassword(User),
    /// Grants a role to a user.
    #[prost(message, tag = "6")]
    GrantRole(AuthUserGrantRoleRequest),
    /// Revokes a role from a user.
    #[prost(message, tag = "7")]
    RevokeRole(AuthUserRevokeRoleRequest),
    /// Adds a role.
    #[prost(string, tag = "8")]
    AddRole(String),
    /// Deletes a role, and revokes it from all users.
    #[prost(string, tag = "9")]
    DeleteRole(String),
    /// Adds a permission to a role, or changes the type of one for the same range.
    #[prost(message, tag = "10")]
    GrantPermission(AuthRoleGrantPermissionRequest),
    /// Removes the permission for exactly this range.
    #[prost(message, tag = "11")]
    RevokePermission(AuthRoleRevokePermissionRequest),
    /// Holds restored users and roles aside until the restore ends, when they become active. The
    /// last chunk carries the auth revision.
    #[prost(message, tag = "12")]
    Stage(AuthData),
}

/// A protobuf message that wraps an [`AuthChange`], since a `oneof` cannot be encoded alone.
#[derive(Clone, PartialEq, Message)]
pub struct AuthCommand {
    /// The change to apply. A command without one is rejected as invalid.
    #[prost(oneof = "AuthChange", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12")]
    pub change: Option<AuthChange>,
}

impl AuthCommand {
    /// Whether the change may add data. Revoking access must work even if the disk is full.
    pub(crate) fn may_grow(&self) -> bool {
        use AuthChange::{AddRole, AddUser, GrantPermission, GrantRole, Stage};
        matches!(
            self.change,
            Some(AddUser(_) | AddRole(_) | GrantRole(_) | GrantPermission(_) | Stage(_))
        )
    }
}

impl Auth {
    /// Applies a change. After an error, nothing has changed. The arms that return early leave the
    /// auth revision as it is.
    pub(crate) fn apply(&mut self, change: &AuthChange) -> Result<(), Error> {
        let epoch = self.revision() + 1;
        match change {
            // For this variant, `self` is the staged set of users and roles, not the active one.
            AuthChange::Stage(data) => return self.add(data.clone()),
            AuthChange::SetEnabled(true) => {
                self.require_root_user()?;
                self.header.is_enabled = true;
                return Ok(());
            }
            AuthChange::SetEnabled(false) if !self.is_enabled() => return Ok(()),
            AuthChange::SetEnabled(false) => {
                (self.header.is_enabled, self.header.token_key) = (false, Bytes::new());
            }
            AuthChange::OfferTokenKey(key) => {
                self.is_enabled().ok_or(Error::AuthNotEnabled)?;
                self.header.token_key = Bytes::copy_from_slice(self.token_key().unwrap_or(key));
                return Ok(());
            }
            AuthChange::AddUser(user) => {
                self.account_of(user).is_err().ok_or(Error::UserExists)?;
                let user = User { roles: Vec::new(), ..detached(user) };
                self.set_account(UserEntry { user, epoch })?;
            }
            AuthChange::DeleteUser(name) => {
                self.protect_root(name == ROOT)?;
                self.size_bytes -= size(&self.users.remove(name).ok_or(Error::UserNotFound)?.user);
            }
            AuthChange::SetPassword(given) => {
                let mut account = UserEntry { epoch, ..self.account_of(given)?.clone() };
                if !account.has_no_password() {
                    account.user.password = detached(given).password;
                }
                self.set_account(account)?;
            }
            AuthChange::GrantRole(AuthUserGrantRoleRequest { user, role }) => {
                let mut account = self.account(user)?.clone();
                (role == ROOT || self.roles.contains_key(role)).ok_or(Error::RoleNotFound)?;
                let Err(at) = account.user.roles.binary_search(role) else { return Ok(()) };
                account.user.roles.insert(at, role.clone());
                self.set_account(account)?;
            }
            AuthChange::RevokeRole(AuthUserRevokeRoleRequest { name, role }) => {
                self.protect_root(name == ROOT && role == ROOT)?;
                self.revoke_role(name, role)?;
            }
            AuthChange::AddRole(name) => {
                self.role(name).is_err().ok_or(Error::RoleExists)?;
                self.set_role(Role { name: name.clone().into(), key_permission: Vec::new() })?;
            }
            AuthChange::DeleteRole(name) => self.delete_role(name)?,
            AuthChange::GrantPermission(grant) => self.grant_permission(grant)?,
            AuthChange::RevokePermission(revoke) => self.revoke_permission(revoke)?,
        }
        self.header.revision = epoch;
        Ok(())
    }

    fn account_of(&self, user: &User) -> Result<&UserEntry, Error> {
        self.account(str::from_utf8(&user.name).unwrap_or_default())
    }

    /// Rejects a change that would remove root's access (`is_affected`) while authentication is on.
    fn protect_root(&self, is_affected: bool) -> Result<(), Error> {
        (!(self.is_enabled() && is_affected)).ok_or(Error::InvalidAuthManagement)
    }

    fn revoke_role(&mut self, user: &str, role: &str) -> Result<(), Error> {
        let mut account = self.account(user)?.clone();
        account.has_role(role).ok_or(Error::RoleNotGranted)?;
        account.user.roles.retain(|name| name != role);
        self.set_account(account)
    }

    fn delete_role(&mut self, role: &str) -> Result<(), Error> {
        self.protect_root(role == ROOT)?;
        self.size_bytes -= size(&self.roles.remove(role).ok_or(Error::RoleNotFound)?.role);
        let holders = self.users.iter().filter(|(_, account)| account.has_role(role));
        for user in Vec::from_iter(holders.map(|(name, _)| name.clone())) {
            self.revoke_role(&user, role).expect("it has the role, and only shrinks");
        }
        Ok(())
    }

    fn grant_permission(&mut self, grant: &AuthRoleGrantPermissionRequest) -> Result<(), Error> {
        let new = grant.perm.as_ref().ok_or(Error::PermissionNotGiven)?;
        let is_range = new.key < new.range_end || matches!(&new.range_end[..], b"" | b"\0");
        (!new.key.is_empty() && is_range).ok_or(Error::InvalidAuthManagement)?;
        let mut role = self.role(&grant.name)?.clone();
        let permissions = &mut role.key_permission;
        permissions.retain(|it| !has_range(it, &new.key, &new.range_end));
        permissions.insert(permissions.partition_point(|it| it.key <= new.key), detached(new));
        self.set_role(role)
    }

    fn revoke_permission(&mut self, revoke: &AuthRoleRevokePermissionRequest) -> Result<(), Error> {
        let mut role = self.role(&revoke.role)?.clone();
        let count = role.key_permission.len();
        role.key_permission.retain(|it| !has_range(it, &revoke.key, &revoke.range_end));
        (role.key_permission.len() < count).ok_or(Error::PermissionNotGranted)?;
        self.set_role(role)
    }
}

fn has_range(permission: &Permission, key: &[u8], range_end: &[u8]) -> bool {
    permission.key == key && permission.range_end == range_end
}

/// Deep-copies `message`, so that it does not keep the buffer of its Raft log entry alive.
fn detached<M: Message + Default>(message: &M) -> M {
    M::decode(&message.encode_to_vec()[..]).expect("it was just encoded")
}
