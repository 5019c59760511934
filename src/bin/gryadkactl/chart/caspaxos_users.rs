//! The CASPaxos users file, which each pod derives from its mounts of the ConfigMap and the Secret.
//!
//! A kubelet updates those mounts only every minute or so, unless the pod changes. So the Helm hook
//! annotates the pods, and then logs in as `WITNESS`, an extra user whose password is a hash of all
//! other users. A server of any version accepts it only once it has the same users as the hook.

use cli::helm_rollout::{GRACE_PERIOD, Ordinal};
use cli::say;
use config::{Role, Token, User, Users};
use os::terminal::warn;
use serde_json::json;

use super::attempts::{Result, within};
use super::kubernetes::Kubernetes;
use super::release::{Release, rejects_login};

/// The extra user with which a hook tests that a server has loaded the current users. It may read
/// only a key of its own name. It cannot clash, as no name in `auth.users` starts with `_`.
const WITNESS: &str = "_chart-witness";

fn user(role: Role, keys: Option<String>, password: &str) -> User {
    User { role, keys, token: Some(Token::of(password)) }
}

/// Reads root and `auth.users`. Users without a password are skipped, so the server still starts.
fn read(release: &Release) -> Result<Users> {
    let root = user(Role::Admin, None, &release.password("root")?);
    let mut users = Users([("root".into(), root)].into());
    for it in release.users()? {
        let keys = Some(it.prefix).filter(|prefix| !prefix.is_empty());
        match release.password(&it.name) {
            Ok(password) => drop(users.0.insert(it.name, user(it.role, keys, &password))),
            Err(why) => warn(why),
        }
    }
    users.check().map_err(|why| format!("auth.users is invalid: {why}"))?;
    Ok(users)
}

/// Hashes all users together with root's plain password, so that the result cannot be derived from
/// the hashes in the users file.
fn witness_password(release: &Release, users: &Users) -> Result<String> {
    let hash = Token::of(&json!([release.password("root")?, users]).to_string());
    Ok(json!(hash).as_str().ok_or("a hash is not a string")?.to_owned())
}

/// Writes the file that a pod's server reads.
pub fn write(release: &Release) -> Result {
    if !release.kind().has_users {
        return Ok(());
    }
    let mut users = read(release)?;
    let witness = user(Role::Read, Some(WITNESS.into()), &witness_password(release, &users)?);
    users.0.insert(WITNESS.into(), witness);
    users.save(&release.scratch.join("users.json")).map_err(|error| error.to_string())
}

/// Waits until a pod's server has exactly the users that this hook sees.
///
/// If the image tag has moved, pod `n` may run an older gryadkactl than the hook, which does not
/// create the `WITNESS` user. `has_hooks_tools` is then false, and a rejected login only warns.
pub async fn confirm(release: &Release, n: Ordinal, has_hooks_tools: bool) -> Result {
    let is_rejected = async || {
        let password = witness_password(release, &read(release)?)?;
        Result::Ok(rejects_login(&release.url(n), WITNESS, &password).await)
    };
    let is_loaded = async || match is_rejected().await? {
        Some(false) => Ok(()),
        Some(true) | None => Err(format!(
            "{} has not confirmed the users and passwords; see its log, or delete the pod",
            release.pod(n)
        )),
    };
    if is_loaded().await.is_ok() {
        return Ok(());
    }
    Kubernetes(release).refresh_mounts(n).await?;
    match within(GRACE_PERIOD, is_loaded).await {
        Err(why) if !has_hooks_tools && is_rejected().await? == Some(true) => {
            say(&format!("warning: {why}"))
        }
        result => result?,
    }
    Ok(())
}
