//! Maps Redis keys to register names and back.
//!
//! Redis keys are arbitrary bytes. Each becomes one path segment below [`KEY_PREFIX`], in which
//! `%XX` stands for a byte that is unprintable or that the v2 API would interpret: `/`, and `_` or
//! `.` at the start. Escaping preserves prefixes, so a role can grant access to a key prefix.
//!
//! The keys of a database `N` above 0 are in the directory `.dbN`, which no key escapes to.

use std::borrow::Cow;

use kv::Key;

use crate::protocol::reply::Reply;

/// The prefix of the register names of all Redis keys.
pub const KEY_PREFIX: &str = "redis/";
/// The escaped form of the empty key, which would otherwise name the directory.
const EMPTY: &str = "%";
/// How many databases there are, as in Redis's default configuration.
pub(crate) const DATABASES: u8 = 16;

/// The prefix of the register names in a database.
pub(crate) fn prefix_of(database: u8) -> Cow<'static, str> {
    match database {
        0 => KEY_PREFIX.into(),
        _ => format!("{KEY_PREFIX}.db{database}/").into(),
    }
}

/// The name of the register for `key` in database 0.
///
/// # Errors
/// The name would exceed [`Key::MAX_BYTES`].
pub fn escape_key(key: &[u8]) -> Result<Key, Reply> {
    escape_key_in(0, key)
}

pub(crate) fn escape_key_in(database: u8, key: &[u8]) -> Result<Key, Reply> {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let key = &key[..key.len().min(Key::MAX_BYTES)];
    let prefix = prefix_of(database);
    let mut name = String::with_capacity(prefix.len() + key.len());
    name.push_str(&prefix);
    if key.is_empty() {
        name.push_str(EMPTY);
    }
    for (position, &byte) in key.iter().enumerate() {
        let is_special = matches!((position, byte), (_, b'%' | b'/') | (0, b'_' | b'.'));
        if byte.is_ascii_graphic() && !is_special {
            name.push(char::from(byte));
        } else {
            let (high, low) = (DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]);
            name.extend([b'%', high, low].map(char::from));
        }
    }
    Key::try_from(name.as_str()).map_err(|_| {
        Reply::error(format!(
            "ERR the key is longer than {} bytes, counting 3 for each '/', '%', space or \
             unprintable byte",
            Key::MAX_BYTES - prefix.len()
        ))
    })
}

/// The key of database 0 that a register holds, or `None` if no key has this name.
pub fn unescape_key(name: &str) -> Option<Vec<u8>> {
    let escaped = name.strip_prefix(KEY_PREFIX)?;
    if escaped == EMPTY {
        return Some(Vec::new());
    }
    let mut parts = escaped.split('%');
    let mut key = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, plain) = part.split_at_checked(2)?;
        key.push(u8::from_str_radix(digits, 16).ok()?);
        key.extend_from_slice(plain.as_bytes());
    }
    (escape_key(&key).ok()?.as_str() == name).then_some(key)
}

/// The database and the key that a register holds, or `None` if no key has this name.
pub fn locate_key(name: &str) -> Option<(u8, Vec<u8>)> {
    let Some((number, escaped)) = name.strip_prefix(KEY_PREFIX)?.split_once('/') else {
        return Some((0, unescape_key(name)?));
    };
    let database = number.strip_prefix(".db")?.parse().ok()?;
    let is_canonical =
        (1..DATABASES).contains(&database) && name.starts_with(&*prefix_of(database));
    is_canonical.then_some((database, unescape_key(&[KEY_PREFIX, escaped].concat())?))
}
