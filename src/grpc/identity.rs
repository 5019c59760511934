//! Maps v3 credentials to the node's users, and a user's `keys` to ranges of v3 keys.

use std::cell::RefCell;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use etcd_proto::Error;

use crate::config::{Token, User, Users};
use crate::tls::Caller;

/// An authenticated user, as the users file described it at the time.
pub struct Identity {
    name: String,
    pub user: User,
    credentials: Option<Vec<u8>>,
}

impl Identity {
    /// False once a reload has removed or changed the user.
    pub fn is_current(&self, users: &Users) -> bool {
        users.0.get(&self.name) == Some(&self.user)
    }
}

/// The last identity on a connection, which saves hashing a token for every call.
#[derive(Default)]
pub struct IdentityCache(RefCell<Option<Rc<Identity>>>);

impl IdentityCache {
    /// The user that the credentials name or, without any, the certificate.
    pub fn authenticate(
        &self,
        users: &Users,
        credentials: Option<&[u8]>,
        certificate: Option<&Caller>,
    ) -> Result<Rc<Identity>, Error> {
        let credentials = credentials.filter(|credentials| !credentials.is_empty());
        if let Some(last) = &*self.0.borrow()
            && last.credentials.as_deref() == credentials
            && last.is_current(users)
        {
            return Ok(last.clone());
        }
        let (name, user) = match credentials {
            Some(credentials) => find_user(users, credentials).ok_or(Error::InvalidAuthToken)?,
            None => certificate.and_then(|it| it.user(&users.0)).ok_or(Error::UserEmpty)?,
        };
        let credentials = credentials.map(<[u8]>::to_vec);
        let identity = Rc::new(Identity { name: name.clone(), user: user.clone(), credentials });
        self.0.replace(Some(identity.clone()));
        Ok(identity)
    }
}

/// Accepts a bare token, as etcd's clients send it, and the schemes of the HTTP APIs.
fn find_user<'a>(users: &'a Users, credentials: &[u8]) -> Option<(&'a String, &'a User)> {
    let credentials = str::from_utf8(credentials).ok()?;
    let token = match credentials.split_once(' ') {
        Some((scheme, encoded)) if scheme.eq_ignore_ascii_case("basic") => {
            let decoded = STANDARD.decode(encoded.trim()).ok()?;
            let (name, token) = str::from_utf8(&decoded).ok()?.split_once(':')?;
            return users.by_name(name, token).and(users.0.get_key_value(name));
        }
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
        _ => credentials,
    };
    let token = Some(Token::of(token));
    users.0.iter().find(|(_, user)| user.token == token)
}

/// Whether a key or range lies within `directory`: that key and all below it, with or without a
/// leading slash, since v3 applications use both conventions.
pub fn is_within(directory: &str, key: &[u8], range_end: &[u8]) -> bool {
    let relative = key.strip_prefix(b"/").unwrap_or(key);
    let Some(below) = relative.strip_prefix(directory.as_bytes()) else { return false };
    let root = &key[..key.len() - below.len()];
    let highest_end: &[u8] = match below.first() {
        None => b"\0",
        // The byte after the slash.
        Some(b'/') => b"0",
        Some(_) => return false,
    };
    range_end.is_empty() || range_end.strip_prefix(root).is_some_and(|end| end <= highest_end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Role;

    #[test]
    fn a_range_must_lie_wholly_within_the_directory() {
        for (key, end, expected) in [
            ("shop", "", true),
            ("/shop/1", "", true),
            ("shop/", "shop0", true),
            ("/shop/a", "/shop/b", true),
            ("shop", "shop\0", true),
            ("shop", "shop0", false),
            ("shop", "shoq", false),
            ("shop/", "shop0\0", false),
            ("shop/", "\0", false),
            ("/shop/", "shop0", false),
            ("//shop/1", "", false),
            ("shopping", "", false),
            ("", "", false),
        ] {
            let found = is_within("shop", key.as_bytes(), end.as_bytes());
            assert_eq!(found, expected, "{key:?}..{end:?}");
        }
    }

    #[test]
    fn a_cached_identity_serves_only_the_same_credentials_and_users() {
        let user = User { role: Role::Read, keys: None, token: Some(Token::of("t")) };
        let (users, cache) = (Users([("ann".into(), user)].into()), IdentityCache::default());
        let error =
            |users, given: &str| cache.authenticate(users, Some(given.as_ref()), None).err();
        let nobody = Users::default();
        for good in ["t", "Bearer t", "Basic YW5uOnQ="] {
            assert_eq!(error(&users, good), None);
            assert_eq!(error(&users, ""), Some(Error::UserEmpty));
            assert_eq!(error(&users, "Basic YW5uOng="), Some(Error::InvalidAuthToken));
            assert_eq!(error(&nobody, good), Some(Error::InvalidAuthToken));
        }
    }
}
