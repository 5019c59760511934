//! Maps v3 credentials to a user of the users file, and checks v3 ranges against that user's
//! `keys`, the one directory to which the user may be restricted.
//!
//! The users file can be reloaded while a call runs. So each call has a `Grant`, which a stream
//! checks again before each response.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use config::{Role, User, Users};
use etcd_proto::Error;
use net::tls::Caller;

use crate::frontend::credentials;

/// An authenticated user, as the users file described it at the time.
pub struct Identity {
    name: String,
    user: User,
    /// The credentials that the client sent, or `None` if its certificate names the user.
    credentials: Option<Vec<u8>>,
}

impl Identity {
    /// The user's current rights. Fails once a reload has removed the user or the token it used.
    fn current<'a>(&self, users: &'a Users) -> Result<&'a User, Error> {
        let is_valid = |user: &&User| self.credentials.is_none() || user.token == self.user.token;
        users.0.get(&self.name).filter(is_valid).ok_or(Error::InvalidAuthToken)
    }
}

/// The rights that one call has used so far. The call may continue only while its user keeps them.
pub struct Grant {
    identity: Rc<Identity>,
    role: Cell<Role>,
    /// The directory that the user was limited to at the call's last successful permission check.
    keys: RefCell<Option<String>>,
}

impl Grant {
    pub fn new(identity: Rc<Identity>) -> Grant {
        Grant { role: Cell::new(Role::Read), keys: identity.user.keys.clone().into(), identity }
    }

    pub fn user_name(&self) -> &str {
        &self.identity.name
    }

    /// Returns the user's current entry. Fails if the user has lost a right that the call has used.
    pub fn check<'a>(&self, users: &'a Users) -> Result<&'a User, Error> {
        let user = self.identity.current(users)?;
        let has_rights =
            user.role >= self.role.get() && user.may_use_all(self.keys.borrow().as_deref());
        if has_rights { Ok(user) } else { Err(Error::PermissionDenied) }
    }

    /// Requires `role` and, if the user is limited to a directory, that `sufficient` accepts it.
    /// Rights that the user has gained since the call began count too.
    pub fn require(
        &self,
        users: &Users,
        role: Role,
        sufficient: impl FnOnce(&str) -> bool,
    ) -> Result<(), Error> {
        let user = self.check(users)?;
        if user.role < role || !user.keys.as_deref().is_none_or(sufficient) {
            return Err(Error::PermissionDenied);
        }
        self.role.set(self.role.get().max(role));
        self.keys.borrow_mut().clone_from(&user.keys);
        Ok(())
    }
}

/// Caches the identity of a connection's latest call, to avoid hashing a token for every call.
#[derive(Default)]
pub struct IdentityCache(RefCell<Option<Rc<Identity>>>);

impl IdentityCache {
    /// Returns the user named by the credentials or, if there are none, by the certificate.
    pub fn authenticate(
        &self,
        users: &Users,
        credentials: Option<&[u8]>,
        certificate: Option<&Caller>,
    ) -> Result<Rc<Identity>, Error> {
        let credentials = credentials.filter(|credentials| !credentials.is_empty());
        if let Some(last) = &*self.0.borrow()
            && last.credentials.as_deref() == credentials
            && users.0.get(&last.name) == Some(&last.user)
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
    credentials::find_user(users, credentials).or_else(|| users.token_holder(credentials))
}

/// Whether a key or range lies within `directory`: that key and all below it, with or without a
/// leading slash, since v3 applications use both conventions.
pub fn is_within(directory: &str, key: &[u8], range_end: &[u8]) -> bool {
    let relative = key.strip_prefix(b"/").unwrap_or(key);
    let Some(below) = relative.strip_prefix(directory.as_bytes()) else { return false };
    let root = &key[..key.len() - below.len()];
    let highest_end: &[u8] = match below.first() {
        // The range starts at the directory's own key, so it may hold only that key.
        None => b"\0",
        // `0` follows `/` in ASCII, so it ends the range of all keys below the directory.
        Some(b'/') => b"0",
        Some(_) => return false,
    };
    range_end.is_empty() || range_end.strip_prefix(root).is_some_and(|end| end <= highest_end)
}

/// The largest ranges that are [within](is_within) `directory`, each as a key and its range end.
pub fn ranges_within(directory: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
    let name = |root: &str, end: &str| format!("{root}{directory}{end}").into_bytes();
    let ranges = |root: &str| [(name(root, ""), Vec::new()), (name(root, "/"), name(root, "0"))];
    ["", "/"].into_iter().flat_map(ranges).collect()
}

#[cfg(test)]
mod tests {
    use config::Token;

    use super::*;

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

    fn ann(role: Role, keys: Option<&str>, token: &str) -> Users {
        let user = User { role, keys: keys.map(Into::into), token: Some(Token::of(token)) };
        Users([("ann".into(), user)].into())
    }

    #[test]
    fn a_call_continues_exactly_while_its_user_has_the_rights_that_it_relied_on() {
        use Role::{Admin, Read, Write};
        let (denied, invalid) = (Some(Error::PermissionDenied), Some(Error::InvalidAuthToken));
        let first = ann(Write, Some("shop/a"), "t");
        let identity = IdentityCache::default().authenticate(&first, Some(b"t"), None).unwrap();
        let (reader, writer) = (Grant::new(identity.clone()), Grant::new(identity));
        writer.require(&first, Write, |_| true).unwrap();
        assert_eq!(reader.require(&first, Admin, |_| true).err(), denied);
        for (users, of_reader, of_writer) in [
            (ann(Admin, None, "t"), &None, &None),
            (ann(Write, Some("shop"), "t"), &None, &None),
            (ann(Read, Some("shop/a"), "t"), &None, &denied),
            (ann(Write, Some("shop/b"), "t"), &denied, &denied),
            (ann(Write, Some("shop/a"), "new"), &invalid, &invalid),
            (Users::default(), &invalid, &invalid),
        ] {
            let errors = (reader.check(&users).err(), writer.check(&users).err());
            assert_eq!((&errors.0, &errors.1), (of_reader, of_writer), "{users:?}");
        }
        // A call that has used a new right ends when that is taken back.
        reader.require(&ann(Write, None, "t"), Read, |_| false).unwrap();
        assert_eq!(reader.check(&first).err(), denied);
    }

    #[test]
    fn a_new_token_does_not_affect_a_call_with_a_certificate() {
        let user = ann(Role::Read, None, "old").0["ann"].clone();
        let grant = Grant::new(Rc::new(Identity { name: "ann".into(), user, credentials: None }));
        assert!(grant.check(&ann(Role::Write, None, "new")).is_ok());
    }

    #[test]
    fn a_cached_identity_serves_only_the_same_credentials_and_users() {
        let user = User { role: Role::Read, keys: None, token: Some(Token::of("t")) };
        let (users, cache) = (Users([("ann".into(), user)].into()), IdentityCache::default());
        let error =
            |users, given: &str| cache.authenticate(users, Some(given.as_ref()), None).err();
        let nobody = Users::default();
        for good in ["t", "Bearer t", "Basic YW5uOnQ=", "Bearer Basic YW5uOnQ="] {
            assert_eq!(error(&users, good), None);
            assert_eq!(error(&users, ""), Some(Error::UserEmpty));
            assert_eq!(error(&users, "Basic YW5uOng="), Some(Error::InvalidAuthToken));
            assert_eq!(error(&nobody, good), Some(Error::InvalidAuthToken));
        }
    }
}
