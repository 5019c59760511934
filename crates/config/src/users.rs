//! The users file, which controls access to a node's client and admin listeners.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::cluster::deploy::{DeployError, replace};
use super::deployment::names;
use super::error::{ConfigError, Problem};
use super::json;

/// What a user may do. Each role includes the permissions of the roles before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Read keys and metrics.
    Read,
    /// Change keys.
    Write,
    /// Change the cluster, and use every endpoint.
    Admin,
}

impl std::str::FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Role, String> {
        match text {
            "read" => Ok(Role::Read),
            "write" => Ok(Role::Write),
            "admin" => Ok(Role::Admin),
            _ => Err(format!("{text:?} is not a role; choose read, write or admin")),
        }
    }
}

/// An entry of the users file: what a user may do, and how the user authenticates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with role, and token or keys or both")]
pub struct User {
    /// The user's role.
    pub role: Role,
    /// The only directory or key that the user may access (default: all keys).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<String>,
    /// The hash of the user's token. A client certificate with the user's name also logs in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
}

impl User {
    /// Whether the user may access a key, or list a directory.
    pub fn may_use(&self, key: &str) -> bool {
        let Some(own) = &self.keys else { return true };
        key.strip_prefix(own.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Whether the user may access the directory or key `keys`. `None` stands for all keys.
    pub fn may_use_all(&self, keys: Option<&str>) -> bool {
        keys.map_or(self.keys.is_none(), |keys| self.may_use(keys))
    }
}

/// The SHA-256 hash of a token, in hexadecimal, so that reading the file does not let anyone
/// impersonate a user. A fast hash suffices, because tokens are too long and random to guess.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Token(String);

impl Token {
    /// Hashes a token.
    pub fn of(token: &str) -> Token {
        let digest = Sha256::digest(token.as_bytes());
        let halves = digest.as_chunks().0.iter().map(|half| u128::from_be_bytes(*half));
        Token(halves.map(|half| format!("{half:032x}")).collect())
    }
}

impl<'de> Deserialize<'de> for Token {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        match text.len() == 64 && text.bytes().all(is_digit) {
            true => Ok(Token(text)),
            false => Err(D::Error::custom(
                "is not a token's SHA-256 hash (64 lowercase hexadecimal digits); create tokens \
                 with gryadkactl user",
            )),
        }
    }
}

/// The entry that records the names of removed users, whose certificates may still be valid. It has
/// the form of a user without a token, so that every release can read the file. Its `keys` field
/// lists the names, as in `_removed/alice/bob`.
const REMOVED: &str = "_removed";

/// The users, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Users(pub BTreeMap<String, User>);

impl Users {
    /// Reads and checks a file.
    pub fn load(file: &Path) -> Result<Users, ConfigError> {
        json::read(file).and_then(|text| Self::read(&text)).map_err(|problem| problem.in_file(file))
    }

    fn read(text: &[u8]) -> Result<Users, Problem> {
        json::top_level_keys(text)?;
        let users: Users = json::parse(text)?;
        users.sense()?;
        Ok(users)
    }

    /// Whether this is the name of the entry that records removed users.
    pub fn is_reserved(name: &str) -> bool {
        name == REMOVED
    }

    /// The names of the current users.
    pub fn names(&self) -> Vec<String> {
        self.0.keys().filter(|name| *name != REMOVED).cloned().collect()
    }

    /// The names that [`Users::record_removal`] has recorded. Some may be users again.
    pub fn removed(&self) -> BTreeSet<String> {
        let keys = self.0.get(REMOVED).and_then(|entry| entry.keys.as_deref());
        keys.unwrap_or_default().split('/').skip(1).map(str::to_owned).collect()
    }

    /// Records that a user has been removed. One CA signs the certificates of users and of nodes,
    /// so this user's certificate could otherwise be mistaken for a node's.
    pub fn record_removal(&mut self, name: String) {
        let mut names = self.removed();
        names.insert(name);
        let keys = Some(format!("{REMOVED}/{}", Vec::from_iter(names).join("/")));
        self.0.insert(REMOVED.into(), User { role: Role::Read, keys, token: None });
    }

    /// Writes the file atomically.
    pub fn save(&self, file: &Path) -> Result<(), DeployError> {
        let text = serde_json::to_string_pretty(self).expect("it has keys that are texts");
        replace(file, &format!("{text}\n"))
    }

    /// Validates the users' names and key restrictions.
    pub fn check(&self) -> Result<(), String> {
        self.sense().map_err(|problem| problem.to_string())
    }

    fn sense(&self) -> Result<(), Problem> {
        names::check_keys("", self.0.keys())?;
        // Names in certificates are compared without regard to case.
        let mut seen = BTreeSet::new();
        if let Some(name) = self.0.keys().find(|name| !seen.insert(name.to_lowercase())) {
            return Err(Problem::at(name, "differs from another name only in letter case"));
        }
        for (name, user) in &self.0 {
            let Some(keys) = &user.keys else { continue };
            let is_clean = !keys.is_empty() && !keys.starts_with('/') && !keys.ends_with('/');
            if !is_clean || user.role == Role::Admin {
                let message = match is_clean {
                    true => "applies only to the roles read and write; an admin may use all keys",
                    false => "must be a directory or a key, without a leading or trailing slash",
                };
                return Err(Problem::at(format!("{name}.keys"), message));
            }
        }
        Ok(())
    }

