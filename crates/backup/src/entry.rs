//! A line of data in a backup, and its JSON encoding. A cluster has two keyspaces: etcd v2's tree
//! of keys and directories (*nodes*), and etcd v3's keys with their revisions and leases. The
//! crate's `lib.rs` shows example lines.

use std::collections::BTreeMap;

use etcd_proto::{KeyValue, Role, User};
use kv::{Key, MAX_VALUE_BYTES};
use mvcc::AuthData;
use prost::Message;
use serde::de::IgnoredAny;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::auth::{SavedAuth, SavedRole, SavedUser};
use super::item::{Item, Saved};
use super::v3::{Count, LeaseId, SavedKey, SavedLease, SavedRevision};

/// A data line of a backup: any line except the header and the checksum lines.
#[derive(Clone, PartialEq, Debug, derive_more::Display)]
pub enum Entry {
    #[display("{:?}", _0.key)]
    Node(Item),
    /// The revision that the v3 keyspace had reached.
    #[display("the v3 revision")]
    Revision(i64),
    /// A v3 lease with its granted TTL.
    #[display("lease {id:x}")]
    Lease { id: i64, ttl_seconds: i64 },
    #[display("v3 key \"{}\"", _0.key.escape_ascii())]
    KeyValue(KeyValue),
    #[display("user \"{}\"", _0.name.escape_ascii())]
    User(User),
    #[display("role \"{}\"", _0.name.escape_ascii())]
    Role(Role),
    /// Whether authentication is enabled, and its revision. This line follows the users and roles.
    #[display("the state of authentication")]
    Auth { enabled: bool, revision: u64 },
}

// JSON escaping may expand each byte of a v2 key and value to six bytes.
const _: () = assert!(6 * (MAX_VALUE_BYTES + Key::MAX_BYTES) + 1024 < Entry::MAX_LINE_BYTES);

impl Entry {
    /// The longest line: the largest v3 key and value, which JSON at most doubles, plus metadata.
    pub const MAX_LINE_BYTES: usize = 2 * Entry::MAX_V3_BYTES + 1024;
    /// The maximum size of a v3 key with its value, which is the highest request size limit.
    pub const MAX_V3_BYTES: usize = mvcc::RequestLimits::HIGHEST.bytes;

    /// Returns the entries for the users and roles, or no entries if `data` is empty.
    pub fn of_auth(data: AuthData) -> impl Iterator<Item = Entry> {
        let last = Entry::Auth { enabled: data.enabled, revision: data.revision.max(1) };
        let last = (!data.is_empty()).then_some(last);
        let users = data.users.into_iter().map(Entry::User);
        data.roles.into_iter().map(Entry::Role).chain(users).chain(last)
    }

    pub(crate) fn parse(line: &[u8]) -> Result<Entry, String> {
        let line = str::from_utf8(line.trim_ascii_end()).map_err(|error| error.to_string())?;
        let parsed = Entry::from_json(line).map_err(|error| {
            let is_malformed = error.is_syntax() || line.starts_with('[');
            let rule = "; each line must be one JSON object and end with LF or CRLF";
            // Drop serde's line number, which is always 1. The caller adds the real line number.
            error.to_string().replace("at line 1 ", "at ") + if is_malformed { rule } else { "" }
        });
        Ok(parsed??)
    }

