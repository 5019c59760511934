//! The JSON of etcd v3's revision, leases and keys in a backup.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use etcd_proto::KeyValue;
use serde::{Deserialize, Serialize};

/// etcd's limit on the TTL of a lease.
const MAX_TTL_SECONDS: i64 = 9_000_000_000;

/// A number from 1 to `MAX`. The default `MAX` leaves room for increments without overflow.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "i64")]
pub struct Count<const MAX: i64 = { 1 << 60 }>(pub i64);

impl<const MAX: i64> TryFrom<i64> for Count<MAX> {
    type Error = String;

    fn try_from(number: i64) -> Result<Self, String> {
        let invalid = || format!("{number} is not between 1 and {MAX}");
        (1..=MAX).contains(&number).then_some(Count(number)).ok_or_else(invalid)
    }
}

/// A lease ID, as a hexadecimal string like `etcdctl`'s. Many JSON tools would round a number.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LeaseId(pub i64);

impl TryFrom<String> for LeaseId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let id = u64::from_str_radix(&text, 16).ok().filter(|id| *id != 0);
        id.map(|id| LeaseId(id.cast_signed())).ok_or("invalid lease ID")
    }
}

impl From<LeaseId> for String {
    fn from(LeaseId(id): LeaseId) -> String {
        format!("{id:x}")
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedRevision {
    pub v3_revision: Count,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedLease {
    pub v3_lease: LeaseId,
    pub ttl: Count<MAX_TTL_SECONDS>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SavedKey<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    v3_key: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    v3_key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    create_revision: Count,
    mod_revision: Count,
    version: Count,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<LeaseId>,
}

impl<'a> SavedKey<'a> {
    pub fn new(pair: &'a KeyValue) -> Self {
        let ((v3_key, v3_key_base64), (value, base64)) = (encode(&pair.key), encode(&pair.value));
        SavedKey {
            v3_key,
            v3_key_base64,
            value,
            base64,
            create_revision: Count(pair.create_revision),
            mod_revision: Count(pair.mod_revision),
            version: Count(pair.version),
            lease: (pair.lease != 0).then_some(LeaseId(pair.lease)),
        }
    }

    pub fn into_key_value(self) -> Result<KeyValue, &'static str> {
        let key = decode(self.v3_key, self.v3_key_base64).filter(|key| !key.is_empty());
        if self.create_revision.0 > self.mod_revision.0 {
            return Err("createRevision is above modRevision");
        }
        Ok(KeyValue {
            key: key.ok_or("it needs either a non-empty v3Key or a valid v3KeyBase64")?,
            value: decode(self.value, self.base64)
                .ok_or("it needs either value or valid base64")?,
            create_revision: self.create_revision.0,
            mod_revision: self.mod_revision.0,
            version: self.version.0,
            lease: self.lease.map_or(0, |LeaseId(id)| id),
        })
    }
}

/// Encodes bytes as text, or else as base64. Control characters count as binary, so that JSON's
/// escapes at most double the size.
fn encode(bytes: &[u8]) -> (Option<Cow<'_, str>>, Option<String>) {
    let is_control =
        |byte: &u8| (*byte < b' ') & (*byte != b'\t') & (*byte != b'\n') & (*byte != b'\r');
    // Unlike `any`, a fold does not stop early, so it can test many bytes at a time.
    let has_control = || bytes.iter().fold(false, |found, byte| found | is_control(byte));
    match str::from_utf8(bytes) {
        Ok(text) if !has_control() => (Some(text.into()), None),
        Ok(_) | Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

fn decode(text: Option<Cow<str>>, base64: Option<String>) -> Option<Bytes> {
    match (text, base64) {
        (Some(text), None) => Some(text.into_owned().into()),
        (None, Some(base64)) => STANDARD.decode(base64).ok().map(Bytes::from),
        (Some(_), Some(_)) | (None, None) => None,
    }
}
