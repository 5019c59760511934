//! The query, the cursor and the result of `Reader::recent`, which lists the changes of a key range
//! in pages, newest revision first, with bounded work per call. `search.rs` finds the changes.

mod search;

use etcd_proto::KeyValue;

use crate::key_range::KeyRange;
use crate::rows::Position;

/// The parameters of [`Reader::recent`](crate::Reader::recent).
#[derive(Clone, Debug)]
pub struct RecentQuery {
    /// The keys whose changes are wanted.
    pub range: KeyRange,
    /// The oldest revision. The compacted revision and earlier ones are always left out.
    pub first: i64,
    /// How many keys of each revision are listed.
    pub listed_keys: usize,
    /// Listed values are truncated to this many bytes.
    pub value_bytes: usize,
    /// A page ends after the revision that brings its total of listed keys to this number. Each
    /// revision counts as at least one key, even if it lists none.
    pub page_keys: usize,
    /// Whether to find only deletions of ranges and leases, which avoids scanning other changes.
    pub only_range_deletions: bool,
}

/// The position at which a search continues. Any value is safe, so it may come from a client.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecentCursor {
    /// The newest revision that has not been read completely.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The next row of that revision.
    #[prost(uint32, tag = "2")]
    sub: u32,
    /// The next key of that row.
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    /// How many keys of that revision have been listed.
    #[prost(uint64, tag = "4")]
    listed: u64,
}

impl RecentCursor {
    /// A cursor that starts at `revision`, and goes back from there.
    pub fn at(revision: i64) -> Self {
        RecentCursor { revision, sub: 0, key: Vec::new(), listed: 0 }
    }

    /// Whether the revision is partly read. The next page has its remaining changes.
    pub fn is_within_revision(&self) -> bool {
        self.sub > 0 || !self.key.is_empty()
    }

    fn position(&self) -> Position {
        Position { revision: self.revision, sub: self.sub }
    }

    fn advance(&mut self, position: Position) {
        if position.revision != self.revision {
            *self = Self::at(position.revision);
        }
        if position.sub != self.sub {
            self.sub = position.sub;
            self.key.clear();
        }
    }
}

/// The changes that one revision made to a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RevisionSummary {
    /// The revision that made these changes.
    pub revision: i64,
    /// How many keys of the range the revision wrote.
    pub puts: u64,
    /// How many keys of the range the revision deleted.
    pub deletes: u64,
    /// The first of the changed keys. A deleted key has version 0.
    pub kvs: Vec<KeyValue>,
}
