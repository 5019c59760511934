//! Decodes and re-encodes stored values. In both the old and the new format, a value is a version
//! byte followed by its `postcard` encoding.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Result;

const OLD_VERSION: u8 = 1;
/// The version of old registers that end in a request table.
const OLD_REGISTER_VERSION: u8 = 2;
/// The version of all values in store format 5.
pub const NEW_VERSION: u8 = 3;

pub fn encode(value: &impl Serialize) -> Vec<u8> {
    storage::encode_behind(NEW_VERSION, value, 0)
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    parse(old_body(bytes)?)
}

/// Decodes a register or its value. In version 1 they had no request table.
pub fn decode_register<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    const EMPTY_TABLE: &[u8] = &[0];
    match bytes {
        [OLD_REGISTER_VERSION, body @ ..] => parse(body),
        _ => parse(&[old_body(bytes)?, EMPTY_TABLE].concat()),
    }
}

/// Converts a value whose layout is the same in both releases.
pub fn relabel(bytes: &[u8]) -> Result<Vec<u8>> {
    Ok([&[NEW_VERSION], old_body(bytes)?].concat())
}

fn old_body(bytes: &[u8]) -> Result<&[u8]> {
    Ok(bytes.strip_prefix(&[OLD_VERSION]).ok_or("not a value of the first release (900dea8)")?)
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    match postcard::take_from_bytes(body) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(format!("corrupt value: {} trailing bytes", rest.len()).into()),
        Err(error) => Err(format!("corrupt value: {error}").into()),
    }
}
