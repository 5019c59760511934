//! Splits a group's result into the responses to its commands.

use std::time::Duration;
use std::vec;

use kv::RequestError;

use crate::Reply;

/// The reply to one command.
pub enum Response {
    /// A reply that was passed to `Pipeline::add_reply`.
    Known(Reply),
    /// The result of a request.
    Result(Result<Reply, RequestError>),
    /// The request ran, but there was no memory to keep its reply.
    Dropped,
}

/// The responses to consecutive commands on one key, each with its tag.
pub struct Replies<Tag> {
    /// The time since the group started.
    pub took: Duration,
    parts: vec::IntoIter<(Tag, Option<Reply>)>,
    own: vec::IntoIter<Reply>,
    /// A single command's result, or the one that all commands of a group share if it did not run.
    common: Option<Result<Reply, RequestError>>,
}

impl<Tag> Replies<Tag> {
    pub(super) fn new(
        parts: Vec<(Tag, Option<Reply>)>,
        result: Option<Result<Reply, RequestError>>,
        took: Duration,
    ) -> Self {
        let commands = || parts.iter().filter(|(_, known)| known.is_none()).count();
        let (own, common) = match result {
            Some(Ok(Reply::Array(each))) if commands() > 1 => (each, None),
            common => (Vec::new(), common),
        };
        Replies { took, parts: parts.into_iter(), own: own.into_iter(), common }
    }
}

impl<Tag> Iterator for Replies<Tag> {
    type Item = (Tag, Response);

    fn next(&mut self) -> Option<(Tag, Response)> {
        let (tag, known) = self.parts.next()?;
        if let Some(reply) = known {
            return Some((tag, Response::Known(reply)));
        }
        let result = match self.own.next() {
            Some(reply) => Some(Ok(reply)),
            None if self.parts.len() == 0 => self.common.take(),
            None => self.common.clone(),
        };
        Some((tag, result.map_or(Response::Dropped, Response::Result)))
    }
}
