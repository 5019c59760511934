//! Entity tags (RFC 9110 §8.8.3). The tag of a key is its modified index in quotes.

use std::fmt::Write;

use actix_web::HttpResponseBuilder;
use actix_web::http::StatusCode;
use actix_web::http::header::{ETAG, HeaderMap, HeaderName, IF_MATCH, IF_NONE_MATCH};

use super::form::parse_number;
use crate::http::ApiError;

/// The index given to a tag that must match no key. Real indices start at 1.
const NO_INDEX: u64 = 0;

/// Adds the `ETag` header if the key exists.
pub fn put_on(response: &mut HttpResponseBuilder, modified_index: Option<u64>) {
    if let Some(index) = modified_index {
        // With the exact capacity, the header value takes the buffer without allocating.
        let digits = index.max(1).ilog10() as usize + 1;
        let mut tag = String::with_capacity(digits + 2);
        write!(tag, "\"{index}\"").expect("writing to a string cannot fail");
        response.insert_header((ETAG, tag));
    }
}

/// The status of a read that found a key: 200, 304 or 412 (RFC 9110 §13.2.2). A malformed
/// header matches nothing.
pub fn read_status(headers: &HeaderMap, modified_index: u64) -> StatusCode {
    let matches = |name| match Tags::parse(headers, name) {
        Ok(None) => None,
        Ok(Some(Tags::Any)) => Some(true),
        Ok(Some(Tags::Indices(indices))) => Some(indices.contains(&modified_index)),
        Err(_) => Some(false),
    };
    match (matches(IF_MATCH), matches(IF_NONE_MATCH)) {
        (Some(false), _) => StatusCode::PRECONDITION_FAILED,
        (_, Some(true)) => StatusCode::NOT_MODIFIED,
        _ => StatusCode::OK,
    }
}

/// The value of `If-Match` or `If-None-Match`. The typed headers of actix-web are not used,
/// because they silently drop malformed tags.
pub enum Tags {
    /// `*`, which matches any key that exists.
    Any,
    /// The modified index that each tag matches.
    Indices(Vec<u64>),
}

impl Tags {
    /// Parses all lines of the header; `None` if there is none.
    pub fn parse(headers: &HeaderMap, name: HeaderName) -> Result<Option<Tags>, ApiError> {
        if !headers.contains_key(&name) {
            return Ok(None);
        }
        let lines = headers.get_all(&name).map(|line| line.to_str().unwrap_or_default());
        let tags: Vec<&str> = lines.flat_map(|line| line.split(',')).map(str::trim).collect();
        if tags == ["*"] {
            return Ok(Some(Tags::Any));
        }
        match tags.into_iter().map(|tag| index(tag, name == IF_NONE_MATCH)).collect() {
            Some(indices) => Ok(Some(Tags::Indices(indices))),
            None => Err(ApiError::Malformed(format!(
                "the {name} header must be * or an entity tag in double quotes"
            ))),
        }
    }
}

/// The index that a tag matches; `None` if the tag is malformed.
fn index(tag: &str, matches_weak: bool) -> Option<u64> {
    let weak = tag.strip_prefix("W/");
    let text = weak.unwrap_or(tag).strip_prefix('"')?.strip_suffix('"')?;
    let can_match = (matches_weak || weak.is_none()) && !text.starts_with('0');
    Some(parse_number(text).filter(|_| can_match).unwrap_or(NO_INDEX))
}
