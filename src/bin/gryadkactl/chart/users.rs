//! Makes the users of gryadka-etcd match the Helm value `auth.users`. Each such user has one role,
//! `helm:NAME`, which also distinguishes it from a user that was added by hand.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::v3::prefix_range;
use client::{Operator, OperatorError};
use config::Role;
use etcd_proto::Error;
use serde_json::{Value, json};

use super::attempts::Result;
use super::kubernetes::items;
use super::members::call;
use super::release::{REQUEST_TIMEOUT, Release, User, rejects_login, requires_login};

const ROLE_PREFIX: &str = "helm:";

pub async fn apply(release: &Release, url: &str) -> Result {
    let root = release.as_root(url).await?;
    if requires_login(&root).await == Some(true) {
        return Err(
            "root cannot log in; if its password has changed, put the former one into the \
                    Secret as root-previous"
                .into(),
        );
    }
    set_password(release, url, &root, "root").await?;
    let (root, users) = (release.as_root(url).await?, release.users()?);
    grant(&root, "root", "root").await?;
    for user in &users {
        let role = format!("{ROLE_PREFIX}{}", user.name);
        set_password(release, url, &root, &user.name).await?;
        grant(&root, &user.name, &role).await?;
        set_permission(&root, &role, user).await?;
    }
    for role in items(&call(&root, "auth/role/list", json!({})).await?["roles"]) {
        let name = role.as_str().and_then(|role| role.strip_prefix(ROLE_PREFIX));
        if let Some(name) = name.filter(|name| users.iter().all(|user| user.name != *name)) {
            ensure(&root, "auth/user/delete", json!({ "name": name }), Error::UserNotFound).await?;
            call(&root, "auth/role/delete", json!({ "role": role })).await?;
        }
    }
    if call(&root, "auth/status", json!({})).await?["enabled"] != true {
        call(&root, "auth/enable", json!({})).await?;
    }
    Ok(())
}

/// Calls a v3 method. The error `done` is a success, because it means that the change is in effect.
async fn ensure(root: &Operator, method: &str, request: Value, done: Error) -> Result {
    match root.post(&format!("/v3/{method}"), &request, 4 * REQUEST_TIMEOUT).await {
        Err(OperatorError::Refused { message, .. })
            if Error::new(done.code(), &message) == done =>
        {
            Ok(())
        }
        response => response.map(drop).map_err(|error| format!("{method}: {error}")),
    }
}

/// Sets a user's password from the Secret, and creates the user if needed. If the password is
/// unchanged, the user's tokens stay valid.
async fn set_password(release: &Release, url: &str, root: &Operator, name: &str) -> Result {
    let password = release.password(name)?;
    let user = json!({ "name": name, "password": password });
    ensure(root, "auth/user/add", user.clone(), Error::UserExists).await?;
    // Keep a password that was set with a byte order mark or CR, because its clients send those.
    let verbatim = release.verbatim_password(name);
    if verbatim != password && call(root, "auth/status", json!({})).await?["enabled"] == true {
        let is_rejected = rejects_login(url, name, &verbatim).await;
        if !is_rejected.ok_or_else(|| format!("{url} has not checked the password of {name}"))? {
            return Ok(());
        }
    }
    call(root, "auth/user/changepw", user).await.map(drop)
}

async fn grant(root: &Operator, user: &str, role: &str) -> Result {
    ensure(root, "auth/role/add", json!({ "name": role }), Error::RoleExists).await?;
    call(root, "auth/user/grant", json!({ "user": user, "role": role })).await.map(drop)
}

/// Makes the user's prefix the role's only permission.
async fn set_permission(root: &Operator, role: &str, user: &User) -> Result {
    let (key, end) = prefix_range(&user.prefix);
    let (key, end) = (STANDARD.encode(key), STANDARD.encode(end));
    let access = if user.role == Role::Read { "READ" } else { "READWRITE" };
    let permission = json!({ "permType": access, "key": key, "range_end": end });
    call(root, "auth/role/grant", json!({ "name": role, "perm": permission })).await?;
    let held = call(root, "auth/role/get", json!({ "role": role })).await?;
    for other in items(&held["perm"]).filter(|it| it["key"] != key || it["range_end"] != end) {
        let request = json!({ "role": role, "key": other["key"], "range_end": other["range_end"] });
        call(root, "auth/role/revoke", request).await?;
    }
    Ok(())
}
