//! A request to the v2 API, and how its key and parameters are encoded.

use awc::http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::MAX_ANSWER_BYTES;

/// The characters to percent-encode in a path: all but the unreserved characters of RFC 3986 and
/// the slash, which separates directories.
const IN_PATH: AsciiSet =
    NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// Names and values of a form or a query.
pub type Parameters = Vec<(&'static str, Vec<u8>)>;

/// One request to a node.
pub struct Request {
    pub method: Method,
    pub path: String,
    pub form: Option<String>,
    /// The `Idempotency-Key`, which is the same in every attempt.
    pub name: Option<String>,
    /// Whether to ask for the bare value instead of JSON.
    pub wants_bytes: bool,
    pub is_for_directory: bool,
    /// Whether the node should wait for the outcome as long as the client does.
    pub waits_long: bool,
    pub max_response_bytes: usize,
}

impl Request {
    /// Creates a request without a body or an `Idempotency-Key`.
    pub fn of(method: Method, path: String) -> Self {
        Request {
            method,
            path,
            form: None,
            name: None,
            wants_bytes: false,
            is_for_directory: false,
            waits_long: false,
            max_response_bytes: MAX_ANSWER_BYTES,
        }
    }
}

/// Builds a PUT with its conditions in the query, where the original JavaScript Gryadka expects
/// them. `prevValue`, which that server lacks, goes in the body, as it may be too long for a URL.
pub fn put(key: &str, value: &[u8], parameters: Parameters) -> Request {
    let (mut form, query): (Vec<_>, Vec<_>) =
        parameters.into_iter().partition(|(name, _)| *name == "prevValue");
    form.push(("value", value.to_owned()));
    let path = match &query[..] {
        [] => path(key),
        _ => format!("{}?{}", path(key), encoded(query)),
    };
    Request { form: Some(encoded(form)), ..Request::of(Method::PUT, path) }
}

pub fn encoded(parameters: Parameters) -> String {
    let pair = |(name, value): (&str, Vec<u8>)| {
        format!("{name}={}", form_urlencoded::byte_serialize(&value).collect::<String>())
    };
    parameters.into_iter().map(pair).collect::<Vec<String>>().join("&")
}

pub fn path(key: &str) -> String {
    format!("/v2/keys/{}", utf8_percent_encode(key, &IN_PATH))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_percent_encoded() {
        for (key, expected) in [
            ("key0", "/v2/keys/key0"),
            ("dir/a", "/v2/keys/dir/a"),
            ("a b?c#d%e&f=g+h", "/v2/keys/a%20b%3Fc%23d%25e%26f%3Dg%2Bh"),
            ("ключ", "/v2/keys/%D0%BA%D0%BB%D1%8E%D1%87"),
            ("a-b_c.d~e", "/v2/keys/a-b_c.d~e"),
        ] {
            assert_eq!(path(key), expected);
        }
    }
}
