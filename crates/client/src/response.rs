//! Converts the status and body of a v2 response into a typed result.

use serde::Deserialize;

use super::{ErrorKind, StatedOutcome};

/// A key as the v2 API shows it (a *node* of its tree): the value and its indices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyNode {
    /// The key's value, as text. It is empty in the response to a delete.
    pub value: String,
    /// The index at which the key was last created.
    pub created_index: u64,
    /// The index of the last change.
    pub modified_index: u64,
}

/// The result of a request that changes a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Written {
    /// The write succeeded.
    Done {
        /// The previous state, or `None` if the key was absent.
        before: Option<KeyNode>,
        /// The new state.
        after: KeyNode,
    },
    /// The precondition did not hold, so nothing changed.
    Conflict(Conflict),
    /// The key is absent, so nothing changed.
    NotFound {
        /// The store's index when the server found the key absent.
        index: u64,
    },
}

/// A precondition that did not hold (412).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// Which precondition failed.
    pub reason: ConflictReason,
    /// The server's description: `[wanted != found]`, or the key.
    pub cause: String,
    /// The store's index when the server checked the precondition.
    pub index: u64,
}

/// Which precondition did not hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictReason {
    /// Error 101: the value or the index differs.
    CompareFailed,
    /// Error 105: the key exists already.
    Exists,
}

const KEY_NOT_FOUND: u16 = 100;
const COMPARE_FAILED: u16 = 101;
const KEY_EXISTS: u16 = 105;

pub(crate) struct RawResponse<'a> {
    pub(crate) status: u16,
    pub(crate) body: &'a [u8],
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SuccessResponse {
    node: NodeBody,
    prev_node: Option<NodeBody>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NodeBody {
    value: Option<String>,
    #[serde(default)]
    dir: bool,
    created_index: u64,
    modified_index: u64,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct ErrorResponse {
    error_code: Option<u16>,
    message: Option<String>,
    cause: Option<String>,
    index: u64,
    outcome: Option<String>,
}

impl RawResponse<'_> {
    /// Parses the response to a read. Returns `None` if the key is absent.
    pub(crate) fn read(&self) -> Result<Option<KeyNode>, ErrorKind> {
        match self.written()? {
            Written::Done { after, .. } => Ok(Some(after)),
            Written::NotFound { .. } => Ok(None),
            Written::Conflict(_) => Err(ErrorKind::BadBody("412 to a read".to_owned())),
        }
    }

    /// Parses the response to a write.
    pub(crate) fn written(&self) -> Result<Written, ErrorKind> {
        self.written_to(false)
    }

    /// Parses the response to a write. A directory in it is an error unless `expects_directory`.
    pub(crate) fn written_to(&self, expects_directory: bool) -> Result<Written, ErrorKind> {
        if matches!(self.status, 200 | 201) {
            let done: SuccessResponse = serde_json::from_slice(self.body)
                .map_err(|error| ErrorKind::BadBody(error.to_string()))?;
            let before = done.prev_node.map(|node| node.node(expects_directory)).transpose()?;
            return Ok(Written::Done { before, after: done.node.node(expects_directory)? });
        }
        let rejection: ErrorResponse = serde_json::from_slice(self.body).unwrap_or_default();
        let reason = match (self.status, rejection.error_code) {
            (404, Some(KEY_NOT_FOUND)) => return Ok(Written::NotFound { index: rejection.index }),
            (412, Some(COMPARE_FAILED)) => ConflictReason::CompareFailed,
            (412, Some(KEY_EXISTS)) => ConflictReason::Exists,
            _ => return Err(self.error(rejection)),
        };
        let cause = rejection.cause.unwrap_or_default();
        Ok(Written::Conflict(Conflict { reason, cause, index: rejection.index }))
    }

    /// The error of a response that is not a success.
    pub(crate) fn rejection(&self) -> ErrorKind {
        self.error(serde_json::from_slice(self.body).unwrap_or_default())
    }

    fn error(&self, rejection: ErrorResponse) -> ErrorKind {
        let words = [rejection.message, rejection.cause];
        let words: Vec<String> = words.into_iter().flatten().collect();
        ErrorKind::Status {
            status: self.status,
            outcome: match rejection.outcome.as_deref() {
                Some("failed") => Some(StatedOutcome::Failed),
                Some("unknown") => Some(StatedOutcome::Unknown),
                _ => None,
            },
            error_code: rejection.error_code,
            message: words.join(": "),
        }
    }
}

impl NodeBody {
    fn node(self, expects_directory: bool) -> Result<KeyNode, ErrorKind> {
        if self.dir && !expects_directory {
            return Err(ErrorKind::IsDirectory);
        }
        Ok(KeyNode {
            value: self.value.unwrap_or_default(),
            created_index: self.created_index,
            modified_index: self.modified_index,
        })
    }
}
