//! The row that holds the keyspace's counters.

use etcd_proto::Error;
use prost::Message;

use super::{META, RowWrite, Rows, corrupt};

/// The keyspace's revision numbers and lease counter. Their row is absent until they change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Meta {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    #[prost(sint64, tag = "2")]
    pub compacted: i64,
    /// The number given to the latest lease grant or renewal (`Lease::stamp`).
    #[prost(uint64, tag = "3")]
    pub stamp: u64,
    /// The next write gets a revision above this one, as set by `Command::Floor`.
    #[prost(int64, tag = "4")]
    pub floor: i64,
    /// How many revisions `Command::Floor` has skipped. This excludes gaps that were already
    /// compacted when the latest such command raised `floor`.
    #[prost(int64, tag = "5")]
    pub skipped: i64,
}

impl Meta {
    pub(crate) const INITIAL: Meta =
        Meta { revision: 1, compacted: -1, stamp: 0, floor: 0, skipped: 0 };

    pub fn load(rows: &dyn Rows) -> Result<Self, Error> {
        rows.get(&[META])?.map_or(Ok(Self::INITIAL), Self::decode).map_err(|_| corrupt(&[META]))
    }

    pub fn write(self) -> RowWrite {
        (vec![META], Some(self.encode_to_vec().into()))
    }
}
