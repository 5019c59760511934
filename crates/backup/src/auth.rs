//! The JSON of etcd's users and roles in a backup.

use std::ops::Not;

use etcd_proto::{Permission, Role, User, UserAddOptions};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use super::v3::Count;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedUser {
    v3_user: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    bcrypt: String,
    #[serde(default, skip_serializing_if = "Not::not")]
    no_password: bool,
    roles: Vec<String>,
}

impl From<User> for SavedUser {
    fn from(user: User) -> Self {
        SavedUser {
            v3_user: String::from_utf8_lossy(&user.name).into(),
            bcrypt: String::from_utf8_lossy(&user.password).into(),
            no_password: user.options.is_some_and(|options| options.no_password),
            roles: user.roles,
        }
    }
}

impl From<SavedUser> for User {
    fn from(SavedUser { v3_user, bcrypt, no_password, roles }: SavedUser) -> Self {
        let options = Some(UserAddOptions { no_password });
        User { name: v3_user.into(), password: bcrypt.into(), roles, options }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedRole {
    v3_role: String,
    /// The role's permissions, in the JSON format of etcd's gateway.
    #[serde(deserialize_with = "strict_permissions")]
    permissions: Vec<Permission>,
}

/// Parses permissions and rejects unknown fields, where a typo would change what is granted.
fn strict_permissions<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Permission>, D::Error> {
    const FIELDS: &[&str] = &["permType", "key", "range_end", "rangeEnd"];
    let check = |fields: Map<String, Value>| {
        if let Some(unknown) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
            return Err(D::Error::unknown_field(unknown, FIELDS));
        }
        serde_json::from_value(fields.into()).map_err(D::Error::custom)
    };
    Vec::deserialize(input)?.into_iter().map(check).collect()
}

impl From<Role> for SavedRole {
    fn from(mut role: Role) -> Self {
        // Drop permissions of unknown types. etcd stores them, but they grant nothing.
        role.key_permission.retain(|it| etcd_proto::permission::Type::is_valid(it.perm_type));
        let v3_role = String::from_utf8_lossy(&role.name).into();
        SavedRole { v3_role, permissions: role.key_permission }
    }
}

impl From<SavedRole> for Role {
    fn from(saved: SavedRole) -> Self {
        Role { name: saved.v3_role.into(), key_permission: saved.permissions }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedAuth {
    pub v3_auth_enabled: bool,
    pub revision: Count,
}