    /// The outer error is from decoding the JSON. The inner one means that the fields are invalid.
    fn from_json(line: &str) -> serde_json::Result<Result<Entry, &'static str>> {
        Ok(match kind_of(line)? {
            Some("v3Revision") => {
                Ok(Entry::Revision(serde_json::from_str::<SavedRevision>(line)?.v3_revision.0))
            }
            Some("v3Lease") => {
                let SavedLease { v3_lease: LeaseId(id), ttl } = serde_json::from_str(line)?;
                Ok(Entry::Lease { id, ttl_seconds: ttl.0 })
            }
            Some("v3Key" | "v3KeyBase64") => {
                serde_json::from_str::<SavedKey>(line)?.into_key_value().map(Entry::KeyValue)
            }
            Some("v3User") => Ok(Entry::User(serde_json::from_str::<SavedUser>(line)?.into())),
            Some("v3Role") => Ok(Entry::Role(serde_json::from_str::<SavedRole>(line)?.into())),
            Some("v3AuthEnabled") => {
                let SavedAuth { v3_auth_enabled: enabled, revision } = serde_json::from_str(line)?;
                Ok(Entry::Auth { enabled, revision: revision.0.cast_unsigned() })
            }
            _ => serde_json::from_str::<Saved>(line)?.into_item().map(Entry::Node),
        })
    }

    pub fn write_line(self, lines: &mut Vec<u8>) {
        let output = &mut *lines;
        let written = match self {
            Entry::Node(item) => serde_json::to_writer(output, &Saved::new(item)),
            Entry::Revision(revision) => {
                serde_json::to_writer(output, &SavedRevision { v3_revision: Count(revision) })
            }
            Entry::Lease { id, ttl_seconds } => {
                let lease = SavedLease { v3_lease: LeaseId(id), ttl: Count(ttl_seconds) };
                serde_json::to_writer(output, &lease)
            }
            Entry::KeyValue(pair) => serde_json::to_writer(output, &SavedKey::new(&pair)),
            Entry::User(user) => serde_json::to_writer(output, &SavedUser::from(user)),
            Entry::Role(role) => serde_json::to_writer(output, &SavedRole::from(role)),
            Entry::Auth { enabled, revision } => {
                let revision = Count(revision.cast_signed());
                serde_json::to_writer(output, &SavedAuth { v3_auth_enabled: enabled, revision })
            }
        };
        written.expect("strings and numbers are JSON");
        lines.push(b'\n');
    }

    pub fn is_key(&self) -> bool {
        matches!(self, Entry::Node(Item { value: Some(_), .. }) | Entry::KeyValue(_))
    }

    /// Whether the entry is a user, a role or the state of authentication.
    pub fn is_auth(&self) -> bool {
        matches!(self, Entry::User(_) | Entry::Role(_) | Entry::Auth { .. })
    }

    /// The size of the entry's name and value, which counts against a batch's limit.
    pub fn size_bytes(&self) -> usize {
        match self {
            Entry::Node(item) => {
                item.key.as_str().len() + item.value.as_deref().map_or(0, <[u8]>::len)
            }
            Entry::KeyValue(pair) => pair.key.len() + pair.value.len(),
            Entry::User(user) => user.encoded_len(),
            Entry::Role(role) => role.encoded_len(),
            Entry::Revision(_) | Entry::Lease { .. } | Entry::Auth { .. } => 0,
        }
    }

    /// Hashes the entry's kind and name, to find duplicates. Directories and keys differ in kind.
    pub(crate) fn fingerprint(&self) -> u128 {
        let (name, kind) = match self {
            Entry::Node(item) => (item.key.as_str().as_bytes(), u64::from(self.is_key())),
            Entry::Revision(_) => (&[][..], 2),
            Entry::Lease { id, .. } => (&id.to_be_bytes()[..], 3),
            Entry::KeyValue(pair) => (&pair.key[..], 4),
            Entry::User(user) => (&user.name[..], 5),
            Entry::Role(role) => (&role.name[..], 6),
            Entry::Auth { .. } => (&[][..], 7),
        };
        xxh3_128_with_seed(name, kind)
    }
}

