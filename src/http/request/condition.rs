//! The condition of a write, from etcd's parameters and from HTTP's conditional headers.
//!
//! A condition becomes part of a single command, so it is checked atomically with the write.
//! Conditions that no command can express are rejected.

use actix_web::HttpRequest;
use actix_web::http::header::{IF_MATCH, IF_NONE_MATCH};
use config::parse_flag;
use kv::Compare;
use kv::v2::{MAX_TTL_SECONDS, Operation};

use super::etag::Tags;
use super::form::{parse_number, parse_pair, parse_ttl};
use super::write_options;
use crate::http::ApiError;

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
    /// Reads the condition and the TTL of a raw PUT, and rejects unsupported write options.
    pub fn from_query(query: &str) -> Result<(Self, Option<u32>), ApiError> {
        let (mut condition, mut ttl_seconds) = (Condition::default(), None);
        for pair in query.split_terminator('&') {
            let Some((name, text)) = form_urlencoded::parse(pair.as_bytes()).next() else {
                continue;
            };
            let invalid =
                |expected: &str| ApiError::Malformed(format!("{name} must be {expected}"));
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
                // Decode the raw pair again as bytes, because a value need not be UTF-8.
                "prevValue" => require(&mut condition.compare.value, parse_pair(pair)?.1)?,
                "ttl" => {
                    let seconds = parse_ttl(&text).filter(|seconds| *seconds > 0);
                    let out_of_range = || invalid(&format!("1 to {MAX_TTL_SECONDS} seconds"));
                    require(&mut ttl_seconds, seconds.ok_or_else(out_of_range)?)
                        .map_err(|_| invalid("given once"))?;
                }
                _ => write_options::check_parameter(&name, &text)?,
            }
        }
        Ok((condition, ttl_seconds))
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

    /// The operation of a PUT.
    pub fn put(self) -> Result<Operation, ApiError> {
        Ok(match (self.exists, self.is_comparing()) {
            (Some(false), true) => return Err(contradiction()),
            (_, true) => Operation::CompareAndSwap(self.compare),
            (Some(false), false) => Operation::Create,
            (Some(true), false) => Operation::Update,
            (None, false) => Operation::Set,
        })
    }

    /// The operation of a POST, whose key is always new.
    pub fn post(self) -> Result<Operation, ApiError> {
        match self.put()? {
            Operation::Set | Operation::Create => Ok(Operation::CreateInOrder),
            _ => Err(ApiError::Malformed("POST creates a new key and takes no condition".into())),
        }
    }

    /// The operation of a DELETE.
    pub fn delete(self) -> Result<Operation, ApiError> {
        match (self.exists, self.is_comparing()) {
            (Some(false), _) => {
                Err(ApiError::Malformed("DELETE cannot require that the key is absent".into()))
            }
            (_, true) => Ok(Operation::CompareAndDelete(self.compare)),
            (_, false) => Ok(Operation::Delete),
        }
    }

    fn is_comparing(&self) -> bool {
        self.compare.value.is_some() || self.compare.index.is_some()
    }
}

/// Sets `part` to `wanted`. Fails if the request has already given it a different value.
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
