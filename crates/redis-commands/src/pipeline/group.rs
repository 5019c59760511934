//! A connection's consecutive commands on one key, which commit as one request.

use std::time::Duration;

use kv::Key;

use super::rules::LARGE_BYTES;
use super::window::Weight;
use crate::{Reply, Request};

/// Commands on one key, and the replies between them that need no key, such as `QUEUED`.
pub(super) struct Group<Tag> {
    pub request: Option<Request>,
    pub parts: Vec<(Tag, Option<Reply>)>,
    pub weight: Weight,
    pub loads_script: bool,
    /// When the first of its requests was added.
    pub arrived_at: Duration,
}

impl<Tag> Default for Group<Tag> {
    fn default() -> Self {
        Group {
            request: None,
            parts: Vec::new(),
            weight: Weight::default(),
            loads_script: false,
            arrived_at: Duration::ZERO,
        }
    }
}

impl<Tag> Group<Tag> {
    pub fn key(&self) -> Option<&Key> {
        self.request.as_ref()?.key()
    }

    /// The key, if the group will probably write a small value to it in its turn. A script may turn
    /// out to only read, and a possible renewal is tried ahead of its turn.
    pub(crate) fn written_key(&self) -> Option<&Key> {
        let request = self.request.as_ref()?;
        let writes = !request.is_read_only() && !request.has_script() && !request.may_renew();
        request.key().filter(|_| writes && request.value_bytes() < LARGE_BYTES)
    }

    pub(crate) fn may_renew(&self) -> bool {
        self.request.as_ref().is_some_and(Request::may_renew)
    }

    pub(crate) fn size_bytes(&self) -> usize {
        let replies = self.parts.iter().filter_map(|(_, reply)| reply.as_ref());
        self.request.as_ref().map_or(0, Request::size_bytes)
            + size_of_val(&self.parts[..])
            + replies.map(Reply::size_bytes).sum::<usize>()
    }
}