/// Finds the field that identifies a line's kind. It comes first unless the line was edited.
fn kind_of(line: &str) -> serde_json::Result<Option<&'static str>> {
    const KINDS: [&str; 8] = [
        "v3Key",
        "v3KeyBase64",
        "v3Revision",
        "v3Lease",
        "v3User",
        "v3Role",
        "v3AuthEnabled",
        "key",
    ];
    let first = line.strip_prefix("{\"").and_then(|rest| rest.split('"').next());
    if let Some(kind) = KINDS.into_iter().find(|kind| Some(*kind) == first) {
        return Ok(Some(kind));
    }
    let fields: BTreeMap<String, IgnoredAny> = serde_json::from_str(line)?;
    Ok(KINDS.into_iter().find(|kind| fields.contains_key(*kind)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v3_lines_are_written_as_they_are_read() {
        for line in [
            r#"{"v3Revision":12}"#,
            r#"{"v3Role":"app","permissions":[{"key":"YQ=="},{"permType":"WRITE","key":"Yg==","range_end":"AA=="}]}"#,
            r#"{"v3User":"ann","bcrypt":"$2a$10$x","roles":["app"]}"#,
            r#"{"v3User":"eve","noPassword":true,"roles":[]}"#,
            r#"{"v3AuthEnabled":true,"revision":7}"#,
            r#"{"v3Lease":"ffffffffffffffff","ttl":60}"#,
            r#"{"v3Key":"/a","value":"","createRevision":4,"modRevision":9,"version":2}"#,
            r#"{"v3KeyBase64":"/w==","base64":"AA==","createRevision":4,"modRevision":4,"version":1,"lease":"7b"}"#,
        ] {
            let mut written = Vec::new();
            Entry::parse(line.as_bytes()).unwrap().write_line(&mut written);
            assert_eq!(str::from_utf8(&written).unwrap().trim_end(), line);
        }
    }

    #[test]
    fn the_order_of_fields_does_not_matter() {
        for (usual, reordered) in [
            (r#"{"key":"a","value":"v3Key","ttl":5}"#, r#"{"ttl":5,"value":"v3Key","key":"a"}"#),
            (r#"{"v3Lease":"7b","ttl":60}"#, r#"{ "ttl": 60, "v3Lease": "7b" }"#),
            (r#"{"v3User":"ann","roles":["key"]}"#, r#"{"roles":["key"],"v3User":"ann"}"#),
            (
                r#"{"v3Key":"a","value":"","createRevision":4,"modRevision":9,"version":2}"#,
                r#"{"createRevision":4,"modRevision":9,"v3Key":"a","value":"","version":2}"#,
            ),
        ] {
            let parse = |line: &str| Entry::parse(line.as_bytes()).unwrap();
            assert_eq!(parse(usual), parse(reordered));
        }
    }

    #[test]
    fn a_node_of_the_v2_api_is_a_line() {
        let parse = |line: &str| Entry::parse(line.as_bytes());
        for (node, line) in [
            (
                r#"{"key":"/a","value":"1","expiration":"2030-01-01T00:00:00Z","ttl":9}"#,
                r#"{"key":"/a","value":"1","ttl":9}"#,
            ),
            (r#"{"key":"/a","value":"1","expiration":null}"#, r#"{"key":"/a","value":"1"}"#),
            (r#"{"key":"/d","dir":true,"nodes":[{"key":"/d/a"}]}"#, r#"{"key":"/d","dir":true}"#),
        ] {
            assert_eq!(parse(node).unwrap(), parse(line).unwrap());
        }
        let permanent = parse(r#"{"key":"a","value":"1","expiration":"2030-01-01T00:00:00Z"}"#);
        assert!(permanent.unwrap_err().contains("no ttl"));
    }

    #[test]
    fn unknown_fields_are_named() {
        for (line, field) in [
            (r#"{"key":"a","value":"1","TTL":600}"#, "`TTL`"),
            (r#"{"v3Role":"app","permissions":[{"key":"YQ==","type":"WRITE"}]}"#, "`type`"),
        ] {
            let why = Entry::parse(line.as_bytes()).unwrap_err();
            assert!(why.contains("unknown field") && why.contains(field), "{why}");
        }
    }

    #[test]
    fn invalid_v3_lines_are_rejected() {
        for line in [
            r#"{"v3Revision":-1}"#,
            r#"{"v3Revision":9223372036854775807}"#,
            r#"{"v3Lease":"0","ttl":60}"#,
            r#"{"v3Key":"","value":"","createRevision":4,"modRevision":9,"version":2}"#,
            r#"{"v3Key":"a","createRevision":4,"modRevision":9,"version":2}"#,
            r#"{"v3Key":"a","value":"","createRevision":9,"modRevision":4,"version":2}"#,
            r#"{"v3Key":"a","value":"","createRevision":4,"modRevision":9,"version":2,"ttl":5}"#,
        ] {
            assert!(Entry::parse(line.as_bytes()).is_err(), "{line}");
        }
    }
}