    /// Finds the user for a token that was sent without a name. If several users share the token,
    /// returns the least privileged, or `None` if no user's rights are a subset of all the others'.
    pub fn token_holder(&self, token: &str) -> Option<(&String, &User)> {
        spellings(token).find_map(|token| self.holder(token))
    }

    fn holder(&self, token: Token) -> Option<(&String, &User)> {
        let token = Some(token);
        let holders = self.0.iter().filter(|(_, user)| user.token == token);
        holders.clone().find(|(_, least)| {
            let keys = least.keys.as_deref();
            holders.clone().all(|(_, other)| other.role >= least.role && other.may_use_all(keys))
        })
    }

    /// The user with this name, if the token is that user's.
    pub fn by_name(&self, name: &str, token: &str) -> Option<&User> {
        self.0.get(name).filter(|user| spellings(token).any(|token| user.token == Some(token)))
    }
}

/// The hashes of a token as it was sent, and without any byte order mark or line ends.
fn spellings(token: &str) -> impl Iterator<Item = Token> {
    let cleaned = Some(crate::secret_text(token)).filter(|cleaned| *cleaned != token);
    [token].into_iter().chain(cleaned).map(Token::of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_stored_as_its_sha256_in_hexadecimal_with_leading_zeros() {
        for token in (0..200).map(|number| format!("token{number}")) {
            let digits = Sha256::digest(&token).into_iter().map(|byte| format!("{byte:02x}"));
            assert_eq!(Token::of(&token).0, String::from_iter(digits));
        }
    }

    #[test]
    fn users_are_known_by_their_tokens() {
        let text = format!(
            r#"{{"ann":{{"role":"admin","token":"{}"}},"shop":{{"role":"write","keys":"shop"}}}}"#,
            Token::of("secret").0
        );
        let users = Users::read(text.as_bytes()).unwrap();
        assert_eq!(serde_json::to_string(&users).unwrap(), text);
        assert_eq!(users.token_holder("secret").unwrap().1, &users.0["ann"]);
        assert_eq!(users.by_name("ann", "secret"), Some(&users.0["ann"]));
        assert_eq!(users.token_holder(""), None, "nor who has none");
        assert_eq!(users.by_name("shop", ""), None);
        assert_eq!(users.by_name("ann", "Secret"), None);
        assert!(users.0["ann"].may_use("x") && users.0["shop"].may_use("shop"));
        assert!(users.0["shop"].may_use("shop/a") && !users.0["shop"].may_use("shopping"));
        assert!(!users.0["shop"].may_use("") && !users.0["shop"].may_use("a/shop"));
    }

    #[test]
    fn a_shared_token_without_a_name_grants_only_common_rights() {
        use Role::{Admin, Read, Write};
        for (a, b, expected) in [
            ((Admin, None), (Read, None), Some("b")),
            ((Read, None), (Admin, None), Some("a")),
            ((Write, None), (Write, None), Some("a")),
            ((Write, Some("shop")), (Write, Some("shop/x")), Some("b")),
            ((Write, Some("shop")), (Write, Some("shopping")), None),
            ((Write, Some("shop")), (Read, None), None),
        ] {
            let user = |(role, keys): (Role, Option<&str>)| User {
                role,
                keys: keys.map(Into::into),
                token: Some(Token::of("t")),
            };
            let users = Users([("a".into(), user(a)), ("b".into(), user(b))].into());
            assert_eq!(users.token_holder("t").map(|(name, _)| name.as_str()), expected);
        }
    }

    #[test]
    fn what_is_wrong_is_named() {
        for (text, expected) in [
            (r#"{"a":{}}"#, "a: missing field `role`"),
            (r#"{"a":{"role":"boss"}}"#, "a.role: "),
            (r#"{"a b":{"role":"read"}}"#, "\"a b\" is not a name"),
            (r#"{"a":{"role":"read","token":"secret"}}"#, "a.token: is not a token's SHA-256"),
            (r#"{"a":{"role":"read","keys":"/x"}}"#, "a.keys: must be a directory or a key"),
            (r#"{"a":{"role":"admin","keys":"x"}}"#, "a.keys: applies only to the roles read"),
            (r#"{"a":{"role":"read"},"A":{"role":"read"}}"#, "a: differs from another name"),
            (r#"{"a":{"role":"read"},"a":{"role":"admin"}}"#, ""),
        ] {
            let found = Users::read(text.as_bytes()).unwrap_err().to_string();
            assert!(found.starts_with(expected) && !found.contains("secret"), "{found}");
        }
    }
}
