//! `Selector`: the key range, filters and `prev_kv` option that determine a watcher's events.

use bytes::Bytes;
use etcd_proto::event::EventType;
use etcd_proto::watch_create_request::FilterType;
use etcd_proto::{Event, WatchCreateRequest};

use crate::key_range::KeyRange;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Selector {
    pub range: KeyRange,
    /// A prefix of every key in the range.
    pub prefix: Bytes,
    pub with_previous: bool,
    pub size_bytes: usize,
    pub skips_puts: bool,
    pub skips_deletes: bool,
}

impl Selector {
    /// Fails with the reason to send to the client.
    pub fn new(request: &WatchCreateRequest) -> Result<Self, &'static str> {
        // Copy the keys, so that a watcher does not keep a connection's read buffer alive.
        let key = Bytes::copy_from_slice(if request.key.is_empty() { &[0] } else { &request.key });
        let end = Bytes::copy_from_slice(&request.range_end);
        let prefix = match &*end {
            [] => key.clone(),
            [0] => Bytes::new(),
            _ if end <= key => return Err("mvcc: watcher range is empty"),
            _ => {
                let shared = shared_length(&key, &end);
                // The prefix may be one byte longer: all keys in ["a/", "a0") start with "a/".
                let successor = key.get(shared).and_then(|byte| byte.checked_add(1));
                key.slice(..shared + usize::from(end[shared..] == *successor.as_slice()))
            }
        };
        if request.filters.iter().any(|filter| FilterType::try_from(*filter).is_err()) {
            return Err("unknown watch filter; use NOPUT or NODELETE");
        }
        Ok(Selector {
            size_bytes: key.len() + end.len(),
            range: KeyRange::new(key, end),
            prefix,
            with_previous: request.prev_kv,
            skips_puts: request.filters.contains(&FilterType::Noput.into()),
            skips_deletes: request.filters.contains(&FilterType::Nodelete.into()),
        })
    }

    pub fn matches(&self, event: &Event) -> bool {
        !self.skips(event.r#type() == EventType::Put)
            && event.kv.as_ref().is_some_and(|kv| self.range.contains(&kv.key))
    }

    /// Whether the filters leave out a put (if `is_put`) or a deletion.
    pub fn skips(&self, is_put: bool) -> bool {
        if is_put { self.skips_puts } else { self.skips_deletes }
    }
}

/// The length of the longest common prefix.
pub(super) fn shared_length(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}
