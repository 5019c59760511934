//! Authenticates Redis clients, and decides which keys they may use.
//!
//! Users come from the node's users file. Each has a role, a token (its password) or a certificate,
//! and optionally a key prefix. Rights are looked up for every command, so a reload of the file
//! applies to open connections. A *register* is the cluster's key in which a Redis key is stored;
//! the v2 API can reach it too.

use config::{Role, Token, User, Users};
use kv::Key;
use net::tls::Caller;
use redis_commands::{Reply, Request};

/// The name that clients send when they have only a password.
const DEFAULT_USER: &[u8] = b"default";

/// How a client has authenticated.
pub(super) struct Login {
    name: String,
    /// The token that the client sent, or `None` if it logged in with a certificate.
    token: Option<Token>,
}

impl Login {
    pub fn by_certificate(users: &Users, caller: &Caller) -> Option<Login> {
        caller.user(&users.0).map(|(name, _)| Login { name: name.clone(), token: None })
    }

    pub fn by_token(users: &Users, name: Option<&[u8]>, token: &[u8]) -> Option<Login> {
        // A token that was read from a file may end with a line break.
        let token = str::from_utf8(token).ok()?.trim_end();
        let named = name.and_then(|name| str::from_utf8(name).ok());
        let name = match named.filter(|name| users.by_name(name, token).is_some()) {
            Some(name) => name,
            None if is_default(name) => users.token_holder(token)?.0.as_str(),
            None => return None,
        };
        Some(Login { name: name.to_owned(), token: users.0.get(name)?.token.clone() })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Looks the user up. Returns `None` once the user is removed or the token is replaced.
    pub fn user<'a>(&self, users: &'a Users) -> Option<&'a User> {
        users.0.get(&self.name).filter(|user| self.token.is_none() || user.token == self.token)
    }
}

/// Whether `AUTH` names no particular user.
pub(super) fn is_default(name: Option<&[u8]>) -> bool {
    name.is_none_or(|name| name == DEFAULT_USER)
}

/// Limits a request to the rights of `user`. On a denial, returns the error reply to send.
pub(super) fn authorize(request: &mut Request, user: &User) -> Result<(), Reply> {
    let may_read = request.key().is_none_or(|register| may_use(user, register));
    request.authorize(may_read, may_read && user.role >= Role::Write)
}

/// Whether `user`'s key prefix covers the Redis key stored in `register`. The prefix must end at a
/// `/` or `:`, and applies in every database. Access to the register through v2 suffices too.
pub(super) fn may_use(user: &User, register: &Key) -> bool {
    let Some(own) = &user.keys else { return true };
    let is_own = |(_, key): (u8, Vec<u8>)| {
        let rest = key.strip_prefix(own.as_bytes());
        rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'/' | b':')))
    };
    user.may_use(register.as_str())
        || redis_commands::locate_key(register.as_str()).is_some_and(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(keys: &str, token: &str) -> User {
        User { role: Role::Write, keys: Some(keys.into()), token: Some(Token::of(token)) }
    }

    #[test]
    fn a_prefix_ends_at_a_slash_or_a_colon() {
        for (own, key, expected) in [
            ("shop", &b"shop"[..], true),
            ("shop", b"shop:1", true),
            ("shop", b"shop/\xff", true),
            ("shop/a b", b"shop/a b:1", true),
            ("shop", b"shopping", false),
            ("shop", b"shop%2F1", false),
            ("shop", b"/shop", false),
            ("shop", b"", false),
            ("redis", b"anything", true),
        ] {
            let register = redis_commands::escape_key(key).unwrap();
            assert_eq!(may_use(&user(own, ""), &register), expected, "{own} {register:?}");
        }
    }

    #[test]
    fn a_login_lasts_as_long_as_its_token() {
        let mut users = Users([("a".into(), user("a", "1")), ("b".into(), user("b", "2"))].into());
        for (name, token, expected) in [
            (Some("a"), "1", Some("a")),
            (None, "2\n", Some("b")),
            (Some("default"), "2", Some("b")),
            (Some("a"), "2", None),
            (Some("c"), "1", None),
            (None, "", None),
        ] {
            let login = Login::by_token(&users, name.map(str::as_bytes), token.as_bytes());
            assert_eq!(login.map(|login| login.name).as_deref(), expected, "{name:?} {token}");
        }
        let login = Login::by_token(&users, None, b"1").unwrap();
        users.0.insert("a".into(), user("other", "1"));
        assert_eq!(login.user(&users), Some(&user("other", "1")));
        users.0.insert("a".into(), user("a", "3"));
        assert_eq!(login.user(&users), None);
    }
}
