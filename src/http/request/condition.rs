//! The condition of a write, from etcd's parameters and from HTTP's conditional headers.
//!
//! A condition becomes part of a single command, so it is checked atomically with the write.
//! Conditions that no command can express are rejected.

use actix_web::HttpRequest;
use actix_web::http::header::{IF_MATCH, IF_NONE_MATCH};
use bytes::Bytes;

use super::etag::Tags;
use super::form::{parse_flag, parse_number, parse_pair};
use super::write_options;
use crate::http::ApiError;
use crate::kv::{Command, Compare};

/// The parameters that state a condition.
pub const PARAMETERS: [&str; 3] = ["prevExist", "prevIndex", "prevValue"];

/// What must hold for a write to take place. The default always holds.
#[derive(Default)]
pub struct Condition {
    /// Whether the key must exist or must be absent.
    pub exists: Option<bool>,
    /// The value and the index that the key must have.
    pub compare: Compare,
}

impl Condition {
    /// Reads the query of a raw PUT, and rejects unsupported write options in it.
    pub fn from_query(query: &str) -> Result<Self, ApiError> {
        let mut condition = Condition::default();
        for pair in query.split_terminator('&') {
            let Some((name, text)) = form_urlencoded::parse(pair.as_bytes()).next() else {
                continue;
            };
            let invalid = |expected| ApiError::Malformed(format!("{name} must be {expected}"));
            match &*name {
                "prevExist" => {
                    let exists = parse_flag(&text).ok_or_else(|| invalid("true or false"))?;
                    require(&mut condition.exists, exists)?;
                }
                "prevIndex" => {
                    let index = parse_number(&text).filter(|index| *index > 0);
                    let index = index.ok_or_else(|| invalid("a positive integer"))?;
                    require(&mut condition.compare.index, index)?;
                }
                "prevValue" if text.is_empty() => return Err(invalid("non-empty")),
                // Decoded again, because a value need not be UTF-8.
                "prevValue" => require(&mut condition.compare.value, parse_pair(pair)?.1)?,
                _ => write_options::check_parameter(&name, &text)?,
            }
        }
        Ok(condition)
    }

    /// Adds `If-Match` and `If-None-Match`, and rejects unsupported headers.
    pub fn with_headers(mut self, request: &HttpRequest) -> Result<Self, ApiError> {
        if !write_options::check_headers(request)? {
            return Ok(self);
        }
        let unsupported = |why: &str| Err(ApiError::Malformed(why.into()));
        match Tags::parse(request.headers(), IF_MATCH)? {
            None => {}
            Some(Tags::Any) => require(&mut self.exists, true)?,
            Some(Tags::Indices(indices)) => match indices[..] {
                [index] => require(&mut self.compare.index, index)?,
                _ => return unsupported("If-Match on a write takes one entity tag or *"),
            },
        }
        match Tags::parse(request.headers(), IF_NONE_MATCH)? {
            None => {}
            Some(Tags::Any) => require(&mut self.exists, false)?,
            Some(Tags::Indices(_)) => return unsupported("If-None-Match on a write takes only *"),
        }
        Ok(self)
    }

    /// The command that writes the value, and etcd's name for the action.
    pub fn put(self, value: Bytes) -> Result<(Command, &'static str), ApiError> {
        Ok(match (self.exists, self.is_comparing()) {
            (Some(false), true) => return Err(contradiction()),
            (_, true) => (Command::CompareAndSwap(self.compare, value), "compareAndSwap"),
            (Some(false), false) => (Command::Create(value), "create"),
            (Some(true), false) => (Command::Update(value), "update"),
            (None, false) => (Command::Set(value), "set"),
        })
    }

    /// The command that deletes the key, and etcd's name for the action.
    pub fn delete(self) -> Result<(Command, &'static str), ApiError> {
        match (self.exists, self.is_comparing()) {
            (Some(false), _) => {
                Err(ApiError::Malformed("DELETE cannot require that the key is absent".into()))
            }
            (_, true) => Ok((Command::CompareAndDelete(self.compare), "compareAndDelete")),
            (_, false) => Ok((Command::Delete, "delete")),
        }
    }

    fn is_comparing(&self) -> bool {
        self.compare.value.is_some() || self.compare.index.is_some()
    }
}

/// Sets one part of a condition, which may be repeated but not changed.
fn require<T: PartialEq>(part: &mut Option<T>, wanted: T) -> Result<(), ApiError> {
    if part.as_ref().is_some_and(|earlier| *earlier != wanted) {
        return Err(contradiction());
    }
    *part = Some(wanted);
    Ok(())
}

/// The error for conditions that can never hold together.
pub fn contradiction() -> ApiError {
    ApiError::Malformed("the conditions of this request contradict each other".into())
}
