//! The encoding of stored values: a version byte, then postcard.

use identity::FeatureLevel;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The version byte at feature level 1. Each later level has the next one.
pub const VERSION: u8 = 3;

/// Encodes a value that every release since feature level 1 reads.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    encode_behind(VERSION, value, 0)
}

/// Encodes a value that needs a feature level. Its store must record that level (`Disk::stamp`).
pub fn encode_at<T: Serialize + ?Sized>(level: FeatureLevel, value: &T) -> Vec<u8> {
    encode_behind(level.number().saturating_add(VERSION - 1), value, 0)
}

/// The feature level at which bytes were encoded; an error if this release does not support it.
pub fn encoded_level(bytes: &[u8]) -> Result<FeatureLevel, String> {
    let version = bytes.first().ok_or("it is empty")?;
    let level = FeatureLevel::new(version.saturating_sub(VERSION - 1));
    level.is_supported().then_some(level).ok_or_else(|| {
        format!(
            "it is in format {version}, which this release does not read; run the release that \
             wrote it, or move the data (docs/etcd/upgrade.md)"
        )
    })
}

/// Encodes a value after a version byte, with spare capacity for `more_bytes`. The value is
/// measured first, because a growing buffer would copy large values several times.
pub fn encode_behind<T: Serialize + ?Sized>(version: u8, value: &T, more_bytes: usize) -> Vec<u8> {
    let encoded = postcard::serialized_size(value).and_then(|size| {
        let mut bytes = Vec::with_capacity(1 + size + more_bytes);
        bytes.push(version);
        postcard::serialize_with_flavor(value, bytes)
    });
    encoded.expect("encoding into memory cannot fail")
}

/// Reads [`encode`] or [`encode_at`] back; the error says what is wrong with the bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    encoded_level(bytes)?;
    match postcard::take_from_bytes(&bytes[1..]) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(format!("{} unexpected trailing bytes", rest.len())),
        Err(error) => Err(error.to_string()),
    }
}
