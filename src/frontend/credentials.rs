//! The `Authorization` schemes that all client APIs accept.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use config::{User, Users};

/// The error with which a node that has a users file rejects clients while Auth is enabled.
pub(crate) const BOTH_KINDS_OF_USERS: &str = "this node has a users file, but the cluster has \
    enabled etcd's authentication; a cluster uses only one of them. Start the node without the \
    file; to use the file, then run `etcdctl auth disable`";

/// Builds Basic credentials. They name the user, so they cannot match another user with the same
/// token. Nodes of every release accept them.
pub fn with_name(name: &str, token: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{token}")))
}

/// The user that `Bearer TOKEN` or `Basic NAME:TOKEN` (RFC 7617) authenticates.
pub fn find_user<'a>(users: &'a Users, credentials: &str) -> Option<(&'a String, &'a User)> {
    let (scheme, token) = credentials.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("bearer") {
        return find_by_name(users, credentials);
    }
    // The result of a v3 login may be sent as a bearer token too.
    find_by_name(users, token.trim()).or_else(|| users.token_holder(token.trim()))
}

fn find_by_name<'a>(users: &'a Users, credentials: &str) -> Option<(&'a String, &'a User)> {
    let (scheme, encoded) = credentials.split_once(' ')?;
    let encoded = scheme.eq_ignore_ascii_case("basic").then_some(encoded.trim())?;
    let decoded = STANDARD.decode(encoded).ok()?;
    let (name, token) = str::from_utf8(&decoded).ok()?.split_once(':')?;
    if users.0.contains_key(name) {
        service::clients::note_login_attempt(name);
    }
    // A token that was read from a file may end with a line break.
    users.by_name(name, token).or_else(|| users.by_name(name, token.trim_end()))?;
    users.0.get_key_value(name)
}
