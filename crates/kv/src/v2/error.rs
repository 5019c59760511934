//! The errors of the v2 API.

use serde::{Deserialize, Serialize};

use crate::{Compare, KeyResponse, LogPosition, Record, RequestError, Verdict};

/// etcd's error codes. Variants are stored by position: add new ones at the end.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum ErrorCode {
    /// The node does not exist.
    KeyNotFound = 100,
    /// The value or the index differs.
    CompareFailed = 101,
    /// The node is a directory.
    NotAFile = 102,
    /// A parent of the node is a key.
    NotADirectory = 104,
    /// The node exists.
    NodeExists = 105,
    /// The root cannot be written.
    RootReadOnly = 107,
    /// The directory has children.
    DirectoryNotEmpty = 108,
    /// The request cannot be served as given.
    InvalidField = 209,
    /// The history no longer reaches back to the index or cursor.
    EventIndexCleared = 401,
}

/// A definite rejection: nothing was changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Error {
    /// The kind of error.
    pub code: ErrorCode,
    /// etcd's `cause`, usually the path.
    pub cause: String,
    /// The highest modified index that the request could see, as in [`KeyResponse`].
    pub index: u64,
    /// The replica's position in the Raft log. `None` if the protocol has no log.
    pub position: Option<LogPosition>,
    /// The modified index of the key that failed a condition, for the HTTP `ETag` header.
    pub found_index: Option<u64>,
}

impl Error {
    /// Creates an error with `cause` as its text. `index` is the highest visible modified index.
    pub fn new(code: ErrorCode, cause: impl Into<String>, index: u64) -> Self {
        Error { code, cause: cause.into(), index, position: None, found_index: None }
    }

    /// An error whose cause is the path of `name`.
    pub fn at(code: ErrorCode, name: &str, index: u64) -> Self {
        Error::new(code, format!("/{name}"), index)
    }

    /// A failed comparison. The cause lists what differed, the expected side first.
    pub fn compare_failed(compare: &Compare, found: &Record, index: u64) -> Self {
        let mut causes = Vec::new();
        if let Some(wanted) = compare.value.as_ref().filter(|_| compare.value != found.value) {
            let found = found.value.as_deref().unwrap_or_default();
            let text = String::from_utf8_lossy;
            causes.push(format!("[{} != {}]", text(wanted), text(found)));
        }
        if let Some(wanted) = compare.index.filter(|wanted| *wanted != found.modified_index) {
            causes.push(format!("[{wanted} != {}]", found.modified_index));
        }
        let error = Error::new(ErrorCode::CompareFailed, causes.join(" "), index);
        Error { found_index: Some(found.modified_index), ..error }
    }

    /// The error of a command whose precondition failed.
    pub fn from_answer(name: &str, compare: Option<&Compare>, answer: &KeyResponse) -> Self {
        let (found, index) = (&answer.outcome.before, answer.index);
        let error = match (answer.outcome.verdict, compare) {
            (Verdict::NotFound, _) => Error::at(ErrorCode::KeyNotFound, name, index),
            (Verdict::AlreadyExists, _) => Error::at(ErrorCode::NodeExists, name, index),
            (_, Some(compare)) => Error::compare_failed(compare, found, index),
            (_, None) => Error::at(ErrorCode::CompareFailed, name, index),
        };
        let found_index = found.is_live().then_some(found.modified_index);
        Error { position: answer.position, found_index, ..error }
    }
}

/// Why a v2 request has no result.
#[derive(Clone, PartialEq, Eq, Debug, derive_more::From, Serialize, Deserialize)]
pub enum Failure {
    /// The state of the keys does not permit the request.
    Rejected(Error),
    /// The cluster could not serve the request.
    Refused(RequestError),
}
