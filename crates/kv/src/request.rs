//! Request IDs, which make a request take effect only once however often it is retried.

use std::fmt;
use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use super::Command;

/// A command with an optional request ID.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Submission {
    /// The operation to apply to the key.
    pub command: Command,
    /// The idempotency key, which is the same in every retry.
    pub request_id: Option<RequestId>,
    /// Whether the response omits the previous record, so that the outcome may omit it too. This
    /// only saves a read and changes no state, so the flag is neither sent nor stored.
    #[serde(skip)]
    pub ignores_before: bool,
}

impl Submission {
    /// Creates a submission whose outcome includes the previous record.
    pub fn new(command: Command, request_id: Option<RequestId>) -> Self {
        Submission { command, request_id, ignores_before: false }
    }

    /// True when the command never changes the record.
    pub fn is_read(&self) -> bool {
        self.command.is_read()
    }

    /// The request ID to deduplicate by. Reads are not deduplicated.
    pub fn id_to_remember(&self) -> Option<&RequestId> {
        self.request_id.as_ref().filter(|_| !self.is_read())
    }

    /// The size in bytes of the request ID and the command's values.
    pub fn size_bytes(&self) -> usize {
        let id_bytes = self.request_id.as_ref().map_or(0, |id| id.as_str().len());
        id_bytes + self.command.value_bytes()
    }
}

impl From<Command> for Submission {
    fn from(command: Command) -> Self {
        Submission::new(command, None)
    }
}

/// An idempotency key: 1 to [`RequestId::MAX_BYTES`] visible ASCII characters.
///
/// An ID of the form `NAME:NUMBER`, with decimal digits after the last colon, is a numbered request
/// of the client NAME. A client uses increasing numbers, and its later request replaces its earlier
/// one in a key's [`RequestTable`](super::RequestTable). Any other ID is unrelated to all others.
#[derive(Clone, PartialEq, Eq, Hash, Display, Serialize, Deserialize)]
#[serde(try_from = "Arc<str>", into = "Arc<str>")]
pub struct RequestId(Arc<str>);

/// The error for a string that is not a valid request ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a request id must be 1 to {} visible ASCII characters", RequestId::MAX_BYTES)]
pub struct BadRequestId;

impl RequestId {
    /// The maximum length of an ID, in bytes.
    pub const MAX_BYTES: usize = 64;

    /// Builds the ID `client:number`.
    pub fn numbered(client: &str, number: u64) -> Result<Self, BadRequestId> {
        RequestId::try_from(format!("{client}:{number}").as_str())
    }

    /// The ID as text.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Splits an ID of the form `NAME:NUMBER` into its parts. Returns `None` for any other ID.
    pub fn client_and_number(&self) -> Option<(&str, u64)> {
        let (client, digits) = self.0.rsplit_once(':')?;
        let is_decimal = digits.bytes().all(|byte| byte.is_ascii_digit());
        let number = digits.parse().ok().filter(|_| is_decimal && !client.is_empty());
        number.map(|number| (client, number))
    }

    /// The `NAME` of an ID of the form `NAME:NUMBER`, or `None` for any other ID.
    pub fn client(&self) -> Option<&str> {
        self.client_and_number().map(|(client, _)| client)
    }
}

impl TryFrom<Arc<str>> for RequestId {
    type Error = BadRequestId;

    fn try_from(text: Arc<str>) -> Result<Self, BadRequestId> {
        let is_good = (1..=Self::MAX_BYTES).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        if is_good { Ok(RequestId(text)) } else { Err(BadRequestId) }
    }
}

impl TryFrom<&str> for RequestId {
    type Error = BadRequestId;

    fn try_from(text: &str) -> Result<Self, BadRequestId> {
        if text.len() > Self::MAX_BYTES {
            return Err(BadRequestId);
        }
        RequestId::try_from(Arc::from(text))
    }
}

impl From<RequestId> for Arc<str> {
    fn from(id: RequestId) -> Self {
        id.0
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_visible_ascii() {
        let longest = "x".repeat(RequestId::MAX_BYTES);
        for good in ["a", "7", "~!", "\"quoted\"", longest.as_str()] {
            assert_eq!(RequestId::try_from(good).unwrap().as_str(), good);
        }
        let longer = "x".repeat(RequestId::MAX_BYTES + 1);
        for bad in ["", "a b", "a\tb", "é", "a\u{7f}", longer.as_str()] {
            assert!(RequestId::try_from(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn numbered_names_have_digits_behind_their_last_colon() {
        let parse = |text: &str| {
            let id = RequestId::try_from(text).unwrap();
            id.client_and_number().map(|(client, number)| (client.to_string(), number))
        };
        let of = |client: &str, number| Some((client.to_string(), number));
        assert_eq!(parse("c:7"), of("c", 7));
        assert_eq!(parse("c:007"), of("c", 7));
        assert_eq!(parse("a:b:0"), of("a:b", 0));
        assert_eq!(parse("c:18446744073709551615"), of("c", u64::MAX));
        for alone in ["c", "7", ":7", "c:", "c:+7", "c:-7", "c:7x", "c:18446744073709551616"] {
            assert_eq!(parse(alone), None, "{alone:?}");
        }
        assert_eq!(RequestId::numbered("c", 7).unwrap().as_str(), "c:7");
        assert!(RequestId::numbered(&"c".repeat(63), 7).is_err());
    }
}
