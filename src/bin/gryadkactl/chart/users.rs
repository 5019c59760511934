//! Makes the users of gryadka-etcd match the Helm value `auth.users`. Each such user has one role,
//! `helm:NAME`, which also distinguishes it from a user that was added by hand.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::Operator;
use client::v3::prefix_range;
use config::Role;
use serde_json::{Value, json};

use super::attempts::Result;
use super::kubernetes::items;
use super::members::call;
use super::release::{Release, User, rejects_login, requires_login};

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
            unless("not found", call(&root, "auth/user/delete", json!({ "name": name })).await)?;
            call(&root, "auth/role/delete", json!({ "role": role })).await?;
        }
    }
    if call(&root, "auth/status", json!({})).await?["enabled"] != true {
        call(&root, "auth/enable", json!({})).await?;
    }
    Ok(())
}

/// Ignores an error whose text contains `sign`. Such an error means that the change is in effect.
fn unless(sign: &str, result: Result<Value>) -> Result {
    result.map(drop).or_else(|why| if why.contains(sign) { Ok(()) } else { Err(why) })
}

/// Sets a user's password from the Secret, and creates the user if needed. If the password is
/// unchanged, the user's tokens stay valid.
async fn set_password(release: &Release, url: &str, root: &Operator, name: &str) -> Result {
    let password = release.password(name)?;
    let user = json!({ "name": name, "password": password });
    unless("already exists", call(root, "auth/user/add", user.clone()).await)?;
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
    unless("already exists", call(root, "auth/role/add", json!({ "name": role })).await)?;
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
